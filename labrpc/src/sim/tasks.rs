//! Spawns the tasks of a run, and tells the run's probe about each of their polls.

use super::inspection::registered;
use super::panic_guard::end_run_on_panic;
use super::probe::{Activity, IS_TRACED, within};
use super::world::{BootId, SharedWorld};
use crate::event::SourceLine;
use futures::future::BoxFuture;
use madsim::runtime::NodeHandle;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

/// Makes one poll of a task visible to the probe, and ends the line that the task has printed.
#[inline]
pub(crate) fn probed<T>(
    shared: &SharedWorld,
    activity: Option<Activity>,
    poll: impl FnOnce() -> Poll<T>,
) -> Poll<T> {
    let probe = &*shared.probe;
    let outcome = shared.during_poll(|| {
        if IS_TRACED.get() {
            probe.replace(activity);
        }
        poll()
    });
    probe.output.end_poll(shared);
    probe.is_between_tasks.store(true, Relaxed);
    outcome
}

/// A task with its code. A crash drops the code outside any poll.
struct SpawnedTask {
    shared: Arc<SharedWorld>,
    activity: Option<Activity>,
    code: Option<BoxFuture<'static, ()>>,
}

impl SpawnedTask {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let SpawnedTask { shared, activity, code } = self;
        probed(shared, *activity, || {
            let poll = || code.as_mut().map_or(Poll::Ready(()), |code| code.as_mut().poll(context));
            // The drop can print or hang, so it belongs to the poll.
            end_run_on_panic(shared, activity.map(|it| it.node), poll).map(|()| *code = None)
        })
    }
}

impl Drop for SpawnedTask {
    fn drop(&mut self) {
        if let (Some(code), Some(task)) = (self.code.take(), self.activity) {
            within(|| Activity::function(task.node, "drop"), || drop(code));
        }
    }
}

/// Spawns a task that ends with its boot.
pub(crate) fn spawn_in_boot(
    shared: &Arc<SharedWorld>,
    machine: &NodeHandle,
    (boot_id, source): (BootId, Option<SourceLine>),
    code: BoxFuture<'static, ()>,
) {
    let activity = Activity::task(boot_id.node, source);
    let code = if IS_TRACED.get() { registered(shared, (boot_id, activity), code) } else { code };
    spawn(shared, machine, Some(activity), code);
}

/// Spawns a task. A task without an activity belongs to the simulator: see [`end_run_on_panic`].
pub(crate) fn spawn(
    shared: &Arc<SharedWorld>,
    machine: &NodeHandle,
    activity: Option<Activity>,
    code: BoxFuture<'static, ()>,
) {
    let mut task = SpawnedTask { shared: shared.clone(), activity, code: Some(code) };
    drop(machine.spawn(poll_fn(move |context| task.poll(context))));
}
