//! The writes and syncs that a disk has not completed yet. A histogram cannot show a call that
//! never returns.

use crate::locks::lock;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// When each call began. There is at most one for each thread.
#[derive(Default)]
pub(crate) struct PendingCalls(Arc<Mutex<Vec<Instant>>>);

/// The call is pending until this value is dropped.
pub(super) struct PendingCall {
    calls: Arc<Mutex<Vec<Instant>>>,
    start: Instant,
}

impl PendingCalls {
    pub(super) fn begin(&self) -> PendingCall {
        let start = Instant::now();
        lock(&self.0).push(start);
        PendingCall { calls: self.0.clone(), start }
    }

    pub(super) fn longest_wait(&self) -> Duration {
        lock(&self.0).iter().min().map_or(Duration::ZERO, Instant::elapsed)
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        let mut calls = lock(&self.calls);
        if let Some(own) = calls.iter().position(|start| *start == self.start) {
            calls.swap_remove(own);
        }
    }
}
