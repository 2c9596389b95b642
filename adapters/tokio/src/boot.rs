//! A runtime of tokio for the adapter of a library, which one task of the simulator steps.
//!
//! The runtime is paused, and is stepped each millisecond, because tokio does not tell when its
//! next timer is due.

use crate::logs;
use futures::FutureExt;
use futures::task::AtomicWaker;
use labrpc::Env;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Once};
use std::task::{Poll, ready};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, RngSeed, Runtime, UnhandledPanic};
use tokio::task::JoinHandle;

/// The resolution of tokio's timers.
const TICK: Duration = Duration::from_millis(1);
/// Tasks that are still busy after this many rounds continue at the next tick, so time passes.
const ROUNDS: u32 = 32;

/// A runtime of tokio that lasts as long as one boot of a simulated node.
///
/// Its clock is that of the node, `select!` follows the seed, and a panic in any task fails the
/// run. Its tasks may wait for the futures of `Env`, and continue within a millisecond. They have
/// no sockets, files or threads. A clone refers to the same runtime.
#[derive(Clone)]
pub struct BootRuntime {
    handle: Handle,
    driver: Arc<AtomicWaker>,
}

impl BootRuntime {
    /// Call this once in each boot.
    pub fn start(env: &Env) -> BootRuntime {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&env.rng("tokio").below(u64::MAX).to_le_bytes()))
            .unhandled_panic(UnhandledPanic::ShutdownRuntime)
            // tokio asks for the name just before it starts a thread.
            .thread_name_fn(|| panic!("a `BootRuntime` has no threads; use a `TokioService`"))
            .build()
            .expect("this runtime needs nothing from the system");
        let boot = BootRuntime { handle: runtime.handle().clone(), driver: Arc::default() };
        env.spawn(SteppedRuntime(Some(runtime)).run(env.clone(), boot.driver.clone()));
        boot
    }

    /// Like `tokio::spawn`, from outside the runtime. Any task of the node may await the result.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.driver.wake();
        self.handle.spawn(task)
    }
}

/// `None` only while it is dropped.
struct SteppedRuntime(Option<Runtime>);

impl SteppedRuntime {
    fn run(self, env: Env, driver: Arc<AtomicWaker>) -> impl Future<Output = ()> {
        let start = env.now();
        let mut last = start;
        let mut timer = env.sleep_until(start);
        poll_fn(move |context| {
            loop {
                // A step of the runtime would not show where its tasks wait.
                if labrpc::sim::is_inspected() {
                    return Poll::Pending;
                }
                let now = env.now();
                let elapsed = now.since(std::mem::replace(&mut last, now));
                driver.register(context.waker());
                with_panic_of_task(|| logs::in_trace(|| self.step(elapsed)));
                let whole = Duration::from_millis(now.since(start).as_millis() as u64);
                timer.reset(start + whole + TICK);
                ready!(timer.poll_unpin(context));
            }
        })
    }

    fn step(&self, elapsed: Duration) {
        let runtime = self.0.as_ref().expect("only the drop takes it");
        let queues = runtime.metrics();
        // This future only yields. If it waited, tokio would skip to its next timer.
        runtime.block_on(async {
            tokio::time::advance(elapsed).await;
            for _ in 0..ROUNDS {
                if queues.global_queue_depth() + queues.worker_local_queue_depth(0) == 0 {
                    break;
                }
                tokio::task::yield_now().await;
            }
        });
    }
}

impl Drop for SteppedRuntime {
    /// A plain drop would wait for threads, which tokio forbids inside another runtime.
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

tokio::task_local! {
    static LAST_PANIC: Cell<Option<String>>;
}

/// tokio keeps the message of a task's panic for its `JoinHandle`, and raises a panic of its own.
/// This raises the task's instead.
fn with_panic_of_task(step: impl FnOnce()) {
    // tidy: allow(pure): a process has one panic hook; what it records belongs to one step.
    static INSTALL: Once = Once::new();
    // A run has begun, so the previous hook is that of the simulator, which notes the place.
    INSTALL.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let file = info.location().map_or("", |it| it.file());
            let is_tokios = file.contains("runtime/scheduler/current_thread");
            let message = info.payload_as_str().map(String::from);
            let note = |last: &Cell<_>| _ = (!is_tokios).then(|| last.set(message));
            if LAST_PANIC.try_with(note).is_err() || !is_tokios {
                previous(info);
            }
        }));
    });
    LAST_PANIC.sync_scope(Cell::new(None), || {
        if let Err(payload) = panic::catch_unwind(AssertUnwindSafe(step)) {
            panic::resume_unwind(LAST_PANIC.with(Cell::take).map_or(payload, |it| Box::new(it)));
        }
    });
}
