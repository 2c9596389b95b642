//! The commands of a sharded cluster's operator, as data.

use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A command of `shardlab cluster` or `shardlab kv`. Group 1 is the controller.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs)] // see the help of the commands
pub enum ClusterProcedure {
    Join {
        group: u32,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        force: bool,
    },
    Leave {
        group: u32,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        force: bool,
    },
    Move {
        shard: u32,
        group: u32,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        force: bool,
    },
    Members {
        group: u32,
        voters: Vec<NodeId>,
    },
    /// `by` is a spare server of the same group.
    Replace {
        server: NodeId,
        by: NodeId,
    },
    Backup {
        partial: bool,
    },
    /// Restores the latest backup that any operator has completed, under a prefix of its own, and
    /// then reads those keys. If that backup is partial or comes from a recovery, the latest
    /// complete one serves as `--rest-from`.
    Restore,
    /// Saves a backup after the loss of a majority.
    Recover,
    /// Reads all pages, each of at most `page` keys.
    Scan {
        prefix: String,
        page: u32,
    },
    /// The operator's machine is a gateway with these watchers. After an error, each continues
    /// from its cursor.
    Watch {
        prefix: String,
        watchers: u32,
        lasting: SimDuration,
    },
}

impl fmt::Display for ClusterProcedure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use ClusterProcedure::*;
        let option = |force: &bool| if *force { " --force" } else { "" };
        match self {
            Join { group, force } => write!(f, "cluster join {group}{}", option(force)),
            Leave { group, force } => write!(f, "cluster leave {group}{}", option(force)),
            Move { shard, group, force } => {
                write!(f, "cluster move {shard} {group}{}", option(force))
            }
            Members { group, voters } => {
                let names = Vec::from_iter(voters.iter().map(NodeId::to_string));
                write!(f, "cluster members {group} --set {}", names.join(","))
            }
            Replace { server, by } => write!(f, "cluster replace {server} (by {by})"),
            Backup { partial: false } => f.write_str("cluster backup"),
            Backup { partial: true } => f.write_str("cluster backup --partial"),
            Recover => f.write_str("cluster recover"),
            Restore => f.write_str("cluster restore"),
            Scan { prefix, .. } => f.write_str(format!("kv scan {prefix}").trim_end()),
            Watch { prefix, .. } => f.write_str(format!("kv watch {prefix}").trim_end()),
        }
    }
}
