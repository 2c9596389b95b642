//! Steps a paused runtime each millisecond, because tokio does not tell when its next timer is due.
//!
//! This serves where [`os`](crate::os) cannot: on systems other than Linux, and for the adapters
//! of libraries.

use crate::machine::BootMachine;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::runtime::Runtime;

/// The resolution of tokio's timers.
pub(crate) const TICK: Duration = Duration::from_millis(1);
/// Tasks that are still busy after this many rounds continue at the next tick, so time passes.
pub(crate) const ROUNDS: u32 = 32;
/// Each tick is an event of the run, and most would be those of clients between two operations.
const RESTING_TICK: Duration = Duration::from_millis(50);

fn has_ready_tasks(runtime: &Runtime) -> bool {
    let queues = runtime.metrics();
    queues.global_queue_depth() + queues.worker_local_queue_depth(0) > 0
}

/// Returns the time until the next tick.
pub(crate) fn step(runtime: &Runtime, machine: &BootMachine, elapsed: Duration) -> Duration {
    // This future only yields. If it waited, tokio would skip to its next timer.
    runtime.block_on(async {
        tokio::time::advance(elapsed).await;
        for _ in 0..ROUNDS {
            if !has_ready_tasks(runtime) {
                break;
            }
            tokio::task::yield_now().await;
        }
    });
    if machine.is_resting.load(Relaxed) { RESTING_TICK } else { TICK }
}
