//! What the tasks of one boot share. Sockets and files find it without an argument, as in tokio.

use futures::FutureExt;
use futures::task::AtomicWaker;
use labrpc::{Env, Time};
use sim_streams::internal::StreamHost;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker, ready};
// tidy: allow(pure): `wall_clock` returns the type that services already use.
use std::time::{Duration, SystemTime};

tokio::task_local! {
    /// Set around each step of a runtime, and so for all of its tasks.
    pub(crate) static MACHINE: Arc<BootMachine>;
}

/// The wall clock of the current node. Use it in place of `SystemTime::now`, which shows the same
/// time on all nodes and which no fault moves.
///
/// # Panics
/// Outside the tasks of a simulated node.
pub fn wall_clock() -> SystemTime {
    let offset = BootMachine::current().env.wall_clock_offset();
    let steps = Duration::from_nanos(offset.unsigned_abs());
    // tidy: allow(pure): within a run, this clock shows the virtual time.
    let now = SystemTime::now();
    if offset < 0 { now - steps } else { now + steps }
}

pub(crate) struct BootMachine {
    pub(crate) env: Env,
    /// With the number of servers.
    pub(crate) network: Option<(StreamHost, u32)>,
    /// The task of the simulator that steps the runtime.
    pub(crate) driver: Arc<AtomicWaker>,
    /// Whether this is a client between two operations.
    pub(crate) is_resting: AtomicBool,
    /// The current name of each open file.
    pub(crate) open_files: Mutex<BTreeMap<u64, String>>,
}

impl BootMachine {
    pub(crate) fn current() -> Arc<BootMachine> {
        let Ok(machine) = MACHINE.try_with(Arc::clone) else {
            panic!("the sockets, files and clock of `sim_tokio` need a task of a simulated node");
        };
        machine
    }

    /// Polls an operation of the simulator for a task of tokio.
    pub(crate) fn poll<T>(
        &self,
        context: &mut Context<'_>,
        operation: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let budget = ready!(tokio::task::coop::poll_proceed(context));
        let both = TaskAndDriver(context.waker().clone(), self.driver.clone());
        let result = ready!(operation(&mut Context::from_waker(&Arc::new(both).into())));
        // A crash can strike within a poll. A dead process sees no error, and cannot panic at one.
        if result.is_err() && self.has_crashed() {
            return Poll::Pending;
        }
        budget.made_progress();
        Poll::Ready(result)
    }

    /// Like [`poll`](Self::poll), for a future.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let mut work = pin!(work.fuse());
        poll_fn(|context| self.poll(context, |it| work.as_mut().poll(it))).await
    }

    /// After the end of a boot, not even a timer in the past fires.
    pub(crate) fn has_crashed(&self) -> bool {
        self.env.sleep_until(Time::ZERO).now_or_never().is_none()
    }
}

/// tokio only queues a woken task. Without the driver, the task would wait for the next tick.
struct TaskAndDriver(Waker, Arc<AtomicWaker>);

impl Wake for TaskAndDriver {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
        self.1.wake();
    }
}
