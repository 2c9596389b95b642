//! What an upgrade has found in the old files, for the operator.

use crate::cluster::config::{ClusterConfig, NodeRole};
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
    /// Whether the directories may be copies, which must return to the machines of their nodes.
    pub is_gathered: bool,
    /// Whether the nodes refuse to start, because other machines could use them without a secret.
    pub lacks_secret: bool,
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
                None => writeln!(
                    f,
                    "  {role}: no readable majority, which is harmless: it holds no shard"
                )?,
            }
            for (node, problem) in unreadable {
                writeln!(f, "    {node} is not needed, and gets new files: {problem}")?;
            }
        }
        for (shard, group) in &self.moving {
            writeln!(f, "  {shard} was moving: {group} has its latest keys")?;
        }
        if self.lacks_secret {
            let advice = "add `secret_file` to the configuration before you start them";
            writeln!(f, "warning: nodes that other machines can reach need a secret: {advice}")?;
        }
        Ok(())
    }
}

/// Whether all nodes listen on loopback addresses.
pub(super) fn is_local(config: &ClusterConfig) -> bool {
    config.nodes.values().all(|node| {
        let address = node.listen.as_ref().unwrap_or(&node.address);
        address.starts_with("localhost:")
            || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
    })
}

pub(super) fn lacks_secret(config: &ClusterConfig) -> bool {
    config.secret_file.is_none() && config.tls.is_none() && !is_local(config)
}
