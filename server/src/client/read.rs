//! Reads that any server of a group may answer, and scans of many pages.

use super::clerks::Purpose;
use super::{Client, ClientError};
use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::{KeyInfo, TxnOp, TxnReply};
use labrpc::Index;
use shardlab::kvraft::KvAnswer;
use shardlab::rsm::Consistency;
use shardlab::shardkv::{GroupQuery, ScanCursor, Scanned};
use std::time::Duration;

/// The result of [`Client::read_with`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadResult {
    /// `None` if the key is absent.
    pub value: Option<Bytes>,
    /// 0 if the key is absent.
    pub version: u64,
    /// The last entry of the group's log that the server had applied.
    pub index: Index,
    /// Writes that are younger than this may be missing (see [`shardlab::rsm::Staleness`]). `None`
    /// if the read is linearizable.
    pub age: Option<Duration>,
}

impl Client {
    /// Reads a key at any server of its group, in contrast to [`Client::read`], which reads at the
    /// leader. So the throughput of reads grows with the number of servers.
    ///
    /// A read with [`Consistency::Stale`] succeeds even if the server has no connection to the
    /// others. The first read that a server answers after its start is an exception: it needs the
    /// leader, and the answer is linearizable.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`], [`ClientError::NoOwner`] or [`ClientError::Write`].
    pub async fn read_with(
        &self,
        key: impl Into<Bytes>,
        consistency: Consistency,
    ) -> Result<ReadResult, ClientError> {
        Ok(self.read_with_revision(key.into(), consistency).await?.0)
    }

    /// Also returns the revision at which the value was written, or 0 if the key is absent.
    pub(crate) async fn read_with_revision(
        &self,
        key: Bytes,
        consistency: Consistency,
    ) -> Result<(ReadResult, u64), ClientError> {
        let query = GroupQuery::Batch(vec![TxnOp::get(key.clone()).into()]);
        let read = self.take_clerk(Purpose::Read).query_replica(key, query, consistency).await;
        let (position, mut replies, staleness) = match read {
            Ok((position, KvAnswer::Batch(replies), staleness)) => (position, replies, staleness),
            Ok(_) => return Err(ClientError::ReadTimeout),
            Err(failure) => return Err(self.read_error(failure).await),
        };
        let result = match replies.pop() {
            Some(TxnReply::Committed(mut results)) => results.pop(),
            // The key is too long to exist.
            _ => None,
        };
        let (value, info) = result.map_or((None, None), |result| (result.value, result.before));
        let (version, revision) = info.map_or((0, 0), |info| (info.version, info.value_revision));
        let age = staleness.map(|staleness| staleness.age);
        Ok((ReadResult { value, version, index: position.index, age }, revision))
    }

    /// Reads a key at the leader, which takes the fewest messages. `None` if the key is absent.
    pub(crate) async fn read_with_info(
        &self,
        key: Bytes,
    ) -> Result<Option<(Bytes, KeyInfo)>, ClientError> {
        let result = self.operate(TxnOp::get(key)).await?;
        Ok(result.value.zip(result.before))
    }

    /// The next keys of a long scan, and whether there are more. Unlike repeated calls of
    /// [`Client::scan_after`], this fetches each key once. A page is often shorter than `limit`.
    ///
    /// # Errors
    /// As for [`Client::scan`].
    pub async fn scan_next(
        &self,
        cursor: &mut ScanCursor,
        limit: u64,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), ClientError> {
        let found = self.scan_next_boxed(cursor, limit).await?;
        Ok((found.items, found.more))
    }

    #[inline(never)]
    fn scan_next_boxed<'a>(
        &'a self,
        cursor: &'a mut ScanCursor,
        limit: u64,
    ) -> BoxFuture<'a, Result<Scanned, ClientError>> {
        Box::pin(async move {
            let found = self.take_clerk(Purpose::Read).scan_next(cursor, limit).await;
            match found {
                Ok(found) => Ok(found),
                Err(failure) => Err(self.read_error(failure).await),
            }
        })
    }
}
