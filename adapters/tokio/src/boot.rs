//! A runtime of tokio, which one task of the simulator steps. Knows nothing of clients or checks.

use crate::live_tasks::LiveTasks;
use crate::logs;
use crate::machine::{BootMachine, MACHINE, ServiceHost};
use crate::os::{self, NodeOs};
use crate::panics;
use crate::ticks::{self, ROUNDS, TICK};
use futures::FutureExt;
use labrpc::sim::{Activity, within};
use labrpc::{Env, Time, lock};
use std::future::poll_fn;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, ready};
use std::time::Duration;
use tokio::runtime::event_loop::EventLoop;
use tokio::runtime::{Builder, Handle, RngSeed, Runtime, UnhandledPanic};
use tokio::task::JoinHandle;

/// A runtime of tokio that lasts as long as one boot of a simulated node.
///
/// Its clock is that of the node, `select!` follows the seed, and a panic in any task fails the
/// run. Its tasks may use [`fs`](crate::fs). They may also wait for the futures of `Env`, and
/// continue within a millisecond. A clone refers to the same runtime.
#[derive(Clone)]
pub struct BootRuntime {
    handle: Handle,
    pub(crate) machine: Arc<BootMachine>,
}

impl BootRuntime {
    /// Call this once in each boot.
    pub fn start(env: &Env) -> BootRuntime {
        BootRuntime::of_service(env, None)
    }

    pub(crate) fn of_service(env: &Env, service: Option<ServiceHost>) -> BootRuntime {
        let machine = BootMachine::new(env, service);
        let mut builder = Builder::new_current_thread();
        builder
            .enable_time()
            .rng_seed(RngSeed::from_bytes(&env.rng("tokio").below(u64::MAX).to_le_bytes()))
            .unhandled_panic(UnhandledPanic::ShutdownRuntime)
            // tokio asks for the name just before it starts a thread.
            .thread_name_fn(|| {
                panic!(
                    "tokio's own `spawn_blocking`, files and host lookups need a real thread; use \
                     `sim_tokio::task`, `sim_tokio::fs` or `sim_tokio::net`"
                )
            });
        let os = NodeOs::new(&machine);
        let tasks = LiveTasks::of(env, &mut builder);
        let mut driver = RuntimeDriver { runtime: None, machine: machine.clone(), os, tasks };
        let runtime = driver.enter(|| match &driver.os {
            Some(os) => os.build_runtime(&mut builder).map(|it| NodeRuntime::OnDemand(it.into())),
            None => builder.start_paused(true).build().map(NodeRuntime::Ticking),
        });
        let runtime = runtime.expect("the process has a few free file descriptors");
        let handle = driver.runtime.insert(runtime).handle();
        env.spawn(driver.run());
        BootRuntime { handle, machine }
    }

    pub(crate) fn set_resting(&self, is_resting: bool) {
        self.machine.is_resting.store(is_resting, Relaxed);
    }

    /// Runs code that needs the runtime from outside its tasks.
    pub(crate) fn enter(&self, work: impl FnOnce()) {
        let _runtime = self.handle.enter();
        MACHINE.sync_scope(self.machine.clone(), work);
    }

    /// Like `tokio::spawn`, from outside the runtime. Any task of the node may await the result.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.machine.driver.wake();
        self.handle.spawn(task)
    }
}

enum NodeRuntime {
    /// See [`ticks`].
    Ticking(Runtime),
    /// For a node with an operating system of its own.
    OnDemand(Mutex<EventLoop>),
}

impl NodeRuntime {
    fn handle(&self) -> Handle {
        match self {
            NodeRuntime::Ticking(runtime) => runtime.handle().clone(),
            NodeRuntime::OnDemand(runtime) => lock(runtime).handle().clone(),
        }
    }

    /// A plain drop would wait for threads, which tokio forbids inside another runtime.
    fn shut_down(self) {
        match self {
            NodeRuntime::Ticking(runtime) => runtime.shutdown_background(),
            NodeRuntime::OnDemand(runtime) => {
                runtime.into_inner().unwrap_or_else(PoisonError::into_inner).shutdown_background();
            }
        }
    }
}

struct RuntimeDriver {
    /// `None` only while it is built or dropped.
    runtime: Option<NodeRuntime>,
    machine: Arc<BootMachine>,
    /// `None` if the runtime is stepped in ticks.
    os: Option<NodeOs>,
    tasks: LiveTasks,
}

impl RuntimeDriver {
    /// Runs code of the node, or drops its values.
    fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let work = || logs::in_trace(|| os::within(self.os.as_ref(), work));
        MACHINE.sync_scope(self.machine.clone(), work)
    }

    fn run(self) -> impl Future<Output = ()> {
        let start = self.machine.env.now();
        let mut last = start;
        let mut timer = self.machine.env.sleep_until(start);
        poll_fn(move |context| {
            // A step of the runtime would not show where its tasks wait.
            if labrpc::sim::is_inspected() {
                self.tasks.show(&self.machine.env);
                return Poll::Pending;
            }
            let RuntimeDriver { runtime, machine, os, .. } = &self;
            let runtime = runtime.as_ref().expect("only the drop takes it");
            loop {
                let now = machine.env.now();
                let elapsed = now.since(std::mem::replace(&mut last, now));
                // Without ticks, a step itself wakes the driver, which needs no second step.
                if os.is_none() {
                    machine.driver.register(context.waker());
                } else {
                    machine.driver.take();
                }
                let step = || self.enter(|| self.step(runtime, elapsed));
                // An excused panic leaves a runtime that must not be used again.
                let Some(pause) = panics::forwarded(machine, step) else { return Poll::Ready(()) };
                machine.driver.register(context.waker());
                let whole = Duration::from_millis(now.since(start).as_millis() as u64);
                timer.reset(pause.map_or(Time::NEVER, |pause| start + whole + pause));
                ready!(timer.poll_unpin(context));
            }
        })
    }

    /// Runs the tasks that are ready. Returns the time until the next step, if one is due.
    fn step(&self, runtime: &NodeRuntime, elapsed: Duration) -> Option<Duration> {
        let run_tasks = |elapsed| match runtime {
            NodeRuntime::OnDemand(runtime) => self.os.as_ref()?.run_until_idle(&mut lock(runtime)),
            NodeRuntime::Ticking(runtime) => Some(ticks::step(runtime, &self.machine, elapsed)),
        };
        let mut pause = run_tasks(elapsed);
        // As on a thread of their own, jobs run outside `block_on`, which forbids blocking calls.
        let next_job = || lock(&self.machine.jobs).pop_front();
        for _ in 0..ROUNDS {
            let Some(job) = next_job() else { return pause };
            let handle = runtime.handle();
            let entered = handle.enter();
            let activity = || Activity::function(self.machine.env.id(), "spawn_blocking");
            self.machine.is_in_job.store(true, Relaxed);
            within(activity, job);
            self.machine.is_in_job.store(false, Relaxed);
            drop(entered);
            pause = run_tasks(Duration::ZERO);
        }
        Some(TICK)
    }
}

impl Drop for RuntimeDriver {
    fn drop(&mut self) {
        let runtime = self.runtime.take();
        self.machine.is_in_job.store(false, Relaxed);
        self.os.iter().for_each(NodeOs::forget_runtime);
        self.enter(|| {
            let jobs = std::mem::take(&mut *lock(&self.machine.jobs));
            drop(jobs);
            runtime.into_iter().for_each(NodeRuntime::shut_down);
        });
    }
}
