//! Commands and queries of a group, and their results. Clients, other groups and the group's own
//! leader send them.

use super::listing::{ListPage, ListQuery};
use super::shard::Executed;
use super::transaction::message::{PartReply, TxnCommand};
use crate::kvraft::operation as kv;
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use bytes::Bytes;
use kvapi::{ClockTick, Txn, TxnReply};
use labrpc::Index;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An entry of a group's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct LogPosition {
    pub group: GroupId,
    pub index: Index,
}

/// A command that changes the state of a group. Only the commands of clients belong to a session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum GroupCommand {
    /// A client's command. When the group applies the command, it checks whether it owns the shard.
    Client(kv::KvCommand),
    /// Adopts the next configuration: freezes the shards that the group loses, and starts to fetch
    /// the shards that it gains. Ignored if the configuration is not the next one, if it has a
    /// different number of shards, or if shards of the current configuration are still incoming.
    AdoptConfig(ShardConfig),
    /// Appends a piece to an incoming shard. Ignored unless this is the next missing piece.
    InstallPiece {
        shard: ShardId,
        /// The group's current configuration, in which the group gains the shard.
        config: ConfigNum,
        /// The position of the piece in the encoded shard, in bytes.
        offset: u64,
        /// The size of the encoded shard, in bytes.
        total: u64,
        piece: Bytes,
    },
    /// Deletes a frozen copy, because the new owner has committed the shard.
    DeleteFrozenCopy {
        shard: ShardId,
        /// The configuration in which this group lost the shard.
        config: ConfigNum,
    },
    /// Records that the previous owner of a shard has deleted its copy.
    ConfirmDeletion {
        shard: ShardId,
        /// The configuration in which the previous owner lost the shard.
        config: ConfigNum,
    },
    /// Like [`GroupCommand::Client`], but executed only once even if several clients send it.
    ClientOnce {
        /// Identifies the command among the commands for the same key.
        token: Bytes,
        command: kv::KvCommand,
    },
    /// Advances the clocks of shards. Ignores the shards that the group does not serve.
    Ticks(Vec<(ShardId, ClockTick)>),
    /// From this entry on, the shards have stamps, remember the tokens of evicted receipts, and
    /// take transactions across shards. Servers of the previous release do none of this, so all
    /// servers must start at the same entry.
    Upgrade,
    /// Like [`GroupCommand::Ticks`], and records when the ticks happened.
    StampedTicks {
        /// The latest time that it can be, in microseconds since 1970.
        stamp: u64,
        ticks: Vec<(ShardId, ClockTick)>,
    },
    /// A client's command that sets a TTL, as the leader has logged it.
    StampedWrite {
        /// The latest time that it can be, in microseconds since 1970.
        stamp: u64,
        token: Option<Bytes>,
        command: kv::KvCommand,
    },
    /// A step of two-phase commit.
    Txn(TxnCommand),
}

impl GroupCommand {
    /// The command of a client, with its token if it has one; `None` for the group's own commands.
    pub fn of_client(&self) -> Option<(&kv::KvCommand, Option<&Bytes>)> {
        match self {
            GroupCommand::Client(command) => Some((command, None)),
            GroupCommand::ClientOnce { token, command } => Some((command, Some(token))),
            GroupCommand::StampedWrite { token, command, .. } => Some((command, token.as_ref())),
            _ => None,
        }
    }

    /// The command as a leader logs it if it sets a TTL.
    pub(super) fn with_stamp(self, stamp: u64) -> GroupCommand {
        match self {
            GroupCommand::Client(command) => {
                GroupCommand::StampedWrite { stamp, token: None, command }
            }
            GroupCommand::ClientOnce { token, command } => {
                GroupCommand::StampedWrite { stamp, token: Some(token), command }
            }
            GroupCommand::Txn(step) => GroupCommand::Txn(TxnCommand { stamp: Some(stamp), ..step }),
            other => other,
        }
    }

    /// The stamp that a leader has added to a client's command.
    pub(super) fn write_stamp(&self) -> Option<u64> {
        match self {
            GroupCommand::StampedWrite { stamp, .. } => Some(*stamp),
            _ => None,
        }
    }
}

/// The result of a [`GroupCommand`].
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum GroupReply {
    /// The client's command was executed.
    Done(Executed),
    /// Not executed: the group does not own the shard.
    WrongGroup {
        /// The configuration of the group.
        config: ConfigNum,
        /// The number of shards that the group is configured for. It never changes.
        shards: u32,
    },
    /// Not executed: the shard is still incoming, or the command names a configuration that the
    /// group has not adopted yet.
    NotReady {
        /// The configuration of the group.
        config: ConfigNum,
    },
    /// For the other commands: whether the command changed the state.
    Changed(bool),
    /// Not executed: the keys of the command belong to several shards, and the group is not
    /// upgraded.
    CrossShard,
    /// For [`GroupCommand::Txn`]: the replies of the shards that the group serves. After a vote
    /// against a `Prepare`, the others do not reply.
    Parts(Vec<(ShardId, PartReply)>),
}

/// A query on the state of a group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum GroupQuery {
    Get {
        key: Bytes,
    },
    /// Returns the first entries with this key prefix in one shard.
    Scan {
        shard: ShardId,
        prefix: Bytes,
        /// Maximum number of entries; [`kv::MAX_SCAN`] applies as well.
        limit: u64,
    },
    Status,
    /// Reads a piece of a frozen shard.
    Pull {
        shard: ShardId,
        /// The configuration in which this group lost the shard.
        config: ConfigNum,
        /// The position of the piece in the encoded shard, in bytes.
        offset: u64,
        /// Maximum size of the piece, in bytes.
        max_bytes: u64,
    },
    /// Like [`GroupQuery::Scan`], but only for keys after `after`, which need not be present.
    ScanAfter {
        shard: ShardId,
        prefix: Bytes,
        after: Bytes,
        /// Maximum number of entries; [`kv::MAX_SCAN`] applies as well.
        limit: u64,
    },
    /// Runs transactions that only read, as long as the group serves their keys and none is locked.
    Batch(Vec<Txn>),
    /// Returns the changes in one shard to keys with a prefix, after the revision `after`.
    Changes {
        shard: ShardId,
        prefix: Bytes,
        after: u64,
    },
    /// Reads the parts of a transaction across groups. The group must serve the first shard.
    Parts(Vec<(ShardId, Txn)>),
    /// Returns the first keys of those of these shards that the group serves, merged in order. The
    /// group must serve the first shard.
    List {
        shards: BTreeSet<ShardId>,
        query: ListQuery,
    },
}

impl GroupQuery {
    /// Asks whether the group has applied [`GroupCommand::Upgrade`]. It is the request for a copy
    /// that cannot exist, so that servers of the previous release answer it too.
    pub(crate) const IS_UPGRADED: GroupQuery = GroupQuery::Pull {
        shard: ShardId(u32::MAX),
        config: ConfigNum(0),
        offset: 0,
        max_bytes: 0,
    };
}

/// What a shard answers to [`GroupQuery::Parts`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartRead {
    pub reply: TxnReply,
    /// For each of [`Txn::keys`], a revision since which the key has not changed.
    pub revisions: Vec<u64>,
}

/// The configuration of a group and the state of its shards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GroupStatus {
    /// The configuration that the group has adopted.
    pub config: ConfigNum,
    /// Shards that the group serves.
    pub owned: Vec<ShardId>,
    /// Shards that the group is fetching.
    pub incoming: Vec<ShardId>,
    /// Copies kept for other groups, with the configuration in which this group lost the shard.
    pub frozen: Vec<(ShardId, ConfigNum)>,
    /// Fetched shards whose previous owner may still have its copy, with the configuration in which
    /// the previous owner lost the shard.
    pub awaiting_delete: Vec<(ShardId, ConfigNum)>,
    /// The number of keys in each shard of `owned`, in the same order.
    pub keys: Vec<u64>,
}

impl GroupStatus {
    /// True if the group takes part in no migration.
    pub fn is_idle(&self) -> bool {
        self.incoming.is_empty() && self.frozen.is_empty() && self.awaiting_delete.is_empty()
    }
}

/// The result of a [`GroupQuery`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum GroupAnswer {
    /// For the queries that read keys or their changes.
    Found(kv::KvAnswer),
    /// The group does not own the shard.
    WrongGroup {
        /// The configuration of the group.
        config: ConfigNum,
        /// The number of shards that the group is configured for. It never changes.
        shards: u32,
    },
    /// The shard is still incoming. For [`GroupQuery::Pull`]: the group has not adopted the
    /// configuration, or still searches for the piece.
    NotReady {
        /// The configuration of the group.
        config: ConfigNum,
    },
    /// For [`GroupQuery::Status`].
    Status(GroupStatus),
    /// For [`GroupQuery::Pull`].
    Chunk {
        /// The size of the encoded shard, in bytes.
        total: u64,
        piece: Bytes,
    },
    /// The group has no such frozen copy. Usually the copy was deleted, because the new owner has
    /// committed the shard.
    Gone,
    /// The keys of the query belong to several shards, and the group is not upgraded.
    CrossShard,
    /// For a query about the upgrade of the group.
    Upgraded,
    /// The first transaction has keys in a shard that the group does not serve.
    NotServed,
    /// The first transaction has a key that another one has locked.
    Locked,
    /// For [`GroupQuery::Parts`]: the shards that the group serves.
    Parts(Vec<(ShardId, PartRead)>),
    /// For [`GroupQuery::List`].
    Listed(ListPage),
}
