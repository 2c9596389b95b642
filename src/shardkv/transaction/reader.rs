//! Reads the keys of several groups at one instant, without locks and without log entries.
//!
//! The clerk reads all keys, and then asks each group again whether they have changed. If none has,
//! they all had these values at the moment between the two rounds. A group answers only when the
//! keys are not locked, so no transaction was half finished at that moment.

use super::batch::Transacted;
use super::parts::Divided;
use crate::kvraft::store::txn::limit_reply;
use crate::rsm::{Failure, Request, Response};
use crate::shardkv::bugs::bug;
use crate::shardkv::clerk::Clerk;
use crate::shardkv::operation::{GroupAnswer, GroupQuery, LogPosition, PartRead};
use crate::shardmaster::ShardId;
use kvapi::{MAX_BATCH_BYTES, OpStatus, Txn, TxnReply};
use labrpc::Time;
use std::collections::BTreeMap;

type PartReads = BTreeMap<ShardId, (LogPosition, PartRead)>;

impl Clerk {
    /// Runs the first transactions of a batch that only reads. `None` if the keys of the first one
    /// have changed meanwhile, or stay locked.
    pub(super) async fn read_across(
        &mut self,
        batch: &[Txn],
        txn: &Divided,
        deadline: Time,
    ) -> Result<Option<Transacted>, Failure> {
        let mut parts = BTreeMap::from_iter(txn.parts().into_iter().map(|(of, it)| (of, it.txn)));
        let Some(first) = self.read_parts(&parts, deadline).await? else { return Ok(None) };
        let failed = first.iter().find(|(_, (_, read))| read.reply == TxnReply::Aborted);
        if let Some((shard, (position, _))) = failed {
            return Ok(Some(Transacted::aborted(*shard, *position)));
        }
        parts.values_mut().flat_map(|part| &mut part.ops).for_each(|op| op.returns_value = false);
        let Some(second) = self.read_parts(&parts, deadline).await? else { return Ok(None) };
        bug!(in self.env.tuning(), ReadNotValidated => let second = first.clone());

        let mut results = BTreeMap::new();
        let mut positions = BTreeMap::new();
        for ((shard, (position, read)), (_, again)) in first.into_iter().zip(second.into_values()) {
            // The revisions of the guarded keys follow those of the operations.
            let count = parts[&shard].ops.len();
            if read.revisions.get(count..) != again.revisions.get(count..) {
                return Ok(None);
            }
            let TxnReply::Committed(part) = read.reply else { return Ok(None) };
            let are_unchanged =
                read.revisions.into_iter().zip(again.revisions).map(|(a, b)| a == b);
            results.insert(shard, part.into_iter().zip(are_unchanged).collect());
            positions.insert(shard, position);
        }
        let mut results = txn.merge(results).ok_or(Failure::Unknown)?.into_iter();
        let mut replies = Vec::new();
        let mut size = 0;
        for txn in batch {
            let (mut own, are_unchanged): (Vec<_>, Vec<bool>) =
                results.by_ref().take(txn.ops.len()).unzip();
            // The values of earlier transactions may have filled the answer of a group.
            let is_cut = size >= MAX_BATCH_BYTES
                || size > 0 && own.iter().any(|it| it.status == OpStatus::ReplyTooLarge);
            if is_cut || are_unchanged.contains(&false) {
                break;
            }
            size += limit_reply(&mut own);
            replies.push(TxnReply::Committed(own));
        }
        Ok((!replies.is_empty()).then_some(Transacted::Across { positions, replies }))
    }

    /// Whether the owners of all keys answer within the time of an attempt.
    pub(super) async fn are_reachable(&mut self, txn: &Divided, deadline: Time) -> bool {
        let until = deadline.min(self.env.now() + self.patience.limit);
        let nothing = txn.parts().into_keys().map(|shard| (shard, Txn::default())).collect();
        matches!(self.read_parts(&nothing, until).await, Ok(Some(_)))
    }

    /// `None` if a key stays locked.
    async fn read_parts(
        &mut self,
        parts: &BTreeMap<ShardId, Txn>,
        deadline: Time,
    ) -> Result<Option<PartReads>, Failure> {
        let shards = Vec::from_iter(parts.keys().copied());
        let request = |shards: &[ShardId]| {
            let parts = shards.iter().map(|shard| (*shard, parts[shard].clone()));
            Request::Query(GroupQuery::Parts(parts.collect()))
        };
        let mut reads = PartReads::new();
        let mut is_locked = false;
        let visited = self.visit(&shards, &request, deadline, |group, response, open| {
            if let Response::Read { index, answer: GroupAnswer::Parts(found) } = response {
                for (shard, read) in found {
                    open.retain(|other| *other != shard);
                    reads.insert(shard, (LogPosition { group, index }, read));
                }
            } else {
                is_locked = true;
                open.clear();
            }
        });
        visited.await?;
        match reads.len() == shards.len() {
            false if !is_locked => Err(Failure::Unavailable),
            is_complete => Ok(is_complete.then_some(reads)),
        }
    }
}
