//! The interface through which the conformance tests use a backend.

use futures::future::{Either, select};
use labrpc::{Env, NodeId};
use std::future::Future;
use std::pin::pin;
use std::time::Duration;

pub const S1: NodeId = NodeId(1);
pub const S2: NodeId = NodeId(2);
pub const S3: NodeId = NodeId(3);

/// Three connected nodes with a disk each.
pub trait TestWorld: Sized + 'static {
    /// The number of messages that a test may send without waiting. The simulator ends a run with
    /// too many events within one millisecond.
    const BURST: u32;

    /// Creates a world and runs the test in it.
    fn run<F: Future<Output = ()> + 'static>(body: impl FnOnce(Self) -> F + Send + 'static);

    /// The environment of a node's current boot.
    fn env(&self, node: NodeId) -> Env;

    /// Ends the current boot of a node, like the end of its process, and starts the next one.
    fn restart(&self, node: NodeId) -> impl Future<Output = ()>;
}

/// The output of the future, or `None` if it does not complete in time.
pub async fn within<T>(env: &Env, span: Duration, future: impl Future<Output = T>) -> Option<T> {
    match select(pin!(future), env.sleep(span)).await {
        Either::Left((outcome, _)) => Some(outcome),
        Either::Right(_) => None,
    }
}

/// The output of a future that must complete within five seconds.
pub async fn soon<T>(env: &Env, future: impl Future<Output = T>) -> T {
    within(env, Duration::from_secs(5), future).await.expect("it happens within five seconds")
}

pub const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}
