//! The cluster configuration: the nodes of a cluster, their addresses and their roles. A node reads
//! the configuration from a file or from the command line.
//!
//! ```toml
//! cluster = 7                    # the id of the cluster; nodes refuse peers with another id
//! shards = 16                    # cannot change after the first start
//! format = 2                     # optional: the version of this format
//! secret_file = "secret"         # optional: a secret that all nodes and clients share
//! election_timeout_ms = 300      # optional: how long followers wait for their leader
//! this_node = "g1-1"             # optional: the node that `node start` runs without --name
//!
//! [storage]                      # optional: where groups keep their keys
//! engine = "disk"                # "memory" or "disk"
//! memory = "512 MiB"             # with "disk": the memory of each node
//!
//! [tls]                          # optional: TLS for all connections
//! ca_file = "tls/ca.pem"         # the certificate of the CA that signed all others
//! cert_file = "tls/{name}.pem"   # {name} is the name of the node, or `client` for clients
//! key_file = "tls/{name}.key"
//!
//! [http]                         # optional: HTTP for any program
//! listen = "127.0.0.1:8001"      # where each node without its own `http` listens
//! token_file = "http-token"      # optional: the token for other machines and for the controls
//! tls = true                     # optional: HTTPS, with the certificates of `[tls]`
//!
//! [grpc]                         # optional: gRPC
//! listen = "127.0.0.1:7201"      # where each node without its own `grpc` listens
//!
//! [redis]                        # optional: the Redis protocol
//! listen = "127.0.0.1:6380"      # where each node without its own `redis` listens
//!
//! [memcached]                    # optional: the protocol of memcached
//! listen = "127.0.0.1:11212"     # where each node without its own `memcached` listens
//!
//! [[node]]
//! name = "m1"                    # the first server of the controller
//! address = "10.0.0.1:7001"      # where other nodes and clients connect
//!
//! [[node]]
//! name = "g1-1"                  # the first server of group 1
//! address = "10.0.0.1:7101"
//! listen = "0.0.0.0:7101"        # optional: the listen address, if it differs from `address`
//! http = "127.0.0.1:8002"        # optional: where this node listens for HTTP
//! dir = "/data/g1-1"             # optional: the data directory; default: NAME, next to this file
//!
//! [[node]]
//! name = "berlin"                # this name implies no role and no id, so both are required
//! role = "group 1"
//! id = 102
//! address = "10.0.0.2:7101"
//!
//! [[node]]
//! name = "g1-4"
//! address = "10.0.0.3:7101"
//! joins = true                   # not an initial member: add the node with `cluster members`
//! replaces = "g1-1"              # `cluster replace g1-1` uses this node
//!
//! [[removed]]                    # a node that was removed; its name and id cannot be reused
//! name = "g1-3"
//! joined = true                  # if the node had `joins = true`
//! ```
//!
//! The *initial members* of a group are its servers without `joins` and its removed servers without
//! `joined`. The group's log starts with these members, so all copies of the file must agree on
//! them. Each node saves the initial members at its first start. Later it ignores those in the
//! file.
//!
//! With TLS, the DNS name in a node's certificate contains the ids of cluster and node: see
//! [`labrpc::net::certificate_name`].

use super::certificate_authority::{CLIENT, NAME_PLACEHOLDER};
use super::grpc_config::GrpcConfig;
use super::protocol_config::{MemcachedConfig, ProtocolAddresses, RedisConfig};
use super::storage_config::StorageConfig;
use crate::files::{ConfigError, read_secret, read_tls};
use labrpc::NodeId;
use labrpc::net::{FIRST_CLIENT, Secret, Tls, TlsFiles};
use shardlab::shardmaster::{GroupId, MAX_SHARDS};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The name of the nth server of group g implies the id `g * IDS_PER_GROUP + n`. The controller
/// counts as group 0.
const IDS_PER_GROUP: u64 = 100;
pub(crate) const DEFAULT_SHARDS: u32 = 16;

pub use shardlab::operations::NodeRole;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeConfig {
    pub id: NodeId,
    pub name: String,
    pub role: NodeRole,
    /// Where other nodes and clients connect, as `host:port`.
    pub address: String,
    /// The listen address, if it differs from `address`.
    pub listen: Option<String>,
    /// Where this node listens for HTTP, if that differs from [`HttpConfig::listen`].
    pub http: Option<String>,
    /// Where this node listens for gRPC, if that differs from [`GrpcConfig::listen`].
    pub grpc: Option<String>,
    /// Where this node listens for Redis and memcached, if that differs from the other nodes.
    pub protocols: ProtocolAddresses,
    pub dir: PathBuf,
    /// Whether the node joins an existing group, so that it is not an initial member.
    pub joins: bool,
    /// The name of the node that this one replaces, until the replacement is complete.
    pub replaces: Option<String>,
}

impl NodeConfig {
    /// Returns where other programs reach a port on which this node listens.
    pub(crate) fn advertised(&self, listen: &str) -> Option<String> {
        let (host, port) = listen.rsplit_once(':')?;
        let host = match (host, self.address.rsplit_once(':')) {
            // The node listens on all its addresses.
            ("0.0.0.0" | "[::]", Some((public, _))) => public,
            _ => host,
        };
        Some(format!("{host}:{port}"))
    }
}

/// A node that was removed permanently.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemovedNode {
    pub name: String,
    pub role: NodeRole,
    /// Whether the node had joined an existing group, so that it was not an initial member.
    pub joined: bool,
}

/// How nodes serve HTTP.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HttpConfig {
    /// Where nodes listen, as `host:port`. A node can have its own [`NodeConfig::http`].
    pub listen: Option<String>,
    /// The file with the token. Other machines need the token, and so do the controls of the
    /// dashboard.
    pub token_file: Option<PathBuf>,
    /// Whether nodes serve HTTPS with the certificates of the cluster. Clients then need a
    /// certificate, too.
    pub tls: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterConfig {
    pub cluster: u64,
    pub shards: u32,
    pub secret_file: Option<PathBuf>,
    /// The certificate files, if the cluster uses TLS. `{name}` in a path is a placeholder for the
    /// name of a node, or `client`.
    pub tls: Option<TlsFiles>,
    pub http: HttpConfig,
    pub grpc: GrpcConfig,
    pub redis: RedisConfig,
    pub memcached: MemcachedConfig,
    pub storage: StorageConfig,
    /// The shortest election timeout, if it is not the default.
    pub election_timeout_ms: Option<u64>,
    /// The node that `node start` runs without `--name`.
    pub this_node: Option<String>,
    pub nodes: BTreeMap<NodeId, NodeConfig>,
    pub removed: BTreeMap<NodeId, RemovedNode>,
}

impl ClusterConfig {
    /// Creates a configuration without nodes, a secret or TLS.
    pub fn new(cluster: u64) -> ClusterConfig {
        ClusterConfig {
            cluster,
            shards: DEFAULT_SHARDS,
            secret_file: None,
            tls: None,
            http: HttpConfig::default(),
            grpc: GrpcConfig::default(),
            redis: RedisConfig::default(),
            memcached: MemcachedConfig::default(),
            storage: StorageConfig::default(),
            election_timeout_ms: None,
            this_node: None,
            nodes: BTreeMap::new(),
            removed: BTreeMap::new(),
        }
    }

    /// Adds a node whose name implies its role and id, such as `g1-2`. Set `joins` if the node
    /// joins an existing group. Fails if a value is invalid or already used by another node.
    pub fn add_named(
        &mut self,
        name: &str,
        address: &str,
        dir: PathBuf,
        joins: bool,
    ) -> Result<(), String> {
        let (role, id) = parse_name(name).ok_or_else(|| {
            format!(
                "node `{name}`: the name implies no role: use a name such as m1 or g2-3, or a configuration file"
            )
        })?;
        let (name, address) = (name.to_string(), address.to_string());
        let (listen, http, protocols, replaces) = (None, None, ProtocolAddresses::default(), None);
        self.add(NodeConfig {
            id,
            name,
            role,
            address,
            listen,
            http,
            grpc: None,
            protocols,
            dir,
            joins,
            replaces,
        })
    }

    pub(crate) fn add(&mut self, node: NodeConfig) -> Result<(), String> {
        let NodeConfig { id, name, address, .. } = &node;
        if name.is_empty()
            || name.len() > 64
            || name.contains(|c: char| !c.is_ascii_graphic() || c == '/')
        {
            return Err(format!(
                "node `{name}`: `name` must have 1 to 64 printable ASCII characters, without spaces or slashes"
            ));
        }
        if id.0 == 0 || id.0 >= FIRST_CLIENT {
            return Err(format!(
                "node `{name}`: `id` is {}: use an id from 1 to {}",
                id.0,
                FIRST_CLIENT - 1
            ));
        }
        let addresses = [
            ("address", Some(address)),
            ("listen", node.listen.as_ref()),
            ("http", node.http.as_ref()),
            ("grpc", node.grpc.as_ref()),
        ];
        let protocols = node.protocols.iter().map(|(field, address)| (field, Some(address)));
        for (field, address) in addresses.into_iter().chain(protocols) {
            if let Some(address) = address
                && !is_host_and_port(address)
            {
                return Err(format!(
                    "node `{name}`: `{field}` is `{address}`: use host:port, for example 10.0.0.1:7001"
                ));
            }
        }
        for other in self.nodes.values() {
            let fields = [
                ("id", other.id == *id),
                ("name", other.name == *name),
                ("address", other.address == *address),
            ];
            if let Some((field, _)) = fields.into_iter().find(|(_, same)| *same) {
                return Err(format!(
                    "nodes `{}` and `{name}` have the same `{field}`: it must be unique",
                    other.name
                ));
            }
        }
        let reused =
            self.removed.iter().find(|(other, removed)| *other == id || removed.name == *name);
        if let Some((_, removed)) = reused {
            return Err(format!(
                "node `{name}`: the removed node `{}` had this name or `id`: use a new name and id",
                removed.name
            ));
        }
        self.nodes.insert(*id, node);
        Ok(())
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        self.check_grpc()?;
        if self.cluster == 0 || i64::try_from(self.cluster).is_err() {
            return Err(format!(
                "`cluster` is {}: use a number from 1 to {}",
                self.cluster,
                i64::MAX
            ));
        }
        if self.shards == 0 || self.shards > MAX_SHARDS {
            return Err(format!(
                "`shards` is {}: use a number from 1 to {MAX_SHARDS}",
                self.shards
            ));
        }
        self.storage.check()?;
        if let Some(millis) = self.election_timeout_ms.filter(|it| !(50..=60_000).contains(it)) {
            return Err(format!(
                "`election_timeout_ms` is {millis}: use a number from 50 to 60000"
            ));
        }
        if let Some(name) = &self.this_node
            && self.find(name).is_none()
        {
            return Err(format!("`this_node` is `{name}`: use the name of a `[[node]]`"));
        }
        if let Some(listen) = self.http.listen.as_ref().filter(|listen| !is_host_and_port(listen)) {
            return Err(format!(
                "`listen` of `[http]` is `{listen}`: use host:port, for example 127.0.0.1:8001"
            ));
        }
        if self.http.tls && self.tls.is_none() {
            return Err("`tls` of `[http]` needs the certificates of `[tls]`: add them".into());
        }
        self.check_protocols()?;
        if self.with_role(NodeRole::Controller).next().is_none() {
            return Err(
                "there is no node with role = \"controller\": add one, for example m1".into()
            );
        }
        Ok(())
    }

    /// Validates a configuration that was not read from a file. If the configuration is invalid,
    /// the error names `location`.
    pub fn validated(self, location: &str) -> Result<ClusterConfig, ConfigError> {
        match self.check() {
            Ok(()) => Ok(self),
            Err(problem) => Err(ConfigError { location: location.into(), problem }),
        }
    }

    pub fn find(&self, name: &str) -> Option<&NodeConfig> {
        self.nodes.values().find(|node| node.name == name)
    }

    /// Finds a node by name or address.
    pub fn find_node(&self, node: &str) -> Option<&NodeConfig> {
        self.nodes.values().find(|config| config.name == node || config.address == node)
    }

    /// Returns where a node listens for HTTP, as `host:port`; `None` if it does not.
    pub fn http_listen<'a>(&'a self, node: &'a NodeConfig) -> Option<&'a str> {
        node.http.as_deref().or(self.http.listen.as_deref())
    }

    /// Returns the URL of a node for other programs; empty if the node does not serve HTTP.
    pub fn http_url(&self, node: &NodeConfig) -> String {
        let address = self.http_listen(node).and_then(|listen| node.advertised(listen));
        let scheme = if self.http.tls { "https" } else { "http" };
        address.map_or(String::new(), |address| format!("{scheme}://{address}"))
    }

    pub fn with_role(&self, role: NodeRole) -> impl Iterator<Item = &NodeConfig> {
        self.nodes.values().filter(move |node| node.role == role)
    }

    /// Returns the servers with which the log of a group or of the controller starts.
    pub fn initial_members(&self, role: NodeRole) -> Vec<NodeId> {
        let current = self.with_role(role).filter(|node| !node.joins).map(|node| node.id);
        let removed = self.removed.iter().filter(|(_, node)| node.role == role && !node.joined);
        let mut members: Vec<NodeId> = current.chain(removed.map(|(id, _)| *id)).collect();
        members.sort_unstable();
        members
    }

    /// Removes a node permanently. No other node can use its name or id again.
    pub fn remove(&mut self, id: NodeId) {
        if let Some(NodeConfig { name, role, joins, .. }) = self.nodes.remove(&id) {
            if self.this_node.as_ref() == Some(&name) {
                let successor = self.nodes.values().find(|it| it.replaces == self.this_node);
                self.this_node = successor.map(|node| node.name.clone());
            }
            self.nodes
                .values_mut()
                .for_each(|other| _ = other.replaces.take_if(|replaced| *replaced == name));
            self.removed.insert(id, RemovedNode { name, role, joined: joins });
        }
    }

    /// Returns an unused name for another server of a group or of the controller.
    pub fn next_name(&self, role: NodeRole) -> String {
        let name = |nth: u64| match role {
            NodeRole::Controller => format!("m{nth}"),
            NodeRole::Group(group) => format!("g{}-{nth}", group.0),
        };
        let is_free = |name: &String| {
            let id = parse_name(name).map(|(_, id)| id);
            let conflicts =
                |other: &NodeId, other_name: &String| other_name == name || Some(*other) == id;
            !self.nodes.iter().any(|(id, node)| conflicts(id, &node.name))
                && !self.removed.iter().any(|(id, node)| conflicts(id, &node.name))
        };
        (1..).map(name).find(is_free).expect("the sequence of names is infinite")
    }

    pub fn groups(&self) -> Vec<GroupId> {
        let groups = self.nodes.values().filter_map(|node| match node.role {
            NodeRole::Group(group) => Some(group),
            NodeRole::Controller => None,
        });
        let mut groups: Vec<GroupId> = groups.collect();
        groups.sort_unstable();
        groups.dedup();
        groups
    }

    /// Whether the cluster has a secret or TLS. Then each of its ports demands credentials.
    pub fn is_protected(&self) -> bool {
        self.secret_file.is_some() || self.tls.is_some()
    }

    /// Reads the shared secret, if the cluster has one. Fails if the file is unreadable or the
    /// secret too short.
    pub fn secret(&self) -> Result<Option<Secret>, ConfigError> {
        self.secret_file.as_deref().map(read_secret).transpose()
    }

    /// The certificate files of a node, if the cluster uses TLS.
    pub fn tls_files(&self, name: &str) -> Option<TlsFiles> {
        let resolve = |path: &Path| {
            path.to_str().map_or(path.into(), |path| path.replace(NAME_PLACEHOLDER, name).into())
        };
        let TlsFiles { ca, cert, key } = self.tls.as_ref()?;
        Some(TlsFiles { ca: resolve(ca), cert: resolve(cert), key: resolve(key) })
    }

    /// The certificate files of clients, if the cluster uses TLS.
    pub fn client_tls_files(&self) -> Option<TlsFiles> {
        self.tls_files(CLIENT)
    }

    /// Loads the certificates of a node, if the cluster uses TLS. Fails if a file is unusable.
    pub fn tls(&self, name: &str) -> Result<Option<Tls>, ConfigError> {
        self.tls_files(name).as_ref().map(read_tls).transpose()
    }

    /// Loads the certificates of clients, if the cluster uses TLS. Fails if a file is unusable.
    pub fn client_tls(&self) -> Result<Option<Tls>, ConfigError> {
        self.tls(CLIENT)
    }
}

pub(crate) fn is_host_and_port(address: &str) -> bool {
    let parts = address.rsplit_once(':').map(|(host, port)| (host, port.parse::<u16>()));
    matches!(parts, Some((host, Ok(port))) if !host.is_empty() && port > 0)
}

/// Derives role and id from a name: `m2` is the second server of the controller, `g3-1` the first
/// of group 3.
pub(crate) fn parse_name(name: &str) -> Option<(NodeRole, NodeId)> {
    let number = |text: &str| {
        text.parse::<u32>().ok().filter(|nth| *nth > 0 && !text.starts_with(['0', '+']))
    };
    if let Some(nth) = name.strip_prefix('m').and_then(number) {
        return (u64::from(nth) < IDS_PER_GROUP).then_some((NodeRole::Controller, NodeId(nth)));
    }
    let (group, nth) = name.strip_prefix('g')?.split_once('-')?;
    let (group, nth) = (u64::from(number(group)?), u64::from(number(nth)?));
    let id = u32::try_from(group * IDS_PER_GROUP + nth).ok()?;
    (nth < IDS_PER_GROUP).then_some((NodeRole::Group(GroupId(group)), NodeId(id)))
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
