//! The client of a cluster. It connects to one node and learns the addresses of the others from it.
//!
//! ```no_run
//! use server::client::{Client, ClientError, ClientOptions};
//!
//! # async fn example() -> Result<(), ClientError> {
//! let client = Client::connect(&["127.0.0.1:7001".into()], ClientOptions::default()).await?;
//! client.put("greeting", "hello").await?;
//! client.append("greeting", ", world").await?;
//! assert_eq!(client.get("greeting").await?.as_deref(), Some(&b"hello, world"[..]));
//!
//! // A failed write reports whether it may have been executed.
//! match client.put("greeting", "hi").await {
//!     Ok(version) => println!("version {version}"),
//!     Err(error) if error.may_have_executed() => println!("unknown outcome: {error}"),
//!     Err(error) => println!("not executed: {error}"),
//! }
//! client.close().await;
//! # Ok(())
//! # }
//! ```

mod access;
mod admin;
mod cas;
mod clerks;
pub(crate) mod disks;
mod gateway;
mod handover;
mod health;
mod incarnation;
mod read;
pub(crate) mod report;
mod transact;
mod watch;

pub use cas::CasResult;
pub(crate) use cas::{ENTITY_TAGS, entity_tag};
pub use handover::{HandoverGoal, PendingHandover};
pub(crate) use incarnation::Incarnation;
pub use read::ReadResult;
pub use shardlab::rsm::Consistency;
pub(crate) use shardlab::shardkv::Clerk;
pub use shardlab::shardkv::ListQuery;
pub use watch::{InvalidCursor, Watch, WatchCursor, WatchError, WatchEvent};

use crate::cluster::config::NodeRole;
use crate::cluster::registry::Registry;
use crate::files::{ConfigError, Protection, read_secret, read_tls};
use bytes::Bytes;
use clerks::{BusyClerk, Clerks, Purpose};
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use labrpc::net::{FIRST_CLIENT, Host, HostConfig, Secret, StartError, Tls, TlsFiles, probe};
use labrpc::{Env, NodeId};
use shardlab::kvraft;
use shardlab::operations::{ClusterError, ShardFollowers};
use shardlab::rsm::{Failure, RetryPolicy, SharedServers, TooLarge};
use shardlab::shardmaster::{self, ConfigNum, GroupId, Refusal, ShardConfig, ShardId};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// Timeout for the handshake with an endpoint, and again for the first exchange of registries.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// How long an endpoint may be silent before the client also tries the next one.
const HEAD_START: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The total time for one operation, including retries.
    pub timeout: Duration,
    /// The shared secret of the cluster, if it has one.
    pub secret: Option<Secret>,
    /// The certificates of this client, if the cluster uses TLS.
    pub tls: Option<Tls>,
}

impl Default for ClientOptions {
    fn default() -> ClientOptions {
        ClientOptions { timeout: RetryPolicy::default().deadline, secret: None, tls: None }
    }
}

impl ClientOptions {
    /// Reads the shared secret from a file. Ignores whitespace before and after the secret.
    ///
    /// # Errors
    /// [`ConfigError`] if the file is unreadable or the secret too short.
    pub fn with_secret_file(self, path: &Path) -> Result<ClientOptions, ConfigError> {
        Ok(ClientOptions { secret: Some(read_secret(path)?), ..self })
    }

    /// Enables TLS. The cluster's CA must have signed the certificate for use by clients.
    ///
    /// # Errors
    /// [`ConfigError`] if a file is unusable.
    pub fn with_tls_files(self, files: &TlsFiles) -> Result<ClientOptions, ConfigError> {
        Ok(ClientOptions { tls: Some(read_tls(files)?), ..self })
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No endpoint was usable. No operation was sent.
    #[error("cannot connect to the cluster: {0}")]
    Connect(String),
    /// The client could not start, for example because its certificate has expired.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A read got no reply in time.
    #[error("{}", ClusterError::ReadTimeout)]
    ReadTimeout,
    /// No group owns the shard of the key, because none has joined or all have left. The operation
    /// was not executed.
    #[error("{}", ClusterError::NoOwner)]
    NoOwner,
    /// A write failed; the failure tells whether the write may have been executed. A read can fail
    /// with [`Failure::ShardCountMismatch`] too.
    #[error(transparent)]
    Write(#[from] Failure),
    /// The key or value exceeds its limit. The operation was not executed.
    #[error("{}", describe_excess(.0))]
    TooLarge(#[from] TooLarge),
    /// A counter cannot change, for this reason. The key keeps its value.
    #[error("not executed: {0}")]
    Counter(&'static str),
    /// The membership change was refused, or was not complete in time.
    #[error("{}", ClusterError::Membership(.0.clone()))]
    Membership(String),
    /// A group cannot join, because no majority of its servers replies. The configuration is
    /// unchanged.
    #[error("{}", ClusterError::NoMajority { group: *.group, running: *.running, servers: *.servers })]
    NoMajority { group: GroupId, running: usize, servers: usize },
    /// The cluster is in no state for the command, for this reason. It was not executed.
    #[error("{0}")]
    NotReady(String),
    /// The controller rejected the command. The configuration is unchanged.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Names what is too large. No two limits of a request are equal.
fn describe_excess(excess @ TooLarge { size, limit }: &TooLarge) -> String {
    let (what, unit) = match *limit as usize {
        kvapi::MAX_KEY => ("key", "bytes"),
        kvapi::MAX_VALUE => ("value", "bytes"),
        kvapi::MAX_BATCH_OPS => ("request", "operations"),
        kvapi::MAX_BATCH_BYTES => ("request", "bytes"),
        _ => return excess.to_string(),
    };
    format!("the {what} is too large: it has {size} {unit}, and the limit is {limit}")
}

impl ClientError {
    /// Returns true if the operation may have been executed, or may be executed later. Otherwise,
    /// it will never be executed.
    pub const fn may_have_executed(&self) -> bool {
        match self {
            ClientError::Write(failure) => failure.may_have_executed(),
            // A started change can still be committed.
            ClientError::Membership(_) => true,
            ClientError::Connect(_)
            | ClientError::Start(_)
            | ClientError::ReadTimeout
            | ClientError::NoOwner
            | ClientError::TooLarge(_)
            | ClientError::Counter(_)
            | ClientError::NotReady(_)
            | ClientError::NoMajority { .. }
            | ClientError::Refused(_) => false,
        }
    }
}

/// A client of a cluster. It supports concurrent operations.
///
/// The client needs a tokio runtime with timers and sockets. Dropping the client closes its
/// connections in the background; [`Client::close`] waits until they are closed.
pub struct Client {
    host: Arc<Host>,
    registry: Registry,
    /// The servers of the controller. All clerks share the list.
    masters: SharedServers,
    cluster: u64,
    retry_policy: RetryPolicy,
    clerks: Clerks,
    followers: ShardFollowers,
    /// For the client of a node's gateways: the peers that do not answer the pings of that node.
    silent: Arc<Mutex<Vec<NodeId>>>,
    recent_disks: disks::RecentDiskReports,
    incarnation: OnceLock<Incarnation>,
    /// For new connections to a successor. `None` in a gateway, which ends with its cluster.
    options: Option<ClientOptions>,
}

impl Client {
    /// Connects to a cluster through the first usable endpoint (`host:port`). Any node can be an
    /// endpoint. While one is silent, the client also tries the next.
    ///
    /// # Errors
    /// [`ClientError::Connect`] if no endpoint is usable, with the reason for each.
    /// [`ClientError::Start`] if the client cannot start.
    pub async fn connect(
        endpoints: &[String],
        options: ClientOptions,
    ) -> Result<Client, ClientError> {
        let clock = start_host(0, Default::default(), &ClientOptions::default())?;
        let mut reasons = Vec::new();
        let (mut untried, mut attempts) = (endpoints.iter(), FuturesUnordered::new());
        while reasons.len() < endpoints.len() {
            attempts.extend(untried.next().map(|endpoint| Client::connect_to(endpoint, &options)));
            if let Some(Some(it)) = health::within(clock.env(), HEAD_START, attempts.next()).await {
                match it? {
                    Ok(client) => return Ok(client),
                    Err(reason) => reasons.push(reason),
                }
            }
        }
        if reasons.is_empty() {
            reasons.push("no endpoint was given".into());
        }
        Err(ClientError::Connect(reasons.join("; ")))
    }

    /// Connects through one endpoint. The inner error tells why the endpoint is not usable.
    #[inline(never)]
    fn connect_to<'a>(
        endpoint: &'a str,
        options: &'a ClientOptions,
    ) -> BoxFuture<'a, Result<Result<Client, String>, ClientError>> {
        Box::pin(async move {
            let timeout = CONNECT_TIMEOUT.min(options.timeout);
            let start = Instant::now();
            let peer = match probe(endpoint, options.tls.as_ref(), timeout).await {
                Ok(peer) => peer,
                Err(error) => return Ok(Err(error.to_string())),
            };
            match (peer.has_secret, options.secret.is_some()) {
                (true, false) => {
                    return Ok(Err(format!(
                        "the cluster of {endpoint} has a shared secret: pass its file"
                    )));
                }
                (false, true) => {
                    return Ok(Err(format!(
                        "the cluster of {endpoint} has no shared secret: pass none"
                    )));
                }
                _ => {}
            }
            let peers = [(peer.node, endpoint.to_string())].into();
            let host = start_host(peer.cluster, peers, options)?;
            let env = host.env();
            let registry = Registry::default();
            // A connection takes more round trips than the probe did.
            let deadline = env.now() + timeout + 3 * start.elapsed();
            while !registry.exchange(&host, peer.node, Vec::new()).await {
                let reason = host.unreachable_reason(peer.node);
                if reason.is_some() || env.now() >= deadline {
                    return Ok(Err(reason.unwrap_or_else(|| format!("{endpoint} does not reply"))));
                }
            }
            let client = Client::of_host(host, registry, peer.cluster, options);
            Ok(client.ok_or_else(|| format!("{endpoint} has no controller in its registry")))
        })
    }

    /// Creates a client with these nodes, and keeps its registry up to date. Returns `None` if no
    /// node belongs to the controller.
    fn of_host(
        host: Arc<Host>,
        registry: Registry,
        cluster: u64,
        options: &ClientOptions,
    ) -> Option<Client> {
        let masters = registry.with_role(NodeRole::Controller);
        if masters.is_empty() {
            return None;
        }
        let env = host.env();
        env.spawn(registry.clone().synchronize(Arc::downgrade(&host), env.clone(), false));
        Some(Client {
            host,
            registry,
            masters: masters.into(),
            cluster,
            retry_policy: RetryPolicy { deadline: options.timeout, ..RetryPolicy::default() },
            clerks: Clerks::default(),
            followers: ShardFollowers::default(),
            silent: Arc::default(),
            recent_disks: Default::default(),
            incarnation: OnceLock::new(),
            options: Some(options.clone()),
        })
    }

    /// How the cluster protects its node ports.
    pub fn protection(&self) -> Protection {
        let has =
            |credential: fn(&ClientOptions) -> bool| self.options.as_ref().is_some_and(credential);
        Protection {
            has_secret: has(|it| it.secret.is_some()),
            has_tls: has(|it| it.tls.is_some()),
        }
    }

    pub fn cluster_id(&self) -> u64 {
        self.cluster
    }

    /// Sets how many idle sessions to keep (default 16). Keep at least as many as there are
    /// concurrent writes. Otherwise the client keeps opening new sessions, and the service evicts
    /// the oldest ones.
    pub fn with_max_idle_sessions(mut self, sessions: usize) -> Client {
        self.clerks.max_idle_writers = sessions;
        self
    }

    pub(super) fn env(&self) -> Env {
        self.host.env()
    }

    /// Closes the connections and waits until they are closed.
    pub async fn close(self) {
        self.host.stop().await;
    }

    // --- the store

    /// Returns the value of a key, or `None` if the key is absent.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`], [`ClientError::NoOwner`] or [`ClientError::Write`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>, ClientError> {
        self.read(key).await.map(|(value, _)| value)
    }

    /// Returns the value and the version of a key. An absent key has version 0.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`], [`ClientError::NoOwner`] or [`ClientError::Write`].
    pub async fn read(&self, key: impl Into<Bytes>) -> Result<(Option<Bytes>, u64), ClientError> {
        let found = self.take_clerk(Purpose::Read).read(key).await;
        match found {
            Ok((_, value, version)) => Ok((value, version)),
            Err(failure) => Err(self.read_error(failure).await),
        }
    }

    /// Returns the first `limit` keys with a prefix and their values, and whether there are more
    /// keys. Returns at most 1,024 keys, and fewer if the values are large. The scan is atomic
    /// within each shard, but reads different groups at different times.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`], [`ClientError::NoOwner`] or [`ClientError::Write`].
    pub async fn scan(
        &self,
        prefix: impl Into<Bytes>,
        limit: u64,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), ClientError> {
        self.scan_after(prefix, None, limit).await
    }

    /// Like [`Client::scan`], but only for keys after `after`. To continue a scan, pass its last
    /// key.
    ///
    /// # Errors
    /// As for [`Client::scan`].
    pub async fn scan_after(
        &self,
        prefix: impl Into<Bytes>,
        after: Option<Bytes>,
        limit: u64,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), ClientError> {
        self.list(ListQuery::new(prefix, after, limit)).await
    }

    /// Like [`Client::scan_after`], but returns only the keys. No value is read or sent.
    ///
    /// # Errors
    /// As for [`Client::scan`].
    pub async fn scan_keys(
        &self,
        prefix: impl Into<Bytes>,
        after: Option<Bytes>,
        limit: u64,
    ) -> Result<(Vec<Bytes>, bool), ClientError> {
        let query = ListQuery { keys_only: true, ..ListQuery::new(prefix, after, limit) };
        let (items, more) = self.list(query).await?;
        Ok((items.into_iter().map(|(key, _)| key).collect(), more))
    }

    /// Like [`Client::scan`], with all options.
    ///
    /// # Errors
    /// As for [`Client::scan`].
    pub async fn list(&self, query: ListQuery) -> Result<(Vec<(Bytes, Bytes)>, bool), ClientError> {
        let found = self.take_clerk(Purpose::Read).list(query).await;
        match found {
            Ok(found) => Ok((found.items, found.more)),
            Err(failure) => Err(self.read_error(failure).await),
        }
    }

    async fn read_error(&self, failure: Failure) -> ClientError {
        self.procedures().read_error(failure).await.into()
    }

    /// Returns whether the controller replies that there are no groups. Then no shard has an owner.
    #[inline(never)]
    fn has_no_groups(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.procedures().has_no_groups().await })
    }

    /// Sets the value of a key. Returns the new version.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn put(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<u64, ClientError> {
        self.write(kvraft::KvCommand::Put { key: key.into(), value: value.into() })
            .await
            .and_then(version)
    }

    /// Appends to the value of a key. Returns the new version.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn append(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<u64, ClientError> {
        self.write(kvraft::KvCommand::Append { key: key.into(), value: value.into() })
            .await
            .and_then(version)
    }

    /// Deletes a key. Returns whether the key existed.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<bool, ClientError> {
        match self.write(kvraft::KvCommand::Delete { key: key.into() }).await? {
            kvraft::KvReply::Deleted { existed } => Ok(existed),
            _ => Err(Failure::Unknown.into()),
        }
    }

    async fn write(&self, command: kvraft::KvCommand) -> Result<kvraft::KvReply, ClientError> {
        self.execute(command, None).await
    }

    /// Takes an idle clerk or creates one.
    fn take_clerk(&self, purpose: Purpose) -> BusyClerk<'_> {
        let mut clerk = self.clerks.take(purpose, || self.create_clerk());
        self.update_servers(&mut clerk);
        clerk
    }

    fn update_servers(&self, clerk: &mut shardlab::shardkv::Clerk) {
        self.masters.set(&self.registry.with_role(NodeRole::Controller));
        clerk.avoid(&labrpc::lock(&self.silent));
    }

    // --- the controller

    /// Returns the latest configuration: the groups and the owner of each shard.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`].
    pub async fn configuration(&self) -> Result<ShardConfig, ClientError> {
        Ok(self.procedures().configuration().await?)
    }

    /// Adds a group to the configuration as soon as a majority of its servers replies. Without a
    /// majority, the group could not serve the shards that it gets.
    ///
    /// # Errors
    /// [`ClientError::NoMajority`] if too few servers reply in time. Otherwise as for
    /// [`Client::join_all`].
    pub async fn join(&self, group: GroupId) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().join(group).await?)
    }

    /// Adds several groups in one change, so that either all of them join or none. Does not check
    /// whether their servers reply. The servers of a group are the voters that its leader reports
    /// or, if no leader replies, all its servers in the registry.
    ///
    /// # Errors
    /// [`ClientError::Refused`], for example if a group has already joined, or if the registry has
    /// no server of the group. [`ClientError::Write`] if the controller does not reply in time.
    pub async fn join_all(&self, groups: &[GroupId]) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().join_all(groups).await?)
    }

    /// Removes a group from the configuration. The remaining groups get its shards.
    ///
    /// # Errors
    /// [`ClientError::Write`] or [`ClientError::Refused`].
    pub async fn leave(&self, group: GroupId) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().leave(group).await?)
    }

    /// Moves a shard to a group.
    ///
    /// # Errors
    /// [`ClientError::Write`] or [`ClientError::Refused`].
    pub async fn move_shard(&self, shard: ShardId, to: GroupId) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().move_shard(shard, to).await?)
    }

    /// Sets the servers of a group in the configuration. Clients and other groups contact these
    /// servers.
    ///
    /// # Errors
    /// [`ClientError::Write`] or [`ClientError::Refused`].
    pub async fn set_group_servers(
        &self,
        group: GroupId,
        servers: &[NodeId],
    ) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().set_group_servers(group, servers).await?)
    }

    fn controller(&self) -> shardmaster::MasterClerk {
        self.procedures().controller()
    }
}

fn version(reply: kvraft::KvReply) -> Result<u64, ClientError> {
    match reply {
        kvraft::KvReply::Written { version } => Ok(version),
        _ => Err(Failure::Unknown.into()),
    }
}

/// Starts the network of a client, without a listener or a disk.
fn start_host(
    cluster: u64,
    peers: BTreeMap<NodeId, String>,
    options: &ClientOptions,
) -> Result<Arc<Host>, StartError> {
    let (secret, tls) = (options.secret.clone(), options.tls.clone());
    let config = HostConfig::new(NodeId(random_client_id()), cluster);
    Host::start(HostConfig { peers, secret, tls, ..config }).map(Arc::new)
}

/// Returns a random id, because two clients are then unlikely to have the same one.
pub(crate) fn random_client_id() -> u32 {
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).expect("the system provides entropy");
    u32::from_le_bytes(bytes) | FIRST_CLIENT
}
