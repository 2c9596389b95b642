//! The file of a cluster configuration: its TOML form, and how it is read and written. See
//! [`super::config`] for an example.

use super::config::{
    ClusterConfig, DEFAULT_SHARDS, HttpConfig, NodeConfig, NodeRole, RemovedNode, parse_name,
};
use super::grpc_config::GrpcConfig;
use super::protocol_config::{MemcachedConfig, ProtocolAddresses, RedisConfig};
use super::storage_config::StorageConfig;
use crate::files::format;
use crate::files::{ConfigError, TomlLayout, parse_toml};
use crate::migrate::keys;
use labrpc::NodeId;
use labrpc::net::TlsFiles;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use userio::path::resolve;
use userio::text::{self, TextLimits};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TomlConfig {
    cluster: u64,
    #[serde(default = "default_shards")]
    shards: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    election_timeout_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    this_node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<TomlTls>,
    #[serde(default, skip_serializing_if = "is_default")]
    http: TomlHttp,
    #[serde(default, skip_serializing_if = "is_default")]
    grpc: GrpcConfig,
    #[serde(default, skip_serializing_if = "is_default")]
    redis: RedisConfig,
    #[serde(default, skip_serializing_if = "is_default")]
    memcached: MemcachedConfig,
    #[serde(default, skip_serializing_if = "is_default")]
    storage: StorageConfig,
    #[serde(default)]
    node: Vec<TomlNode>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removed: Vec<TomlRemovedNode>,
}

/// The table `[tls]`, with its paths as they are written.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TomlTls {
    pub ca_file: String,
    pub cert_file: String,
    pub key_file: String,
}

#[derive(PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TomlHttp {
    #[serde(skip_serializing_if = "Option::is_none")]
    listen: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token_file: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    tls: bool,
}

const fn default_shards() -> u32 {
    DEFAULT_SHARDS
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TomlNode {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<NodeRole>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u32>,
    address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    listen: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    http: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    grpc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redis: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    memcached: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    discovery: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dir: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    joins: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    replaces: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TomlRemovedNode {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<NodeRole>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    joined: bool,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl ClusterConfig {
    /// Reads a configuration file. Fails if the file is unreadable or the configuration invalid.
    pub fn load(path: &Path) -> Result<ClusterConfig, ConfigError> {
        let location = path.display().to_string();
        let text = text::read(path, TextLimits::SMALL).map_err(|error| ConfigError {
            location: location.clone(),
            problem: format!("cannot read the cluster configuration: {error}"),
        })?;
        // Paths in the file are relative to the file.
        let base = path.parent().map(PathBuf::from).unwrap_or_default();
        ClusterConfig::parse(&text, &base).map_err(|problem| ConfigError { location, problem })
    }

    pub(crate) fn parse(text: &str, base: &Path) -> Result<ClusterConfig, String> {
        let file: TomlConfig = parse_toml(text, "docs/reference/cluster.md", keys::OF_CONFIG)?;
        let TomlConfig {
            cluster,
            shards,
            format: _,
            secret_file,
            election_timeout_ms,
            this_node,
            tls,
            http,
            grpc,
            redis,
            memcached,
            storage,
            node,
            removed,
        } = file;
        let secret_file = secret_file.map(|file| resolve(base, file));
        let tls = tls.map(|TomlTls { ca_file, cert_file, key_file }| TlsFiles {
            ca: resolve(base, ca_file),
            cert: resolve(base, cert_file),
            key: resolve(base, key_file),
        });
        let TomlHttp { listen, token_file, tls: http_tls } = http;
        let token_file = token_file.map(|file| resolve(base, file));
        let http = HttpConfig { listen, token_file, tls: http_tls };
        let new = ClusterConfig { storage, ..ClusterConfig::new(cluster) };
        let mut config = ClusterConfig {
            shards,
            secret_file,
            tls,
            http,
            grpc,
            redis,
            memcached,
            election_timeout_ms,
            this_node,
            ..new
        };
        for TomlRemovedNode { name, role, id, joined } in removed {
            let (role, id) = role_and_id(&name, role, id)?;
            config.removed.insert(id, RemovedNode { name, role, joined });
        }
        for node in node {
            let TomlNode { name, role, id, address, listen, http, dir, joins, replaces, .. } = node;
            let TomlNode { grpc, redis, memcached, discovery, .. } = node;
            let (role, id) = role_and_id(&name, role, id)?;
            let dir = resolve(base, dir.as_deref().unwrap_or(&name));
            config.add(NodeConfig {
                id,
                name,
                role,
                address,
                listen,
                http,
                grpc,
                protocols: ProtocolAddresses { redis, memcached, discovery },
                dir,
                joins,
                replaces,
            })?;
        }
        config.check()?;
        Ok(config)
    }

    /// Writes the file atomically and durably. An existing file keeps its comments.
    pub fn save(&self, path: &Path) -> std::io::Result<()> {
        let base = path.parent().unwrap_or(Path::new(""));
        let print = |config: &ClusterConfig, format| {
            let file = TomlConfig { format, ..config.to_toml(base) };
            toml::to_string(&file).expect("the configuration is valid TOML")
        };
        let layout = TomlLayout {
            identity: "name",
            renamed: keys::OF_CONFIG,
            normalize: &|text| {
                Some(print(&ClusterConfig::parse(text, base).ok()?, format::format_of(text)))
            },
        };
        layout.save(path, &print(self, format::to_write(path)))
    }

    /// Omits roles and ids that the names imply. Paths inside `base` become relative to it.
    fn to_toml(&self, base: &Path) -> TomlConfig {
        let relative = |path: &Path| path.strip_prefix(base).unwrap_or(path).display().to_string();
        let explicit = |name: &str, role: NodeRole, id: NodeId| {
            let implied = parse_name(name);
            let role = (implied.map(|(role, _)| role) != Some(role)).then_some(role);
            (role, (implied.map(|(_, id)| id) != Some(id)).then_some(id.0))
        };
        let node = |node: &NodeConfig| {
            let NodeConfig { id, name, role, address, listen, http, dir, joins, replaces, .. } =
                node.clone();
            let ProtocolAddresses { redis, memcached, discovery } = node.protocols.clone();
            let ((role, id), dir) = (explicit(&name, role, id), relative(&dir));
            TomlNode {
                role,
                id,
                address,
                listen,
                http,
                grpc: node.grpc.clone(),
                redis,
                memcached,
                discovery,
                dir: (dir != name).then_some(dir),
                joins,
                replaces,
                name,
            }
        };
        let removed = |(id, removed): (&NodeId, &RemovedNode)| {
            let RemovedNode { name, role, joined } = removed.clone();
            let (role, id) = explicit(&name, role, *id);
            TomlRemovedNode { name, role, id, joined }
        };
        TomlConfig {
            cluster: self.cluster,
            shards: self.shards,
            format: None,
            secret_file: self.secret_file.as_deref().map(relative),
            election_timeout_ms: self.election_timeout_ms,
            this_node: self.this_node.clone(),
            storage: self.storage,
            tls: self.tls.as_ref().map(|files| TomlTls {
                ca_file: relative(&files.ca),
                cert_file: relative(&files.cert),
                key_file: relative(&files.key),
            }),
            http: TomlHttp {
                listen: self.http.listen.clone(),
                token_file: self.http.token_file.as_deref().map(relative),
                tls: self.http.tls,
            },
            grpc: self.grpc.clone(),
            redis: self.redis.clone(),
            memcached: self.memcached.clone(),
            node: self.nodes.values().map(node).collect(),
            removed: self.removed.iter().map(removed).collect(),
        }
    }
}

/// Returns the configured role and id. The name provides missing values.
fn role_and_id(
    name: &str,
    role: Option<NodeRole>,
    id: Option<u32>,
) -> Result<(NodeRole, NodeId), String> {
    let missing = |field| {
        format!(
            "node `{name}`: `{field}` is missing and the name does not imply it: add it, or use a name \
             such as m1 or g2-3"
        )
    };
    let implied = parse_name(name);
    let role = role.or(implied.map(|(role, _)| role)).ok_or_else(|| missing("role"))?;
    let id = id.map(NodeId).or(implied.map(|(_, id)| id)).ok_or_else(|| missing("id"))?;
    Ok((role, id))
}
