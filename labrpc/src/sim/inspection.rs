//! Examines the nodes of a run that has stopped, if its observer asks for that.
//!
//! Each task is polled once more. The world has ended, so this has no effect on the run. A future
//! that cannot continue says what it waits for, and a backtrace says where. Code with threads or
//! state of its own [notices the poll](is_inspected), and shows them.

use super::disk::{DiskVersion, DiskView, SimDisk};
use super::limits::Ending;
use super::node::NodeState;
use super::probe::{Activity, with_current};
use super::task_stacks::{self, Wait};
use super::tasks::probed;
use super::world::{BootId, SharedWorld, World};
use crate::env::Env;
use crate::event::SourceLine;
use crate::id::NodeId;
use crate::inspection::{Blockage, Field, StateMark, Thread};
use futures::future::BoxFuture;
use spin::Mutex;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

// tidy: allow(pure): each run has its own thread, and reading this takes one instruction.
thread_local! {
    /// Set from the end of the run until its tasks have been inspected.
    pub(super) static INSPECTED: Cell<Option<InspectedThreads>> = const { Cell::new(None) };
}

/// Which threads an inspection lists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InspectedThreads {
    /// The tasks of the nodes.
    Tasks,
    /// Only [those that the nodes show](show_threads), because the tasks are an adapter's.
    Shown,
}

/// The nodes at the end of a run. A node that is down has only its disk.
#[derive(Default)]
pub struct Inspection {
    /// Each is where it next waits.
    pub threads: Vec<Thread>,
    /// In the order in which they were shown.
    pub fields: Vec<Field>,
    /// For each node: a disk with what it reads, and one with what is durable.
    disks: Vec<[SimDisk; 2]>,
}

impl Inspection {
    /// The files of a node. They are empty if it uses the disk of another one.
    pub fn disk(&self, node: NodeId, version: DiskVersion) -> Option<DiskView<'_>> {
        let [current, durable] = self.disks.get(node.slot())?;
        Some(if version == DiskVersion::Current { current } else { durable }.view(version))
    }
}

/// What a run keeps for its inspection, if it [traces its activity](super::SimHandle).
#[derive(Default)]
pub(super) struct Inspector {
    spawned: AtomicU64,
    /// By the order of their starts. Holding a waker instead would change when madsim drops a task.
    tasks: Mutex<BTreeMap<u64, Arc<LiveTask>>>,
    /// Those of the task that is being inspected.
    waits: Mutex<Option<Vec<Wait>>>,
    found: Mutex<Inspection>,
    is_at_mark: AtomicBool,
}

struct LiveTask {
    boot_id: BootId,
    activity: Activity,
    last_poll: AtomicU64,
    /// `None` once it has completed.
    code: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl LiveTask {
    fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        let code = &mut *self.code.lock();
        // A panic must not leave the future behind for another poll.
        let Some(mut running) = code.take() else { return Poll::Ready(()) };
        let outcome = running.as_mut().poll(context);
        *code = outcome.is_pending().then_some(running);
        outcome
    }
}

/// The executor's share of a task.
struct RegisteredTask {
    shared: Arc<SharedWorld>,
    number: u64,
    task: Arc<LiveTask>,
}

impl Future for RegisteredTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if is_inspected() {
            return Poll::Pending;
        }
        self.task.last_poll.store(self.shared.lock_without_time().now, Relaxed);
        self.task.poll(context)
    }
}

impl Drop for RegisteredTask {
    fn drop(&mut self) {
        if !is_inspected() {
            self.shared.probe.inspector.tasks.lock().remove(&self.number);
        }
    }
}

/// Returns a task that does the same as `code`, and that an inspection can find.
pub(super) fn registered(
    shared: &Arc<SharedWorld>,
    (boot_id, activity): (BootId, Activity),
    code: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    let inspector = &shared.probe.inspector;
    let last_poll = shared.lock_without_time().now.into();
    let task = Arc::new(LiveTask { boot_id, activity, last_poll, code: Mutex::new(Some(code)) });
    let number = inspector.spawned.fetch_add(1, Relaxed);
    inspector.tasks.lock().insert(number, task.clone());
    Box::pin(RegisteredTask { shared: shared.clone(), number, task })
}

/// Whether the run of this thread has ended, and waits for its nodes to show themselves.
#[inline(always)]
pub fn is_inspected() -> bool {
    INSPECTED.get().is_some()
}

/// Whether a fault has paused the process of this simulated node.
pub fn is_paused(env: &Env) -> bool {
    let slot = env.sim_boot_id().node.slot();
    let shared = with_current(|probe| probe.world.get()?.upgrade()).flatten();
    shared.is_some_and(|it| it.lock_without_time().nodes[slot].state == NodeState::Paused)
}

/// Adds threads that are no tasks to the inspection.
pub fn show_threads(threads: Vec<Thread>) {
    with_current(|probe| probe.inspector.found.lock().threads.extend(threads));
}

/// Adds a field to the inspection, in place of an earlier value. If the run has stopped at a
/// [mark](mark_state), the first value stays, because the node may go on to further entries.
pub fn show_field(field: Field) {
    with_current(|probe| {
        let fields = &mut probe.inspector.found.lock().fields;
        match fields.iter_mut().find(|it| (it.node, &it.name) == (field.node, &field.name)) {
            None => fields.push(field),
            Some(_) if probe.inspector.is_at_mark.load(Relaxed) => {}
            Some(old) => *old = field,
        }
    });
}

/// See [`Env::locate`].
pub(crate) fn locate(env: &Env, source: SourceLine) {
    if let Some(shared) = with_current(|probe| probe.world.get()?.upgrade()).flatten() {
        let mut world = shared.lock_without_time();
        if world.is_running(env.sim_boot_id()) {
            world.source = Some(source);
        }
    }
}

/// Passes a mark to the observer, and returns whether that has ended the run.
pub(crate) fn mark_state(mark: StateMark) -> bool {
    let Some(shared) = with_current(|probe| probe.world.get()?.upgrade()).flatten() else {
        return false;
    };
    let mut world = shared.lock_without_time();
    // A node that has crashed may go on until it waits.
    if world.ended.is_some() || world.nodes[mark.node.slot()].state == NodeState::Down {
        return false;
    }
    let event = world.counters.events;
    let stops = world.hook_mut().stops_at_mark(event, mark);
    if stops {
        shared.probe.inspector.is_at_mark.store(true, Relaxed);
        world.end(Ending::Observer);
    }
    stops
}

/// A future cannot continue. If its task is being inspected, notes what it waits for.
#[cold]
pub(super) fn waits_for<T>(blockage: Blockage, what: impl FnOnce() -> String) -> Poll<T> {
    with_current(|probe| {
        if let Some(waits) = &mut *probe.inspector.waits.lock() {
            waits.push(Wait::here(blockage, what()));
        }
    });
    Poll::Pending
}

/// The run ends now. A blocking job can still use its disk, so this keeps copies of the files.
pub(super) fn begin(world: &World, threads: InspectedThreads) {
    INSPECTED.set(Some(threads));
    let versions = [DiskVersion::Current, DiskVersion::Durable];
    let disks = world.nodes.iter().map(|node| versions.map(|it| node.disk.view(it).copy()));
    with_current(|probe| probe.inspector.found.lock().disks = disks.collect());
}

/// Whether the run has ended in the middle of a step that this boot may complete. Errors from its
/// disk would lead it into a state that the run never has.
pub(super) fn completes_step(world: &World, boot_id: BootId) -> bool {
    is_inspected() && is_up(world, boot_id)
}

/// Takes the place of a disk operation that never completes, because its boot or its run has ended.
pub(super) async fn endless_disk_wait<T>() -> T {
    std::future::poll_fn(|_| waits_for(Blockage::Outside, || "the disk".into())).await
}

/// Call this after the end of the run. Unless the observer has asked for an inspection, there is
/// at most the stack of a panic.
pub(super) fn inspect(shared: &SharedWorld) -> Option<Inspection> {
    let inspector = &shared.probe.inspector;
    if !is_inspected() {
        return Some(std::mem::take(&mut *inspector.found.lock()))
            .filter(|it| !it.threads.is_empty());
    }
    let tasks = std::mem::take(&mut *inspector.tasks.lock());
    for task in tasks.values().filter(|it| is_up(&shared.lock_without_time(), it.boot_id)) {
        let now = shared.lock_without_time().now;
        let idle = Duration::from_nanos(now.saturating_sub(task.last_poll.load(Relaxed)));
        _ = probed(shared, Some(task.activity), || {
            inspect_future(task.activity, Some(idle), &mut |context| task.poll(context));
            Poll::Ready(())
        });
    }
    INSPECTED.set(None);
    drop(tasks);
    let mut found = std::mem::take(&mut *inspector.found.lock());
    let world = shared.lock_without_time();
    // A crash can end the run in the middle of a step of its node.
    found.threads.retain(|it| world.nodes[it.node.slot()].state != NodeState::Down);
    found.fields.retain(|it| world.nodes[it.node.slot()].state != NodeState::Down);
    Some(found)
}

/// Polls a future of a run that [is inspected](is_inspected), and lists it as a thread. A task that
/// runs many futures side by side calls this for each of them.
pub fn inspect_future(
    activity: Activity,
    idle: Option<Duration>,
    poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>,
) {
    let swap = |waits| with_current(|it| std::mem::replace(&mut *it.inspector.waits.lock(), waits));
    let outer = swap((INSPECTED.get() == Some(InspectedThreads::Tasks)).then(Vec::new));
    let outcome = catch_unwind(AssertUnwindSafe(|| task_stacks::poll_once(poll)));
    let waits = swap(outer.flatten()).flatten().filter(|_| outcome.is_ok_and(|it| it.is_pending()));
    show_threads(Vec::from_iter(task_stacks::thread(activity, idle, waits.unwrap_or_default())));
}

fn is_up(world: &World, BootId { node, boot }: BootId) -> bool {
    let node = &world.nodes[node.slot()];
    node.boot == boot && node.state != NodeState::Down
}
