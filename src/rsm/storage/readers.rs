//! Delays the removal of a replaced engine while chunks are being read from it.
//!
//! Such reads do not queue behind the jobs, and an open file must not be used after its removal.

use super::Job;
use futures::channel::mpsc::UnboundedSender;
use labrpc::lock;
use std::sync::{Arc, Mutex};

/// The reads that have begun in some period. Each of them holds a reference until it ends.
#[derive(Default)]
pub(super) struct Readers(Mutex<Option<WaitingJob>>);

struct WaitingJob {
    queue: UnboundedSender<Job>,
    job: Job,
    /// A later removal covers all older engines, so it must wait for these reads too.
    _later: Arc<Readers>,
}

impl Readers {
    /// Queues a job as soon as all reads that have begun until now are over.
    pub(super) fn queue_afterwards(
        current: &mut Arc<Readers>,
        queue: UnboundedSender<Job>,
        job: Job,
    ) {
        let earlier = std::mem::take(current);
        *lock(&earlier.0) = Some(WaitingJob { queue, job, _later: current.clone() });
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        if let Some(waiting) = lock(&self.0).take() {
            // The queue closes only when the boot is over.
            _ = waiting.queue.unbounded_send(waiting.job);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, StreamExt};

    #[test]
    fn a_removal_waits_for_all_earlier_reads_and_for_no_later_one() {
        let (queue, mut jobs) = futures::channel::mpsc::unbounded::<Job>();
        let mut queued = || std::iter::from_fn(|| jobs.next().now_or_never().flatten()).count();
        let remove = |current: &mut Arc<Readers>| {
            Readers::queue_afterwards(current, queue.clone(), Box::new(|_| Ok(())));
        };
        let mut current = Arc::<Readers>::default();
        remove(&mut current);
        assert_eq!(queued(), 1);

        let earlier_read = current.clone();
        remove(&mut current);
        remove(&mut current);
        let _later_read = current.clone();
        assert_eq!(queued(), 0);
        drop(earlier_read);
        assert_eq!(queued(), 2);
    }
}
