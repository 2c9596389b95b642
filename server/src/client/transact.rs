//! Transactions, and the operations that consist of one: counters and keys with a time to live.

use super::clerks::Purpose;
use super::{Client, ClientError};
use bytes::Bytes;
use kvapi::{OpKind, OpResult, OpStatus, Ttl, Txn, TxnOp, TxnReply};
use shardlab::rsm::{Failure, RetryPolicy};
use shardlab::shardkv::Clerk;
use shardlab::shardmaster::ShardConfig;
use std::ops::DerefMut;
use std::sync::Arc;
use std::time::Duration;

impl Client {
    /// Executes operations at one instant, whichever shards and groups have their keys. As in
    /// [`Client::cas`], an entity tag may stand for a version.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    /// [`ClientError::ReadTimeout`] if the transaction is read-only.
    pub async fn transact(&self, mut txn: Txn) -> Result<TxnReply, ClientError> {
        self.resolve_entity_tags(&mut txn).await?;
        let purpose = if txn.is_read_only() { Purpose::Read } else { Purpose::Write };
        let outcome = self.take_clerk(purpose).transact(vec![txn]).await;
        match outcome {
            Ok((_, mut replies)) => replies.pop().ok_or(Failure::Unknown.into()),
            Err(failure) => Err(self.transaction_error(failure, purpose).await),
        }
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

    /// Creates a clerk for [`Client::try_transact_with`]. All its writes use one session.
    pub(crate) fn create_clerk(&self) -> Clerk {
        Clerk::new(self.host.env(), self.masters.clone(), self.retry_policy)
    }

    /// Lends an idle clerk for [`Client::try_transact_with`], which gives up after `timeout`.
    pub(crate) fn lend_clerk(&self, timeout: Duration) -> impl DerefMut<Target = Clerk> {
        let mut clerk = self.take_clerk(Purpose::Write);
        clerk.usual_policy = Some(self.retry_policy);
        clerk.set_retry_policy(RetryPolicy { deadline: timeout, ..self.retry_policy });
        clerk
    }

    /// Executes a batch or a prefix of it, or returns `None` if it is blocked: see
    /// [`Clerk::try_transact`].
    pub(crate) async fn try_transact_with(
        &self,
        clerk: &mut Clerk,
        batch: Vec<Txn>,
    ) -> Result<Option<Vec<TxnReply>>, ClientError> {
        self.update_servers(clerk);
        let is_read_only = batch.iter().all(Txn::is_read_only);
        let purpose = if is_read_only { Purpose::Read } else { Purpose::Write };
        let outcome = clerk.try_transact(batch).await;
        self.clerks.learn_from(clerk);
        match outcome {
            Ok(executed) => Ok(executed.map(|(_, replies)| replies)),
            Err(failure) => Err(self.transaction_error(failure, purpose).await),
        }
    }

    async fn transaction_error(&self, failure: Failure, purpose: Purpose) -> ClientError {
        match (failure, purpose) {
            (Failure::TooLarge(refused), _) => refused.into(),
            (Failure::Unknown | Failure::Unavailable, Purpose::Read) => {
                self.read_error(failure).await
            }
            (Failure::Unavailable, _) if self.has_no_groups().await => ClientError::NoOwner,
            _ => failure.into(),
        }
    }

    /// The latest configuration that this client has seen. It may be outdated.
    pub(crate) fn known_configuration(&self) -> Option<Arc<ShardConfig>> {
        self.clerks.config()
    }

    /// Returns the number of keys. Each shard counts once, at some instant during the call.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`] or [`ClientError::NoOwner`].
    pub async fn count(&self) -> Result<u64, ClientError> {
        Ok(self.procedures().count().await?)
    }
}

impl ClientError {
    /// Whether a batch has failed because its first transaction cannot be executed as it is. Later
    /// transactions of the batch may succeed without it.
    pub(crate) fn refuses_first_transaction(&self) -> bool {
        match self {
            ClientError::TooLarge(excess) => !excess.is_lack_of_room(),
            ClientError::Write(failure) => *failure == Failure::CrossShard,
            _ => false,
        }
    }
}
