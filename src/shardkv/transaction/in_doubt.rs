//! Finishes the open transactions in copies of shards, for a backup.
//!
//! If the copies show one instant, a prepared part is committed exactly if its home has the
//! verdict. After the loss of a group, the home may be missing, or its copy may be too old. Then it
//! is enough that any other shard has executed its part.

use super::locks::Stage;
use super::message::{PartReply, TxnId};
use crate::kvraft::store::txn::Stores;
use crate::shardkv::operation::LogPosition;
use crate::shardkv::shard::Shard;
use std::collections::BTreeSet;

impl Shard {
    /// Whether an open transaction may change this key.
    pub(crate) fn is_in_doubt(&self, key: &[u8]) -> bool {
        self.locks.blocks_read(key)
    }

    pub(crate) fn has_open_transactions(&self) -> bool {
        !self.locks.records().is_empty()
    }

    /// Whether no write has passed since a fence was set at this entry.
    pub(crate) fn is_fenced_since(&self, position: LogPosition) -> bool {
        self.locks
            .records()
            .values()
            .any(|it| matches!(it.stage, Stage::Fence(at) if at == position))
    }

    /// Executes the prepared parts of the transactions that have committed.
    pub(crate) fn finish_open(&mut self, committed: &BTreeSet<TxnId>) {
        for id in committed {
            if let Some(Stage::Prepared(part)) = self.locks.remove(*id).map(|it| it.stage)
                && !part.is_provisional
            {
                self.kv.execute_txn(&part.txn);
                self.note_write(part.txn.may_start_ttl(), None);
            }
        }
    }

    fn has_committed(&self, id: TxnId) -> bool {
        matches!(self.locks.records().get(&id), Some(it) if matches!(it.stage, Stage::Committed))
            || matches!(self.outcome(id), Some(PartReply::Committed(_)))
    }
}

/// The transactions that are open in any of these copies, and that one of them shows as committed.
pub(crate) fn committed_among(copies: &[&Shard]) -> BTreeSet<TxnId> {
    let open = copies.iter().flat_map(|copy| copy.locks.records().keys().copied());
    open.filter(|id| copies.iter().any(|copy| copy.has_committed(*id))).collect()
}
