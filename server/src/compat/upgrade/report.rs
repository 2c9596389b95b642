//! What an upgrade has found in the old files, for the operator.

use super::node_dir::NodeDir;
use crate::cluster_config::{ClusterConfig, NodeConfig, NodeRole};
use bytesize::ByteSize;
use shardlab::raft::EntryId;
use shardlab::shardmaster::{ConfigNum, GroupId, ShardId};
use std::fmt;
use std::net::SocketAddr;

/// The content of a cluster in an old format.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UpgradeReport {
    pub cluster: u64,
    /// The latest configuration of the controller.
    pub configuration: ConfigNum,
    pub keys: u64,
    /// The size of all keys and values.
    pub bytes: u64,
    /// The controller, and then the groups.
    pub groups: Vec<GroupFinding>,
    /// The shards that had not arrived at their owners, with the groups that had them.
    pub moving: Vec<(ShardId, GroupId)>,
    /// What the operator must do before the nodes can start.
    pub warnings: Vec<String>,
}

/// The old files of a group or of the controller.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct GroupFinding {
    pub role: NodeRole,
    /// The node with the most up-to-date log, and its last entry. `None` for a group that is
    /// unreadable, but has left and passed on all its shards.
    pub log: Option<(String, EntryId)>,
    /// The nodes whose files are missing or damaged, with the problems. They get new files too.
    pub unreadable: Vec<(String, String)>,
}

impl fmt::Display for UpgradeReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UpgradeReport { cluster, configuration, keys, .. } = self;
        let (unit, size) = (if *keys == 1 { "key" } else { "keys" }, ByteSize(self.bytes));
        writeln!(f, "cluster {cluster} has format 1: {keys} {unit} ({size}), {configuration}")?;
        for GroupFinding { role, log, unreadable } in &self.groups {
            match log {
                Some((node, EntryId { term, index })) => writeln!(
                    f,
                    "  {role}: {node} has the most up-to-date log, up to entry {} of term {}",
                    index.0, term.0
                )?,
                None => writeln!(f, "  {role}: is unreadable, but has no shard and is no member")?,
            }
            for (node, problem) in unreadable {
                writeln!(f, "    {node} is not needed, and gets new files: {problem}")?;
            }
        }
        for (shard, group) in &self.moving {
            writeln!(f, "  {shard} was moving: {group} has its latest keys")?;
        }
        self.warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))
    }
}

pub(super) fn warnings(config: &ClusterConfig, dirs: &[NodeDir]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (node, dir) in config.nodes.values().zip(dirs).filter(|(node, dir)| node.dir != dir.path) {
        let (name, copy, own) = (&node.name, dir.path.display(), node.dir.display());
        warnings.push(format!("`{copy}` must replace `{own}` on the machine of {name}"));
    }
    let is_loopback = |node: &NodeConfig| {
        let address = node.listen.as_ref().unwrap_or(&node.address);
        address.starts_with("localhost:")
            || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
    };
    if config.secret_file.is_none()
        && config.tls.is_none()
        && !config.nodes.values().all(is_loopback)
    {
        warnings.push(
            "nodes that other machines can reach need a shared secret or TLS: add `secret_file` to \
             the configuration before you start them"
                .into(),
        );
    }
    warnings
}
