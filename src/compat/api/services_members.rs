//! Old names of methods, constants and variants, for the types of the services.

use crate::kvraft::{Bug, Clerk, Reads};
use crate::rsm::digest::AppendableDigest;
use crate::rsm::{
    ApplyOutcome, DedupResult, Failure, Kinds, LogCommand, Replica, Request, Response, RetryPolicy,
    ServiceClerk, SessionId, Sessions, SharedServers, StateMachine,
};
use crate::shardkv::{Executed, GroupCommand, GroupStatus, Shard, ShardKv, ShardSource};
use crate::shardmaster::{MasterClerk, ShardConfig, ShardId};
use core::hash::Hash;
use labrpc::{Index, Kind, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

#[doc(hidden)]
impl Bug {
    #[deprecated(note = "use `ReconcilerNotInLog`")]
    pub const ErrandNotInLog: Self = Self::ReconcilerNotInLog;
    #[deprecated(note = "use `OF_REQUESTS`")]
    pub const ALL: &'static [Self] = Self::OF_REQUESTS;
}

#[doc(hidden)]
impl crate::rsm::Bug {
    #[deprecated(note = "use `OF_SHARDS`")]
    pub const OF_ERRANDS: &'static [crate::rsm::Bug] = Self::OF_SHARDS;
}

#[doc(hidden)]
impl Clerk {
    #[deprecated(note = "use `set_retry_policy`")]
    pub fn set_patience(&mut self, retry_policy: RetryPolicy) {
        self.set_retry_policy(retry_policy);
    }
}

#[doc(hidden)]
impl Failure {
    #[deprecated(note = "use `may_have_executed`")]
    pub const fn may_have_happened(&self) -> bool {
        self.may_have_executed()
    }
}

#[doc(hidden)]
impl Reads {
    #[deprecated(note = "use `ReadIndex`")]
    pub const Confirmed: Self = Self::ReadIndex;
}

#[doc(hidden)]
impl<M: StateMachine> ServiceClerk<M> {
    #[deprecated(note = "use `set_retry_policy`")]
    pub fn set_patience(&mut self, config: RetryPolicy) {
        self.set_retry_policy(config);
    }

    #[deprecated(note = "use `apply_idempotent`")]
    pub async fn tell(&mut self, command: M::Command) -> Result<(Index, M::Reply), Failure> {
        self.apply_idempotent(command).await
    }

    #[deprecated(note = "use `presumed_leader`")]
    pub fn favourite(&self) -> NodeId {
        self.presumed_leader()
    }

    #[deprecated(note = "use `presume_leader`")]
    pub fn set_favourite(&mut self, server: NodeId) {
        self.presume_leader(server);
    }

    #[deprecated(note = "use `skip_leader`")]
    pub fn turn_away(&mut self) {
        self.skip_leader();
    }
}

#[doc(hidden)]
impl Kinds {
    #[deprecated(note = "use `for_request`")]
    pub fn of<C, Q>(&self, request: &Request<C, Q>) -> Kind {
        self.for_request(request)
    }
}

#[doc(hidden)]
impl<C> LogCommand<C> {
    #[deprecated(note = "use `ReadBarrier`")]
    pub const Mark: Self = Self::ReadBarrier;

    #[deprecated(note = "use `Sessionless`")]
    pub const fn Service(value: C) -> Self {
        Self::Sessionless(value)
    }
}

#[doc(hidden)]
impl<R> ApplyOutcome<R> {
    #[deprecated(note = "use `Executed`")]
    pub const fn Done(first: Index, second: R) -> Self {
        Self::Executed(first, second)
    }

    #[deprecated(note = "use `SessionlessDone`")]
    pub const fn Served(first: Index, second: R) -> Self {
        Self::SessionlessDone(first, second)
    }
}

#[doc(hidden)]
impl<M: StateMachine> Replica<M> {
    #[deprecated(note = "use `cached_reply`")]
    pub fn recall(
        &self,
        id: SessionId,
        seq: u64,
        command: &M::Command,
        is_leader: bool,
    ) -> Option<ApplyOutcome<M::Reply>> {
        self.cached_reply(id, seq, command, is_leader)
    }
}

#[doc(hidden)]
impl<C, Q> Request<C, Q> {
    #[deprecated(note = "use `ApplyIdempotent`")]
    pub const fn Tell(value: C) -> Self {
        Self::ApplyIdempotent(value)
    }

    #[deprecated(note = "use `LocalRead`")]
    pub const fn Look(value: Q) -> Self {
        Self::LocalRead(value)
    }
}

#[doc(hidden)]
impl<R, A> Response<R, A> {
    #[deprecated(note = "use `RefusedByState`")]
    pub const fn Refused(value: R) -> Self {
        Self::RefusedByState(value)
    }
}

#[doc(hidden)]
impl SharedServers {
    #[deprecated(note = "use `list`")]
    pub fn get(&self) -> Arc<[NodeId]> {
        self.list()
    }
}

#[doc(hidden)]
impl<R: Clone + Hash + Serialize + DeserializeOwned> Sessions<R> {
    #[deprecated(note = "use `insert`")]
    pub fn admit(&mut self, id: SessionId, capacity: u64) {
        self.insert(id, capacity);
    }

    #[deprecated(note = "use `check`")]
    pub fn judge(&self, index: Index, id: SessionId, seq: u64) -> DedupResult<R> {
        self.check(index, id, seq)
    }
}

#[doc(hidden)]
impl<R> DedupResult<R> {
    #[deprecated(note = "use `Unregistered`")]
    pub const Unheard: Self = Self::Unregistered;
}

#[doc(hidden)]
impl AppendableDigest {
    #[deprecated(note = "use `append`")]
    pub fn grow(&mut self, bytes: &[u8]) {
        self.append(bytes);
    }
}

#[doc(hidden)]
impl crate::shardkv::Clerk {
    #[deprecated(note = "use `set_retry_policy`")]
    pub fn set_patience(&mut self, retry_policy: RetryPolicy) {
        self.set_retry_policy(retry_policy);
    }
}

#[doc(hidden)]
impl GroupCommand {
    #[deprecated(note = "use `AdoptConfig`")]
    pub const fn Adopt(value: ShardConfig) -> Self {
        Self::AdoptConfig(value)
    }
}

#[doc(hidden)]
impl Shard {
    #[deprecated(note = "use the field `kv`")]
    pub fn kv(&self) -> &crate::kvraft::Kv {
        &self.kv
    }

    #[deprecated(note = "use the field `sessions`")]
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    #[deprecated(note = "use `cached_reply`")]
    pub fn recall(&self, id: SessionId, seq: u64) -> Option<ApplyOutcome<Executed>> {
        self.cached_reply(id, seq)
    }
}

#[doc(hidden)]
impl ShardKv {
    #[deprecated(note = "use `incoming`")]
    pub fn coming(&self) -> impl Iterator<Item = (ShardId, &ShardSource, u64)> {
        self.incoming()
    }

    #[deprecated(note = "use `awaiting_delete`")]
    pub fn unconfirmed(&self) -> impl Iterator<Item = (ShardId, &ShardSource)> {
        self.awaiting_delete()
    }
}

#[doc(hidden)]
impl GroupStatus {
    #[deprecated(note = "use `is_idle`")]
    pub fn rests(&self) -> bool {
        self.is_idle()
    }
}

#[doc(hidden)]
impl MasterClerk {
    #[deprecated(note = "use `set_retry_policy`")]
    pub fn set_patience(&mut self, retry_policy: RetryPolicy) {
        self.set_retry_policy(retry_policy);
    }
}

#[doc(hidden)]
impl ShardConfig {
    #[deprecated(note = "use `is_valid`")]
    pub fn is_sound(&self) -> bool {
        self.is_valid()
    }
}
