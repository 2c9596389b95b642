//! The state machine of a replica group.
//!
//! For a group, each shard is in one of three states:
//!
//! * *owned*: the group serves it;
//! * *incoming*: the group owns it in the current configuration and is still fetching it;
//! * owned by another group, or by none.
//!
//! When a group adopts a configuration in which it loses a shard, it *freezes* a copy of the shard
//! under the number of that configuration. It deletes the copy after the new owner has committed
//! the shard. Shards are fetched independently, and each is served as soon as it is complete.
//! Frozen shards do not delay the next configuration; incoming shards do. Therefore a group that
//! freezes a shard for the next owner has received the shard completely.
//!
//! # Why migration does not deadlock
//!
//! A group that waits in configuration *n* waits for groups that lost a shard in *n* or earlier.
//! Those groups answer as soon as they have adopted *n*, even if they wait for shards themselves.
//! Consider the group with the lowest configuration number: every other group has adopted that
//! configuration, so all shards that this group waits for are frozen and available.
//!
//! If all groups leave, the shards belong to no group and stay frozen at their last owners. Every
//! group records where they are, because every group adopts every configuration. The next owner
//! fetches them from there.

mod commands;
mod owned;

use super::bugs::bug;
use super::digest_table::DigestTable;
use super::moving::{Frozen, Incoming};
use super::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply, GroupStatus};
use super::settings::GroupSettings;
use super::shard::{Shard, ShardSource};
use super::write::GroupWrite;
use crate::compat::commands::of_query;
use crate::engine::table::AnyTable;
use crate::kvraft::growth;
use crate::kvraft::machine::ClockStatus;
use crate::kvraft::operation as kv;
use crate::rsm::digest;
use crate::rsm::machine::{Malformed, StateMachine, TooLarge};
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::rsm::snapshot_codec as codec;
use crate::rsm::writes::{AppliesWrites, LoggedWrite, WithWrites};
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};
use labrpc::{Event, Index, ShardChange, Tuning};
use std::collections::BTreeMap;

/// The machine of a server.
pub type ShardKvMachine = WithWrites<ShardKv>;

/// The state of a group.
#[derive(Clone, Debug)]
pub struct ShardKv {
    config: GroupSettings,
    tuning: Tuning,
    /// The last adopted configuration.
    current: ShardConfig,
    /// The digest of `current`.
    current_digest: u64,
    owned: DigestTable<ShardId, Shard>,
    /// Must be empty before the group adopts the next configuration.
    incoming: DigestTable<ShardId, Incoming>,
    /// Keyed by shard and by the configuration in which the group lost the shard.
    frozen: DigestTable<(ShardId, ConfigNum), Frozen>,
    /// Shards that belonged to a group and now belong to none, with their last owners.
    unassigned: DigestTable<ShardId, ShardSource>,
    /// Received shards whose source may still have its copy, keyed by shard and by the
    /// configuration in which the source lost the shard.
    awaiting_delete: DigestTable<(ShardId, ConfigNum), ShardSource>,
    /// The owned shards in which some key has a time to live. Derived from `owned`.
    expiring: BTreeMap<ShardId, ClockStatus>,
    /// Events for observers; not replicated state.
    events: Vec<Event>,
}

impl ShardKv {
    /// The last adopted configuration.
    pub fn current(&self) -> &ShardConfig {
        &self.current
    }

    /// The shards that the group serves.
    pub fn owned(&self) -> impl Iterator<Item = (ShardId, &Shard)> {
        self.owned.rows().iter().map(|(shard, content)| (*shard, content))
    }

    /// The shards that the group is fetching, with their sources and the number of received bytes.
    pub fn incoming(&self) -> impl Iterator<Item = (ShardId, &ShardSource, u64)> {
        let rows = self.incoming.rows().iter();
        rows.map(|(shard, incoming)| (*shard, &incoming.source, incoming.received))
    }

    /// The received shards whose sources may still have their copies.
    pub fn awaiting_delete(&self) -> impl Iterator<Item = (ShardId, &ShardSource)> {
        self.awaiting_delete.rows().iter().map(|((shard, _), source)| (*shard, source))
    }

    /// Changes whenever the outstanding migration work changes.
    pub(super) fn work_fingerprint(&self) -> [u64; 3] {
        [self.current.num.0, self.incoming.digest(), self.awaiting_delete.digest()]
    }

    /// The frozen copies, each with the configuration in which the group lost the shard, and with
    /// the new owner.
    pub fn frozen(&self) -> impl Iterator<Item = (ShardId, ConfigNum, Option<GroupId>)> {
        self.frozen.rows().iter().map(|((shard, config), frozen)| (*shard, *config, frozen.to))
    }

    /// The shards that the group serves, and its frozen copies.
    pub(crate) fn copies(&self) -> impl Iterator<Item = (ShardId, &Shard)> {
        self.owned().chain(self.frozen.rows().iter().map(|((shard, _), it)| (*shard, &it.content)))
    }

    /// A shard that the group serves.
    pub fn shard(&self, shard: ShardId) -> Option<&Shard> {
        self.owned.rows().get(&shard)
    }

    pub fn status(&self) -> GroupStatus {
        GroupStatus {
            config: self.current.num,
            owned: self.owned.rows().keys().copied().collect(),
            incoming: self.incoming.rows().keys().copied().collect(),
            frozen: self.frozen.rows().keys().copied().collect(),
            awaiting_delete: self.awaiting_delete.rows().keys().copied().collect(),
            keys: self.owned.rows().values().map(|shard| shard.kv.len() as u64).collect(),
        }
    }

    fn shard_count(&self) -> u32 {
        self.current.shards.len() as u32
    }

    fn shard_of(&self, key: &[u8]) -> ShardId {
        shard_of(key, self.shard_count())
    }

    /// [`StateMachine::digest`], recomputed from the whole state.
    #[cfg(test)]
    pub(super) fn digest_from_scratch(&self) -> u64 {
        let tables = [
            self.owned.digest_from_scratch(),
            self.incoming.digest_from_scratch(),
            self.frozen.digest_from_scratch(),
            self.unassigned.digest_from_scratch(),
            self.awaiting_delete.digest_from_scratch(),
        ];
        tables
            .into_iter()
            .chain([digest::of(&self.current)])
            .reduce(digest::mix)
            .expect("there are tables")
    }

    // --- configurations

    fn adopt(&mut self, next: &ShardConfig) -> bool {
        let is_next = next.num == self.current.num.next()
            || bug!(self, SkipConfigs) && next.num > self.current.num;
        if !is_next
            || !self.incoming.rows().is_empty()
            || next.shards.len() != self.current.shards.len()
        {
            return false;
        }
        let previous = self.set_current(next.clone());
        let (group, config) = (self.config.group.0, next.num.0);
        let owners = next.shards.iter().map(|owner| owner.map(|group| group.0)).collect();
        self.events.push(Event::ConfigAdopted { group, config, owners });
        for shard in (0..next.shards.len() as u32).map(ShardId) {
            let (old_owner, new_owner) = (previous.owner(shard), next.owner(shard));
            if old_owner == new_owner {
                if bug!(self, KeptShardFrozen) {
                    self.freeze(shard, new_owner);
                }
                continue;
            }
            let source = match old_owner {
                Some(group) => {
                    let servers = previous.groups.get(&group).cloned().unwrap_or_default();
                    Some(ShardSource { group, servers, config: next.num })
                }
                None => self.unassigned.remove(&shard),
            };
            if old_owner == Some(self.config.group) {
                self.freeze(shard, new_owner);
            }
            match (new_owner, source) {
                (Some(group), source) if group == self.config.group => self.receive(shard, source),
                (None, Some(source)) => self.unassigned.insert(shard, source),
                _ => {}
            }
        }
        true
    }

    /// Replaces the current configuration and returns the previous one.
    fn set_current(&mut self, config: ShardConfig) -> ShardConfig {
        self.current_digest = digest::of(&config);
        std::mem::replace(&mut self.current, config)
    }

    fn freeze(&mut self, shard: ShardId, to: Option<GroupId>) {
        if bug!(self, TtlLostInMove) {
            self.owned.change(&shard, |owned| {
                let persist = kvapi::OpKind::Touch(kvapi::Ttl::Never);
                let keys = owned.kv.iter().map(|(key, ..)| key);
                let batch =
                    keys.map(|key| kvapi::TxnOp::new(key, persist.clone()).into()).collect();
                owned.kv.apply(Index(0), &kv::KvCommand::Batch(batch))
            });
        }
        let Some(owned) = self.owned.remove(&shard) else { return };
        self.track_expiry(shard);
        let hash = owned.digest();
        let owned = if bug!(self, DedupNotMigrated) {
            let mut owned = owned;
            (owned.sessions, owned.receipts) = (Shard::empty().sessions, Shard::empty().receipts);
            owned
        } else {
            owned
        };
        self.frozen.insert((shard, self.current.num), Frozen::new(to, owned));
        self.emit(shard, ShardChange::Frozen { to: to.map(|group| group.0), hash });
    }

    /// The group gains a shard. `source` is `None` if no group owned the shard before.
    fn receive(&mut self, shard: ShardId, source: Option<ShardSource>) {
        let Some(source) = source else {
            self.own(shard, Shard::new(shard, self.current.num));
            return self.emit(shard, ShardChange::Created);
        };
        // The shard belonged to no group in between, and its frozen copy is still here.
        if source.group == self.config.group
            && let Some(frozen) = self.frozen.remove(&(shard, source.config))
        {
            self.serve(shard, frozen.content, &source);
            return self.emit_deleted(shard, source.config);
        }
        if bug!(self, ServeBeforeData) {
            self.own(shard, Shard::new(shard, self.current.num));
        }
        self.incoming.insert(shard, Incoming::new(source));
    }

    fn serve(&mut self, shard: ShardId, content: Shard, source: &ShardSource) {
        let hash = content.digest();
        self.own(shard, content);
        if bug!(self, WatchDuplicateAfterMove) {
            self.owned.change(&shard, |owned| {
                for (key, value, _) in owned.kv.clone().iter() {
                    owned.kv.apply(Index(0), &kv::KvCommand::Put { key, value });
                }
            });
        }
        self.emit(
            shard,
            ShardChange::Installed { from: source.group.0, frozen: source.config.0, hash },
        );
    }

    fn emit(&mut self, shard: ShardId, change: ShardChange) {
        let (group, config) = (self.config.group.0, self.current.num.0);
        self.events.push(Event::Shard { group, shard: shard.0, config, change });
    }

    // --- migration

    fn install(
        &mut self,
        shard: ShardId,
        config: ConfigNum,
        offset: u64,
        total: u64,
        piece: &[u8],
    ) -> bool {
        let received = self.incoming.rows().get(&shard).map(|it| it.received);
        if config != self.current.num || received != Some(offset) {
            return false;
        }
        let is_incomplete = self.incoming.change(&shard, |incoming| {
            incoming.add((shard, config), piece);
            incoming.received < total
        });
        if is_incomplete == Some(true) {
            return true;
        }
        let mut incoming = self.incoming.remove(&shard).expect("the row was just changed");
        match incoming.take_complete() {
            Ok(content) => {
                self.serve(shard, content, &incoming.source);
                if bug!(self, ShardFetchedAgain) {
                    self.receive(shard, Some(incoming.source));
                } else {
                    self.awaiting_delete.insert((shard, incoming.source.config), incoming.source);
                }
            }
            // The source may run another version. It still has its copy, so fetch the shard again.
            Err(Malformed) => {
                let (from, frozen) = (incoming.source.group.0, incoming.source.config.0);
                self.emit(shard, ShardChange::Unreadable { from, frozen });
                self.receive(shard, Some(incoming.source));
            }
        }
        true
    }

    fn delete(&mut self, shard: ShardId, config: ConfigNum) -> GroupReply {
        if config > self.current.num {
            return GroupReply::NotReady { config: self.current.num };
        }
        if bug!(self, StaleDelete) {
            self.owned.change(&shard, |owned| *owned = Shard::new(shard, self.current.num));
        }
        let deleted = !bug!(self, ShardNeverGced) && self.frozen.remove(&(shard, config)).is_some();
        if deleted {
            self.emit_deleted(shard, config);
        }
        GroupReply::Changed(deleted)
    }

    fn emit_deleted(&mut self, shard: ShardId, config: ConfigNum) {
        let (group, change) = (self.config.group.0, ShardChange::Deleted);
        self.events.push(Event::Shard { group, shard: shard.0, config: config.0, change });
    }

    fn pull(
        &self,
        (shard, config): (ShardId, ConfigNum),
        offset: u64,
        max_bytes: u64,
    ) -> GroupAnswer {
        let current = self.current.num;
        let not_ready = GroupAnswer::NotReady { config: current };
        if bug!(self, PullFromUnreadySource)
            && config > current
            && let Some(owned) = self.owned.rows().get(&shard)
        {
            return Frozen::new(None, owned.clone())
                .piece(offset, max_bytes, &self.tuning)
                .unwrap_or(not_ready);
        }
        if config > current || bug!(self, MutualPullDeadlock) && !self.incoming.rows().is_empty() {
            return not_ready;
        }
        match self.frozen.rows().get(&(shard, config)) {
            Some(frozen) => frozen.piece(offset, max_bytes, &self.tuning).unwrap_or(not_ready),
            None => GroupAnswer::Gone,
        }
    }
}

impl StateMachine for ShardKv {
    const TAG: u8 = b's';
    const HAS_EQUAL_SNAPSHOTS: bool = true;

    type Settings = GroupSettings;
    type Command = GroupCommand;
    type Reply = GroupReply;
    type Query = GroupQuery;
    type Answer = GroupAnswer;

    const MANAGES_SESSIONS: bool = true;

    fn new(settings: &GroupSettings) -> ShardKv {
        let current = ShardConfig::first(settings.shards);
        ShardKv {
            config: *settings,
            tuning: Tuning::default(),
            current_digest: digest::of(&current),
            current,
            owned: DigestTable::new(),
            incoming: DigestTable::new(),
            frozen: DigestTable::new(),
            unassigned: DigestTable::new(),
            awaiting_delete: DigestTable::new(),
            expiring: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    fn tune(&mut self, tuning: &Tuning) {
        self.tuning = tuning.clone();
        self.owned.values_mut().for_each(|shard| shard.tune(tuning));
    }

    fn apply(&mut self, _: Index, command: &GroupCommand) -> GroupReply {
        self.apply_write(&command.clone().into())
    }

    fn apply_once(
        &mut self,
        index: Index,
        session: SessionId,
        seq: u64,
        command: &GroupCommand,
    ) -> ApplyOutcome<GroupReply> {
        self.apply_write_once(index, (session, seq), &command.clone().into())
    }

    fn cached_reply(
        &self,
        session: SessionId,
        seq: u64,
        command: &GroupCommand,
        is_leader: bool,
    ) -> Option<ApplyOutcome<GroupReply>> {
        self.cached_outcome((session, seq), &command.clone().into(), is_leader)
    }

    fn is_idempotent(command: &GroupCommand) -> bool {
        GroupWrite::from(command.clone()).is_idempotent()
    }

    fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    fn query(&self, query: &GroupQuery) -> GroupAnswer {
        match query {
            GroupQuery::Get { key } => {
                self.read(self.shard_of(key), &kv::KvQuery::Get { key: key.clone() })
            }
            GroupQuery::Scan { shard, prefix, limit } => {
                self.read(*shard, &kv::KvQuery::Scan { prefix: prefix.clone(), limit: *limit })
            }
            GroupQuery::Status => GroupAnswer::Status(self.status()),
            GroupQuery::Pull { shard, config, offset, max_bytes } => {
                self.pull((*shard, *config), *offset, *max_bytes)
            }
            GroupQuery::ScanAfter { shard, prefix, after, limit } => {
                let (prefix, after) = (prefix.clone(), after.clone());
                self.read(*shard, &kv::KvQuery::ScanAfter { prefix, after, limit: *limit })
            }
            GroupQuery::Batch(batch) => self.read_batch(&of_query(batch)),
            GroupQuery::Changes { shard, prefix, after } => {
                self.read(*shard, &kv::KvQuery::Changes { prefix: prefix.clone(), after: *after })
            }
        }
    }

    fn is_query_refusal(answer: &GroupAnswer) -> bool {
        matches!(answer, GroupAnswer::NotReady { .. } | GroupAnswer::WrongGroup { .. })
    }

    /// A frozen shard never changes.
    fn is_immutable(&self, query: &GroupQuery) -> bool {
        let GroupQuery::Pull { shard, config, .. } = query else { return false };
        self.frozen.rows().contains_key(&(*shard, *config))
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.append_snapshot(&mut bytes);
        bytes
    }

    fn append_snapshot(&self, bytes: &mut Vec<u8>) {
        let size: usize = self.owned().map(|(_, shard)| shard.kv.saved_size()).sum();
        bytes.reserve(size + size / 16);
        codec::put(bytes, &self.current);
        codec::put(bytes, self.unassigned.rows());
        codec::put(bytes, &(self.awaiting_delete.rows().len() as u64));
        for (key, source) in self.awaiting_delete.rows() {
            codec::put(bytes, &(key, source));
        }
        let counts =
            [self.owned.rows().len(), self.incoming.rows().len(), self.frozen.rows().len()];
        codec::put(bytes, &counts.map(|count| count as u64));
        for (shard, owned) in self.owned.rows() {
            codec::put(bytes, shard);
            owned.put(bytes);
        }
        for (shard, incoming) in self.incoming.rows() {
            codec::put(bytes, shard);
            incoming.put(bytes);
        }
        for (key, frozen) in self.frozen.rows() {
            codec::put(bytes, &(key, frozen.to));
            frozen.content.put(bytes);
        }
    }

    fn restore(settings: &GroupSettings, mut bytes: &[u8]) -> Result<ShardKv, Malformed> {
        let bytes = &mut bytes;
        let mut state = ShardKv::new(settings);
        state.set_current(codec::take(bytes)?);
        for (shard, source) in codec::take::<BTreeMap<_, _>>(bytes)? {
            state.unassigned.insert(shard, source);
        }
        for _ in 0..codec::take::<u64>(bytes)? {
            let (key, source) = codec::take(bytes)?;
            state.awaiting_delete.insert(key, source);
        }
        let [owned, incoming, frozen]: [u64; 3] = codec::take(bytes)?;
        for _ in 0..owned {
            let shard = codec::take(bytes)?;
            state.own(shard, Shard::take(shard, bytes)?);
        }
        for _ in 0..incoming {
            let shard = codec::take(bytes)?;
            state.incoming.insert(shard, Incoming::take(shard, bytes)?);
        }
        for _ in 0..frozen {
            let ((shard, config), to) = codec::take(bytes)?;
            state.frozen.insert((shard, config), Frozen::new(to, Shard::take(shard, bytes)?));
        }
        if bytes.is_empty() && !state.current.shards.is_empty() {
            Ok(state)
        } else {
            Err(Malformed)
        }
    }

    fn visit_tables(&mut self, visit: &mut dyn FnMut(&mut dyn AnyTable)) {
        let incoming = self.incoming.values_mut().filter_map(|it| it.content.as_mut());
        let frozen = self.frozen.values_mut().map(|frozen| &mut frozen.content);
        let shards = self.owned.values_mut().chain(incoming).chain(frozen);
        shards.for_each(|shard| shard.kv.visit_tables(visit));
    }

    fn verify_tables(&self) -> Result<(), Malformed> {
        let incoming = self.incoming.rows().values().filter_map(|it| it.content.as_ref());
        let frozen = self.frozen.rows().values().map(|frozen| &frozen.content);
        let mut shards = self.owned.rows().values().chain(incoming).chain(frozen);
        shards.try_for_each(|shard| shard.kv.verify_tables())
    }

    fn digest(&self) -> u64 {
        let tables = [
            self.incoming.digest(),
            self.frozen.digest(),
            self.unassigned.digest(),
            self.awaiting_delete.digest(),
            self.current_digest,
        ];
        tables.into_iter().fold(self.owned.digest(), digest::mix)
    }

    fn generated_bytes(command: &GroupCommand) -> u64 {
        GroupWrite::from(command.clone()).generated_bytes()
    }

    fn adds_data(command: &GroupCommand) -> bool {
        GroupWrite::from(command.clone()).adds_data()
    }

    fn part_sizes(&self) -> Vec<(u32, u64)> {
        self.owned()
            .map(|(shard, it)| (shard.0, it.kv.size_of_rows() + it.kv.size_of_changes()))
            .collect()
    }

    fn cancellation(command: &GroupCommand) -> Option<GroupCommand> {
        command
            .of_client()
            .map(|(command, _)| GroupCommand::Client(growth::cancellation(command.key())))
    }

    fn is_cancelled(reply: &GroupReply) -> bool {
        matches!(reply, GroupReply::Done(executed) if executed.reply.is_cancelled())
    }

    fn check_size(command: &GroupCommand) -> Result<(), TooLarge> {
        GroupWrite::from(command.clone()).check_size()
    }
}
