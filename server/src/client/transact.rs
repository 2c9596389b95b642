//! Transactions, and the operations that consist of one: counters and keys with a time to live.

use super::clerks::Purpose;
use super::{Client, ClientError};
use bytes::Bytes;
use kvapi::{OpKind, OpResult, OpStatus, Ttl, Txn, TxnOp, TxnReply};
use shardlab::rsm::Failure;
use shardlab::shardkv::Clerk;
use shardlab::shardmaster::GroupId;
use std::time::Duration;

impl Client {
    /// Executes operations on the keys of one shard at one instant. Keys with the same hash tag,
    /// such as `{user}.name` and `{user}.mail`, are in the same shard. As in [`Client::cas`], an
    /// entity tag may stand for a version.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    /// [`ClientError::ReadTimeout`] if the transaction is read-only.
    pub async fn transact(&self, mut txn: Txn) -> Result<TxnReply, ClientError> {
        self.resolve_entity_tags(&mut txn).await?;
        let purpose = if txn.is_read_only() { Purpose::Read } else { Purpose::Write };
        let (_, mut replies) = self.transact_with(&mut self.take_clerk(purpose), vec![txn]).await?;
        replies.pop().ok_or(Failure::Unknown.into())
    }

    /// Adds to a signed 64-bit counter, and returns its new value. An absent key counts as 0.
    ///
    /// # Errors
    /// [`ClientError::Counter`], or as for [`Client::put`].
    pub async fn incr(&self, key: impl Into<Bytes>, by: i64) -> Result<i64, ClientError> {
        match self.operate(TxnOp::new(key, OpKind::Incr(by))).await?.status {
            OpStatus::Counted(value) => i64::try_from(value).map_err(|_| Failure::Unknown.into()),
            OpStatus::NotANumber => Err(ClientError::Counter("the value is not a 64-bit integer")),
            OpStatus::Overflow => Err(ClientError::Counter("the result exceeds 64 bits")),
            _ => Err(Failure::Unknown.into()),
        }
    }

    /// Like [`Client::put`], but the key expires after `ttl`, which is rounded up to at least one
    /// millisecond.
    ///
    /// # Errors
    /// As for [`Client::put`].
    pub async fn put_with_ttl(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<u64, ClientError> {
        let millis = u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let set = OpKind::Set { value: value.into(), flags: 0, ttl: Ttl::Millis(millis.max(1)) };
        let before = self.operate(TxnOp::new(key, set)).await?.before;
        Ok(before.map_or(0, |before| before.version) + 1)
    }

    pub(super) async fn operate(&self, op: TxnOp) -> Result<OpResult, ClientError> {
        match self.transact(op.into()).await? {
            TxnReply::Committed(mut results) => results.pop().ok_or(Failure::Unknown.into()),
            TxnReply::Aborted => Err(Failure::Unknown.into()),
        }
    }

    /// Creates a clerk for [`Client::transact_with`]. All its writes use one session.
    pub(crate) fn create_clerk(&self) -> Clerk {
        Clerk::new(self.host.env(), self.masters.clone(), self.retry_policy)
    }

    /// Executes a batch, or its start: see [`Clerk::transact`]. Also returns the executing group.
    pub(crate) async fn transact_with(
        &self,
        clerk: &mut Clerk,
        batch: Vec<Txn>,
    ) -> Result<(GroupId, Vec<TxnReply>), ClientError> {
        self.update_servers(clerk);
        let is_read_only = batch.iter().all(Txn::is_read_only);
        let outcome = clerk.transact(batch).await;
        self.clerks.learn_from(clerk);
        match outcome {
            Ok((position, replies)) => Ok((position.group, replies)),
            Err(Failure::TooLarge(refused)) => Err(refused.into()),
            Err(failure @ (Failure::Unknown | Failure::Unavailable)) if is_read_only => {
                Err(self.read_error(failure).await)
            }
            Err(Failure::Unavailable) if self.has_no_groups().await => Err(ClientError::NoOwner),
            Err(failure) => Err(failure.into()),
        }
    }

    /// Returns the number of keys. Each shard counts once, at some instant during the call.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`] or [`ClientError::NoOwner`].
    pub async fn count(&self) -> Result<u64, ClientError> {
        Ok(self.procedures().count().await?)
    }
}
