//! Old names of methods, constants and variants, for the types that both backends use.

use crate::DiskError;
use crate::persister::{Persister, RecoveryError, SnapshotId};
use crate::wal::{InvalidFrame, Records, Tail};
use crate::{Env, Event, Rng, Sleep, Time, VoteRefusal};
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

#[doc(hidden)]
impl Env {
    #[deprecated(note = "use `next_id_in_boot`")]
    pub fn unique(&self) -> u64 {
        self.next_id_in_boot()
    }
}

#[doc(hidden)]
impl Event {
    #[deprecated(note = "use `describe`")]
    pub fn words(&self, command: impl Fn(&[u8]) -> String) -> String {
        self.describe(command)
    }
}

#[doc(hidden)]
impl VoteRefusal {
    #[deprecated(note = "use `LeaderActive`")]
    pub const LeaderHeard: Self = Self::LeaderActive;
}

#[doc(hidden)]
impl Rng {
    #[deprecated(note = "use `in_range`")]
    pub fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.in_range(range)
    }

    #[deprecated(note = "use `duration_between`")]
    pub fn between(&mut self, min: Duration, max: Duration) -> Duration {
        self.duration_between(min, max)
    }
}

#[doc(hidden)]
impl Sleep {
    #[deprecated(note = "use `deadline`")]
    pub fn until(&self) -> Time {
        self.deadline()
    }
}

#[doc(hidden)]
impl InvalidFrame {
    #[deprecated(note = "use `Trailing`")]
    pub const Behind: Self = Self::Trailing;
}

#[doc(hidden)]
impl Records {
    #[deprecated(note = "use `from_ranges`")]
    pub fn within(log: Vec<u8>, ranges: Vec<Range<usize>>) -> Records {
        Self::from_ranges(log, ranges)
    }
}

#[doc(hidden)]
impl Tail {
    #[deprecated(note = "use `write_next`")]
    pub fn append(&mut self, out: &mut Vec<u8>, record: &[u8]) {
        self.write_next(out, record);
    }

    #[deprecated(note = "use `read_next`")]
    pub fn next<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        self.read_next(bytes)
    }
}

#[doc(hidden)]
impl Persister {
    #[deprecated(note = "use `Snapshots::write`")]
    pub async fn write_snapshot(
        &mut self,
        id: SnapshotId,
        content: &[u8],
    ) -> Result<(), DiskError> {
        self.snapshots().write(id, content).await
    }

    #[deprecated(note = "use `Snapshots::read`")]
    pub async fn read_snapshot(&self, id: SnapshotId) -> Result<Vec<u8>, RecoveryError> {
        self.snapshots().read(id).await
    }

    #[deprecated(note = "use `Snapshots::remove_others`")]
    pub async fn keep_only(&mut self, id: Option<SnapshotId>) -> Result<(), DiskError> {
        self.snapshots().remove_others(id).await
    }
}
