//! The state machine of a replica group.
//!
//! For a group, each shard is in one of three states:
//!
//! * *owned*: the group serves it;
//! * *incoming*: the group owns it in the current configuration and is still fetching it;
//! * owned by another group, or by none.
//!
//! This file defines that state. `serving.rs` uses it to answer clients, and `handoff.rs` moves
//! shards from one state to the next.

use super::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply, GroupStatus};
use super::settings::GroupSettings;
use super::shard::{Shard, ShardSource};
use super::store::digest_table::DigestTable;
use super::store::moving::{Frozen, Incoming};
use super::store::receipts::MAX_TOKEN;
use crate::engine::table::AnyTable;
use crate::kvraft::operation as kv;
use crate::kvraft::store::expiry::ClockStatus;
use crate::kvraft::store::limits::within;
use crate::rsm::digest;
use crate::rsm::machine::{
    CommandInfo, LockedQuery, Malformed, OwnSessions, StateMachine, Tables, TooLarge,
};
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};
use labrpc::{Event, Index, SourceLine, Tuning};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a group.
#[derive(Clone, Debug)]
pub struct ShardKv {
    pub(super) config: GroupSettings,
    pub(super) tuning: Tuning,
    /// The last adopted configuration.
    pub(super) current: ShardConfig,
    /// The digest of `current`.
    pub(super) current_digest: u64,
    pub(super) owned: DigestTable<ShardId, Shard>,
    /// Must be empty before the group adopts the next configuration.
    pub(super) incoming: DigestTable<ShardId, Incoming>,
    /// Keyed by shard and by the configuration in which the group lost the shard.
    pub(super) frozen: DigestTable<(ShardId, ConfigNum), Frozen>,
    /// Shards that belonged to a group and now belong to none, with their last owners.
    pub(super) unassigned: DigestTable<ShardId, ShardSource>,
    /// Received shards whose source may still have its copy, keyed by shard and by the
    /// configuration in which the source lost the shard.
    pub(super) awaiting_delete: DigestTable<(ShardId, ConfigNum), ShardSource>,
    /// The owned shards in which some key has a TTL. Derived from `owned`.
    pub(super) expiring: BTreeMap<ShardId, ClockStatus>,
    /// The owned shards that have open transactions. Derived from `owned`.
    pub(super) locking: BTreeSet<ShardId>,
    /// See [`GroupCommand::Upgrade`].
    pub(super) is_upgraded: bool,
    /// Events for observers; not replicated state.
    pub(super) events: Vec<(Event, Option<SourceLine>)>,
}

impl ShardKv {
    #[track_caller]
    pub(super) fn add_event(&mut self, event: Event) {
        self.events.push((event, Some(std::panic::Location::caller())));
    }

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

    pub(super) fn shard_count(&self) -> u32 {
        self.current.shards.len() as u32
    }

    pub(super) fn shard_of(&self, key: &[u8]) -> ShardId {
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
            ^ u64::from(self.is_upgraded)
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
            locking: BTreeSet::new(),
            is_upgraded: false,
            events: Vec::new(),
        }
    }

    fn tune(&mut self, tuning: &Tuning) {
        self.tuning = tuning.clone();
        self.owned.values_mut().for_each(|shard| shard.tune(tuning));
    }

    fn apply(&mut self, index: Index, command: &GroupCommand) -> GroupReply {
        self.apply_own(index, command)
    }

    fn sessions(&mut self) -> Option<&mut dyn OwnSessions<ShardKv>> {
        Some(self)
    }

    fn take_events(&mut self) -> Vec<Event> {
        self.events.drain(..).map(|(event, _)| event).collect()
    }

    fn take_located_events(&mut self) -> Vec<(Event, Option<SourceLine>)> {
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
            &GroupQuery::IS_UPGRADED if self.is_upgraded => GroupAnswer::Upgraded,
            &GroupQuery::IS_UPGRADED if self.current.num == ConfigNum(0) => {
                GroupAnswer::NotReady { config: self.current.num }
            }
            GroupQuery::Pull { shard, config, offset, max_bytes } => {
                self.pull((*shard, *config), *offset, *max_bytes)
            }
            GroupQuery::ScanAfter { shard, prefix, after, limit } => {
                let prefix = prefix.clone();
                let after = after.clone();
                self.read(*shard, &kv::KvQuery::ScanAfter { prefix, after, limit: *limit })
            }
            GroupQuery::List { shards, query } => self.list(shards, query),
            GroupQuery::Batch(batch) => self.read_batch(batch),
            GroupQuery::Parts(parts) => self.read_parts(parts),
            GroupQuery::Changes { shard, prefix, after } => {
                self.read(*shard, &kv::KvQuery::Changes { prefix: prefix.clone(), after: *after })
            }
        }
    }

    fn meets_lock(&self, command: &GroupCommand) -> bool {
        !self.locking.is_empty() && self.is_command_blocked(command)
    }

    fn query_meets_lock(
        &self,
        query: &GroupQuery,
        began: Index,
    ) -> Option<LockedQuery<GroupAnswer>> {
        if self.locking.is_empty() { None } else { self.blocked_query(query, began) }
    }

    fn open_transaction_count(&self) -> usize {
        self.open_transactions().count()
    }

    fn check_gauges(&self) {
        let bound = self.config.sessions.max(1);
        for shard in self.owned.rows().values() {
            let sessions = shard.sessions.len() as u64;
            crate::gauge::check("sessions", "sessions in a shard", sessions, bound);
            shard.receipts.check_gauge(&self.tuning);
        }
    }

    fn is_query_refusal(answer: &GroupAnswer) -> bool {
        matches!(answer, GroupAnswer::NotReady { .. } | GroupAnswer::WrongGroup { .. })
    }

    /// A frozen shard never changes, and an upgrade is never undone.
    fn is_immutable(&self, query: &GroupQuery) -> bool {
        if *query == GroupQuery::IS_UPGRADED {
            return self.is_upgraded;
        }
        let GroupQuery::Pull { shard, config, .. } = query else { return false };
        self.frozen.rows().contains_key(&(*shard, *config))
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.append_snapshot(&mut bytes);
        bytes
    }

    fn append_snapshot(&self, bytes: &mut Vec<u8>) {
        self.write_snapshot(bytes);
    }

    fn restore(settings: &GroupSettings, bytes: &[u8]) -> Result<ShardKv, Malformed> {
        ShardKv::read_snapshot(settings, bytes)
    }

    fn tables(&mut self) -> Option<&mut dyn Tables> {
        Some(self)
    }

    fn digest(&self) -> u64 {
        let tables = [
            self.incoming.digest(),
            self.frozen.digest(),
            self.unassigned.digest(),
            self.awaiting_delete.digest(),
            self.current_digest,
        ];
        tables.into_iter().fold(self.owned.digest(), digest::mix) ^ u64::from(self.is_upgraded)
    }

    fn cancellation(command: &GroupCommand) -> Option<GroupCommand> {
        let (command, _) = command.of_client()?;
        Some(GroupCommand::Client(kv::KvCommand::Cancel { key: command.key().clone() }))
    }

    fn is_cancelled(reply: &GroupReply) -> bool {
        matches!(reply, GroupReply::Done(executed) if executed.reply.is_cancelled())
    }

    fn is_quick(command: &GroupCommand) -> bool {
        matches!(command, GroupCommand::Txn(_))
    }

    fn admit(command: &GroupCommand) -> Result<CommandInfo, TooLarge> {
        if let GroupCommand::Txn(command) = command {
            return command.admit();
        }
        // `execute` refuses a tick, with a reply.
        let is_internal = command.write_stamp().is_some();
        if let Some((command, token)) = command.of_client() {
            token.map_or(Ok(()), |token| within(token, MAX_TOKEN))?;
            return Ok(CommandInfo { is_internal, ..command.admit()? });
        }
        Ok(CommandInfo {
            is_idempotent: matches!(command, GroupCommand::DeleteFrozenCopy { .. }),
            adds_data: matches!(command, GroupCommand::InstallPiece { .. }),
            ..CommandInfo::default()
        })
    }
}

impl Tables for ShardKv {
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

    fn part_sizes(&self) -> Vec<(u32, u64)> {
        self.owned()
            .map(|(shard, it)| (shard.0, it.kv.size_of_rows() + it.kv.size_of_changes()))
            .collect()
    }
}
