//! How the replicated state changes when a shard passes from one group to another.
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

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::{GroupAnswer, GroupReply};
use super::shard::{Shard, ShardSource};
use super::store::moving::{Frozen, Incoming};
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::shardmaster::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use labrpc::{Event, ShardChange};

impl ShardKv {
    /// Moves to the next configuration. Returns false if the group cannot adopt it, for example
    /// because a shard of the current configuration is still incoming.
    pub(super) fn adopt(&mut self, next: &ShardConfig) -> bool {
        let is_next = next.num == self.current.num.next()
            || bug!(self, SkipConfigs) && next.num > self.current.num;
        if !is_next
            || !self.incoming.rows().is_empty()
            || next.shards.len() != self.current.shards.len()
        {
            return false;
        }
        let previous = self.set_current(next.clone());
        let group = self.config.group.0;
        let config = next.num.0;
        let owners = next.shards.iter().map(|owner| owner.map(|group| group.0)).collect();
        self.add_event(Event::ConfigAdopted { group, config, owners });
        for shard in (0..next.shards.len() as u32).map(ShardId) {
            let old_owner = previous.owner(shard);
            let new_owner = next.owner(shard);
            if old_owner == new_owner {
                bug!(self, KeptShardFrozen => self.freeze(shard, new_owner));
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
    pub(super) fn set_current(&mut self, config: ShardConfig) -> ShardConfig {
        self.current_digest = digest::of(&config);
        std::mem::replace(&mut self.current, config)
    }

    /// Stops serving a shard, and keeps a copy with its sessions for the new owner to fetch.
    fn freeze(&mut self, shard: ShardId, to: Option<GroupId>) {
        bug!(self, TtlLostInMove => self.drop_ttls(shard));
        let Some(owned) = self.owned.remove(&shard) else { return };
        self.track(shard);
        let hash = owned.digest();
        bug!(self, DedupNotMigrated => let owned = owned.without_sessions());
        bug!(self, LocksNotMigrated => let owned = owned.without_locks());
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
        bug!(self, ServeBeforeData => self.own(shard, Shard::new(shard, self.current.num)));
        self.incoming.insert(shard, Incoming::new(source));
    }

    fn serve(&mut self, shard: ShardId, content: Shard, source: &ShardSource) {
        let hash = content.digest();
        self.own(shard, content);
        bug!(self, WatchDuplicateAfterMove => self.rewrite_keys(shard));
        self.emit(
            shard,
            ShardChange::Installed { from: source.group.0, frozen: source.config.0, hash },
        );
    }

    /// Answers the new owner's request for a piece of a frozen shard.
    pub(super) fn pull(
        &self,
        (shard, config): (ShardId, ConfigNum),
        offset: u64,
        max_bytes: u64,
    ) -> GroupAnswer {
        let current = self.current.num;
        let not_ready = GroupAnswer::NotReady { config: current };
        if config > current {
            bug!(self, PullFromUnreadySource => return self.pull_owned(shard, offset, max_bytes));
            return not_ready;
        }
        bug!(self, MutualPullDeadlock => if !self.incoming.rows().is_empty() { return not_ready });
        match self.frozen.rows().get(&(shard, config)) {
            Some(frozen) => frozen.piece(offset, max_bytes, &self.tuning).unwrap_or(not_ready),
            None => GroupAnswer::Gone,
        }
    }

    /// Adds a piece to an incoming shard. Returns false unless it is the next missing piece, so a
    /// piece that is logged twice does no harm.
    pub(super) fn install(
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
        let is_complete = self.incoming.change(&shard, |incoming| {
            incoming.add((shard, config), piece, self.is_upgraded);
            incoming.received >= total
        });
        if is_complete == Some(true) {
            self.finish_install(shard);
        }
        true
    }

    /// Starts to serve a shard whose last piece has arrived.
    fn finish_install(&mut self, shard: ShardId) {
        let mut incoming = self.incoming.remove(&shard).expect("the row was just changed");
        match incoming.take_complete() {
            Ok(content) => {
                self.serve(shard, content, &incoming.source);
                bug!(self, ShardFetchedAgain => return self.receive(shard, Some(incoming.source)));
                self.awaiting_delete.insert((shard, incoming.source.config), incoming.source);
            }
            // The source may run another version. It still has its copy, so fetch the shard again.
            Err(Malformed) => {
                let from = incoming.source.group.0;
                let frozen = incoming.source.config.0;
                self.emit(shard, ShardChange::Unreadable { from, frozen });
                self.receive(shard, Some(incoming.source));
            }
        }
    }

    /// Deletes the copy that was frozen in `config`. The new owner asks for this once it has
    /// committed the shard.
    pub(super) fn delete(&mut self, shard: ShardId, config: ConfigNum) -> GroupReply {
        if config > self.current.num {
            return GroupReply::NotReady { config: self.current.num };
        }
        bug!(self, StaleDelete => self.wipe_owned(shard));
        bug!(self, ShardNeverGced => return GroupReply::Changed(false));
        let deleted = self.frozen.remove(&(shard, config)).is_some();
        if deleted {
            self.emit_deleted(shard, config);
        }
        GroupReply::Changed(deleted)
    }

    #[track_caller]
    fn emit(&mut self, shard: ShardId, change: ShardChange) {
        let group = self.config.group.0;
        let config = self.current.num.0;
        self.add_event(Event::Shard { group, shard: shard.0, config, change });
    }

    #[track_caller]
    fn emit_deleted(&mut self, shard: ShardId, config: ConfigNum) {
        let group = self.config.group.0;
        let change = ShardChange::Deleted;
        self.add_event(Event::Shard { group, shard: shard.0, config: config.0, change });
    }
}
