//! openraft's `AsyncRuntime` on the tasks, the clock and the random numbers of a simulated node.

use futures::FutureExt;
use labrpc::{Env, Sleep, Time};
use openraft::{AsyncRuntime, Instant, OptionalSend, TokioRuntime};
use openraft_shared::clock::WithTimeout;
use rand::SeedableRng;
use std::time::Duration;
use tokio::sync::oneshot;

// tidy: allow(pure): its seed comes from the node.
type DrawnRng = rand::rngs::SmallRng;

#[derive(Debug)]
pub(crate) struct EnvRuntime;

impl AsyncRuntime for EnvRuntime {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = EnvInstant;
    type TimeoutError = &'static str;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = WithTimeout<T>;
    type ThreadLocalRng = DrawnRng;
    // tokio's channels need no runtime.
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(task: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (env, (sender, result)) = (Env::current(), oneshot::channel());
        let task = Box::pin(task.map(|output| _ = sender.send(output)));
        // A `watch` channel of tokio wakes its receivers in a random order.
        env.spawn(sim_library::seeded_select(env.now().nanos(), task));
        result
    }

    fn sleep(span: Duration) -> Sleep {
        Env::current().sleep(span)
    }

    fn sleep_until(deadline: EnvInstant) -> Sleep {
        Env::current().sleep_until(Time::from_nanos(deadline.0.max(0) as u64))
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(span: Duration, task: F) -> WithTimeout<F> {
        WithTimeout(Box::pin(task), Self::sleep(span))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: EnvInstant,
        task: F,
    ) -> WithTimeout<F> {
        WithTimeout(Box::pin(task), Self::sleep_until(deadline))
    }

    /// A panic ends the run.
    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    // tidy: allow(pure): the library gives this name to its source of random numbers.
    fn thread_rng() -> DrawnRng {
        let env = Env::current();
        let mut rng = env.rng(&format!("openraft {}", env.next_id_in_boot()));
        DrawnRng::seed_from_u64(rng.below(u64::MAX))
    }

    fn new(_: usize) -> Self {
        EnvRuntime
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        panic!("`block_on` would stop the simulation, which has one thread")
    }

    /// The default starts a thread.
    async fn spawn_blocking<F, T>(work: F) -> std::io::Result<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Ok(work())
    }
}

/// Nanoseconds on the clock of a node. The library computes times before the start of this clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct EnvInstant(i64);

impl Instant for EnvInstant {
    fn now() -> Self {
        EnvInstant(Env::current().now().nanos() as i64)
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(span.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(span.as_nanos().try_into().ok()?).map(Self)
    }
}

openraft_shared::instant_operators!(EnvInstant);
