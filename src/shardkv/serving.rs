//! How a group executes its clients' commands and queries.
//!
//! A group may lose a shard while a command for it is still in the log. The check that decides
//! whether the group serves the shard therefore happens when the command is applied.

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::{GroupAnswer, GroupReply};
use super::shard::Shard;
use crate::kvraft::operation as kv;
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::shardmaster::types::ShardId;
use bytes::Bytes;
use kvapi::Txn;
use labrpc::Index;

impl ShardKv {
    /// Begins to serve a shard.
    pub(super) fn own(&mut self, shard: ShardId, mut content: Shard) {
        let change_log_bytes = self.config.change_log_bytes;
        content.kv.configure(ServiceConfig { change_log_bytes, ..ServiceConfig::default() });
        content.tune(&self.tuning);
        self.owned.insert(shard, content);
        self.track(shard);
    }

    /// Updates the derived fields after a shard has changed, arrived or left.
    pub(super) fn track(&mut self, shard: ShardId) {
        let owned = self.owned.rows().get(&shard);
        match owned.and_then(Shard::clock_status) {
            Some(status) => self.expiring.insert(shard, status),
            None => self.expiring.remove(&shard),
        };
        match owned.is_some_and(|owned| !owned.locks.records().is_empty()) {
            true => self.locking.insert(shard),
            false => self.locking.remove(&shard),
        };
    }

    /// Modifies a shard that the group serves.
    pub(super) fn change_shard<T>(
        &mut self,
        shard: ShardId,
        change: impl FnOnce(&mut Shard) -> T,
    ) -> T {
        let result = self.owned.change(&shard, |owned| {
            let result = change(owned);
            self.events.extend(owned.take_events(shard).map(|event| (event, None)));
            result
        });
        self.track(shard);
        result.expect("the group serves the shard")
    }

    /// Returns the reason why the group does not serve a shard, or `None` if it does.
    pub(super) fn refusal(&self, shard: ShardId) -> Option<GroupReply> {
        let config = self.current.num;
        let refusal = if self.owned.rows().contains_key(&shard) {
            None
        } else if self.incoming.rows().contains_key(&shard) {
            Some(GroupReply::NotReady { config })
        } else {
            Some(GroupReply::WrongGroup { config, shards: self.shard_count() })
        };
        bug!(self, StopTheWorld => return self.refusal_during_migration().or(refusal));
        refusal
    }

    /// Executes a client's command if the group serves its shard. `by` is the client's session and
    /// sequence number.
    pub(super) fn execute(
        &mut self,
        index: Index,
        by: (SessionId, u64),
        command: &kv::KvCommand,
        token: Option<&Bytes>,
        stamp: Option<u64>,
    ) -> ApplyOutcome<GroupReply> {
        let shard = self.shard_of(command.key());
        let batch = match command {
            kv::KvCommand::Batch(batch) => &batch[..],
            // Only the leader may advance the clock.
            kv::KvCommand::Tick(_) => return ApplyOutcome::Refused(GroupReply::Changed(false)),
            _ => &[],
        };
        let spans_shards = !self.is_within(shard, batch);
        if spans_shards && (!self.is_upgraded || token.is_some()) {
            return ApplyOutcome::Refused(GroupReply::CrossShard);
        }
        bug!(self, WriteRevivesDeletedShard => self.revive(shard));
        if let Some(refusal) = self.refusal(shard) {
            bug!(self, ServeAfterHandoff => return self.execute_anyway(index, by, command, token));
            return ApplyOutcome::Refused(refusal);
        }
        let is_locked = self.locking.contains(&shard) && self.is_write_blocked(command);
        if !batch.is_empty() && token.is_none() && (spans_shards || is_locked) {
            return self.execute_prefix(index, by, batch, stamp).map(GroupReply::Done);
        }
        if is_locked
            || token.is_some() && self.shard(shard).is_some_and(|it| it.forgotten.is_full())
        {
            return ApplyOutcome::Refused(GroupReply::NotReady { config: self.current.num });
        }
        let at = (self.config.group, index);
        let keeps_fingerprints = self.is_upgraded && !bug!(self, ForgottenTokenRunsAgain);
        let limits = (self.config.sessions, keeps_fingerprints);
        let outcome = self.change_shard(shard, |owned| {
            let outcome = owned.apply_once(at, by, limits, command, token);
            if matches!(outcome, ApplyOutcome::Executed(..)) {
                owned.note_write(batch.iter().any(Txn::may_start_ttl), stamp);
            }
            outcome
        });
        outcome.map(GroupReply::Done)
    }

    pub(super) fn read(&self, shard: ShardId, query: &kv::KvQuery) -> GroupAnswer {
        let answer = match (self.refusal(shard), self.owned.rows().get(&shard)) {
            (None, Some(owned)) => GroupAnswer::Found(owned.kv.query(query)),
            (refusal, _) => self.refused_read(refusal),
        };
        bug!(self, ScanSkipsIncoming => return answer.or_empty_scan(query));
        answer
    }

    pub(super) fn refused_read(&self, refusal: Option<GroupReply>) -> GroupAnswer {
        match refusal {
            Some(GroupReply::NotReady { config }) => GroupAnswer::NotReady { config },
            _ => GroupAnswer::WrongGroup { config: self.current.num, shards: self.shard_count() },
        }
    }

    pub(super) fn is_within(&self, shard: ShardId, batch: &[Txn]) -> bool {
        batch.iter().flat_map(Txn::keys).all(|key| self.shard_of(key) == shard)
    }
}
