//! The steps of two-phase commit, and the replies of the shards.
//!
//! Each step is idempotent, because the network may deliver it twice or late, and because a clerk
//! and several leaders may send it at the same time.

use crate::kvraft::store::growth::adds_data;
use crate::kvraft::store::limits::check_batch;
use crate::rsm::machine::{CommandInfo, TooLarge};
use crate::rsm::sessions::SessionId;
use crate::shardkv::operation::LogPosition;
use crate::shardmaster::types::ShardId;
use kvapi::{OpResult, Txn};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// One attempt at a transaction: a sequence number of the clerk's session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub struct TxnId {
    pub session: SessionId,
    pub seq: u64,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transaction {}.{}", self.session.0, self.seq)
    }
}

/// What a leader needs to finish a transaction without its clerk.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct TxnPlan {
    /// All shards that take part. The first one is the home.
    pub shards: Vec<ShardId>,
    /// How long a leader leaves the transaction to its clerk.
    pub patience: Duration,
}

/// What one shard does for a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Part {
    /// The guards and operations on the keys of the shard.
    pub txn: Txn,
    /// Whether the operations wait for keys of other shards. A second `Prepare` then replaces them.
    pub is_provisional: bool,
    /// The keys that other shards wait for.
    pub reads: Txn,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Verdict {
    Commit,
    Abort,
}

/// A step of a transaction, for those of some shards that the group serves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxnCommand {
    pub id: TxnId,
    /// A group refuses the command unless it serves the first shard.
    pub shards: Vec<ShardId>,
    pub step: TxnStep,
    /// If the step sets a TTL, the leader adds the latest time that it can be, in microseconds
    /// since 1970.
    pub stamp: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum TxnStep {
    /// Locks the keys in all of the shards, or in none.
    Prepare {
        plan: TxnPlan,
        /// One for each shard of the command.
        parts: Vec<Part>,
        /// Whether the leader waits a while for keys that are locked.
        waits: bool,
    },
    /// Proposes a verdict to the first shard, which is the home. The first verdict in its log
    /// counts. The other shards then finish with that verdict.
    Decide(Verdict),
    /// Tells the shards the verdict.
    Finish(Verdict),
    /// Tells the home that all shards have finished.
    Forget,
    /// Holds back all writes to the shards for a backup, until a `Finish`.
    Fence { patience: Duration },
}

impl TxnCommand {
    pub(crate) fn admit(&self) -> Result<CommandInfo, TooLarge> {
        let mut info = CommandInfo { is_idempotent: true, ..CommandInfo::default() };
        if let TxnStep::Prepare { parts, .. } = &self.step {
            for part in parts {
                check_batch(std::slice::from_ref(&part.txn))?;
                check_batch(std::slice::from_ref(&part.reads))?;
                info.adds_data |= adds_data(&part.txn);
                info.generated_bytes +=
                    part.txn.ops.iter().map(|op| op.kind.padding() as u64).sum::<u64>();
            }
        }
        Ok(info)
    }
}

/// What a shard replies to a step.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum PartReply {
    /// The shard votes to commit, and keeps the keys locked until it learns the verdict.
    Prepared {
        /// The results of [`Part::reads`]; none if the reply is too large.
        reads: Vec<OpResult>,
        /// The most bytes of values that the part can return.
        reply_bytes: u64,
    },
    /// The step had no effect, because of the locks of another transaction or a fence.
    Locked,
    GuardFailed,
    /// The shard has executed its part. `None` if it no longer has the results.
    Committed(Option<(LogPosition, Vec<OpResult>)>),
    /// The shard has not executed its part, and never will.
    Aborted,
    /// The shard has no record of the transaction, and will never prepare it.
    Forgotten,
    /// No write has passed since this entry.
    Fenced(LogPosition),
    /// The shard no longer has the verdict.
    Done,
}
