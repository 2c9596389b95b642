//! Transactions whose keys are in several shards.
//!
//! Within one group, such a transaction runs on the reference maps of its shards. Across groups,
//! each map executes the part that its shard has logged, and the reply must consist of the results
//! of these parts. The check `linearizability` shows that the parts add up to the transaction.

use super::{Frontier, ReplyMatchesLog};
use crate::ghost::CheckResult;
use crate::store::atomic_commit::{PartStep, describe};
use crate::store::reference_map::{ReferenceMap, StorePoint, transact};
use crate::store::reference_store::StoreId;
use history::{At, Call, Key, Reply, keys_of};
use kvapi::{OpResult, Txn, TxnReply};
use labrpc::{PartStage, Time};
use sim_model::system::kv::LogPosition;
use std::collections::{BTreeMap, BTreeSet};

/// The entry and the point at which each store of a transaction is read or written.
pub(super) type Points = BTreeMap<StoreId, (LogPosition, StorePoint)>;

/// A part that a shard has executed.
pub(super) struct ExecutedPart {
    /// The key and the result of each operation.
    results: Vec<(Key, OpResult)>,
    at: StorePoint,
}

impl ReplyMatchesLog {
    /// The stores of an operation, in order.
    pub(crate) fn stores_of(&self, call: &Call, group: u32) -> BTreeSet<StoreId> {
        call.keys().chain([call.key()]).map(|key| self.store_of(key, group)).collect()
    }

    /// The point of an entry in each store of an operation. `None` unless the group owns them all.
    pub(super) fn current_points(&self, place: LogPosition, call: &Call) -> Option<Points> {
        let point = |id| Some((id, (place, self.stores.get(&id)?.current_point(place)?)));
        self.stores_of(call, place.group).into_iter().map(point).collect()
    }

    /// Runs a transaction on the reference maps of its stores.
    pub(super) fn transact(&mut self, points: &Points, txn: &Txn) -> TxnReply {
        let stores = self
            .stores
            .iter_mut()
            .filter_map(|(id, store)| Some((&mut store.reference, points.get(id)?.1)));
        let mut maps: Vec<(&mut ReferenceMap, StorePoint)> = stores.collect();
        let position_of = |key: &Key| match (self.shard_of)(key) {
            Some(shard) => points.range(..StoreId::Shard(shard)).count(),
            None => 0,
        };
        transact(&mut maps, position_of, txn)
    }

    /// The error if a write has a key that a transaction has locked.
    pub(super) fn check_unlocked(&self, place: LogPosition, call: &Call) -> CheckResult {
        for id in self.stores_of(call, place.group) {
            if let StoreId::Shard(shard) = id
                && let Some(holder) = self.commits.blocks_write(shard, call)
            {
                let (entry, holder) = (self.name(place), describe(holder));
                return Err(format!("{entry} writes in {id}, although {holder} has a lock"));
            }
        }
        Ok(())
    }

    /// Records a step of two-phase commit. If it executes a part, returns its point, and when the
    /// part was prepared.
    pub(crate) fn part_stepped(
        &mut self,
        event: At,
        place: LogPosition,
        step: &PartStep<'_>,
    ) -> Result<Option<(StorePoint, Time)>, String> {
        let id = StoreId::Shard(step.shard);
        let at = self.store(id).current_point(place);
        let at =
            at.ok_or(format!("group {} has a lock in {id}, but does not own it", place.group))?;
        let now = Time::from_nanos(event.nanos);
        let released = self.commits.step((event.nth, now), at, step)?;
        let released = released.and_then(|lock| Some((lock.txn.clone()?, lock.prepared_at)));
        let is_home = self.commits.is_home(step.id, step.shard);
        let held_bytes = self.commits.held_bytes(step.shard);
        let store = self.store(id);
        store.held_bytes = held_bytes;
        store.forget_reply(step.id[0], step.id[1]);
        match step.stage {
            PartStage::Prepared => {
                let keys = step.logged.into_iter().flat_map(|part| keys_of(&part.txn));
                store.reference.locked.extend(keys.cloned());
            }
            PartStage::Committed => store.verdicts += u64::from(is_home),
            PartStage::Forgotten => store.verdicts -= 1,
            PartStage::Aborted | PartStage::Fenced => {}
        }
        let mut executed = None;
        if let Some((txn, prepared_at)) = released {
            let call = Call::Txn(txn.clone());
            let reply =
                (step.stage == PartStage::Committed).then(|| store.execute(at, event, &call));
            store.count_reply(step.id[0], reply.as_ref().and_then(Option::as_ref));
            keys_of(&txn).for_each(|key| store.reference.unlock(at, key));
            match reply.flatten() {
                Some(Reply::Txn(TxnReply::Committed(results))) => {
                    let results = txn.ops.iter().map(|op| op.key.clone()).zip(results).collect();
                    self.parts.insert((place, id), ExecutedPart { results, at });
                    executed = Some((at, prepared_at));
                }
                Some(_) => {
                    let name = describe(step.id);
                    return Err(format!("{id} commits {name}, although one of its guards fails"));
                }
                None => {}
            }
        }
        self.resized(place, id);
        Ok(executed)
    }

    /// Checks the reply to a transaction that has no entry of its own: it only reads, or shards
    /// have executed it in parts.
    pub(super) fn check_without_entry(
        &mut self,
        client: u32,
        (call, txn): (&Call, &Txn),
        (reply, places): (&TxnReply, &[LogPosition]),
        invoked: &Frontier,
    ) -> CheckResult {
        let first =
            *places.first().ok_or("a reply does not name the log entry that it comes from")?;
        let mut stores = self.stores_of(call, first.group);
        // One failed guard is enough.
        let mut txn = txn.clone();
        if *reply == TxnReply::Aborted && stores.len() > 1 {
            stores.retain(|id| self.stores.get(id).is_some_and(|it| it.point(first).is_some()));
            txn.guards.retain(|guard| stores.contains(&self.store_of(&guard.key, first.group)));
        }
        if places.len() > 1 && places.len() != stores.len() {
            return Err("a reply does not name a log entry for each of its shards".into());
        }
        let mut points = Points::new();
        for (id, place) in stores.into_iter().zip(places.iter().cycle()) {
            points.insert(id, (*place, self.read_point(client, id, *place, invoked)?));
        }
        let is_write = !call.is_read() || self.batched.contains_key(&client);
        match reply {
            TxnReply::Committed(results) if self.has_parts(&txn, results, &points) => {
                let is_late = |(id, (place, _)): (&StoreId, &(LogPosition, _))| {
                    invoked.compare(*place, *id, self.parts[&(*place, *id)].at).is_le()
                };
                if is_write && points.iter().any(is_late) {
                    return Err(format!(
                        "client {client} received the results of a transaction that was \
                         acknowledged before its own began"
                    ));
                }
            }
            TxnReply::Committed(_) if is_write => {
                let places = self.names(places);
                return Err(format!(
                    "client {client} received {reply:?}, which is not the result of its operation \
                     at {places}"
                ));
            }
            _ => {
                txn.ops.retain(|_| !is_write && *reply != TxnReply::Aborted);
                let expected = self.transact(&points, &txn);
                if *reply != expected {
                    let places = self.names(places);
                    return Err(format!(
                        "client {client} received {reply:?}, but the state after {places} gives \
                         {expected:?}"
                    ));
                }
                for key in txn.ops.iter().map(|op| &op.key) {
                    let id = self.store_of(key, first.group);
                    self.check_visible(client, (id, points[&id].1), key, invoked)?;
                }
            }
        }
        points.into_iter().for_each(|(id, (place, at))| self.frontier.advance(place, id, at));
        Ok(())
    }

    /// Whether each shard has executed a part that contains the results for its keys. A part may
    /// have the operations of a whole batch.
    fn has_parts(&self, txn: &Txn, results: &[OpResult], points: &Points) -> bool {
        let has_results = |(id, (place, _)): (&StoreId, &(LogPosition, StorePoint))| {
            let all = txn.ops.iter().map(|op| op.key.clone()).zip(results.iter().cloned());
            let own = Vec::from_iter(all.filter(|(key, _)| self.store_of(key, place.group) == *id));
            self.parts.get(&(*place, *id)).is_some_and(|part| {
                own.is_empty() || part.results.windows(own.len()).any(|window| window == own)
            })
        };
        results.len() == txn.ops.len() && points.iter().all(has_results)
    }

    /// Fails if a read misses a transaction that another shard has committed.
    pub(super) fn check_visible(
        &self,
        client: u32,
        (id, at): (StoreId, StorePoint),
        key: &Key,
        invoked: &Frontier,
    ) -> CheckResult {
        let StoreId::Shard(shard) = id else { return Ok(()) };
        let visible = self.commits.check_read((shard, at), key, invoked.last_commit);
        visible.map_err(|why| format!("client {client} {why}"))
    }

    pub(super) fn names(&self, places: &[LogPosition]) -> String {
        Vec::from_iter(places.iter().map(|place| self.name(*place))).join(", ")
    }
}
