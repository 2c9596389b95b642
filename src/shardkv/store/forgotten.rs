//! Fingerprints of the receipts that a shard has evicted.
//!
//! Without its receipt, a shard cannot repeat the reply to a command. But it must not execute the
//! command again either. A fingerprint takes eight bytes, and tells it that the outcome is unknown.

use crate::kvraft::store::expiry::{ClockStatus, Deadline};
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// A shard recognizes a token for at least this long.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(300);
/// Fingerprints are dropped in generations of this many.
const GENERATION: usize = 1 << 13;
/// A shard keeps this many generations, however old they are.
const KEPT_GENERATIONS: usize = 16;
/// With this many generations, a shard takes no commands with tokens until the oldest has expired.
const MAX_GENERATIONS: usize = 128;

#[derive(Clone, Debug, Default)]
pub(crate) struct Forgotten {
    /// The full generations, oldest first. Each is sorted, and may be dropped at its deadline.
    sealed: VecDeque<(Deadline, Arc<[u64]>)>,
    open: BTreeSet<u64>,
    /// The sum of all fingerprints.
    sum: u64,
}

impl Forgotten {
    pub(crate) fn is_empty(&self) -> bool {
        self.sealed.is_empty() && self.open.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.sealed.len() >= MAX_GENERATIONS
    }

    pub(crate) fn contains(&self, fingerprint: u64) -> bool {
        self.open.contains(&fingerprint)
            || self.sealed.iter().any(|(_, it)| it.binary_search(&fingerprint).is_ok())
    }

    pub(crate) fn insert(&mut self, fingerprint: u64) {
        if self.open.insert(fingerprint) {
            self.sum = self.sum.wrapping_add(fingerprint);
        }
        if self.open.len() == GENERATION {
            let deadline = Deadline::AfterNextTick(TOKEN_LIFETIME.as_micros() as u64);
            self.sealed.push_back((deadline, std::mem::take(&mut self.open).into_iter().collect()));
        }
    }

    /// The shard needs ticks only while it has more generations than it keeps in any case.
    pub(crate) fn clock_status(&self, clock: u64) -> Option<ClockStatus> {
        let (deadline, _) = self.sealed.front().filter(|_| self.sealed.len() > KEPT_GENERATIONS)?;
        Some(ClockStatus::until(*deadline, clock))
    }

    /// The clock of the shard has advanced to `clock`.
    pub(crate) fn tick(&mut self, clock: u64) {
        for (deadline, _) in &mut self.sealed {
            if let Deadline::AfterNextTick(micros) = *deadline {
                *deadline = Deadline::At(clock.saturating_add(micros));
            }
        }
        while self.sealed.len() > KEPT_GENERATIONS
            && self.sealed[0].0 <= Deadline::At(clock)
            && let Some((_, dropped)) = self.sealed.pop_front()
        {
            self.sum = dropped.iter().fold(self.sum, |sum, it| sum.wrapping_sub(*it));
        }
    }

    /// A digest that is equal for equal fingerprints, and 0 if there are none.
    pub(crate) fn digest(&self) -> u64 {
        self.sum
    }

    pub(crate) fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &(&self.open, self.sealed.len() as u64));
        self.sealed.iter().for_each(|(deadline, it)| codec::put(bytes, &(deadline, &it[..])));
    }

    /// Reads what [`Forgotten::save`] has appended, and advances `bytes` past it.
    pub(crate) fn load(bytes: &mut &[u8]) -> Result<Forgotten, Malformed> {
        let (open, generations): (BTreeSet<u64>, u64) = codec::take(bytes)?;
        let mut sealed = VecDeque::new();
        for _ in 0..generations {
            let (deadline, fingerprints): (Deadline, Vec<u64>) = codec::take(bytes)?;
            sealed.push_back((deadline, Arc::<[u64]>::from(fingerprints)));
        }
        let all = sealed.iter().flat_map(|(_, it)| it.iter()).chain(&open);
        let sum = all.fold(0, |sum: u64, it| sum.wrapping_add(*it));
        Ok(Forgotten { sealed, open, sum })
    }
}

#[test]
fn only_old_fingerprints_beyond_the_kept_ones_are_dropped() {
    let lifetime = TOKEN_LIFETIME.as_micros() as u64;
    let mut forgotten = Forgotten::default();
    let mut count = 0;
    while !forgotten.is_full() {
        assert_eq!(forgotten.clock_status(0).is_some(), count / GENERATION > KEPT_GENERATIONS);
        forgotten.insert(count as u64);
        count += 1;
    }
    forgotten.tick(7);
    forgotten.tick(6 + lifetime);
    assert!(forgotten.contains(0) && forgotten.is_full());
    let mut bytes = Vec::new();
    forgotten.save(&mut bytes);
    let mut restarted = Forgotten::load(&mut &bytes[..]).unwrap();
    let oldest_kept = (count - KEPT_GENERATIONS * GENERATION) as u64;
    for copy in [&mut forgotten, &mut restarted] {
        copy.tick(7 + lifetime);
        assert!(!copy.contains(oldest_kept - 1) && copy.contains(oldest_kept) && !copy.is_full());
        assert_eq!(copy.clock_status(0), None);
        assert_eq!(copy.digest(), (oldest_kept..count as u64).sum::<u64>());
    }
}
