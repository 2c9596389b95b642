//! Planted bugs in the client.

use crate::kvraft::clerk::Clerk;
use crate::kvraft::operation::{KvAnswer, KvQuery};
use crate::rsm::{Failure, RetryPolicy};
use bytes::Bytes;
use kvapi::{OpKind, OpStatus, Precondition, Txn, TxnReply};
use labrpc::Index;

impl Clerk {
    /// `ConditionCheckedAtLeader`: tests the condition with a separate read, and drops it from the
    /// write if it holds.
    pub(crate) async fn check_early(&mut self, mut batch: Vec<Txn>) -> Result<Vec<Txn>, Failure> {
        let (_, read) = self.query(KvQuery::Batch(batch.clone())).await?;
        if let KvAnswer::Batch(replies) = read
            && let [TxnReply::Committed(results)] = &replies[..]
            && let [txn] = &mut batch[..]
            && let [op] = &mut txn.ops[..]
            && results[0].status == OpStatus::Done
        {
            op.condition = Precondition::Always;
        }
        Ok(batch)
    }

    /// `IncrRetriedAsNew`: gives up on an increment after one timeout, and sends it again under a
    /// new sequence number.
    pub(crate) async fn retry_incr_as_new(
        &mut self,
        batch: Vec<Txn>,
    ) -> Result<(Index, Vec<TxnReply>), Failure> {
        let has_increment =
            batch.iter().flat_map(|txn| &txn.ops).any(|op| matches!(op.kind, OpKind::Incr(_)));
        if has_increment {
            let policy = self.0.config;
            self.set_retry_policy(RetryPolicy { deadline: policy.attempt_timeout, ..policy });
            let first_try = self.write_batch(batch.clone()).await;
            self.set_retry_policy(policy);
            if first_try.is_ok() {
                return first_try;
            }
        }
        self.write_batch(batch).await
    }

    /// `WatchGapAtLeaderChange`: resumes at the latest revision if the leader has changed.
    pub(crate) async fn skip_ahead(&mut self, prefix: &Bytes, after: u64) -> Result<u64, Failure> {
        let leader = self.0.presumed_leader();
        self.get(prefix.clone()).await?;
        Ok(if self.0.presumed_leader() == leader { after } else { u64::MAX })
    }
}
