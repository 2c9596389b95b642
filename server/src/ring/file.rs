//! The file `ring.toml`, which all nodes and clients of a ring share. `docs/reference/ring.md` has
//! an example.

use crate::StorageConfig;
use crate::cluster::config::is_host_and_port;
use crate::cluster::file::{TomlTls, is_default};
use crate::files::format;
use crate::files::{ConfigError, TomlLayout, parse_toml, read_secret, read_tls};
use labrpc::NodeId;
use labrpc::net::{FIRST_CLIENT, HostConfig};
use serde::{Deserialize, Serialize};
use shardlab::Bug;
use shardlab::ring::{MAX_VIRTUAL_NODES, Member, MemberTable, Quorums, RingConfig};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};

/// The name of the file in the directory of a ring.
pub const RING_FILE: &str = "ring.toml";
const PAGE: &str = "docs/reference/ring.md";
/// The bytes that a node may send in a round of repairs. Transfers keep to the pace of their links.
const ROUND_BYTES: u64 = 8 << 20;

/// The configuration of a ring. Its paths are relative to [`RingFile::dir`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RingFile {
    /// The directory of this file, and of the data directories.
    #[serde(skip)]
    pub dir: PathBuf,
    /// The id of the ring. Nodes of different rings reject each other.
    pub ring: u64,
    /// The version of the format. [`RingFile::save`] chooses it.
    pub format: Option<u32>,
    /// The number of homes of each key. It cannot change.
    pub n: usize,
    /// The quorums of a request that names none.
    pub r: usize,
    pub w: usize,
    pub sloppy: bool,
    /// Keys with these prefixes have no siblings: the last writer wins. They cannot change.
    #[serde(default)]
    pub lww_prefixes: Vec<String>,
    /// The secret that nodes and clients must know.
    pub secret_file: Option<PathBuf>,
    /// The token that HTTP clients on other machines must send.
    pub token_file: Option<PathBuf>,
    /// A known bug to plant in all nodes.
    #[serde(default, deserialize_with = "ring_bug")]
    pub bug: Option<Bug>,
    #[serde(rename = "node")]
    pub nodes: Vec<RingNodeEntry>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub storage: StorageConfig,
    pub tls: Option<TomlTls>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub http: RingHttp,
}

/// How the nodes of a ring serve HTTP.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RingHttp {
    /// Whether they use the certificates of the ring. Clients then need a certificate, too.
    pub tls: bool,
}

/// One node of a ring.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RingNodeEntry {
    pub id: NodeId,
    /// The failure domain, such as a rack.
    pub zone: u32,
    /// The address for other nodes and for clients, as `host:port`.
    pub address: String,
    /// The address for HTTP.
    pub http: Option<String>,
    /// The virtual nodes with which the node began the ring. `None` if it joined later.
    pub initial_virtual_nodes: Option<u32>,
    /// Whether the node has left, and need not run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_left: bool,
}

impl RingFile {
    /// Reads the file in a directory. Fails if it is unreadable or invalid.
    pub fn load(dir: &Path) -> Result<RingFile, ConfigError> {
        let path = dir.join(RING_FILE);
        let invalid = |problem| ConfigError { location: path.display().to_string(), problem };
        let text = text::read(&path, TextLimits::SMALL).map_err(|error| match path.exists() {
            true => invalid(error.to_string()),
            false => invalid(format!("{error}; create a ring with `ring up`")),
        })?;
        let file = RingFile { dir: dir.into(), ..parse(&text).map_err(invalid)? };
        file.check().map_err(invalid)?;
        Ok(file)
    }

    /// Writes the file atomically and durably. An existing file keeps its comments.
    pub fn save(&self) -> std::io::Result<()> {
        let print = |file| toml::to_string(&file).expect("the configuration is valid TOML");
        let normalize = &|text: &str| parse(text).ok().map(print);
        let path = self.dir.join(RING_FILE);
        let layout = TomlLayout { identity: "id", renamed: &[], normalize };
        layout.save(&path, &print(RingFile { format: format::to_write(&path), ..self.clone() }))
    }

    /// Returns what is wrong with the configuration, in one line.
    pub fn check(&self) -> Result<(), String> {
        let RingFile { n, r, w, .. } = *self;
        let (seeds, mut ids) = (self.seeds(), BTreeSet::new());
        let is_invalid = |id: NodeId| id.0 == 0 || id.0 >= FIRST_CLIENT;
        let has_weight = |seed: &Member| (1..=MAX_VIRTUAL_NODES).contains(&seed.virtual_nodes);
        if seeds.is_empty() {
            Err("no node has `initial_virtual_nodes`: set it for the first nodes, to 128".into())
        } else if !(1..=seeds.len()).contains(&n) {
            Err(format!("N is {n}: use 1 to {}, the number of initial nodes", seeds.len()))
        } else if ![r, w].iter().all(|count| (1..=n).contains(count)) {
            Err(format!("R is {r} and W is {w}: use 1 to N, which is {n}"))
        } else if let Some(node) =
            self.nodes.iter().find(|it| is_invalid(it.id) || !ids.insert(it.id))
        {
            Err(format!("the id {} is invalid or repeated: number the nodes from 1", node.id.0))
        } else if let Some(node) = self.members().find(|it| !is_host_and_port(&it.address)) {
            Err(format!("`address` of {} is `{}`: use host:port", node.id, node.address))
        } else if !seeds.values().all(has_weight) {
            Err(format!("a node needs 1 to {MAX_VIRTUAL_NODES} virtual nodes"))
        } else if self.bug.is_some() && !cfg!(feature = "zoo") {
            Err("this build has no planted bugs: remove `bug`".into())
        } else if self.http.tls && self.tls.is_none() {
            Err("`tls` of `[http]` needs the certificates of `[tls]`: add them".into())
        } else {
            self.storage.check()
        }
    }

    /// The nodes that have not left.
    pub fn members(&self) -> impl Iterator<Item = &RingNodeEntry> {
        self.nodes.iter().filter(|node| !node.has_left)
    }

    pub fn find(&self, id: NodeId) -> Option<&RingNodeEntry> {
        self.nodes.iter().find(|node| node.id == id)
    }

    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        self.dir.join(id.to_string())
    }

    pub fn protection(&self) -> crate::Protection {
        crate::Protection { has_secret: self.secret_file.is_some(), has_tls: self.tls.is_some() }
    }

    pub fn quorums(&self) -> Quorums {
        Quorums { r: self.r, w: self.w, sloppy: self.sloppy }
    }

    fn seeds(&self) -> MemberTable {
        let seed = |node: &RingNodeEntry| {
            Some((node.id, Member::seed(node.zone, node.initial_virtual_nodes?)))
        };
        self.nodes.iter().filter_map(seed).collect()
    }

    /// The settings of a node. A client uses them to find the homes of keys.
    pub fn ring_config(&self, id: NodeId) -> RingConfig {
        RingConfig {
            zone: self.find(id).map_or(0, |node| node.zone),
            contacts: self.members().map(|node| node.id).collect(),
            n: self.n,
            quorums: self.quorums(),
            lww_prefixes: self.lww_prefixes.iter().map(|prefix| prefix.clone().into()).collect(),
            round_bytes: ROUND_BYTES,
            bug: self.bug,
            ..RingConfig::new(id, self.seeds())
        }
    }

    /// The settings of a host that can reach all nodes. Fails if a secret is unusable.
    pub(super) fn host_config(&self, id: NodeId) -> Result<HostConfig, ConfigError> {
        let secret = self
            .secret_file
            .as_ref()
            .map(|file| read_secret(&userio::path::resolve(&self.dir, file)));
        let certificates = self.tls_files(id);
        Ok(HostConfig {
            tls: certificates.as_ref().map(read_tls).transpose()?,
            peers: self.nodes.iter().map(|node| (node.id, node.address.clone())).collect(),
            secret: secret.transpose()?,
            // A node may return with an empty disk, which anti-entropy refills.
            admits_outdated_peers: true,
            ..HostConfig::new(id, self.ring)
        })
    }
}

fn ring_bug<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Bug>, D::Error> {
    let name = String::deserialize(from)?;
    let bug = Bug::named(&name).filter(|bug| bug.is_of("ring"));
    bug.map(Some).ok_or_else(|| serde::de::Error::custom(format!("the ring has no bug `{name}`")))
}

fn parse(text: &str) -> Result<RingFile, String> {
    parse_toml(text, PAGE, &[])
}

#[cfg(all(test, feature = "zoo"))]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_any_bug_of_the_ring_and_refuses_others() {
        let with = |bug: &str| {
            let node = "[[node]]\nid = 1\nzone = 1\naddress = \"a:1\"\ninitial_virtual_nodes = 1";
            parse(&format!("ring = 1\nn = 1\nr = 1\nw = 1\nsloppy = true\nbug = \"{bug}\"\n{node}"))
        };
        for bug in ["no-incarnation", "old-copy-trusted"] {
            let file = with(bug).unwrap();
            assert_eq!(file.bug.map(Bug::name), Some(bug));
            assert_eq!(parse(&toml::to_string(&file).unwrap()), Ok(file));
        }
        assert!(with("cached-log-trusted").unwrap_err().contains("line 6"));
    }
}
