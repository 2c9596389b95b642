//! Passes the ticks in the logs, the faults of clocks, and the pages of watchers to the checks
//! `expiry` and `watch`.

use super::{GroupIndex, Oracles, is_applied};
use crate::ghost::event_at;
use crate::marks::{Mark, ServiceMarks};
use crate::store::atomic_commit::{self, PartStep};
use crate::store::expiry::{self, ExpiringKey};
use crate::store::reference_store::StoreId;
use crate::store::watch;
use history::Call;
use kvapi::ClockTick;
use labrpc::settings::PUNCTUAL_EXPIRY;
use labrpc::sim::EventTime;
use labrpc::{Event, Index, NodeId, Role};
use sim_model::checks::Violation;
use sim_model::system::kv::{ChangesReply, ChangesRequest, ClerkReply, LoggedPart};
use std::time::Duration;

impl Oracles {
    /// Records that the clock of a server runs at a new rate, in parts per million.
    pub fn clock_rate_changed(&mut self, ppm: u32) {
        self.expiry.rate_changed(ppm);
    }

    /// Records that the clock of a node jumps.
    pub fn clock_jumped(&mut self, node: NodeId, by: Duration) {
        let Some(group) = self.group_of(node) else { return };
        // A server that reports nothing may be a leader.
        let memory = self.ghost_state_of_group(group).memory(node);
        if memory.is_some_and(|memory| memory.role != Role::Leader) {
            return;
        }
        let number = group.log_position(Index(0)).group;
        for (id, store) in self.replies.iter().flat_map(|replies| replies.stores()) {
            if store.owner().is_some_and(|(owner, _)| owner == number) {
                self.expiry.leader_jumped(*id, self.stamp.at, by);
            }
        }
    }

    /// Applies a tick to the reference map of a shard, or of the whole group. Call this once for
    /// each tick, when the first server applies the entry.
    pub fn ticked(
        &mut self,
        (group, index): (GroupIndex, Index),
        (shard, tick): (Option<u32>, ClockTick),
        marks: &mut ServiceMarks,
    ) -> Option<Violation> {
        let (replies, place) = (self.replies.as_mut()?, group.log_position(index));
        let id = StoreId::of(place.group, shard);
        let (at, expired) = replies.ticked(place, id, tick)?;
        for (_, ttl) in &expired {
            marks.hit(Mark::KeyExpired);
            if ttl.origin.tenure != at.tenure {
                marks.hit(Mark::KeyExpiredAfterMove);
            }
        }
        let has_more = !replies.stores()[&id].reference.expiring().is_empty();
        if !has_more && expired.is_empty() {
            marks.hit(Mark::TickAfterRemoval);
        }
        let detail = self.expiry.ticked(self.stamp.at, (id, at), &expired, has_more).err()?;
        Some(Violation::of(&expiry::INFO, detail, self.stamp))
    }

    /// Checks a step of two-phase commit, when the first server applies its entry. `parts` are
    /// those that the entry asks to prepare.
    pub fn part_stepped(
        &mut self,
        stamp: EventTime,
        (group, index): (GroupIndex, Index),
        (event, parts): (&Event, &[LoggedPart]),
    ) -> Option<Violation> {
        let &Event::TransactionPart { id, shard, stage } = event else { return None };
        self.stamp = stamp;
        let replies = self.replies.as_mut()?;
        let step = PartStep { id, shard, stage, logged: parts.iter().find(|it| it.shard == shard) };
        match replies.part_stepped(event_at(stamp), group.log_position(index), &step) {
            Ok(executed) => {
                let (at, prepared_at) = executed?;
                let store = StoreId::Shard(shard);
                self.expiry.began_at(prepared_at, stamp.at, (store, at));
                if !replies.stores()[&store].reference.expiring().is_empty() {
                    self.expiry.needs_ticks(store);
                }
                None
            }
            Err(detail) => Some(Violation::of(&atomic_commit::INFO, detail, stamp)),
        }
    }

    /// With the setting `punctual_expiry`, checks that an operation has met no overdue key.
    pub(super) fn check_punctual(
        &self,
        client: u32,
        call: &Call,
        reply: &ClerkReply,
    ) -> Option<Violation> {
        let replies =
            self.replies.as_ref().filter(|_| PUNCTUAL_EXPIRY.get(&self.tuning) == Some(1))?;
        let place = *reply.positions.first().filter(|_| !matches!(call, Call::Scan { .. }))?;
        // A transaction across groups names an entry for each of its shards, in order.
        let nth = replies
            .stores_of(call, place.group)
            .range(..replies.store_of(call.key(), place.group))
            .count();
        let place = reply.positions.get(nth).copied().unwrap_or(place);
        let id = replies.store_of(call.key(), place.group);
        let store = replies.stores().get(&id)?;
        let ttl = store.reference.ttl_at(call.key(), store.point(place)?)?;
        let detail = self.expiry.check_punctual(client, id, call.key(), ttl).err()?;
        Some(Violation::of(&expiry::INFO, detail, self.stamp))
    }

    /// The keys with a time to live, in the stores that have an owner.
    pub fn expiring_keys(&self) -> Vec<ExpiringKey> {
        let stores = self.replies.iter().flat_map(|replies| replies.stores());
        stores.flat_map(|(id, store)| self.expiry.expiring_keys(*id, store)).collect()
    }

    /// Records that a client asks for changes.
    pub fn changes_requested(&mut self, client: u32) {
        if let Some(replies) = &mut self.replies {
            replies.invoked(client);
        }
    }

    /// Compares a page of changes with the log, and counts its marks.
    pub fn changes_received(
        &mut self,
        client: u32,
        request: &ChangesRequest,
        ChangesReply { page, position }: &ChangesReply,
        marks: &mut ServiceMarks,
    ) -> Option<Violation> {
        let replies = self.replies.as_mut()?;
        let (limit, index) = (replies.limits.change_bytes, position.index);
        let result = if is_applied(&self.groups, *position) {
            let id = StoreId::of(position.group, request.shard);
            replies.read_completed(client, id, *position).and_then(|(reference, at)| {
                let known = &self.groups[position.group as usize - 1].known;
                let term = known.committed(index).and_then(|entry| entry.term);
                self.watchers.received(client, request, page, (at.tenure, term), marks);
                let (changes, tuning) = (&reference.changes, &self.tuning);
                watch::check_page(changes, (at, limit), request, page, tuning).map_err(|why| {
                    format!("client {client} asked for {request}; after {index}, {why}")
                })
            })
        } else {
            Err(format!(
                "client {client} received changes from {index}, which no server has applied"
            ))
        };
        Some(Violation::of(&watch::INFO, result.err()?, self.stamp))
    }
}
