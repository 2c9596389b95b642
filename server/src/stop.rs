//! Lets a public function accept any future as its request to stop, without being generic in more
//! than these few lines.

use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, select};
use std::pin::pin;

/// Completes when a task should stop.
pub(crate) type StopSignal = oneshot::Receiver<()>;

/// Runs the task that `start` returns to its end, and signals to it when `stop` completes.
pub(crate) async fn with_stop<'a, T>(
    stop: impl Future<Output = ()>,
    start: impl FnOnce(StopSignal) -> BoxFuture<'a, T>,
) -> T {
    let (sender, signal) = oneshot::channel();
    match select(start(signal), pin!(stop)).await {
        Either::Left((result, _)) => result,
        Either::Right(((), task)) => {
            drop(sender);
            task.await
        }
    }
}
