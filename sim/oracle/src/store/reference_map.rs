//! The key/value map that every reply is compared with: simple, and able to return the value of a
//! key at any point in the past.
//!
//! A point is a log entry. A shard that moves between groups passes through several logs, so a
//! point also says to which of these logs the entry belongs. The map does not change when the shard
//! moves.
//!
//! A value that grows by appends is stored once, because its older versions are prefixes.

use super::reference_changes::ReferenceChanges;
use super::reference_operations::{KeyEffect, OpContext, evaluate};
use bytes::Bytes;
use history::{Call, Expect, Key, MAX_TTL_MILLIS, MAX_VALUE, Reply, Value, cleared_store};
use kvapi::{ChangeKind, ClockTick, KeyChange, KeyInfo, OpKind, OpStatus, Ttl, Txn, TxnReply};
use labrpc::Index;
use sim_model::BackupKey;
use std::collections::{BTreeMap, BTreeSet};

/// A point in the life of a store. Points are ordered by time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct StorePoint {
    /// The number of earlier owners of the store.
    pub tenure: usize,
    /// The last entry that the owner at that time had applied.
    pub index: Index,
}

/// The time to live of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeToLive {
    /// Its whole length.
    pub millis: u64,
    /// The entry that set it.
    pub origin: StorePoint,
    /// Its end by the clock of the store, in microseconds. `None` before the next tick.
    deadline: Option<u64>,
}

impl TimeToLive {
    /// The milliseconds that are left when the clock of the store shows `clock`.
    pub fn remaining(&self, clock: u64) -> u64 {
        self.deadline.map_or(self.millis, |deadline| (deadline - clock).div_ceil(1_000))
    }
}

/// An existing key.
#[derive(Clone, Copy, Debug, Default)]
struct StoredKey {
    /// The value is the first `len` bytes of this element of `values`.
    nth: usize,
    len: usize,
    flags: u32,
    version: u64,
    revision: u64,
    value_revision: u64,
    ttl: Option<TimeToLive>,
}

/// What was true from each point on, in order.
type Past<T> = Vec<(StorePoint, T)>;

fn last_until<T: Copy>(past: &Past<T>, at: StorePoint) -> Option<T> {
    past[..past.partition_point(|(point, _)| *point <= at)].last().map(|(_, state)| *state)
}

/// The map, with its whole past.
#[derive(Debug, Default)]
pub struct ReferenceMap {
    /// All values, each in its longest version.
    values: Vec<Vec<u8>>,
    /// `None`: the key is absent.
    keys: BTreeMap<Key, Past<Option<StoredKey>>>,
    /// The keys that have a time to live now.
    expiring: BTreeMap<Key, TimeToLive>,
    clock: Past<u64>,
    /// The keys that transactions have locked now. They do not expire.
    pub locked: BTreeSet<Key>,
    pub changes: ReferenceChanges,
    /// The size of the current keys and values.
    bytes: u64,
    /// The number of current keys.
    count: u64,
}

/// Bytes that a key takes besides its name and its value, for a version and two lengths.
const PER_KEY: u64 = 24;
/// Bytes that a time to live takes.
const PER_TTL: u64 = 5;

impl ReferenceMap {
    /// Executes an operation that is later than all others. Returns the result of a write, and
    /// `None` for a read or for an append that exceeds the limit of a value.
    pub fn execute(&mut self, at: StorePoint, call: &Call) -> Option<Reply> {
        let (present, version) = self.get(call.key(), at);
        match call {
            Call::Get { .. } | Call::Scan { .. } => None,
            Call::Put { key, value } => Some(self.put(at, key, value)),
            Call::Append { value, .. }
                if present.map_or(0, <[u8]>::len) + value.len() > MAX_VALUE =>
            {
                None
            }
            Call::Append { key, value } => {
                self.change(at, key, KeyEffect::Append(value.clone()));
                Some(Reply::Written { version: version + 1 })
            }
            Call::Delete { key } => {
                let existed = present.is_some();
                if existed {
                    self.change(at, key, KeyEffect::Delete);
                }
                Some(Reply::Deleted { existed })
            }
            Call::Cas { key, expect, value } => {
                let matches = match expect {
                    Expect::Value(expect) => expect.as_deref() == present,
                    Expect::Version(expect) => *expect == version,
                    Expect::Present => present.is_some(),
                };
                if matches {
                    return Some(self.put(at, key, value));
                }
                Some(Reply::CasFailed { value: present.map(Bytes::copy_from_slice), version })
            }
            Call::Txn(txn) => Some(Reply::Txn(self.transact(at, txn))),
        }
    }

    fn put(&mut self, at: StorePoint, key: &Key, value: &Value) -> Reply {
        let put = KeyEffect::Put { value: value.clone(), flags: Some(0), ttl: Ttl::Never };
        self.change(at, key, put);
        Reply::Written { version: self.get(key, at).1 }
    }

    /// Executes a transaction. If it is read-only, `at` may be in the past.
    pub fn transact(&mut self, at: StorePoint, txn: &Txn) -> TxnReply {
        transact(&mut [(self, at)], |_| 0, txn)
    }

    /// Ends the lock on a key. The key expires now if only its lock has kept it.
    pub fn unlock(&mut self, at: StorePoint, key: &Key) {
        self.locked.remove(key);
        if self.ttl_at(key, at).is_some_and(|ttl| ttl.deadline == Some(self.clock() + 1)) {
            self.change(at, key, KeyEffect::Expire);
        }
    }

    /// A map that has only the state at this point.
    pub fn copy_at(&self, at: StorePoint) -> ReferenceMap {
        let clock = Vec::from_iter(last_until(&self.clock, at).map(|clock| (at, clock)));
        let mut copy = ReferenceMap { clock, ..ReferenceMap::default() };
        for (key, past) in &self.keys {
            if let Some(stored) = last_until(past, at).flatten() {
                let stored = copy.with_value(stored, self.value(stored).to_vec());
                copy.store(at, key, Some(stored));
            }
        }
        copy
    }

    /// Applies a tick that is later than all operations. Returns the keys that expire, or `None` if
    /// the store ignores the tick.
    pub fn tick(&mut self, at: StorePoint, tick: ClockTick) -> Option<Vec<(Key, TimeToLive)>> {
        if tick.from != self.clock() || tick.to <= tick.from {
            return None;
        }
        self.clock.push((at, tick.to));
        let (mut due, mut rest): (Vec<_>, Vec<_>) = (self.expiring.clone().into_iter())
            .partition(|(_, ttl)| ttl.deadline.is_some_and(|deadline| deadline <= tick.to));
        // The sort is stable, so equal deadlines stay in the order of their keys.
        due.sort_by_key(|(_, ttl)| ttl.deadline);
        for (key, ttl) in Vec::from_iter(due.extract_if(.., |(key, _)| self.locked.contains(key))) {
            let ttl = Some(TimeToLive { deadline: Some(tick.to + 1), ..ttl });
            self.store(at, &key, self.stored(&key, at).map(|old| StoredKey { ttl, ..old }));
        }
        due.iter().for_each(|(key, _)| self.change(at, key, KeyEffect::Expire));
        rest.retain(|(_, ttl)| ttl.deadline.is_none());
        for (key, ttl) in rest {
            let deadline = Some(tick.to.saturating_add(ttl.millis * 1_000));
            let ttl = Some(TimeToLive { deadline, ..ttl });
            self.store(at, &key, self.stored(&key, at).map(|old| StoredKey { ttl, ..old }));
        }
        Some(due)
    }

    /// Changes a key, and records the change.
    fn change(&mut self, at: StorePoint, key: &Key, effect: KeyEffect) {
        let (old, revision) = (self.stored(key, at), self.changes.latest() + 1);
        let touched = StoredKey { revision, ..old.unwrap_or_default() };
        let written =
            StoredKey { version: touched.version + 1, value_revision: revision, ..touched };
        let renewed = |ttl| match ttl {
            Ttl::Keep => touched.ttl,
            Ttl::Never => None,
            Ttl::Millis(millis) => {
                Some(TimeToLive { millis: millis.min(MAX_TTL_MILLIS), origin: at, deadline: None })
            }
        };
        let (new, kind) = match effect {
            KeyEffect::Put { value, flags, ttl } => {
                let (flags, ttl) = (flags.unwrap_or(written.flags), renewed(ttl));
                let new = self.with_value(StoredKey { flags, ttl, ..written }, value.to_vec());
                (Some(new), ChangeKind::Put(value))
            }
            KeyEffect::Append(more) if old.is_some() => {
                self.values[written.nth].extend_from_slice(&more);
                let len = written.len + more.len();
                (Some(StoredKey { len, ..written }), ChangeKind::Append(more))
            }
            KeyEffect::Append(more) => {
                (Some(self.with_value(written, more.to_vec())), ChangeKind::Append(more))
            }
            KeyEffect::Prepend(more) => {
                let value = [&more, self.get(key, at).0.unwrap_or_default()].concat();
                (Some(self.with_value(written, value)), ChangeKind::Prepend(more))
            }
            KeyEffect::Touch(ttl) => {
                (Some(StoredKey { ttl: renewed(ttl), ..touched }), ChangeKind::Touch)
            }
            KeyEffect::Copy(source) => {
                let source = self.stored(&source, at).expect("the source exists");
                let value = Bytes::copy_from_slice(self.value(source));
                let new = StoredKey { flags: source.flags, ttl: source.ttl, ..written };
                (Some(self.with_value(new, value.to_vec())), ChangeKind::Put(value))
            }
            KeyEffect::Delete => (None, ChangeKind::Delete),
            KeyEffect::Expire => (None, ChangeKind::Expire),
        };
        self.store(at, key, new);
        let version = new.map_or(0, |new| new.version);
        self.changes.push(at, KeyChange { revision, key: key.clone(), version, kind });
    }

    fn with_value(&mut self, stored: StoredKey, value: Vec<u8>) -> StoredKey {
        let (nth, len) = (self.values.len(), value.len());
        self.values.push(value);
        StoredKey { nth, len, ..stored }
    }

    fn store(&mut self, at: StorePoint, key: &Key, new: Option<StoredKey>) {
        let size = |stored: Option<StoredKey>| {
            stored.map_or(0, |StoredKey { len, ttl, .. }| {
                PER_KEY + (key.len() + len) as u64 + ttl.map_or(0, |_| PER_TTL)
            })
        };
        let old = self.stored(key, at);
        self.bytes = self.bytes + size(new) - size(old);
        self.count = self.count + u64::from(new.is_some()) - u64::from(old.is_some());
        match new.and_then(|new| new.ttl) {
            Some(ttl) => self.expiring.insert(key.clone(), ttl),
            None => self.expiring.remove(key),
        };
        self.keys.entry(key.clone()).or_default().push((at, new));
    }

    /// The current size of the keys and values in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The current number of keys.
    pub fn key_count(&self) -> u64 {
        self.count
    }

    /// The current time of the store, in microseconds.
    pub fn clock(&self) -> u64 {
        self.clock.last().map_or(0, |(_, clock)| *clock)
    }

    /// The keys that have a time to live now.
    pub fn expiring(&self) -> &BTreeMap<Key, TimeToLive> {
        &self.expiring
    }

    /// The time to live that a key had after an entry.
    pub fn ttl_at(&self, key: &Key, at: StorePoint) -> Option<TimeToLive> {
        self.stored(key, at)?.ttl
    }

    fn stored(&self, key: &Key, at: StorePoint) -> Option<StoredKey> {
        last_until(self.keys.get(key)?, at)?
    }

    fn value(&self, stored: StoredKey) -> &[u8] {
        &self.values[stored.nth][..stored.len]
    }

    fn describe(&self, key: &Key, at: StorePoint) -> Option<(KeyInfo, &[u8])> {
        let stored = self.stored(key, at)?;
        let StoredKey { len, flags, version, revision, value_revision, ttl, .. } = stored;
        let ttl_millis = ttl.map(|ttl| ttl.remaining(last_until(&self.clock, at).unwrap_or(0)));
        let info =
            KeyInfo { len: len as u64, flags, version, revision, value_revision, ttl_millis };
        Some((info, self.value(stored)))
    }

    /// This point, and each later one at which a key or the clock has changed.
    pub fn points_since(&self, first: StorePoint) -> BTreeSet<StorePoint> {
        let of_keys = self.keys.values().flatten().map(|(point, _)| *point);
        let changes = of_keys.chain(self.clock.iter().map(|(point, _)| *point));
        changes.filter(|point| *point > first).chain([first]).collect()
    }

    /// What a backup that is taken at this point must have for a key.
    pub fn saved_key(&self, key: &Key, at: StorePoint) -> Option<BackupKey> {
        let (KeyInfo { flags, ttl_millis, .. }, value) = self.describe(key, at)?;
        Some(BackupKey {
            key: key.clone(),
            value: Bytes::copy_from_slice(value),
            flags,
            ttl_millis,
        })
    }

    /// The same for the key as it was first written.
    pub fn first_saved_key(&self, key: &Key) -> Option<BackupKey> {
        self.saved_key(key, self.keys.get(key)?.first()?.0)
    }

    /// The value and the version of a key at a point.
    pub fn get(&self, key: &Key, at: StorePoint) -> (Option<&[u8]>, u64) {
        self.stored(key, at).map_or((None, 0), |stored| (Some(self.value(stored)), stored.version))
    }

    /// The keys with a prefix that were present at a point, in order, with their values.
    pub fn scan(&self, prefix: &Key, at: StorePoint) -> impl Iterator<Item = (&Key, &[u8])> {
        let within =
            self.keys.range(prefix.clone()..).take_while(move |(key, _)| key.starts_with(prefix));
        within.filter_map(move |(key, past)| Some((key, self.value(last_until(past, at)??))))
    }
}

/// Executes a transaction on several maps, each at its own point. `position_of` finds the map of a
/// key.
pub fn transact(
    maps: &mut [(&mut ReferenceMap, StorePoint)],
    position_of: impl Fn(&Key) -> usize,
    txn: &Txn,
) -> TxnReply {
    let stored = |maps: &[(&mut ReferenceMap, StorePoint)], key: &Key| {
        let (map, at) = &maps[position_of(key)];
        map.stored(key, *at)
    };
    if txn.guards.iter().any(|it| stored(maps, &it.key).map_or(0, |it| it.revision) != it.revision)
    {
        return TxnReply::Aborted;
    }
    let (clear, mut results) = (cleared_store(txn), Vec::with_capacity(txn.ops.len()));
    let mut context = OpContext { clears: clear.is_some(), ..OpContext::default() };
    let mut skipped = 0;
    for op in &txn.ops {
        context.is_skipped = skipped > 0;
        context.previous = context.previous.filter(|key| stored(maps, key).is_some());
        let (map, at) = &maps[position_of(&op.key)];
        let (result, mut effect) = evaluate(op, map.describe(&op.key, *at), context);
        context.returned += result.value.as_ref().map_or(0, Bytes::len);
        context.previous = Some(&op.key);
        skipped = match (skipped, result.status, &op.kind) {
            (0, OpStatus::ConditionFailed, OpKind::Require { next, .. }) => *next,
            _ => u32::saturating_sub(skipped, 1),
        };
        if let Some(KeyEffect::Copy(source)) = &effect
            && position_of(source) != position_of(&op.key)
        {
            let (map, at) = &maps[position_of(source)];
            effect = map.saved_key(source, *at).map(|it| KeyEffect::Put {
                value: it.value,
                flags: Some(it.flags),
                ttl: it.ttl_millis.map_or(Ttl::Never, Ttl::Millis),
            });
        }
        let (map, at) = &mut maps[position_of(&op.key)];
        effect.into_iter().for_each(|effect| map.change(*at, &op.key, effect));
        results.push(result);
    }
    if let Some(clear) = clear {
        let (map, at) = &mut maps[0];
        let keys: Vec<Key> = map.scan(&Key::new(), *at).map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| map.change(*at, key, KeyEffect::Delete));
        if keys.len() as u64 > clear.listed {
            map.changes.forget();
        }
    }
    TxnReply::Committed(results)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::TxnOp;

    fn b(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn at(index: u64) -> StorePoint {
        StorePoint { tenure: 0, index: Index(index) }
    }

    #[test]
    fn the_value_of_a_key_is_known_at_any_point() {
        let mut reference = ReferenceMap::default();
        let written = |version| Some(Reply::Written { version });
        let append = |value| Call::Append { key: b("k"), value: b(value) };
        assert_eq!(reference.execute(at(2), &append("a")), written(1));
        assert_eq!(reference.execute(at(3), &append("b")), written(2));
        assert_eq!(
            reference.execute(at(5), &Call::Delete { key: b("k") }),
            Some(Reply::Deleted { existed: true })
        );
        let cas = |expect| Call::Cas { key: b("k"), expect, value: b("c") };
        let found_nothing = Some(Reply::CasFailed { value: None, version: 0 });
        assert_eq!(reference.execute(at(6), &cas(Expect::Value(Some(b("ab"))))), found_nothing);
        assert_eq!(reference.execute(at(6), &cas(Expect::Present)), found_nothing);
        assert_eq!(reference.execute(at(7), &cas(Expect::Version(0))), written(1));
        assert_eq!(reference.execute(at(8), &Call::Put { key: b("l"), value: b("z") }), written(1));
        let get = |index| reference.get(&b("k"), at(index));
        assert_eq!(
            [get(1), get(2), get(4)],
            [(None, 0), (Some(&b"a"[..]), 1), (Some(&b"ab"[..]), 2)]
        );
        assert_eq!([get(5), get(6), get(9)], [(None, 0), (None, 0), (Some(&b"c"[..]), 1)]);
        let keys = |index| {
            reference.scan(&b(""), at(index)).map(|(key, _)| key.clone()).collect::<Vec<_>>()
        };
        assert_eq!(reference.bytes(), 2 * (PER_KEY + 2), "a deleted key takes no space");
        assert_eq!([keys(4), keys(6), keys(8)], [vec![b("k")], vec![], vec![b("k"), b("l")]]);
    }

    /// The store moves from entry 9 of one log to entry 3 of another.
    #[test]
    fn the_content_moves_with_the_store() {
        let mut reference = ReferenceMap::default();
        let append = |value| Call::Append { key: b("k"), value: b(value) };
        reference.execute(StorePoint { tenure: 0, index: Index(9) }, &append("a"));
        let there = StorePoint { tenure: 1, index: Index(3) };
        assert_eq!(reference.execute(there, &append("b")), Some(Reply::Written { version: 2 }));
        assert_eq!(
            reference.get(&b("k"), StorePoint { tenure: 0, index: Index(20) }).0,
            Some(&b"a"[..])
        );
        assert_eq!(reference.get(&b("k"), there).0, Some(&b"ab"[..]));
    }

    fn expiring(key: &'static str, millis: u64) -> Call {
        let set = OpKind::Set { value: b("v"), flags: 7, ttl: Ttl::Millis(millis) };
        Call::Txn(TxnOp::new(key, set).into())
    }

    #[test]
    fn a_time_to_live_begins_at_the_next_tick() {
        let mut reference = ReferenceMap::default();
        reference.execute(at(1), &expiring("b", 1));
        reference.execute(at(2), &expiring("a", 2));
        reference.execute(at(3), &Call::Append { key: b("a"), value: b("w") });
        let mut tick = |index, from, to| {
            let expired = reference.tick(at(index), ClockTick { from, to })?;
            Some(expired.into_iter().map(|(key, _)| key).collect::<Vec<_>>())
        };
        assert_eq!(tick(4, 0, 9_000), Some(vec![]));
        assert_eq!(tick(5, 0, 99_000), None, "the clock no longer shows 0");
        assert_eq!(tick(6, 9_000, 9_999), Some(vec![]));
        assert_eq!(tick(7, 9_999, 11_000), Some(vec![b("b"), b("a")]));
        let info = |key, index| {
            let (info, _) = reference.describe(&b(key), at(index))?;
            Some((info.flags, info.revision, info.ttl_millis))
        };
        assert_eq!([info("a", 6), info("a", 7)], [Some((7, 3, Some(2))), None]);
        assert_eq!(info("b", 6), Some((7, 1, Some(1))), "the rest is rounded up");
        assert_eq!((reference.changes.latest(), reference.bytes()), (5, 0));
    }
}
