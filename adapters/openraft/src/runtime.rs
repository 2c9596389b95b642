//! openraft's `AsyncRuntime` on the tasks, the clock and the random numbers of a simulated node.

use futures::FutureExt;
use labrpc::{Env, Rng, Sleep, Time};
use openraft::{AsyncRuntime, Instant, OptionalSend, TokioRuntime};
use openraft_shared::clock::WithTimeout;
use std::time::Duration;
use tokio::sync::oneshot;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct NodeRuntime;

impl AsyncRuntime for NodeRuntime {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = NodeInstant;
    type TimeoutError = &'static str;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = WithTimeout<T>;
    type ThreadLocalRng = Rng;
    // tokio's channels need no runtime.
    type OneshotSender<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiver<T: OptionalSend> = oneshot::Receiver<T>;
    type OneshotReceiverError = oneshot::error::RecvError;

    fn spawn<T>(task: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (env, (sender, result)) = (Env::current(), oneshot::channel());
        let task = Box::pin(task.map(|output| _ = sender.send(output)));
        env.spawn(sim_library::seeded_select(env.now().nanos(), task));
        result
    }

    fn sleep(span: Duration) -> Sleep {
        Env::current().sleep(span)
    }

    fn sleep_until(deadline: NodeInstant) -> Sleep {
        Env::current().sleep_until(Time::from_nanos(deadline.0.max(0) as u64))
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(span: Duration, task: F) -> WithTimeout<F> {
        WithTimeout(Box::pin(task), Self::sleep(span))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: NodeInstant,
        task: F,
    ) -> WithTimeout<F> {
        WithTimeout(Box::pin(task), Self::sleep_until(deadline))
    }

    /// A panic ends the run.
    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    // tidy: allow(pure): the library gives this name to its source of random numbers.
    fn thread_rng() -> Rng {
        let env = Env::current();
        env.rng(&format!("openraft {}", env.next_id_in_boot()))
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        TokioRuntime::oneshot()
    }
}

/// Nanoseconds on the clock of a node. The library computes times before the start of this clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct NodeInstant(i64);

impl Instant for NodeInstant {
    fn now() -> Self {
        NodeInstant(Env::current().now().nanos() as i64)
    }
}

openraft_shared::instant_operators!(NodeInstant);
