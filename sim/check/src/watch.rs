//! Lets another thread follow a long search and end it. The searches themselves read no clock.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

/// A search reports after this many steps. A shorter one ends even after a stop.
const STEPS: u64 = 256;

/// The progress of a check. All clones share it.
#[derive(Clone, Default, Debug)]
pub struct SearchWatch(Arc<WatchCounters>);

#[derive(Default, Debug)]
struct WatchCounters {
    is_stopped: AtomicBool,
    steps: AtomicU64,
    percent: AtomicUsize,
}

impl SearchWatch {
    /// Ends all long searches. What they have not decided is unknown.
    pub fn stop(&self) {
        self.0.is_stopped.store(true, Relaxed);
    }

    /// Whether [`SearchWatch::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.0.is_stopped.load(Relaxed)
    }

    /// The steps of all searches so far.
    pub fn steps(&self) -> u64 {
        self.0.steps.load(Relaxed)
    }

    /// How much of its memory the current search uses, in percent.
    pub fn percent_of_memory(&self) -> usize {
        self.0.percent.load(Relaxed)
    }

    /// Counts a step of a search. Returns whether the search must give up.
    #[inline]
    pub(crate) fn ends(&self, steps: &mut u64, bytes: usize, memory: usize) -> bool {
        *steps += 1;
        bytes > memory || (steps.is_multiple_of(STEPS) && self.report(bytes, memory))
    }

    #[cold]
    fn report(&self, bytes: usize, memory: usize) -> bool {
        self.0.steps.fetch_add(STEPS, Relaxed);
        self.0.percent.store(bytes / (memory / 100).max(1), Relaxed);
        self.is_stopped()
    }
}
