//! A paused runtime of tokio, which one task of the simulator steps. Knows nothing of services.

use crate::machine::{BootMachine, MACHINE};
use crate::panics;
use futures::FutureExt;
use labrpc::Env;
use sim::prelude::Referee;
use sim_streams::internal::StreamHost;
use std::cell::Cell;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Poll, ready};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, RngSeed, Runtime, UnhandledPanic};
use tokio::task::JoinHandle;

/// The resolution of tokio's timers. tokio does not tell when the next one is due.
const TICK: Duration = Duration::from_millis(1);
/// Each tick is an event of the run, and most would be those of clients between two operations.
const RESTING_TICK: Duration = Duration::from_millis(50);
/// Tasks that are still busy after this many rounds continue at the next tick, so time passes.
const ROUNDS: u32 = 32;

/// A runtime of tokio that lasts as long as one boot of a simulated node.
///
/// Its clock is that of the node, `select!` follows the seed, and a panic in any task fails the
/// run. Its tasks may use [`fs`](crate::fs). They may also wait for the futures of `Env`, and
/// continue within a millisecond. A clone refers to the same runtime.
#[derive(Clone)]
pub struct BootRuntime {
    handle: Handle,
    machine: Arc<BootMachine>,
}

impl BootRuntime {
    /// Call this once in each boot.
    pub fn start(env: &Env) -> BootRuntime {
        BootRuntime::with_network(env, None, None)
    }

    pub(crate) fn with_network(
        env: &Env,
        network: Option<(StreamHost, u32)>,
        referee: Option<Arc<dyn Referee>>,
    ) -> BootRuntime {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&env.rng("tokio").below(u64::MAX).to_le_bytes()))
            .unhandled_panic(UnhandledPanic::ShutdownRuntime)
            // tokio asks for the name just before it starts a thread.
            .thread_name_fn(|| {
                panic!(
                    "`spawn_blocking`, `tokio::fs` and host lookups need a real thread; use \
                     `tokio::spawn`, `sim_tokio::fs` or `sim_tokio::net`"
                )
            })
            .build()
            .expect("a runtime without I/O needs no resources");
        let (handle, (driver, is_resting, open_files)) =
            (runtime.handle().clone(), Default::default());
        let machine =
            Arc::new(BootMachine { env: env.clone(), network, driver, is_resting, open_files });
        env.spawn(
            RuntimeDriver {
                runtime: Some(runtime),
                machine: machine.clone(),
                referee,
                has_panicked: Cell::new(false),
            }
            .run(),
        );
        BootRuntime { handle, machine }
    }

    pub(crate) fn set_resting(&self, is_resting: bool) {
        self.machine.is_resting.store(is_resting, Relaxed);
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

struct RuntimeDriver {
    /// `None` only during the drop.
    runtime: Option<Runtime>,
    /// Decides whether a fault of the disk excuses a panic.
    referee: Option<Arc<dyn Referee>>,
    has_panicked: Cell<bool>,
    machine: Arc<BootMachine>,
}

impl RuntimeDriver {
    fn run(self) -> impl Future<Output = ()> {
        let start = self.machine.env.now();
        let (mut last, mut tick) = (start, self.machine.env.sleep_until(start));
        poll_fn(move |context| {
            loop {
                // An excused panic leaves a runtime that must not be used again.
                if self.has_panicked.get() {
                    return Poll::Ready(());
                }
                self.machine.driver.register(context.waker());
                let now = self.machine.env.now();
                self.step(now.since(std::mem::replace(&mut last, now)));
                let whole = Duration::from_millis(now.since(start).as_millis() as u64);
                let pause = if self.machine.is_resting.load(Relaxed) { RESTING_TICK } else { TICK };
                tick.reset(start + whole + pause);
                ready!(tick.poll_unpin(context));
            }
        })
    }

    /// The future in `block_on` only yields. If it waited, tokio would skip to its next timer.
    fn step(&self, elapsed: Duration) {
        let Some(runtime) = &self.runtime else { return };
        let queues = runtime.metrics();
        let until_idle = async {
            tokio::time::advance(elapsed).await;
            for _ in 0..ROUNDS {
                if queues.global_queue_depth() + queues.worker_local_queue_depth(0) == 0 {
                    break;
                }
                tokio::task::yield_now().await;
            }
        };
        let is_excused = |message: &str| {
            self.has_panicked.set(true);
            self.referee.as_ref().is_some_and(|it| it.excuses_exit(&self.machine.env, message))
        };
        MACHINE.sync_scope(self.machine.clone(), || {
            panics::forwarded(|| runtime.block_on(until_idle), is_excused);
        });
    }
}

impl Drop for RuntimeDriver {
    /// A plain drop would wait for threads, which tokio forbids inside another runtime.
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
