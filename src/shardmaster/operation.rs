//! Commands and queries of the shard controller, and their results.

use super::types::{ConfigNum, GroupId, ShardId};
use crate::rsm::machine::TooLarge;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of groups in one command.
pub const MAX_GROUPS_AT_ONCE: usize = 1 << 6;
/// Maximum number of servers in a group.
pub const MAX_SERVERS: usize = 1 << 6;
/// Maximum number of groups in a configuration.
pub const MAX_GROUPS: usize = 1 << 10;

/// A command that creates a new configuration. It succeeds or fails as a whole.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum MasterCommand {
    /// Adds groups and rebalances the shards.
    Join {
        /// The servers of each group. If a group has left, only servers with its state may join
        /// under its number again.
        groups: BTreeMap<GroupId, Vec<NodeId>>,
    },
    /// Removes groups and gives their shards to the remaining groups. If no group remains, the
    /// shards have no owner.
    Leave { groups: BTreeSet<GroupId> },
    /// Assigns one shard to a group, which may already own it. No other shard moves, and the
    /// assignment may stay unbalanced until the next join or leave.
    Move { shard: ShardId, to: GroupId },
    /// Replaces the list of a group's servers after a membership change in the group. The new
    /// servers have the group's state, so all shards stay where they are.
    SetServers { group: GroupId, servers: Vec<NodeId> },
}

impl MasterCommand {
    /// Checks the number of groups and servers.
    ///
    /// # Errors
    /// [`TooLarge`] if the command has more than [`MAX_GROUPS_AT_ONCE`] groups, or a group has more
    /// than [`MAX_SERVERS`] servers.
    pub fn check(&self) -> Result<(), TooLarge> {
        match self {
            MasterCommand::Join { groups } => {
                within(groups.len(), MAX_GROUPS_AT_ONCE)?;
                groups.values().try_for_each(|servers| within(servers.len(), MAX_SERVERS))
            }
            MasterCommand::Leave { groups } => within(groups.len(), MAX_GROUPS_AT_ONCE),
            MasterCommand::Move { .. } => Ok(()),
            MasterCommand::SetServers { servers, .. } => within(servers.len(), MAX_SERVERS),
        }
    }
}

fn within(size: usize, limit: usize) -> Result<(), TooLarge> {
    let size = size as u64;
    let limit = limit as u64;
    if size > limit { Err(TooLarge { size, limit }) } else { Ok(()) }
}

/// The result of a [`MasterCommand`].
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum MasterReply {
    /// The command created this configuration.
    Configured(ConfigNum),
    /// The command was rejected and created no configuration.
    Refused(Refusal),
}

/// Why a command was rejected. If several reasons apply, this is the first one found. Groups are
/// checked in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the command names no group")]
    NoGroups,
    #[error("0 is not a valid group number; numbers start at 1")]
    Reserved,
    #[error("{0} has no servers")]
    NoServers(GroupId),
    #[error("{0} has already joined")]
    AlreadyJoined(GroupId),
    #[error("too many groups: the limit is {MAX_GROUPS}")]
    TooManyGroups,
    #[error("{0} does not exist")]
    UnknownGroup(GroupId),
    #[error("{0} does not exist")]
    UnknownShard(ShardId),
}

/// Reads the configuration with this number. `None`, or a number that does not exist yet, reads the
/// latest one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct MasterQuery(pub Option<ConfigNum>);
