//! Partitions a history by key. A history is linearizable if and only if every partition is
//! (Herlihy and Wing, *Linearizability*, 1990, Theorem 1: locality).
//!
//! A scan counts as a read of each key in its range. The checker does not require that these reads
//! happen at the same instant. A transaction belongs to the partition of its first key, and joins
//! the partitions of all its keys into a component. A transaction that clears a store counts as a
//! delete in each component of that store, again not at the same instant.

use super::search::NEVER;
use super::table::{Table, hash_bytes};
use history::{Call, ClearedStore, History, Key, OpId, Operation, Outcome, Reply, cleared_store};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// An operation, as far as it concerns one key.
#[derive(Clone, Debug)]
pub struct PartitionOp<'h> {
    /// The operation in the history.
    pub id: OpId,
    /// What it did.
    pub access: KeyAccess<'h>,
    /// The number of the event at which it was invoked.
    pub invoked: u64,
    /// The number of the event at which it returned, or [`NEVER`].
    pub returned: u64,
}

/// What an operation did to a key.
#[derive(Clone, Copy, Debug)]
pub enum KeyAccess<'h> {
    /// An operation on this key, and its reply. `None`: the outcome is unknown.
    Call(&'h Call, Option<&'h Reply>),
    /// A scan returned the key with this value and version.
    Listed(&'h [u8], u64),
    /// A scan covered the key and did not return it.
    NotListed,
    /// A scan returned too many keys, keys out of order, or keys outside its range. Or the scan
    /// reported that more keys follow, although no client had written or begun to write such a key.
    MalformedScan,
}

/// The operations on one key: first those that returned, then those with an unknown outcome. Both
/// parts are sorted by invocation.
#[derive(Clone, Debug, Default)]
pub struct Partition<'h> {
    /// The key.
    pub key: &'h [u8],
    /// The value that clients read if the key is absent: see [`History::absent`].
    pub absent: Option<&'h [u8]>,
    /// The operations. Reads without a reply and operations that failed are omitted: they constrain
    /// nothing.
    pub ops: Vec<PartitionOp<'h>>,
}

impl<'h> Partition<'h> {
    /// Sorts the operations.
    pub(super) fn sort(&mut self) {
        let place = |op: &PartitionOp<'_>| (op.returned == NEVER, op.invoked);
        if !self.ops.is_sorted_by_key(place) {
            self.ops.sort_by_key(place);
        }
    }

    /// The partition as it was known after event `last`.
    pub(super) fn as_of(&self, last: u64) -> Partition<'h> {
        let begun = self.ops.iter().filter(|op| op.invoked <= last).cloned();
        let ops = begun
            .filter_map(|op| if op.returned > last { op.with_unknown_outcome() } else { Some(op) });
        let mut partition = Partition { ops: ops.collect(), ..*self };
        partition.sort();
        partition
    }

    /// The partition with the outcome of some operations unknown.
    pub(super) fn with_unknown_outcomes(
        &self,
        forget: impl Fn(&PartitionOp<'h>) -> bool,
    ) -> Partition<'h> {
        let ops = self
            .ops
            .iter()
            .cloned()
            .filter_map(|op| if forget(&op) { op.with_unknown_outcome() } else { Some(op) });
        let mut partition = Partition { ops: ops.collect(), ..*self };
        partition.sort();
        partition
    }
}

impl<'h> PartitionOp<'h> {
    /// The operation with its outcome unknown; `None` for a read.
    fn with_unknown_outcome(self) -> Option<PartitionOp<'h>> {
        match self.access {
            KeyAccess::Call(call, _) if !call.is_read() => {
                Some(PartitionOp { access: KeyAccess::Call(call, None), returned: NEVER, ..self })
            }
            _ => None,
        }
    }
}

/// A history, partitioned by key.
pub struct Partitions<'h> {
    pub(super) history: &'h History,
    /// In order of first appearance.
    keys: Vec<&'h [u8]>,
    /// The operations on all keys, grouped by key.
    ops: Vec<u32>,
    /// Where the operations on each key begin in `ops`.
    starts: Vec<usize>,
    /// The keys in order, for scans.
    sorted: Vec<u32>,
    /// Pairs of a key and a scan that covers the key, sorted.
    scans: Vec<(u32, u32)>,
    /// Pairs of the first key of a transaction and any of its keys.
    links: BTreeSet<(u32, u32)>,
    /// The operations that clear a store.
    clears: Vec<(u32, ClearedStore)>,
}

impl<'h> Partitions<'h> {
    /// Partitions a history.
    pub fn of(history: &'h History) -> Partitions<'h> {
        let mut table = Table::default();
        let mut keys: Vec<&'h [u8]> = Vec::new();
        let mut find = |key: &'h [u8]| {
            let hash = hash_bytes(key);
            table.find(hash, |id| keys[id as usize] == key).unwrap_or_else(|| {
                let id = keys.len() as u32;
                keys.push(key);
                table.insert(hash, id);
                id
            })
        };
        let mut of_key = Vec::with_capacity(history.operations.len());
        let mut has_scans = false;
        let (mut links, mut clears) = (BTreeSet::new(), Vec::new());
        let written = written_keys(history);
        for operation in &history.operations {
            let named = is_relevant(operation, &written).then(|| find(operation.call.key()));
            of_key.push(named.unwrap_or(u32::MAX));
            if let (Some(first), Some(txn)) = (named, operation.call.txn()) {
                links.insert((first, first));
                links.extend(operation.call.keys().map(|key| (first, find(key))));
                clears.extend(cleared_store(txn).map(|clear| (of_key.len() as u32 - 1, clear)));
            }
            if let Outcome::Ok { reply: Reply::Entries { items, .. }, .. } = &operation.outcome {
                has_scans = true;
                items.iter().for_each(|(key, ..)| {
                    find(key);
                });
            }
        }
        for (_, clear) in &clears {
            let covered = (0..).zip(&keys).filter(|(_, key)| clear.contains(key));
            links.extend(covered.map(|(id, _)| (id, id)));
        }
        let mut starts = vec![0; keys.len() + 1];
        of_key
            .iter()
            .filter(|key| **key != u32::MAX)
            .for_each(|key| starts[*key as usize + 1] += 1);
        (0..keys.len()).for_each(|key| starts[key + 1] += starts[key]);
        let mut ops = vec![0; starts[keys.len()]];
        let mut to = starts.clone();
        for (op, key) in of_key.iter().enumerate().filter(|(_, key)| **key != u32::MAX) {
            ops[to[*key as usize]] = op as u32;
            to[*key as usize] += 1;
        }
        let (sorted, scans) = Default::default();
        let mut partitions =
            Partitions { history, keys, ops, starts, sorted, scans, links, clears };
        if has_scans {
            partitions.assign_scans(&written);
        }
        partitions
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The keys that transactions name, by position. Keys that share a transaction are in the same
    /// list.
    pub fn components(&self) -> Vec<Vec<usize>> {
        let mut neighbors: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for (one, other) in &self.links {
            neighbors.entry(*one).or_default().push(*other);
            neighbors.entry(*other).or_default().push(*one);
        }
        let mut components = Vec::new();
        while let Some(first) = neighbors.keys().next() {
            let (mut component, mut reached) = (Vec::new(), vec![*first]);
            while let Some(key) = reached.pop() {
                if let Some(next) = neighbors.remove(&key) {
                    component.push(key as usize);
                    reached.extend(next);
                }
            }
            components.push(component);
        }
        components
    }

    fn assign_scans(&mut self, written: &WrittenKeys<'_>) {
        self.sorted = (0..self.keys.len() as u32).collect();
        self.sorted.sort_by_key(|key| self.keys[*key as usize]);
        for (op, operation) in self.history.operations.iter().enumerate() {
            let (Call::Scan { prefix, after, .. }, Outcome::Ok { reply, .. }) =
                (&operation.call, &operation.outcome)
            else {
                continue;
            };
            let Reply::Entries { items, more, .. } = reply else { continue };
            if is_malformed(operation, written) {
                continue;
            }
            let last = items.last().map(|(key, ..)| &**key);
            let from = self.sorted.partition_point(|key| {
                let key = self.keys[*key as usize];
                key < &**prefix || after.as_ref().is_some_and(|after| key <= &**after)
            });
            let covered = self.sorted[from..].iter().take_while(|key| {
                let key = self.keys[**key as usize];
                key.starts_with(prefix) && (!more || last.is_some_and(|last| key <= last))
            });
            self.scans.extend(covered.map(|key| (*key, op as u32)));
        }
        self.scans.sort_unstable();
    }

    /// Replaces the contents of `partition` with the operations on a key. `key` is the position of
    /// the key, from 0.
    pub fn fill(&self, key: usize, partition: &mut Partition<'h>) {
        let history: &'h History = self.history;
        partition.key = self.keys[key];
        partition.absent = history.absent.as_deref();
        partition.ops.clear();
        let named = &self.ops[self.starts[key]..self.starts[key + 1]];
        let clears = self.clears.iter().filter(|(_, clear)| clear.contains(self.keys[key]));
        let clears = clears.map(|(op, _)| op).filter(|op| named.binary_search(op).is_err());
        for op in named.iter().chain(clears) {
            let operation = &history.operations[*op as usize];
            let (reply, returned) = match &operation.outcome {
                Outcome::Ok { reply, at } => (Some(reply), at.nth),
                Outcome::Fail { .. } | Outcome::Unknown => (None, NEVER),
            };
            let access = match &operation.call {
                Call::Scan { .. } => KeyAccess::MalformedScan,
                call => KeyAccess::Call(call, reply),
            };
            partition.ops.push(PartitionOp {
                id: OpId(*op as usize),
                access,
                invoked: operation.invoked.nth,
                returned,
            });
        }
        let first = self.scans.partition_point(|(other, _)| (*other as usize) < key);
        for (_, op) in self.scans[first..].iter().take_while(|(other, _)| *other as usize == key) {
            let operation = &history.operations[*op as usize];
            let Outcome::Ok { reply: Reply::Entries { items, .. }, at } = &operation.outcome else {
                continue;
            };
            let access = match items.binary_search_by_key(&partition.key, |(key, ..)| key) {
                Ok(found) => KeyAccess::Listed(&items[found].1, items[found].2),
                Err(_) => KeyAccess::NotListed,
            };
            let (invoked, returned) = (operation.invoked.nth, at.nth);
            partition.ops.push(PartitionOp { id: OpId(*op as usize), access, invoked, returned });
        }
        partition.sort();
    }
}

/// The keys that clients wrote or may have written, each with the number of the event at which the
/// first of these writes was invoked.
type WrittenKeys<'h> = BTreeMap<&'h [u8], u64>;

/// Collects the written keys if a scan reported that more keys follow. Otherwise the result is
/// empty, because no check needs the keys.
fn written_keys(history: &History) -> WrittenKeys<'_> {
    let says_more = |operation: &Operation| {
        matches!(&operation.outcome, Outcome::Ok { reply: Reply::Entries { more: true, .. }, .. })
    };
    let mut written = WrittenKeys::new();
    if history.operations.iter().any(says_more) {
        for operation in &history.operations {
            if !operation.call.is_read() && !matches!(operation.outcome, Outcome::Fail { .. }) {
                for key in operation.call.keys() {
                    written.entry(&**key).or_insert(operation.invoked.nth);
                }
            }
        }
    }
    written
}

/// Whether an operation constrains the key that it names. A scan does so only if it is malformed.
fn is_relevant(operation: &Operation, written: &WrittenKeys<'_>) -> bool {
    match (&operation.outcome, &operation.call) {
        (Outcome::Fail { .. }, _) => false,
        (Outcome::Unknown, _) => !operation.call.is_read(),
        (Outcome::Ok { .. }, Call::Scan { .. }) => is_malformed(operation, written),
        (Outcome::Ok { .. }, _) => true,
    }
}

/// Whether the reply to a scan contradicts the request or the written keys: see
/// [`KeyAccess::MalformedScan`].
fn is_malformed(operation: &Operation, written: &WrittenKeys<'_>) -> bool {
    let Outcome::Ok { reply, at } = &operation.outcome else { return false };
    let (Call::Scan { prefix, limit, after }, Reply::Entries { items, more, .. }) =
        (&operation.call, reply)
    else {
        return true;
    };
    let in_order = items.is_sorted_by(|(one, ..), (other, ..)| one < other);
    let fits =
        |key: &Key| key.starts_with(prefix) && after.as_ref().is_none_or(|after| key > after);
    let last = items.last().map(|(key, ..)| key).or(after.as_ref());
    let has_further = || {
        let from = written.range::<[u8], _>((Bound::Included(&**prefix), Bound::Unbounded));
        from.take_while(|(key, _)| key.starts_with(prefix))
            .any(|(key, invoked)| last.is_none_or(|last| *key > &**last) && *invoked <= at.nth)
    };
    !in_order
        || !items.iter().all(|(key, ..)| fits(key))
        || items.len() > *limit as usize
        || *more && !has_further()
}
