//! Waiting in virtual time.

use crate::monitor::{Interest, Monitored};
use labrpc::Time;
use labrpc::sim::SimHandle;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;

/// Waits until the monitor has seen an event of interest, or until the deadline.
pub async fn monitor_change(lab: &SimHandle, interest: Interest, deadline: Time) {
    let mut sleep = pin!(lab.sleep_until(deadline));
    let mut is_waiting = false;
    poll_fn(|context| {
        if is_waiting {
            return Poll::Ready(());
        }
        is_waiting = true;
        lab.with_ledger(|ledger| ledger.waiters.register(interest, context.waker()));
        sleep.as_mut().poll(context)
    })
    .await;
}

/// Runs a future until the deadline. Returns `None` if the future is not ready by then.
pub async fn with_deadline<T>(
    lab: &SimHandle,
    deadline: Time,
    future: impl Future<Output = T>,
) -> Option<T> {
    let mut future = pin!(future);
    let mut sleep = pin!(lab.sleep_until(deadline));
    poll_fn(|context| {
        if let Poll::Ready(output) = future.as_mut().poll(context) {
            return Poll::Ready(Some(output));
        }
        sleep.as_mut().poll(context).map(|()| None)
    })
    .await
}
