//! What a group does with the shards that it owns: it executes the commands and queries of clients,
//! and the ticks of the shards' clocks.

use super::ShardKv;
use crate::kvraft::machine::ClockStatus;
use crate::kvraft::operation as kv;
use crate::kvraft::write::{KvWrite, first_key};
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::shardkv::bugs::bug;
use crate::shardkv::operation::{GroupAnswer, GroupReply};
use crate::shardkv::settings::GroupSettings;
use crate::shardkv::shard::Shard;
use crate::shardmaster::types::{ShardConfig, ShardId};
use bytes::Bytes;
use kvapi::ClockTick;
use kvapi::internal::Transaction;
use labrpc::Index;

impl ShardKv {
    /// A group that has adopted `config` and has all its shards. They contain these keys, each with
    /// its value and version.
    ///
    /// # Panics
    /// If a key belongs to another group, or has version 0.
    pub fn with_keys<'a>(
        settings: &GroupSettings,
        config: ShardConfig,
        keys: impl IntoIterator<Item = (&'a Bytes, &'a [u8], u64)>,
    ) -> ShardKv {
        let mut group = ShardKv::new(settings);
        group.set_current(config);
        for shard in (0..group.shard_count()).map(ShardId) {
            if group.current.owner(shard) == Some(settings.group) {
                group.own(shard, Shard::new(shard, group.current.num));
            }
        }
        for (key, value, version) in keys {
            assert!(version > 0, "version 0 means that a key is absent");
            let shard = group.shard_of(key);
            let imported = group.owned.change(&shard, |owned| owned.kv.import(key, value, version));
            imported.expect("the group owns the key");
        }
        group
    }

    /// Begins to serve a shard.
    pub(super) fn own(&mut self, shard: ShardId, mut content: Shard) {
        let change_log_bytes = self.config.change_log_bytes;
        content.kv.configure(ServiceConfig { change_log_bytes, ..ServiceConfig::default() });
        content.tune(&self.tuning);
        self.owned.insert(shard, content);
        self.track_expiry(shard);
    }

    /// Returns the reason why the group does not serve a shard; `None` if it does.
    pub(super) fn refusal(&self, shard: ShardId) -> Option<GroupReply> {
        let config = self.current.num;
        if bug!(self, StopTheWorld) && !self.incoming.rows().is_empty() {
            Some(GroupReply::NotReady { config })
        } else if self.owned.rows().contains_key(&shard) {
            None
        } else if self.incoming.rows().contains_key(&shard) {
            Some(GroupReply::NotReady { config })
        } else {
            Some(GroupReply::WrongGroup { config, shards: self.shard_count() })
        }
    }

    pub(super) fn execute(
        &mut self,
        index: Index,
        by: (SessionId, u64),
        (command, token): (&KvWrite, Option<&Bytes>),
    ) -> ApplyOutcome<GroupReply> {
        let shard = self.shard_of(command.key());
        match command {
            KvWrite::Batch(batch) if !self.is_within(shard, batch) => {
                return ApplyOutcome::Refused(GroupReply::CrossShard);
            }
            // Only the leader may advance the clock.
            KvWrite::Tick(_) => return ApplyOutcome::Refused(GroupReply::Changed(false)),
            _ => {}
        }
        if bug!(self, WriteRevivesDeletedShard) && !self.owned.rows().contains_key(&shard) {
            self.own(shard, Shard::new(shard, self.current.num));
        }
        let (at, max_sessions) = ((self.config.group, index), self.config.sessions);
        match self.refusal(shard) {
            None => {
                let events = &mut self.events;
                let outcome = self.owned.change(&shard, |owned| {
                    let outcome = owned.execute_once(at, by, max_sessions, command, token);
                    events.extend(owned.take_events(shard));
                    outcome
                });
                self.track_expiry(shard);
                outcome.expect("`refusal` checked that the shard is owned").map(GroupReply::Done)
            }
            Some(_) if bug!(self, ServeAfterHandoff) && !self.owned.rows().contains_key(&shard) => {
                let outcome = Shard::empty().execute_once(at, by, max_sessions, command, token);
                outcome.map(GroupReply::Done)
            }
            Some(refusal) => ApplyOutcome::Refused(refusal),
        }
    }

    pub(super) fn read(&self, shard: ShardId, query: &kv::KvQuery) -> GroupAnswer {
        match (self.refusal(shard), self.owned.rows().get(&shard)) {
            (None, Some(owned)) => GroupAnswer::Found(owned.kv.query(query)),
            (Some(GroupReply::NotReady { .. }), None)
                if bug!(self, ScanSkipsIncoming)
                    && matches!(
                        query,
                        kv::KvQuery::Scan { .. } | kv::KvQuery::ScanAfter { .. }
                    ) =>
            {
                GroupAnswer::Found(Shard::empty().kv.query(query))
            }
            (refusal, _) => self.refused_read(refusal),
        }
    }

    fn refused_read(&self, refusal: Option<GroupReply>) -> GroupAnswer {
        match refusal {
            Some(GroupReply::NotReady { config }) => GroupAnswer::NotReady { config },
            _ => GroupAnswer::WrongGroup { config: self.current.num, shards: self.shard_count() },
        }
    }

    pub(super) fn read_batch(&self, batch: &[Transaction]) -> GroupAnswer {
        let shard = self.shard_of(first_key(batch));
        match (self.refusal(shard), self.owned.rows().get(&shard)) {
            _ if !self.is_within(shard, batch) => GroupAnswer::CrossShard,
            (None, Some(owned)) => {
                GroupAnswer::Found(kv::KvAnswer::Batch(owned.kv.read_batch(batch)))
            }
            (refusal, _) => self.refused_read(refusal),
        }
    }

    fn is_within(&self, shard: ShardId, batch: &[Transaction]) -> bool {
        batch.iter().flat_map(Transaction::keys).all(|key| self.shard_of(key) == shard)
    }

    // --- expiry

    pub(super) fn tick(&mut self, ticks: &[(ShardId, ClockTick)]) {
        for (shard, tick) in ticks {
            self.owned.change(shard, |owned| owned.kv.tick(*tick));
            self.track_expiry(*shard);
        }
    }

    /// Updates `expiring` after a shard has changed, arrived or left.
    pub(super) fn track_expiry(&mut self, shard: ShardId) {
        match self.owned.rows().get(&shard).and_then(|owned| owned.kv.clock_status()) {
            Some(status) => self.expiring.insert(shard, status),
            None => self.expiring.remove(&shard),
        };
    }

    /// The shards that need ticks, in order.
    pub(crate) fn clocks(&self) -> Vec<(ShardId, ClockStatus)> {
        if self.expiring.is_empty() {
            return Vec::new();
        }
        self.expiring.iter().map(|(shard, status)| (*shard, *status)).collect()
    }
}
