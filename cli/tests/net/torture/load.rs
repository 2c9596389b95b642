//! The load: clients that read and write a few keys of every shard. All written values are unique.

use super::bank::Job;
use super::plan::{ROUND, SHARDS};
use super::shared_keys::{self, ClientInterface};
use super::text_client::{TextClient, TextProtocol};
use crate::grpc_client::GrpcClient;
use crate::http_client::HttpClient;
use crate::recorder::{self, KvBackend, OperationError, Recorder, RecordingClient};
use bytes::Bytes;
use labrpc::Rng;
use server::client::{self, CasResult, ClientError, ClientOptions, Consistency};
use shardlab::shardmaster::shard_of;
use sim::history::{Call, Expect, Reply};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Timeout of an operation: shorter than many faults, so that some operations have an unknown
/// outcome.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum pause of a busy client between two operations. Short, because operations in flight at a
/// crash reveal the most.
const MAX_PAUSE: Duration = Duration::from_millis(4);
/// The pause of a reader between two reads. Long enough that the reader has often not noticed a new
/// leader.
const READER_PAUSE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_millis(800));
/// The size of large values in bytes. About twenty fill the log, which triggers a snapshot.
const LARGE_SIZE: usize = 48 << 10;

/// The prefixes of keys. They determine the operations.
const KINDS: [&str; 3] = [LOG, REGISTER, LARGE];
/// Keys with appends only.
const LOG: &str = "log";
/// Keys with puts, appends and compare-and-sets.
const REGISTER: &str = "register";
/// Keys with puts of large values.
const LARGE: &str = "large";

fn has_prefix(kind: &str, key: &Bytes) -> bool {
    key.starts_with(kind.as_bytes())
}

pub fn is_log(key: &Bytes) -> bool {
    has_prefix(LOG, key)
}

/// Returns one key of each kind for each shard. Each round has new keys, to limit the length of the
/// appended values.
pub fn keys(round: u32) -> Vec<Bytes> {
    let of_shard = |kind: &str, shard| {
        let mut names = (0..).map(|nth| Bytes::from(format!("{kind}-{round}-{nth}")));
        names.find(|name| shard_of(name, SHARDS).0 == shard).expect("the hash reaches every shard")
    };
    (0..SHARDS).flat_map(|shard| KINDS.map(|kind| of_shard(kind, shard))).collect()
}

/// Returns the current round, from 0.
pub fn round(recorder: &Recorder) -> u32 {
    recorder.elapsed().div_duration_f64(ROUND) as u32
}

/// Where clients reach the nodes.
#[derive(Clone)]
pub struct Endpoints {
    /// For the public client, as `host:port`.
    pub native: Vec<String>,
    /// For HTTP, as `host:port`.
    pub http: Vec<String>,
    pub grpc: Vec<String>,
    pub redis: Vec<String>,
    pub memcached: Vec<String>,
}

/// The token for HTTP, gRPC and Redis.
pub const TOKEN: &str = "token-of-the-torture-test";

/// The default options of a client, with the shared secret of the nodes. The token is also the
/// secret.
pub fn client_options() -> ClientOptions {
    ClientOptions { secret: Some(labrpc::net::Secret::new(TOKEN.as_bytes())), ..Default::default() }
}

/// The cluster under test.
pub enum ClusterBackend {
    /// Through the public client.
    Native(Box<client::Client>),
    Http(HttpClient),
    Grpc(GrpcClient),
    Text(TextClient),
}

impl ClusterBackend {
    pub async fn connect(
        endpoints: &[String],
        timeout: Duration,
    ) -> Result<ClusterBackend, ClientError> {
        client::Client::connect(endpoints, ClientOptions { timeout, ..client_options() })
            .await
            .map(|client| ClusterBackend::Native(Box::new(client)))
    }

    /// A client that tries the nodes in a random order.
    async fn open(
        interface: ClientInterface,
        endpoints: Endpoints,
        rng: &mut Rng,
    ) -> ClusterBackend {
        let mut shuffled = |mut nodes: Vec<String>| {
            rng.shuffle(&mut nodes);
            nodes
        };
        let text = |protocol, nodes| {
            ClusterBackend::Text(TextClient::new(protocol, nodes, OPERATION_TIMEOUT))
        };
        match interface {
            ClientInterface::Native => {
                let nodes = shuffled(endpoints.native);
                let connected = ClusterBackend::connect(&nodes, OPERATION_TIMEOUT).await;
                connected.expect("all nodes are running")
            }
            ClientInterface::Http => {
                let nodes = shuffled(endpoints.http);
                ClusterBackend::Http(HttpClient::new(nodes, Some(TOKEN), OPERATION_TIMEOUT))
            }
            ClientInterface::Grpc => {
                let client = GrpcClient::new(shuffled(endpoints.grpc), OPERATION_TIMEOUT);
                ClusterBackend::Grpc(client.with("authorization", &format!("Bearer {TOKEN}")))
            }
            ClientInterface::Redis => {
                text(TextProtocol::Redis { password: TOKEN }, shuffled(endpoints.redis))
            }
            ClientInterface::Memcached => {
                text(TextProtocol::Memcached, shuffled(endpoints.memcached))
            }
        }
    }

    pub async fn close(self) {
        if let ClusterBackend::Native(client) = self {
            client.close().await;
        }
    }
}

/// Executes a call with the public client.
async fn execute(client: &client::Client, call: Call) -> Result<Reply, ClientError> {
    let written = |version| Reply::Written { version };
    match call {
        // Followers answer these reads too. They are as linearizable as the others.
        Call::Get { key } if has_prefix(LARGE, &key) => {
            let found = client.read_with(key, Consistency::Linearizable).await?;
            Ok(Reply::Value { value: found.value, version: 0 })
        }
        Call::Get { key } => Ok(Reply::Value { value: client.get(key).await?, version: 0 }),
        Call::Put { key, value } => client.put(key, value).await.map(written),
        Call::Append { key, value } => client.append(key, value).await.map(written),
        Call::Cas { key, expect, value } => {
            Ok(match client.cas(key, recorder::expected(expect), value).await? {
                CasResult::Written { version } => written(version),
                CasResult::Mismatch { value, version } => Reply::CasFailed { value, version },
            })
        }
        Call::Txn(txn) => client.transact(txn).await.map(Reply::Txn),
        Call::Delete { .. } | Call::Scan { .. } => {
            unreachable!("the load has no deletes or scans")
        }
    }
}

impl KvBackend for ClusterBackend {
    async fn call(&mut self, call: &Call) -> Result<Reply, OperationError> {
        let classify = |error: ClientError| {
            if error.may_have_executed() {
                OperationError::Unknown
            } else {
                OperationError::NotExecuted
            }
        };
        let is_large = has_prefix(LARGE, call.key());
        let call = match call.clone() {
            Call::Put { key, value } if is_large => Call::Put { key, value: expand(&value) },
            call => call,
        };
        let reply = match self {
            ClusterBackend::Native(client) => execute(client, call).await.map_err(classify)?,
            ClusterBackend::Http(client) => client.call(&call).await?,
            ClusterBackend::Grpc(client) => client.call(&call).await?,
            ClusterBackend::Text(client) => client.call(&call).await?,
        };
        Ok(match reply {
            Reply::Value { value, version } if is_large => {
                Reply::Value { value: value.map(extract_word), version }
            }
            reply => reply,
        })
    }
}

/// Repeats a word up to the size of a large value. The history contains only the word.
fn expand(word: &Bytes) -> Bytes {
    word.repeat(LARGE_SIZE / word.len().max(1)).into()
}

/// Returns the repeated word of a large value. Returns other values unchanged: no client wrote
/// them, so the check will fail.
fn extract_word(value: Bytes) -> Bytes {
    let end = value.iter().position(|byte| *byte == b' ').map_or(value.len(), |space| space + 1);
    let word = value.slice(..end);
    if expand(&word) == value { word } else { value }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientKind {
    /// Reads and writes without long pauses.
    Busy,
    /// Only reads, with long pauses.
    Reader,
    /// Like a busy client, but on the keys that all interfaces share.
    Sharing(ClientInterface),
    Bank(Job),
}

/// Counts the progress of a client and tells it when to stop.
pub struct Progress {
    pub kind: ClientKind,
    stop: AtomicBool,
    /// Completed writes of a busy client, or reads of a reader.
    done: AtomicUsize,
}

impl Progress {
    pub fn of(kind: ClientKind) -> Arc<Progress> {
        Arc::new(Progress { kind, stop: AtomicBool::new(false), done: AtomicUsize::new(0) })
    }

    pub fn done(&self) -> usize {
        self.done.load(Relaxed)
    }

    /// The number of further operations that prove progress.
    pub fn required(&self) -> usize {
        match self.kind {
            ClientKind::Bank(Job::Backup) => 1,
            ClientKind::Busy | ClientKind::Sharing(_) => 20,
            ClientKind::Reader | ClientKind::Bank(_) => 3,
        }
    }

    pub fn count(&self) {
        self.done.fetch_add(1, Relaxed);
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.load(Relaxed)
    }

    pub fn stop(&self) {
        self.stop.store(true, Relaxed);
    }
}

/// Runs a client until [`Progress::stop`]. Of the busy clients and readers, every third uses HTTP,
/// and every sixth gRPC.
pub async fn run_client(
    number: usize,
    seed: u64,
    endpoints: Endpoints,
    recorder: Recorder,
    progress: Arc<Progress>,
) {
    let mut rng = Rng::new(seed, &format!("client {number}"));
    let interface = match progress.kind {
        ClientKind::Sharing(interface) => interface,
        _ if number.is_multiple_of(3) => ClientInterface::Http,
        _ if number % 6 == 1 => ClientInterface::Grpc,
        _ => ClientInterface::Native,
    };
    let cluster = ClusterBackend::open(interface, endpoints, &mut rng).await;
    let mut client = RecordingClient::new(cluster, &recorder);
    let mut words = (1..).map(|nth| Bytes::from(format!("{number}.{nth} ")));
    let mut known = BTreeMap::new();
    while !progress.is_stopped() {
        let key = rng.pick(&keys(round(&recorder))).clone();
        let (call, pause) = match progress.kind {
            ClientKind::Busy => (
                draw(&mut rng, &key, &mut words, &known),
                rng.duration_between(Duration::ZERO, MAX_PAUSE),
            ),
            ClientKind::Sharing(_) => {
                let word = words.next().expect("the sequence of words is infinite");
                let call = shared_keys::draw(&mut rng, interface, round(&recorder), word);
                (call, rng.duration_between(Duration::ZERO, MAX_PAUSE))
            }
            ClientKind::Bank(_) => unreachable!("the bank runs its own clients"),
            ClientKind::Reader => (
                Call::Get { key: key.clone() },
                rng.duration_between(READER_PAUSE.0, READER_PAUSE.1),
            ),
        };
        let counts = progress.kind == ClientKind::Reader || !call.is_read();
        let result = client.call(call.clone()).await;
        if counts && result.is_ok() {
            progress.count();
        }
        remember(&mut known, call, result, interface.is_like_http());
        tokio::time::sleep(pause).await;
    }
    client.into_backend().close().await;
}

/// The last known value or version of each key, for the condition of a compare-and-set.
type Known = BTreeMap<Bytes, Expect>;

fn draw(
    rng: &mut Rng,
    key: &Bytes,
    words: &mut impl Iterator<Item = Bytes>,
    known: &Known,
) -> Call {
    let (key, chance) = (key.clone(), rng.below(100));
    let mut value = || words.next().expect("the sequence of words is infinite");
    if is_log(&key) {
        return if chance < 60 { Call::Append { key, value: value() } } else { Call::Get { key } };
    }
    if has_prefix(LARGE, &key) {
        return if chance < 50 { Call::Put { key, value: value() } } else { Call::Get { key } };
    }
    match chance {
        0..25 => Call::Put { key, value: value() },
        25..50 => Call::Append { key, value: value() },
        50..55 => Call::Cas { key, expect: Expect::Present, value: value() },
        55..75 => {
            let expect = known.get(&key).cloned().unwrap_or(Expect::Value(None));
            Call::Cas { key, expect, value: value() }
        }
        _ => Call::Get { key },
    }
}

/// Remembers the state of a key, so that the next compare-and-set can succeed. With `by_version`,
/// remembers only versions: HTTP cannot compare values.
fn remember(
    known: &mut Known,
    call: Call,
    result: Result<Reply, OperationError>,
    by_version: bool,
) {
    let key = call.key().clone();
    let expect = match (call, result) {
        (Call::Put { value, .. } | Call::Cas { value, .. }, Ok(Reply::Written { .. }))
            if !by_version =>
        {
            Expect::Value(Some(value))
        }
        (_, Ok(Reply::Value { version, .. })) if by_version => Expect::Version(version),
        (_, Ok(Reply::Written { version } | Reply::CasFailed { version, .. })) => {
            Expect::Version(version)
        }
        (_, Ok(Reply::Value { value, .. })) => Expect::Value(value),
        _ => return,
    };
    known.insert(key, expect);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shard_has_a_key_of_each_kind() {
        let keys = keys(3);
        for kind in KINDS {
            let mut shards: Vec<u32> = keys
                .iter()
                .filter(|key| has_prefix(kind, key))
                .map(|key| shard_of(key, SHARDS).0)
                .collect();
            shards.sort_unstable();
            assert_eq!(shards, (0..SHARDS).collect::<Vec<_>>(), "{kind}");
        }
    }

    #[test]
    fn a_corrupt_large_value_is_not_reduced_to_its_word() {
        let word = Bytes::from_static(b"3.17 ");
        let heavy = expand(&word);
        assert!(heavy.len() > LARGE_SIZE - word.len());
        assert_eq!(extract_word(heavy.clone()), word);
        let torn = heavy.slice(..heavy.len() - word.len());
        assert_eq!(extract_word(torn.clone()), torn);
        assert_eq!(extract_word(Bytes::new()), Bytes::new());
    }
}
