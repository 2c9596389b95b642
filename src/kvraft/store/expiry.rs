//! How keys expire: by the clock of the store, which only ticks in the log advance. [`kvapi::Ttl`]
//! and [`ClockTick`] specify the rules, and `ticker` proposes the ticks.

use super::change_log::KindRef;
use crate::engine::table::{AnyTable, Table};
use crate::engine::types::{Malformed, TableId};
use crate::kvraft::machine::Kv;
use crate::rsm::bugs::bug;
use bytes::Bytes;
use kvapi::{ClockTick, MAX_TTL_MILLIS, Ttl};
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// When a key expires. Times are in microseconds. The order puts the most urgent keys first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub(crate) enum Deadline {
    /// This long after the next tick.
    AfterNextTick(u64),
    /// When the clock of the store reaches this time.
    At(u64),
}

/// The keys that have a deadline, the most urgent first.
#[derive(Clone, Debug)]
pub(crate) struct Deadlines {
    /// The values are empty.
    table: Table<Bytes>,
    /// The first row. It is needed after every command, and must not cost a read.
    first: Option<(Deadline, Bytes)>,
}

impl Deadlines {
    pub fn new(id: TableId) -> Deadlines {
        Deadlines { table: Table::new(id), first: None }
    }

    pub fn table(&mut self) -> &mut dyn AnyTable {
        &mut self.table
    }

    pub fn first(&self) -> Option<&(Deadline, Bytes)> {
        self.first.as_ref()
    }

    pub fn restore_first(&mut self, first: Option<(Deadline, Bytes)>) {
        self.first = first;
    }

    pub fn insert(&mut self, deadline: Deadline, key: &Bytes) {
        self.table.insert(row_key(deadline, key), Bytes::new());
        if self.first().is_none_or(|(first, of)| (deadline, key) < (*first, of)) {
            self.first = Some((deadline, key.clone()));
        }
    }

    pub fn remove(&mut self, deadline: Deadline, key: &Bytes) {
        let row = row_key(deadline, key);
        self.table.remove(&row);
        if self.first().is_some_and(|(first, of)| (deadline, key) == (*first, of)) {
            let next = self.table.range(Bound::Excluded(row)).next();
            self.first = next.and_then(|(row, _)| parse_row_key(&row));
        }
    }

    /// Checks that the index has exactly these keys.
    pub fn verify(&self, mut expected: Vec<(Deadline, Bytes)>) -> Result<(), Malformed> {
        expected.sort_unstable();
        let rows = expected.iter().map(|(deadline, key)| (row_key(*deadline, key), Bytes::new()));
        let is_equal = self.table.encoded(Bound::Unbounded).eq(rows);
        if is_equal && self.first() == expected.first() { Ok(()) } else { Err(Malformed) }
    }
}

/// The bytes of a row sort like its deadline, and then like its key.
fn row_key(deadline: Deadline, key: &[u8]) -> Bytes {
    let (kind, micros) = match deadline {
        Deadline::AfterNextTick(micros) => (0, micros),
        Deadline::At(micros) => (1, micros),
    };
    [&[kind][..], &micros.to_be_bytes(), key].concat().into()
}

fn parse_row_key(row: &[u8]) -> Option<(Deadline, Bytes)> {
    let ([kind, micros @ ..], key) = row.split_first_chunk::<9>()?;
    let deadline = if *kind == 0 { Deadline::AfterNextTick } else { Deadline::At };
    Some((deadline(u64::from_be_bytes(*micros)), Bytes::copy_from_slice(key)))
}

/// What the leader needs to know about a store in which some key has a time to live.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ClockStatus {
    /// The clock of the store, in microseconds.
    pub clock: u64,
    /// The time by that clock at which the store needs a tick.
    pub due: u64,
    /// The latest wall-clock time at which the clock can have reached its value, in microseconds
    /// since 1970. Only shards have stamps.
    pub stamp: Option<u64>,
}

impl ClockStatus {
    pub fn until(deadline: Deadline, clock: u64) -> ClockStatus {
        let due = match deadline {
            Deadline::AfterNextTick(_) => clock,
            Deadline::At(due) => due,
        };
        ClockStatus { clock, due, stamp: None }
    }
}

impl Kv {
    /// The clock of the store, in microseconds: the end of the last tick.
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// `None` if no key has a time to live. The store then needs no ticks.
    pub(crate) fn clock_status(&self) -> Option<ClockStatus> {
        Some(ClockStatus::until(self.deadlines.first()?.0, self.clock))
    }

    /// The deadline that `ttl` gives to a key.
    pub(crate) fn deadline(&self, key: &[u8], ttl: Ttl) -> Option<Deadline> {
        let micros = match ttl {
            Ttl::Keep => return self.slot(key)?.deadline,
            Ttl::Never => return None,
            Ttl::Millis(millis) => millis.min(MAX_TTL_MILLIS) * 1_000,
        };
        let deadline = Deadline::AfterNextTick(micros);
        bug!(self, TtlFromLastTick => let deadline = Deadline::At(self.clock + micros));
        Some(deadline)
    }

    pub(crate) fn remaining_millis(&self, deadline: Deadline) -> u64 {
        let micros = match deadline {
            Deadline::AfterNextTick(micros) => micros,
            Deadline::At(due) => due.saturating_sub(self.clock),
        };
        micros.div_ceil(1_000)
    }

    /// Removes a key that only its lock has kept from expiring.
    pub(crate) fn expire_if_spared(&mut self, key: &Bytes) {
        let spared = Some(Deadline::At(self.clock + 1));
        if self.deadlines.first().is_some()
            && self.slot(key).is_some_and(|it| it.deadline == spared)
        {
            self.remove(key, KindRef::Expire);
        }
    }

    /// Advances the clock and removes the keys that are due. Returns false if the tick does not
    /// continue the clock. A locked key must not change, so it is spared until it is unlocked.
    pub(crate) fn tick(
        &mut self,
        ClockTick { from, to }: ClockTick,
        is_locked: impl Fn(&[u8]) -> bool,
    ) -> bool {
        if from != self.clock || to <= from {
            return false;
        }
        self.clock = to;
        while let Some((deadline, key)) = self.deadlines.first().cloned()
            && deadline <= Deadline::At(to)
        {
            self.deadlines.remove(deadline, &key);
            match deadline {
                Deadline::AfterNextTick(micros) => {
                    let deadline = Deadline::At(to.saturating_add(micros));
                    self.edit(&key, |slot| slot.deadline = Some(deadline));
                }
                Deadline::At(_) if is_locked(&key) => {
                    self.edit(&key, |slot| slot.deadline = Some(Deadline::At(to + 1)));
                }
                Deadline::At(_) => _ = self.remove(&key, KindRef::Expire),
            }
        }
        true
    }
}
