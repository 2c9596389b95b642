//! The stores that client operations read and write: the keys of a group, or a single shard if
//! shards move between groups. Each store has a reference map, and a list of the groups that owned
//! it.

use super::reference_map::{ReferenceMap, StorePoint};
use history::{At, Call, Reply};
use kvapi::TxnReply;
use labrpc::{Index, ShardChange};
use sim_model::system::kv::LogPosition;
use std::collections::BTreeMap;
use std::fmt;

/// Identifies a store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StoreId {
    /// All keys of a group, if each group has its own store.
    Group(u32),
    /// A shard, wherever it is.
    Shard(u32),
}

impl StoreId {
    /// The store that an entry of a group concerns. `shard` is `None` if shards do not move.
    pub fn of(group: u32, shard: Option<u32>) -> StoreId {
        shard.map_or(StoreId::Group(group), StoreId::Shard)
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreId::Group(group) => write!(f, "group {group}"),
            StoreId::Shard(shard) => write!(f, "shard {shard}"),
        }
    }
}

/// The part of a group's log in which the group owned the store.
#[derive(Clone, Copy, Debug)]
struct Tenure {
    /// The group.
    group: u32,
    /// The entry at which the group created or installed the store.
    from: Index,
    /// The entry at which the group froze the store, if it did.
    to: Option<Index>,
}

/// The content of a store and the groups that owned it.
#[derive(Debug, Default)]
pub struct Store {
    tenures: Vec<Tenure>,
    /// The content.
    pub reference: ReferenceMap,
    /// The number of the event and the point of each write, in order.
    pub writes: Vec<(u64, StorePoint)>,
    /// The last sequence number of each client session, and its size with its last reply in bytes.
    /// Includes evicted sessions.
    sessions: BTreeMap<u64, (u64, u64)>,
    /// The bytes of the parts that the store has prepared, and the number of its verdicts.
    pub held_bytes: u64,
    pub verdicts: u64,
    /// The number of operations with a receipt.
    pub receipts: u64,
}

/// Bytes that a session takes besides a value in its last reply, for its id, a sequence number and
/// a log index.
const PER_SESSION: u64 = 40;
/// Bytes that a receipt takes, for its operation, its token, a log index and a reply without a
/// value.
const PER_RECEIPT: u64 = 80;
/// Bytes that the result of one operation of a transaction takes besides its value, for a status,
/// a counter and the description of a key.
const PER_RESULT: u64 = 32;
/// Bytes that a store takes for its revision, its clock and the number of its changes.
const PER_STORE: u64 = 24;
/// Bytes that a key takes for two revisions, the flags, and the mark of a time to live.
const PER_KEY_REVISIONS: u64 = 10;

/// How much a service keeps for each store, besides its keys.
#[derive(Clone, Copy, Debug)]
pub struct StoreLimits {
    /// The maximum number of client sessions.
    pub sessions: usize,
    /// The maximum cost of the changes that the service keeps for watchers, in bytes.
    pub change_bytes: u64,
    /// Whether the service has transactions, and so needs revisions, flags and a clock.
    pub has_revisions: bool,
}

/// The size of the values in the reply to a write.
pub fn value_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::CasFailed { value: Some(value), .. } => value.len(),
        Reply::Txn(TxnReply::Committed(results)) => {
            results.iter().flat_map(|result| &result.value).map(|value| value.len()).sum()
        }
        _ => 0,
    }
}

impl Store {
    /// Creates an empty store. A shard has no owner yet; the store of a group always belongs to the
    /// group.
    pub fn new(id: StoreId) -> Store {
        let always = |group| vec![Tenure { group, from: Index(0), to: None }];
        let tenures = if let StoreId::Group(group) = id { always(group) } else { Vec::new() };
        Store { tenures, ..Store::default() }
    }

    /// Records that the entry at this position changes the owner of the store.
    pub fn shard_changed(
        &mut self,
        LogPosition { group, index }: LogPosition,
        change: &ShardChange,
    ) {
        match change {
            ShardChange::Created | ShardChange::Installed { .. } => {
                self.tenures.push(Tenure { group, from: index, to: None });
            }
            ShardChange::Frozen { .. } => {
                let open = self
                    .tenures
                    .iter_mut()
                    .rfind(|tenure| tenure.group == group && tenure.to.is_none());
                open.into_iter().for_each(|tenure| tenure.to = Some(index));
            }
            ShardChange::Deleted | ShardChange::Unreadable { .. } => {}
        }
    }

    /// The point in the life of the store after an entry, if the group owned the store then.
    pub fn point(&self, LogPosition { group, index }: LogPosition) -> Option<StorePoint> {
        let owns = |tenure: &Tenure| {
            tenure.group == group && tenure.from <= index && tenure.to.is_none_or(|to| index < to)
        };
        self.tenures.iter().rposition(owns).map(|tenure| StorePoint { tenure, index })
    }

    /// Records that a session has a request with this number. A later one replaces its last reply.
    pub fn forget_reply(&mut self, session: u64, seq: u64) {
        let (last, size) = self.sessions.entry(session).or_insert((seq, PER_SESSION));
        // The number of an operation with a receipt says nothing about its order.
        if seq > *last || seq == u64::MAX {
            (*last, *size) = (seq, PER_SESSION);
        }
    }

    /// Executes an operation, at the event at which the first server does.
    pub fn execute(&mut self, at: StorePoint, event: At, call: &Call) -> Option<Reply> {
        self.writes.push((event.nth, at));
        self.reference.execute(at, call)
    }

    /// Adds a result to the last reply of a session.
    pub fn count_reply(&mut self, session: u64, reply: Option<&Reply>) {
        let results = match reply {
            Some(Reply::Txn(TxnReply::Committed(results))) => results.len() as u64,
            _ => 0,
        };
        let size = reply.map_or(0, value_bytes) as u64 + results * PER_RESULT;
        self.sessions.entry(session).or_insert((0, PER_SESSION)).1 += size;
    }

    /// The maximum size in bytes that the store can have now. The check does not know which
    /// sessions the service has evicted, so it counts the largest ones.
    pub fn bytes(&self, limits: StoreLimits) -> u64 {
        let mut sessions: Vec<u64> = self.sessions.values().map(|(_, size)| *size).collect();
        sessions.sort_unstable_by(|one, other| other.cmp(one));
        let sessions = sessions.iter().take(limits.sessions).sum::<u64>();
        let changes = self.reference.changes.kept_bytes(limits.change_bytes);
        let revisions = PER_STORE + self.reference.key_count() * PER_KEY_REVISIONS;
        let revisions = if limits.has_revisions { revisions } else { 0 };
        let records = (self.receipts + self.verdicts) * PER_RECEIPT + self.held_bytes;
        revisions + self.reference.bytes() + changes + sessions + records
    }

    /// The group that owns the store now, and the number of earlier owners.
    pub fn owner(&self) -> Option<(u32, usize)> {
        let last = self.tenures.last().filter(|tenure| tenure.to.is_none())?;
        Some((last.group, self.tenures.len() - 1))
    }

    /// Like [`Store::point`], for an entry that is executed now: `None` if another group has owned
    /// the store since.
    pub fn current_point(&self, place: LogPosition) -> Option<StorePoint> {
        self.point(place).filter(|point| point.tenure + 1 == self.tenures.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROZEN: ShardChange = ShardChange::Frozen { to: None, hash: 0 };
    const INSTALLED: ShardChange = ShardChange::Installed { from: 2, frozen: 1, hash: 0 };

    fn place(group: u32, index: u64) -> LogPosition {
        LogPosition { group, index: Index(index) }
    }

    fn point(tenure: usize, index: u64) -> Option<StorePoint> {
        Some(StorePoint { tenure, index: Index(index) })
    }

    #[test]
    fn a_group_always_owns_its_own_store() {
        let store = Store::new(StoreId::Group(2));
        assert_eq!(
            [(2, 0), (2, 9), (1, 9)].map(|(group, index)| store.current_point(place(group, index))),
            [point(0, 0), point(0, 9), None]
        );
    }

    #[test]
    fn evicted_sessions_take_no_space() {
        let mut store = Store::new(StoreId::Group(2));
        for session in 1..=5 {
            store.count_reply(session, None);
        }
        let bytes = |sessions| {
            store.bytes(StoreLimits { sessions, change_bytes: 0, has_revisions: true }) - PER_STORE
        };
        assert_eq!([2, 9].map(bytes), [2 * PER_SESSION, 5 * PER_SESSION]);
    }

    #[test]
    fn a_service_without_revisions_gets_no_space_for_them() {
        let store = Store::new(StoreId::Group(2));
        let bytes = |has_revisions| {
            store.bytes(StoreLimits { sessions: 1, change_bytes: 0, has_revisions })
        };
        assert_eq!([false, true].map(bytes), [0, PER_STORE]);
    }

    #[test]
    fn a_shard_belongs_to_the_groups_it_moved_to() {
        let mut store = Store::new(StoreId::Shard(7));
        assert_eq!(store.point(place(2, 9)), None);
        store.shard_changed(place(2, 3), &ShardChange::Created);
        assert_eq!(
            [2, 3, 9].map(|index| store.current_point(place(2, index))),
            [None, point(0, 3), point(0, 9)]
        );
        store.shard_changed(place(2, 10), &FROZEN);
        assert_eq!(
            [9, 10, 11].map(|index| store.point(place(2, index))),
            [point(0, 9), None, None]
        );
        store.shard_changed(place(3, 5), &INSTALLED);
        assert_eq!([4, 5].map(|index| store.current_point(place(3, index))), [None, point(1, 5)]);
        assert_eq!(
            store.point(place(2, 9)),
            point(0, 9),
            "the old owner may still answer reads from that time"
        );
        assert_eq!(store.current_point(place(2, 9)), None, "but it may not execute new writes");
        store.shard_changed(place(3, 8), &FROZEN);
        store.shard_changed(place(3, 8), &ShardChange::Deleted);
        store.shard_changed(place(2, 20), &INSTALLED);
        assert_eq!([15, 20].map(|index| store.point(place(2, index))), [None, point(2, 20)]);
    }
}
