//! The client of the key/value store.
//!
//! This is a thin, typed wrapper around [`rsm::ServiceClerk`] in `rsm/clerk.rs`, which gives each
//! command its sequence number, finds the leader and retries.

use super::machine::Kv;
use super::operation::{Expect, KvAnswer, KvCommand, KvQuery, KvReply};
use super::server_config::KINDS;
use super::store::limits::check_batch;
use crate::rsm::bugs::bug;
use crate::rsm::{self, Consistency, Failure, ReplicaAnswer, RetryPolicy};
use bytes::Bytes;
use kvapi::{ChangePage, Precondition, Txn, TxnReply};
use labrpc::{Env, Index};

/// A client of the key/value store. The client runs one operation at a time.
///
/// # Errors
/// Every operation can fail. The [`Failure`] tells whether the command may have been executed. No
/// command is executed twice.
pub struct Clerk(pub(super) rsm::ServiceClerk<Kv>);

impl Clerk {
    /// The clerk registers a session before its first command.
    ///
    /// # Panics
    /// If `servers` is empty.
    pub fn new(
        env: Env,
        servers: impl Into<rsm::SharedServers>,
        retry_policy: RetryPolicy,
    ) -> Clerk {
        Clerk(rsm::ServiceClerk::new(env, servers, KINDS, retry_policy))
    }

    pub fn set_retry_policy(&mut self, retry_policy: RetryPolicy) {
        self.0.set_retry_policy(retry_policy);
    }

    /// Returns the value of a key, or `None` if the key is absent.
    pub async fn get(&mut self, key: impl Into<Bytes>) -> Result<Option<Bytes>, Failure> {
        match self.query(KvQuery::Get { key: key.into() }).await? {
            (_, KvAnswer::Value { value, .. }) => Ok(value),
            _ => Err(Failure::Unknown),
        }
    }

    /// Sets the value of a key.
    pub async fn put(
        &mut self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<KvReply, Failure> {
        let command = KvCommand::Put { key: key.into(), value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Appends to the value of a key.
    pub async fn append(
        &mut self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<KvReply, Failure> {
        let command = KvCommand::Append { key: key.into(), value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    pub async fn delete(&mut self, key: impl Into<Bytes>) -> Result<KvReply, Failure> {
        let command = KvCommand::Delete { key: key.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Compare-and-set: sets the value of a key if the key meets the condition.
    pub async fn cas(
        &mut self,
        key: impl Into<Bytes>,
        expect: Expect,
        value: impl Into<Bytes>,
    ) -> Result<KvReply, Failure> {
        let command = KvCommand::Cas { key: key.into(), expect, value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Executes a command. Returns its log index and its reply.
    pub async fn command(&mut self, command: KvCommand) -> Result<(Index, KvReply), Failure> {
        match self.0.command(command).await? {
            (_, KvReply::TooLarge(error)) => Err(error.into()),
            done => Ok(done),
        }
    }

    /// Runs a linearizable query. Also returns the index of the last log entry that the server had
    /// applied.
    pub async fn query(&mut self, query: KvQuery) -> Result<(Index, KvAnswer), Failure> {
        self.0.query(query).await
    }

    /// Runs a query on any server, not only on the leader.
    pub async fn query_replica(
        &mut self,
        query: KvQuery,
        consistency: Consistency,
    ) -> Result<ReplicaAnswer<KvAnswer>, Failure> {
        self.0.query_replica(query, consistency).await
    }

    /// The first keys with this prefix, and their values: at most `limit` keys,
    /// [`MAX_SCAN`](super::MAX_SCAN) keys, and about [`MAX_SCAN_BYTES`](super::MAX_SCAN_BYTES)
    /// bytes.
    pub async fn scan(&mut self, prefix: impl Into<Bytes>, limit: u64) -> Result<Scanned, Failure> {
        match self.query(KvQuery::Scan { prefix: prefix.into(), limit }).await? {
            (index, KvAnswer::Entries { items, more }) => Ok(Scanned { items, more, index }),
            _ => Err(Failure::Unknown),
        }
    }

    /// Executes transactions in order, as one command, or as a query if they only read. Returns the
    /// log index and the replies. There may be fewer replies than transactions, as
    /// [`KvReply::Batch`] explains.
    pub async fn transact(&mut self, batch: Vec<Txn>) -> Result<(Index, Vec<TxnReply>), Failure> {
        check_batch(&batch)?;
        check_conditions(&batch)?;
        if batch.iter().all(Txn::is_read_only) {
            let (index, answer) = self.query(KvQuery::Batch(batch)).await?;
            let KvAnswer::Batch(replies) = answer else { return Err(Failure::Unknown) };
            return Ok((index, replies));
        }
        bug!(self.0, ConditionCheckedAtLeader => let batch = self.check_early(batch).await?);
        bug!(self.0, IncrRetriedAsNew => return self.retry_incr_as_new(batch).await);
        self.write_batch(batch).await
    }

    pub(super) async fn write_batch(
        &mut self,
        batch: Vec<Txn>,
    ) -> Result<(Index, Vec<TxnReply>), Failure> {
        match self.command(KvCommand::Batch(batch)).await? {
            (index, KvReply::Batch(replies)) => Ok((index, replies)),
            _ => Err(Failure::Unknown),
        }
    }

    /// The changes to keys with this prefix after the revision `after`. To learn the current
    /// revision, pass `u64::MAX`. Also returns the last log entry that the server had applied.
    pub async fn changes(
        &mut self,
        prefix: Bytes,
        after: u64,
    ) -> Result<(Index, ChangePage), Failure> {
        bug!(self.0, WatchGapAtLeaderChange => let after = self.skip_ahead(&prefix, after).await?);
        match self.query(KvQuery::Changes { prefix, after }).await? {
            (index, KvAnswer::Changes(page)) => Ok((index, page)),
            _ => Err(Failure::Unknown),
        }
    }
}

/// Refuses a batch that no server could decode.
pub(crate) fn check_conditions(batch: &[Txn]) -> Result<(), Failure> {
    let mut ops = batch.iter().flat_map(|txn| &txn.ops);
    let is_valid = ops.all(|op| op.condition == Precondition::Always || op.kind.takes_condition());
    if is_valid { Ok(()) } else { Err(Failure::InvalidCondition) }
}

/// The result of a scan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scanned {
    /// Keys and values, sorted by key.
    pub items: Vec<(Bytes, Bytes)>,
    /// True if further keys have the prefix.
    pub more: bool,
    /// The index of the last log entry that the server had applied.
    pub index: Index,
}
