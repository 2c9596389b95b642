//! Decides when the windows of different shards share the lane of their group.
//!
//! One large batch costs much less than a batch for each shard. But a batch waits as a whole, for
//! example while the shard of its first key moves. So windows share a lane only while all goes
//! well.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// How long an [`Occurrence`] counts as recent.
const RECENT: Duration = Duration::from_secs(1);
/// With fewer writes in progress, most of them find the lane of their shard free. In a shared lane,
/// they would wait for each other's round trips.
const CROWD: usize = 16;

/// When something has last happened.
#[derive(Default)]
pub(super) struct Occurrence(Mutex<Option<Instant>>);

impl Occurrence {
    pub(super) fn note(&self, now: Instant) {
        *labrpc::lock(&self.0) = Some(now);
    }

    pub(super) fn is_recent(&self, now: Instant) -> bool {
        labrpc::lock(&self.0).is_some_and(|last| now < last + RECENT)
    }
}

/// The windows with writes that a group has in progress.
#[derive(Default)]
pub(super) struct Writers {
    count: AtomicUsize,
    /// The count falls after each batch, because its windows end together.
    crowded: Occurrence,
}

/// Counts one window until it is dropped.
pub(super) struct Writer<'a>(&'a Writers);

impl Writers {
    pub(super) fn enter(&self, now: Instant) -> Writer<'_> {
        if self.count.fetch_add(1, Relaxed) + 1 >= CROWD {
            self.crowded.note(now);
        }
        Writer(self)
    }

    pub(super) fn are_many(&self, now: Instant) -> bool {
        self.crowded.is_recent(now)
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_are_many_for_a_while_after_a_crowd_has_been_in_progress_at_once() {
        let (writers, now) = (Writers::default(), Instant::now());
        (0..10 * CROWD).for_each(|_| drop(writers.enter(now)));
        let mut in_progress = Vec::from_iter((1..CROWD).map(|_| writers.enter(now)));
        assert!(!writers.are_many(now));
        in_progress.push(writers.enter(now));
        in_progress.clear();
        assert!(writers.are_many(now + RECENT / 2));
        assert!(!writers.are_many(now + RECENT));
    }
}
