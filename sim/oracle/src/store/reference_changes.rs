//! All changes of a reference map, and the rule that says which of them a store still keeps.

use super::reference_map::StorePoint;
use kvapi::{ChangeKind, KeyChange};

/// What a change costs besides its key and value, in bytes.
const PER_CHANGE: u64 = 48;

/// The changes of a store. The change with revision `r` is the `r`th one.
#[derive(Debug, Default)]
pub struct ReferenceChanges {
    changes: Vec<KeyChange>,
    /// For each change: when it happened, and the cost of all changes up to and including it.
    totals: Vec<(StorePoint, u64)>,
    /// The revisions at which the store has dropped all its changes, in order.
    forgotten: Vec<u64>,
}

impl ReferenceChanges {
    /// The current revision.
    pub fn latest(&self) -> u64 {
        self.changes.len() as u64
    }

    /// Adds the change with the next revision.
    pub fn push(&mut self, at: StorePoint, change: KeyChange) {
        let value = match &change.kind {
            ChangeKind::Put(bytes) | ChangeKind::Append(bytes) | ChangeKind::Prepend(bytes) => {
                bytes.len()
            }
            ChangeKind::Touch | ChangeKind::Delete | ChangeKind::Expire => 0,
        };
        let cost = PER_CHANGE + (change.key.len() + value) as u64;
        self.totals.push((at, self.cost(0, self.latest()) + cost));
        self.changes.push(change);
    }

    /// From now on, the store keeps none of the changes so far.
    pub fn forget(&mut self) {
        self.forgotten.push(self.latest());
    }

    /// The revision of the store at a point.
    pub fn revision_at(&self, at: StorePoint) -> u64 {
        self.totals.partition_point(|(point, _)| *point <= at) as u64
    }

    /// The changes after one revision, up to and including another.
    pub fn between(&self, after: u64, until: u64) -> &[KeyChange] {
        &self.changes[after as usize..until as usize]
    }

    /// The cost of these changes in bytes.
    pub fn cost(&self, after: u64, until: u64) -> u64 {
        let total =
            |revision: u64| revision.checked_sub(1).map_or(0, |at| self.totals[at as usize].1);
        total(until) - total(after)
    }

    /// The revision after which a store has all changes, if its own revision is `latest`. It keeps
    /// the longest suffix that costs at most `limit` bytes. Unless the limit is 0, it keeps at
    /// least the last change that it has not forgotten.
    pub fn oldest(&self, latest: u64, limit: u64) -> u64 {
        let fits = (0..latest).rev().take_while(|after| self.cost(*after, latest) <= limit);
        let oldest = fits.last().unwrap_or(latest.saturating_sub(u64::from(limit > 0)));
        self.forgotten.iter().copied().filter(|at| *at <= latest).fold(oldest, u64::max)
    }

    /// The cost of the changes that a store with this limit keeps now.
    pub fn kept_bytes(&self, limit: u64) -> u64 {
        self.cost(self.oldest(self.latest(), limit), self.latest())
    }
}
