//! How keys expire: by the clock of the store, which only ticks in the log advance. [`kvapi::Ttl`]
//! and [`ClockTick`] specify the rules, and `ticker` proposes the ticks.

use super::Kv;
use crate::rsm::bugs::bug;
use kvapi::{ChangeKind, ClockTick, MAX_TTL_MILLIS, Ttl};
use serde::{Deserialize, Serialize};

/// When a key expires. Times are in microseconds. The order puts the most urgent keys first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub(super) enum Deadline {
    /// This long after the next tick.
    AfterNextTick(u64),
    /// When the clock of the store reaches this time.
    At(u64),
}

/// What the leader needs to know about a store in which some key has a time to live.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ClockStatus {
    /// The clock of the store, in microseconds.
    pub clock: u64,
    /// The time by that clock at which the store needs a tick.
    pub due: u64,
}

impl Kv {
    /// The clock of the store, in microseconds: the end of the last tick.
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// `None` if no key has a time to live. The store then needs no ticks.
    pub(crate) fn clock_status(&self) -> Option<ClockStatus> {
        let due = match self.deadlines.first()? {
            (Deadline::AfterNextTick(_), _) => self.clock,
            (Deadline::At(due), _) => *due,
        };
        Some(ClockStatus { clock: self.clock, due })
    }

    /// The deadline that `ttl` gives to a key.
    pub(super) fn deadline(&self, key: &[u8], ttl: Ttl) -> Option<Deadline> {
        let micros = match ttl {
            Ttl::Keep => return self.slot(key)?.deadline,
            Ttl::Never => return None,
            Ttl::Millis(millis) => millis.min(MAX_TTL_MILLIS) * 1_000,
        };
        Some(if bug!(self, TtlFromLastTick) {
            Deadline::At(self.clock + micros)
        } else {
            Deadline::AfterNextTick(micros)
        })
    }

    pub(super) fn remaining_millis(&self, deadline: Deadline) -> u64 {
        let micros = match deadline {
            Deadline::AfterNextTick(micros) => micros,
            Deadline::At(due) => due.saturating_sub(self.clock),
        };
        micros.div_ceil(1_000)
    }

    /// Advances the clock and removes the keys that are due.
    pub(crate) fn tick(&mut self, ClockTick { from, to }: ClockTick) {
        if from != self.clock || to <= from {
            return;
        }
        self.clock = to;
        while self.deadlines.first().is_some_and(|(deadline, _)| *deadline <= Deadline::At(to))
            && let Some((deadline, key)) = self.deadlines.pop_first()
        {
            match deadline {
                Deadline::AfterNextTick(micros) => {
                    let deadline = Deadline::At(to.saturating_add(micros));
                    self.edit(&key, |slot| slot.deadline = Some(deadline));
                }
                Deadline::At(_) => _ = self.remove(&key, ChangeKind::Expire),
            }
        }
    }
}
