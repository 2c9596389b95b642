//! Divides a transaction among the shards of its keys, and puts their results together again.
//!
//! Most operations concern only their own key. But one can depend on a [`OpKind::Require`] in
//! another shard, or copy a key from there. The first `Prepare` of such a transaction also reads
//! these keys. They are locked from then on, so the clerk can work out what each operation does,
//! and send parts that depend on nothing.

use super::message::Part;
use crate::kvraft::machine::Kv;
use crate::kvraft::store::txn::Stores;
use crate::shardmaster::types::{ShardId, shard_of};
use bytes::Bytes;
use kvapi::{OpKind, OpResult, OpStatus, Precondition, Requirement, Txn, TxnOp, TxnReply};
use std::collections::{BTreeMap, BTreeSet};

/// A transaction, and the shard of each of its operations.
#[derive(Clone)]
pub(super) struct Divided {
    pub txn: Txn,
    op_shards: Vec<ShardId>,
    shard_count: u32,
}

impl Divided {
    /// One transaction that has the effect of the batch. Only the first one may have guards.
    pub(crate) fn of(batch: &[Txn], shard_count: u32) -> Divided {
        let mut ops = Vec::with_capacity(batch.iter().map(|txn| txn.ops.len()).sum());
        for txn in batch {
            // No operation may reach into the neighbouring transactions.
            ops.extend(txn.ops.iter().enumerate().map(|(nth, op)| match &op.kind {
                OpKind::Require { test, next } => {
                    let next = (*next).min((txn.ops.len() - nth - 1) as u32);
                    TxnOp { kind: OpKind::Require { test: test.clone(), next }, ..op.clone() }
                }
                OpKind::CopyPrevious if nth == 0 => failing(op),
                OpKind::Clear { .. } if txn.as_clear().is_none() => failing(op),
                _ => op.clone(),
            }));
        }
        let op_shards = ops.iter().map(|op| shard_of(&op.key, shard_count)).collect();
        Divided { txn: Txn { guards: batch[0].guards.clone(), ops }, op_shards, shard_count }
    }

    pub(crate) fn parts(&self) -> BTreeMap<ShardId, Part> {
        let is_provisional = self.has_dependencies();
        let mut parts = BTreeMap::<ShardId, Part>::new();
        for guard in &self.txn.guards {
            let part = parts.entry(shard_of(&guard.key, self.shard_count)).or_default();
            part.txn.guards.push(guard.clone());
        }
        for (op, shard) in self.txn.ops.iter().zip(&self.op_shards) {
            let part = parts.entry(*shard).or_default();
            part.txn.ops.push(op.clone());
            part.is_provisional = is_provisional;
        }
        for read in if is_provisional { self.deciding_reads() } else { Vec::new() } {
            parts.entry(shard_of(&read.key, self.shard_count)).or_default().reads.ops.push(read);
        }
        parts
    }

    /// Whether an operation depends on a key in another shard.
    fn has_dependencies(&self) -> bool {
        self.txn.ops.iter().enumerate().any(|(nth, op)| {
            let involved = match op.kind {
                OpKind::Require { next, .. } => &self.op_shards[nth..=nth + next as usize],
                OpKind::CopyPrevious => &self.op_shards[nth - 1..=nth],
                _ => &[],
            };
            involved.iter().any(|shard| *shard != self.op_shards[nth])
        })
    }

    /// Reads the keys on which other operations depend, with the values that can matter.
    fn deciding_reads(&self) -> Vec<TxnOp> {
        let mut deciding = BTreeSet::new();
        let mut with_values = BTreeSet::new();
        for (nth, op) in self.txn.ops.iter().enumerate() {
            match op.kind {
                OpKind::Require { .. } => deciding.insert(&op.key),
                OpKind::CopyPrevious => {
                    with_values.insert(&self.txn.ops[nth - 1].key);
                    deciding.insert(&self.txn.ops[nth - 1].key)
                }
                _ => false,
            };
            match op.kind {
                OpKind::Require { test: Requirement::Absent | Requirement::Present, .. } => {}
                OpKind::Read | OpKind::Set { .. } | OpKind::Delete | OpKind::CopyPrevious => {}
                _ => _ = with_values.insert(&op.key),
            }
        }
        let read = |key: &Bytes| TxnOp {
            returns_value: with_values.contains(key),
            ..TxnOp::new(key.clone(), OpKind::Read)
        };
        deciding.into_iter().map(read).collect()
    }

    /// Replaces each test and each copy with its outcome, by a trial on the deciding keys.
    pub(crate) fn resolved(&self, deciding: &BTreeMap<Bytes, OpResult>) -> Divided {
        let mut resolved = self.clone();
        let mut trial = Kv::with_copies(deciding);
        let mut previous = Bytes::new();
        // The first operation that depends on no failed requirement.
        let mut resume = 0;
        for (nth, op) in resolved.txn.ops.iter_mut().enumerate() {
            let outcome = match &op.kind {
                _ if nth < resume => None,
                OpKind::Require { test, .. } if trial.meets(&op.key, test) => Some(OpKind::Read),
                OpKind::Require { next, .. } => {
                    resume = nth + 1 + *next as usize;
                    None
                }
                OpKind::CopyPrevious => {
                    trial.stored_key(&previous).map(|source| source.into_write())
                }
                kind => Some(kind.clone()),
            };
            *op = outcome.map_or_else(|| failing(op), |kind| TxnOp { kind, ..op.clone() });
            if deciding.contains_key(&op.key)
                && let TxnReply::Committed(results) = trial.execute_txn(&op.clone().into())
                && results[0].status == OpStatus::ConditionFailed
            {
                *op = failing(op);
            }
            previous = op.key.clone();
        }
        resolved
    }

    /// The results of the operations in their order. `None` if a part has too few results.
    pub(crate) fn merge<R>(&self, parts: BTreeMap<ShardId, Vec<R>>) -> Option<Vec<R>> {
        let mut parts = BTreeMap::from_iter(parts.into_iter().map(|(of, it)| (of, it.into_iter())));
        self.op_shards.iter().map(|shard| parts.get_mut(shard)?.next()).collect()
    }
}

/// An operation that ends with [`OpStatus::ConditionFailed`], because no key has the last version.
fn failing(op: &TxnOp) -> TxnOp {
    TxnOp { kind: OpKind::Read, condition: Precondition::Version(u64::MAX), ..op.clone() }
}
