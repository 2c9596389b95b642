//! Every reply to a client matches the log.
//!
//! The check executes the log a second time, with a simple reference map. A reply names the log
//! entry that it comes from. For a write, that entry must be this operation, executed for the first
//! time, with this result. For a read, the reply must show the state after the entry that it names.
//! A scan must show the keys of a store at the same entry. If the scan returns only some of these
//! keys, they must be the first ones in order, and the reply must say that there are more. A scan
//! that continues an earlier one skips the keys that the earlier one returned. A transaction counts
//! as a read if it is read-only, and otherwise as a write. Its whole reply must match. The
//! transactions of a batch share one entry, and take effect in their order.
//!
//! An operation must also follow every operation that completed before it began. So a read names
//! the latest entry that was acknowledged before the read began, or a later entry. A write names a
//! later entry. Together, these rules amount to linearizability, with the log as a witness. The
//! separate check `linearizability` searches for a valid order without the log.
//!
//! With several groups, either each group has its own store, or all groups share one store whose
//! shards move between them. A shard has a reference map that moves with it, and a reply must come
//! from the group that owned the shard at the entry that the reply names. So this check covers all
//! groups together.

mod spanning;

use self::spanning::ExecutedPart;
use super::atomic_commit::AtomicCommit;
use super::reference_map::{ReferenceMap, StorePoint, TimeToLive};
use super::reference_store::{Store, StoreId, StoreLimits, value_bytes};
use super::storage_bounds::StorageBounds;
use crate::ghost::CheckResult;
use history::{At, Call, Key, MAX_BATCH_BYTES, Reply};
use kvapi::ClockTick;
use labrpc::{Index, ShardChange};
use sim_check::lin::Execution;
use sim_model::checks::{CheckInfo, Needs, When};
use sim_model::system::kv::LoggedOperation;
use sim_model::system::kv::{ClerkReply, LogPosition};
use std::collections::BTreeMap;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "reply-matches-log",
    property: "A write returns the result of its own log entry, which is executed once. A read \
               returns the state after one entry of the log, and no later entry was acknowledged \
               before the read began",
    source: "§8; thesis 6.3 and 6.4",
    lesson: "A reply must be what a model of the store returns for the client's own committed entry. \
             If the server has replied from the right entry, compare the state machine's code for \
             this operation with the model's result.",
    watches: &[],
    when: When::Before,
    needs: Needs::Log,
};

/// The lesson if an operation is executed twice.
pub(crate) const OF_REPEATS: &str = "An operation can reach the log twice, for example if its \
    reply is late or lost. The state machine must recognize the copy by its session or its \
    token, or refuse it if it has forgotten the session. That must also hold after a snapshot, \
    a restart or the move of a shard.";

/// The lesson if a read has a wrong reply.
pub(crate) const OF_READS: &str = "Find the server that answered. If its state was too old, it \
    must first apply up to a commit index that a leader has confirmed. If the result differs \
    from the log, check how it is computed, and how the state is stored, restored and moved.";

/// An operation that was executed.
struct Executed {
    call: Call,
    /// The event at which the first server executed it.
    event: At,
    /// The point in the life of the store; `None` if the group did not own the store.
    at: Option<StorePoint>,
    /// The result in the reference map.
    reply: Option<Reply>,
    /// Whether a client has received a reply from this entry.
    acknowledged: bool,
}

/// The latest entries that completed operations have named: for each log, and for each store.
#[derive(Clone, Debug, Default)]
struct Frontier {
    logs: BTreeMap<u32, Index>,
    stores: BTreeMap<StoreId, StorePoint>,
    /// [`AtomicCommit::last_commit`] when an operation was invoked.
    last_commit: u64,
}

impl Frontier {
    fn advance(&mut self, place: LogPosition, store: StoreId, at: StorePoint) {
        let log = self.logs.entry(place.group).or_default();
        *log = place.index.max(*log);
        let store = self.stores.entry(store).or_default();
        *store = at.max(*store);
    }

    /// Compares an entry with the frontier of its log and that of its store, and returns the lesser
    /// result: the entry is greater only if it is after both.
    fn compare(&self, place: LogPosition, store: StoreId, at: StorePoint) -> std::cmp::Ordering {
        let log = place.index.cmp(&self.logs.get(&place.group).copied().unwrap_or_default());
        log.min(at.cmp(&self.stores.get(&store).copied().unwrap_or_default()))
    }
}

/// The value of a key, if it is present, and its version.
pub type KeyState<'a> = (Option<&'a [u8]>, u64);

/// The shard of a key, or `None` if shards do not move and each group has its own store.
pub type ShardOf = Box<dyn Fn(&Key) -> Option<u32> + Send>;

/// Executes the logs of all groups and compares the replies with the results.
pub struct ReplyMatchesLog {
    /// The number of groups.
    groups: u32,
    pub limits: StoreLimits,
    shard_of: ShardOf,
    stores: BTreeMap<StoreId, Store>,
    /// The operations of each entry. Only a batch has several.
    executed: BTreeMap<LogPosition, Vec<Executed>>,
    /// The position of each client's current operation in its batch, if the batch writes.
    pub batched: BTreeMap<u32, usize>,
    /// Where each operation was executed. The key includes the group if each group has its own
    /// store.
    executed_at: BTreeMap<(Option<u32>, [u64; 2]), LogPosition>,
    frontier: Frontier,
    /// The frontier when each client invoked its current operation.
    invoked: BTreeMap<u32, Frontier>,
    /// How many bytes each group has to store, if shards move.
    pub storage: StorageBounds,
    pub commits: AtomicCommit,
    parts: BTreeMap<(LogPosition, StoreId), ExecutedPart>,
    /// The last batch that has stopped before one of its transactions.
    stopped_at: Option<LogPosition>,
    /// Whether the keys of a transaction may be in several shards.
    pub spans_shards: bool,
}

impl ReplyMatchesLog {
    /// Starts with empty logs.
    pub fn new(groups: u32, limits: StoreLimits, shard_of: ShardOf) -> ReplyMatchesLog {
        let (stores, executed, executed_at, frontier, invoked, batched, storage) =
            Default::default();
        ReplyMatchesLog {
            groups,
            limits,
            shard_of,
            stores,
            executed,
            executed_at,
            frontier,
            invoked,
            batched,
            storage,
            commits: AtomicCommit::default(),
            parts: BTreeMap::new(),
            stopped_at: None,
            spans_shards: false,
        }
    }

    /// The store that a key belongs to, if `group` executes an operation on it.
    pub fn store_of(&self, key: &Key, group: u32) -> StoreId {
        StoreId::of(group, (self.shard_of)(key))
    }

    fn store(&mut self, id: StoreId) -> &mut Store {
        self.stores.entry(id).or_insert_with(|| Store::new(id))
    }

    /// The name of an entry in descriptions of violations.
    fn name(&self, LogPosition { group, index }: LogPosition) -> String {
        if self.groups == 1 { index.to_string() } else { format!("{index} of group {group}") }
    }

    /// Records that the entry at `place` changes the state of a shard.
    pub fn shard_changed(
        &mut self,
        place: LogPosition,
        shard: u32,
        config: u64,
        change: &ShardChange,
    ) {
        self.store(StoreId::Shard(shard)).shard_changed(place, change);
        let ReplyMatchesLog { stores, storage, limits, .. } = self;
        storage.shard_changed(place, (shard, config), change, |shard| size(stores, *limits, shard));
    }

    /// Records a tick in the log. Returns its point and the keys that expire, or `None` if the
    /// store ignores the tick.
    pub fn ticked(
        &mut self,
        place: LogPosition,
        id: StoreId,
        tick: ClockTick,
    ) -> Option<(StorePoint, Vec<(Key, TimeToLive)>)> {
        let store = self.store(id);
        let at = store.current_point(place)?;
        let expired = store.reference.tick(at, tick)?;
        if !expired.is_empty() {
            self.resized(place, id);
        }
        Some((at, expired))
    }

    fn resized(&mut self, place: LogPosition, id: StoreId) {
        if let StoreId::Shard(_) = id {
            let ReplyMatchesLog { stores, storage, limits, .. } = self;
            storage.update(place, |shard| size(stores, *limits, shard));
        }
    }

    /// The stores that a log has mentioned.
    pub fn stores(&self) -> &BTreeMap<StoreId, Store> {
        &self.stores
    }

    /// The stores that the entry at `place` has just written for an operation, with its points.
    pub fn points_of_write(&self, place: LogPosition, call: &Call) -> Vec<(StoreId, StorePoint)> {
        let points = self.current_points(place, call).filter(|_| self.stopped_at != Some(place));
        points.into_iter().flatten().map(|(id, (_, at))| (id, at)).collect()
    }

    /// The writes that were executed, but whose replies no client has received.
    pub fn unacknowledged(&self) -> Vec<Execution<'_>> {
        let all = self.executed.values().flatten();
        let open = all.filter(|executed| !executed.acknowledged && !executed.call.is_read());
        open.filter_map(|it| {
            Some(Execution { call: &it.call, reply: it.reply.as_ref()?, at: it.event })
        })
        .collect()
    }

    /// Whether the operation has been executed.
    pub fn has_executed(
        &self,
        place: LogPosition,
        LoggedOperation { id, call, .. }: &LoggedOperation,
    ) -> bool {
        let group = matches!(self.store_of(call.key(), place.group), StoreId::Group(_))
            .then_some(place.group);
        self.executed_at.contains_key(&(group, *id))
    }

    /// Whether the group must serve this operation after the entry at `place`: it owns the shard of
    /// the first key, and no lock is in the way.
    pub fn owns_shard_of(&self, place: LogPosition, call: &Call) -> bool {
        let id = self.store_of(call.key(), place.group);
        let StoreId::Shard(shard) = id else { return false };
        let at = self.stores.get(&id).and_then(|store| store.point(place));
        (self.spans_shards || !call.spans_shards(&self.shard_of))
            && at.is_some_and(|at| !self.commits.was_blocked(shard, at, call))
    }

    /// Records that a group executes an operation. Fails if the operation was executed before. Call
    /// this once for each entry, or for each transaction of a batch, in log order.
    pub fn operation_executed(
        &mut self,
        event: At,
        place: LogPosition,
        LoggedOperation { id: by, call, has_receipt }: &LoggedOperation,
    ) -> CheckResult {
        let id = self.store_of(call.key(), place.group);
        let group = matches!(id, StoreId::Group(_)).then_some(place.group);
        if let Some(first) = self.executed_at.insert((group, *by), place).filter(|it| *it != place)
        {
            let (first, again) = (self.name(first), self.name(place));
            return Err(format!("the operation executed at {first} is executed again at {again}"));
        }
        let earlier = self.executed.get(&place).map_or(&[][..], Vec::as_slice);
        let returned: usize = earlier.iter().flat_map(|it| &it.reply).map(value_bytes).sum();
        if returned >= MAX_BATCH_BYTES {
            // A batch ends when its reply is full.
            return Ok(());
        }
        // The store of the first key has the session.
        let home = earlier.first().map_or(id, |it| self.store_of(it.call.key(), place.group));
        let is_first = earlier.is_empty();
        self.store(home).forget_reply(by[0], by[1]);
        let at = self.store(id).current_point(place);
        let points = self.current_points(place, call);
        let unlocked = self.check_unlocked(place, call);
        // A batch also ends before a transaction that the group cannot execute now.
        let is_elsewhere = points.is_none() && (at.is_some() || !is_first);
        if self.stopped_at == Some(place)
            || call.txn().is_some() && (unlocked.is_err() || is_elsewhere)
        {
            self.stopped_at = Some(place);
            self.resized(place, home);
            return Ok(());
        }
        unlocked?;
        let reply = match (points, call) {
            (Some(points), Call::Txn(txn)) if points.len() > 1 => {
                points
                    .iter()
                    .for_each(|(id, (_, at))| self.store(*id).writes.push((event.nth, *at)));
                Some(Reply::Txn(self.transact(&points, txn)))
            }
            _ => at.and_then(|at| self.store(id).execute(at, event, call)),
        };
        let store = self.store(home);
        store.count_reply(by[0], reply.as_ref());
        store.receipts += u64::from(*has_receipt);
        let call = call.clone();
        let executed = Executed { call, event, at, reply, acknowledged: false };
        self.executed.entry(place).or_default().push(executed);
        self.resized(place, id);
        Ok(())
    }

    /// The latest point of each store that a completed operation has named.
    pub fn acknowledged_points(&self) -> BTreeMap<StoreId, StorePoint> {
        self.frontier.stores.clone()
    }

    /// Records that a client invokes an operation.
    pub fn invoked(&mut self, client: u32) {
        let last_commit = self.commits.last_commit;
        self.invoked.insert(client, Frontier { last_commit, ..self.frontier.clone() });
        self.batched.remove(&client);
    }

    /// Checks the reply to a client's operation. `applied` tells whether any server has applied an
    /// entry.
    pub fn completed(
        &mut self,
        client: u32,
        call: &Call,
        ClerkReply { reply, positions }: &ClerkReply,
        applied: impl Fn(LogPosition) -> bool,
    ) -> CheckResult {
        let invoked = self.invoked.get(&client).cloned().unwrap_or_default();
        if let Some(place) = positions.iter().find(|place| !applied(**place)) {
            let place = self.name(*place);
            return Err(format!(
                "client {client} received a reply from {place}, which no server has applied"
            ));
        }
        if matches!(call, Call::Scan { .. }) {
            return self.check_scan(client, call, reply, positions, &invoked);
        }
        let is_write = !call.is_read() || self.batched.contains_key(&client);
        let has_entry =
            is_write && matches!(positions[..], [it] if self.executed.contains_key(&it));
        if let (Call::Txn(txn), Reply::Txn(reply), false) = (call, reply, has_entry) {
            return self.check_without_entry(client, (call, txn), (reply, positions), &invoked);
        }
        let &[place] = &positions[..] else {
            return Err("a reply does not name the log entry that it comes from".into());
        };
        if is_write {
            return self.check_write(client, call, reply, place, &invoked);
        }
        let key = call.key();
        let id = self.store_of(key, place.group);
        let at = self.read_point(client, id, place, &invoked)?;
        self.check_visible(client, (id, at), key, &invoked)?;
        let (value, version) = self.store(id).reference.get(key, at);
        let Reply::Value { value: read, version: read_version } = reply else {
            return Err(wrong_kind(client, call));
        };
        if read.as_deref() != value || (*read_version != 0 && *read_version != version) {
            let place = self.name(place);
            return Err(format!(
                "client {client} read something other than the state of its key after {place}"
            ));
        }
        self.frontier.advance(place, id, at);
        Ok(())
    }

    /// The value and the version of a key after an entry, and its latest ones. `None` if the group
    /// did not own the shard of the key at this entry.
    pub fn value_after(&mut self, place: LogPosition, key: &Key) -> Option<[KeyState<'_>; 2]> {
        let store: &Store = self.store(self.store_of(key, place.group));
        let latest = StorePoint { tenure: usize::MAX, index: Index(u64::MAX) };
        let at = store.point(place)?;
        Some([at, latest].map(|at| store.reference.get(key, at)))
    }

    /// Completes a read whose reply another check compares. Returns the map and the point that the
    /// reply must show. Fails if the read must not return the state at this point.
    pub fn read_completed(
        &mut self,
        client: u32,
        id: StoreId,
        place: LogPosition,
    ) -> Result<(&ReferenceMap, StorePoint), String> {
        let invoked = self.invoked.get(&client).cloned().unwrap_or_default();
        let at = self.read_point(client, id, place, &invoked)?;
        self.frontier.advance(place, id, at);
        Ok((&self.store(id).reference, at))
    }

    /// The point of the store that a read names. Fails if the read must not return the state at
    /// this point.
    fn read_point(
        &mut self,
        client: u32,
        id: StoreId,
        place: LogPosition,
        invoked: &Frontier,
    ) -> Result<StorePoint, String> {
        let Some(at) = self.store(id).point(place) else {
            return Err(self.not_owned(client, place));
        };
        if invoked.compare(place, id, at).is_lt() {
            let place = self.name(place);
            return Err(format!(
                "client {client} read the state after {place}, but a later entry was acknowledged \
                 before the read began"
            ));
        }
        Ok(at)
    }

    fn not_owned(&self, client: u32, place: LogPosition) -> String {
        let place = self.name(place);
        format!(
            "client {client} received a reply from {place}, where the group may not serve the shard"
        )
    }

    /// A scan reads each shard at one entry. Without shards, it reads the whole store at one entry.
    fn check_scan(
        &mut self,
        client: u32,
        call: &Call,
        reply: &Reply,
        places: &[LogPosition],
        invoked: &Frontier,
    ) -> CheckResult {
        let (Call::Scan { prefix, limit, after }, Reply::Entries { items, more, .. }) =
            (call, reply)
        else {
            return Err(wrong_kind(client, call));
        };
        let count = items.len();
        if count > *limit as usize {
            return Err(format!("client {client} scanned {count} keys, but the limit is {limit}"));
        }
        // A client that continues this scan would never reach the end.
        if *more && count == 0 && *limit > 0 {
            return Err(format!("client {client} scanned no key, although there are more"));
        }
        let sharded = (self.shard_of)(prefix).is_some();
        if places.is_empty() || !sharded && places.len() > 1 {
            return Err(
                "the reply to a scan does not name the log entries that it comes from".into()
            );
        }
        let mut read = Vec::new();
        for (nth, place) in (0..).zip(places) {
            let id = if sharded { StoreId::Shard(nth) } else { StoreId::Group(place.group) };
            read.push((id, *place, self.read_point(client, id, *place, invoked)?));
        }
        let is_missing = |id: &StoreId| sharded && read.iter().all(|(read, ..)| read != id);
        if let Some(id) = self.stores.keys().find(|id| is_missing(id)) {
            return Err(format!("client {client} scanned all keys, but the reply leaves out {id}"));
        }
        let is_before = |key: &Key| after.as_ref().is_some_and(|after| key <= after);
        let keys_of = |(id, _, at): &(StoreId, LogPosition, StorePoint)| {
            let keys = self.stores[id].reference.scan(prefix, *at);
            keys.skip_while(|(key, _)| is_before(key)).take(count + 1).collect::<Vec<_>>()
        };
        let mut expected: Vec<(&Key, &[u8])> = read.iter().flat_map(keys_of).collect();
        expected.sort_unstable();
        let mut expected = expected.into_iter();
        let same = items.iter().all(|(key, value, _)| expected.next() == Some((key, value)));
        if !same || *more != expected.next().is_some() {
            let places = self.names(places);
            return Err(format!(
                "client {client} scanned a page that does not match the state after {places}"
            ));
        }
        read.into_iter().for_each(|(id, place, at)| self.frontier.advance(place, id, at));
        Ok(())
    }

    fn check_write(
        &mut self,
        client: u32,
        call: &Call,
        reply: &Reply,
        place: LogPosition,
        invoked: &Frontier,
    ) -> CheckResult {
        let (id, name) = (self.store_of(call.key(), place.group), self.name(place));
        let nth = self.batched.get(&client).copied().unwrap_or(0);
        let executed = self.executed.get_mut(&place).and_then(|batch| batch.get_mut(nth));
        let Some(executed) = executed.filter(|executed| executed.call == *call) else {
            return Err(format!(
                "client {client} received a reply from {name}, which is not its operation"
            ));
        };
        if std::mem::replace(&mut executed.acknowledged, true) {
            return Err(format!(
                "client {client} received a reply from {name}, which already completed another \
                 operation"
            ));
        }
        let Some(at) = executed.at else { return Err(self.not_owned(client, place)) };
        if invoked.compare(place, id, at).is_le() {
            return Err(format!(
                "client {client} wrote at {name}, but this or a later entry was acknowledged \
                 before the write began"
            ));
        }
        if executed.reply.as_ref() != Some(reply) {
            return Err(format!(
                "client {client} received {reply:?}, but {name} must return {:?}",
                executed.reply
            ));
        }
        for id in self.stores_of(call, place.group) {
            let at = self.store(id).point(place).unwrap_or(at);
            self.frontier.advance(place, id, at);
        }
        Ok(())
    }
}

/// The current size of a shard in bytes.
fn size(stores: &BTreeMap<StoreId, Store>, limits: StoreLimits, shard: u32) -> u64 {
    stores.get(&StoreId::Shard(shard)).map_or(0, |store| store.bytes(limits))
}

fn wrong_kind(client: u32, call: &Call) -> String {
    format!("client {client} received a reply of the wrong kind to {call:?}")
}

#[cfg(test)]
#[path = "reply_matches_log_tests.rs"]
mod tests;
