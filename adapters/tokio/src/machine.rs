//! What the tasks of one boot share. Sockets and files find it without an argument, as in tokio.

use crate::counts::SharedCounts;
use crate::open_files::OpenFiles;
use futures::FutureExt;
use futures::task::AtomicWaker;
use labrpc::{Env, Time, lock};
use sim_model::system::black_box::Referee;
use sim_streams::StreamHost;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker, ready};
// tidy: allow(pure): `wall_clock` returns the type that services already use.
use std::time::{Duration, SystemTime};

tokio::task_local! {
    /// Set while code of a node runs.
    pub(crate) static MACHINE: Arc<BootMachine>;
}

/// The wall clock of the current node. On Linux, this is the same as `SystemTime::now`.
///
/// # Panics
/// Outside the tasks of a simulated node.
pub fn wall_clock() -> SystemTime {
    let machine = BootMachine::current();
    // tidy: allow(pure): within a run, this clock is simulated.
    let now = SystemTime::now();
    if machine.has_own_clocks.load(Relaxed) { now } else { machine.after_clock_steps(now) }
}

/// What the node of a `TokioService` has besides its `Env`.
pub(crate) struct ServiceHost {
    pub(crate) streams: StreamHost,
    pub(crate) servers: u32,
    pub(crate) referee: Arc<dyn Referee>,
    pub(crate) counts: SharedCounts,
    #[cfg_attr(not(simulated_os), allow(dead_code, reason = "only `os` reads them"))]
    pub(crate) options: Arc<MachineOptions>,
}

#[derive(Default)]
pub(crate) struct MachineOptions {
    /// The wall clock at the start of a run.
    pub(crate) date: Option<SystemTime>,
    /// The real files and directories that nodes may use.
    pub(crate) real_paths: Vec<PathBuf>,
}

pub(crate) type BlockingJob = Box<dyn FnOnce() + Send>;

pub(crate) struct BootMachine {
    pub(crate) env: Env,
    pub(crate) service: Option<ServiceHost>,
    /// Whether `std::time` shows this node's time.
    pub(crate) has_own_clocks: AtomicBool,
    /// The task of the simulator that steps the runtime.
    pub(crate) driver: Arc<AtomicWaker>,
    /// Whether this is a client between two operations.
    pub(crate) is_resting: AtomicBool,
    pub(crate) open_files: Mutex<OpenFiles>,
    /// The jobs of `spawn_blocking` that are due.
    pub(crate) jobs: Mutex<VecDeque<BlockingJob>>,
    pub(crate) is_in_job: AtomicBool,
}

impl BootMachine {
    pub(crate) fn new(env: &Env, service: Option<ServiceHost>) -> Arc<BootMachine> {
        Arc::new(BootMachine {
            env: env.clone(),
            service,
            has_own_clocks: AtomicBool::default(),
            driver: Arc::default(),
            is_resting: AtomicBool::default(),
            open_files: Mutex::default(),
            jobs: Mutex::default(),
            is_in_job: AtomicBool::default(),
        })
    }

    #[track_caller]
    pub(crate) fn current() -> Arc<BootMachine> {
        let Ok(machine) = MACHINE.try_with(Arc::clone) else {
            panic!("the sockets, files and clock of `sim_tokio` need a task of a simulated node");
        };
        machine
    }

    pub(crate) fn after_clock_steps(&self, time: SystemTime) -> SystemTime {
        let offset = self.env.wall_clock_offset();
        let steps = Duration::from_nanos(offset.unsigned_abs());
        if offset < 0 { time - steps } else { time + steps }
    }

    /// Runs an operation of the simulator for a task of tokio.
    pub(crate) async fn run<T>(
        self: &Arc<Self>,
        work: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let waiters = Waiters::new(self);
        let mut work = pin!(work.fuse());
        poll_fn(|context| waiters.poll(context, |it| work.as_mut().poll(it))).await
    }

    /// After the end of a boot, not even a timer in the past fires.
    pub(crate) fn has_crashed(&self) -> bool {
        self.env.sleep_until(Time::ZERO).now_or_never().is_none()
    }
}

/// The tasks that wait for one thing. The simulator remembers only one waker for each.
pub(crate) struct Waiters {
    machine: Arc<BootMachine>,
    tasks: Arc<WaitingTasks>,
    wakes_all: Waker,
}

impl Waiters {
    pub(crate) fn new(machine: &Arc<BootMachine>) -> Waiters {
        let driver = machine.driver.clone();
        let tasks = Arc::new(WaitingTasks { wakers: Mutex::default(), driver });
        Waiters { machine: machine.clone(), wakes_all: tasks.clone().into(), tasks }
    }

    /// Polls an operation of the simulator for a task of tokio.
    pub(crate) fn poll<T>(
        &self,
        context: &mut Context<'_>,
        operation: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let budget = ready!(tokio::task::coop::poll_proceed(context));
        let Poll::Ready(result) = operation(&mut Context::from_waker(&self.wakes_all)) else {
            let mut wakers = lock(&self.tasks.wakers);
            if !wakers.iter().any(|it| it.will_wake(context.waker())) {
                wakers.push(context.waker().clone());
            }
            return Poll::Pending;
        };
        // A crash can strike within a poll. A dead process sees no error, and cannot panic at one.
        if result.is_err() && self.machine.has_crashed() {
            return Poll::Pending;
        }
        budget.made_progress();
        Poll::Ready(result)
    }

    /// Like [`poll`](Self::poll), but fails with `WouldBlock` instead of waiting.
    pub(crate) fn attempt<T>(
        &self,
        operation: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> io::Result<T> {
        match operation(&mut Context::from_waker(&self.wakes_all)) {
            Poll::Ready(result) if result.is_ok() || !self.machine.has_crashed() => result,
            _ => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

struct WaitingTasks {
    wakers: Mutex<Vec<Waker>>,
    /// tokio only queues a woken task, which would then wait for the next tick.
    driver: Arc<AtomicWaker>,
}

impl Wake for WaitingTasks {
    fn wake(self: Arc<Self>) {
        let wakers = std::mem::take(&mut *lock(&self.wakers));
        wakers.into_iter().for_each(Waker::wake);
        self.driver.wake();
    }
}
