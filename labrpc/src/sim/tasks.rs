//! Follows madsim's queue of ready tasks, which madsim does not show.
//!
//! Each task of a run gets a waker that counts it before it calls madsim's. So the world knows at
//! the end of a poll whether madsim will be idle: see [`super::madsim_timer`]. Only one thread uses
//! the atomics here, so a load and a store suffice for a change.

use super::panic_guard::end_run_on_panic;
use super::probe::{Activity, IS_TRACED, within};
use super::world::SharedWorld;
use futures::future::BoxFuture;
use madsim::runtime::NodeHandle;
use madsim::task::NodeId as MachineId;
use spin::Mutex;
use std::future::poll_fn;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};

/// What is known about madsim's queue.
#[derive(Default)]
pub(crate) struct ReadyTasks {
    count: AtomicU32,
    /// Whether the queue may contain killed or paused tasks, which madsim removes without a poll.
    is_unknown: AtomicBool,
    paused: Mutex<Vec<MachineId>>,
    has_paused: AtomicBool,
    /// Whether wakers go to `held`. madsim queues a task that is woken during its own poll only
    /// after that poll, and tasks that are woken later must not overtake it.
    is_holding: AtomicBool,
    held: Mutex<Vec<Waker>>,
}

impl ReadyTasks {
    /// The length of the queue, if madsim will poll all tasks in it.
    pub fn count(&self) -> Option<u32> {
        (!self.is_unknown.load(Relaxed)).then(|| self.count.load(Relaxed))
    }

    /// madsim has found its queue empty.
    pub fn reset(&self) {
        self.count.store(0, Relaxed);
        self.is_unknown.store(false, Relaxed);
    }

    /// A machine is paused, or else resumed or killed.
    pub fn machine_changed(&self, machine: MachineId, is_paused: bool) {
        let mut paused = self.paused.lock();
        paused.retain(|other| *other != machine);
        paused.extend(is_paused.then_some(machine));
        self.has_paused.store(!paused.is_empty(), Relaxed);
        self.is_unknown.store(true, Relaxed);
    }

    /// Ends the holding of wakers. Returns whether any is held; waking `self` wakes these.
    pub fn stop_holding(&self) -> bool {
        let was_holding = self.is_holding.load(Relaxed);
        self.is_holding.store(false, Relaxed);
        was_holding && !self.held.lock().is_empty()
    }

    fn add(&self, change: i32) {
        self.count.store(self.count.load(Relaxed).wrapping_add_signed(change), Relaxed);
    }

    #[inline(always)]
    fn add_task_of(&self, machine: Option<MachineId>) {
        self.add(1);
        if self.has_paused.load(Relaxed)
            && machine.is_some_and(|it| self.paused.lock().contains(&it))
        {
            self.is_unknown.store(true, Relaxed);
        }
    }

    #[cold]
    fn hold(&self, waker: &Waker) {
        self.held.lock().push(waker.clone());
    }
}

impl Wake for ReadyTasks {
    fn wake(self: Arc<Self>) {
        self.held.lock().drain(..).for_each(Waker::wake);
    }
}

struct TaskWaker {
    ready: Arc<ReadyTasks>,
    /// `None` for the main task.
    machine: Option<MachineId>,
    of_madsim: OnceLock<Waker>,
    /// Also true once the task has ended, so that nothing wakes it.
    is_woken: AtomicBool,
    /// Whether the world runs events at the end of this task's poll.
    is_ending_poll: AtomicBool,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    #[inline(always)]
    fn wake_by_ref(self: &Arc<Self>) {
        let Some(waker) = self.of_madsim.get().filter(|_| !self.is_woken.load(Relaxed)) else {
            return;
        };
        let ready = &*self.ready;
        self.is_woken.store(true, Relaxed);
        ready.add_task_of(self.machine);
        if ready.is_holding.load(Relaxed) {
            return ready.hold(waker);
        }
        ready.is_holding.store(self.is_ending_poll.load(Relaxed), Relaxed);
        waker.wake_by_ref();
    }
}

/// Tells the world when each poll of a task begins and ends.
pub(crate) struct CountedTask {
    shared: Arc<SharedWorld>,
    state: Arc<TaskWaker>,
    waker: Waker,
    activity: Option<Activity>,
}

impl CountedTask {
    /// A task that is ready for its first poll. The main task has no machine.
    pub fn new(
        shared: Arc<SharedWorld>,
        machine: Option<MachineId>,
        activity: Option<Activity>,
    ) -> CountedTask {
        shared.ready.add_task_of(machine);
        let state = Arc::new(TaskWaker {
            ready: shared.ready.clone(),
            machine,
            of_madsim: OnceLock::new(),
            is_woken: AtomicBool::new(true),
            is_ending_poll: AtomicBool::new(false),
        });
        CountedTask { shared, waker: state.clone().into(), state, activity }
    }

    #[inline(always)]
    pub fn poll<T>(
        &self,
        context: &Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let (shared, state) = (&*self.shared, &*self.state);
        state.of_madsim.get_or_init(|| context.waker().clone());
        shared.begin_poll();
        state.is_woken.store(false, Relaxed);
        shared.ready.add(-1);
        let probe = &*shared.probe;
        if IS_TRACED.get() {
            probe.replace(self.activity);
        }
        let outcome = poll(&mut Context::from_waker(&self.waker));
        probe.output.end_poll(shared);
        probe.is_between_tasks.store(true, Relaxed);
        if outcome.is_ready() {
            // The main task continues, to end the run. madsim forgets any other, even if woken.
            let was_woken = state.is_woken.swap(true, Relaxed);
            shared.ready.add(i32::from(state.machine.is_none()) - i32::from(was_woken));
        }
        state.is_ending_poll.store(true, Relaxed);
        shared.end_poll();
        state.is_ending_poll.store(false, Relaxed);
        outcome
    }
}

impl Drop for CountedTask {
    fn drop(&mut self) {
        self.state.is_woken.store(true, Relaxed);
    }
}

/// A task with its code. A crash drops the code outside any poll.
struct SpawnedTask {
    counted: CountedTask,
    code: Option<BoxFuture<'static, ()>>,
}

impl Drop for SpawnedTask {
    fn drop(&mut self) {
        // The destructors of the code must not wake its own task.
        self.counted.state.is_woken.store(true, Relaxed);
        if let (Some(code), Some(task)) = (self.code.take(), self.counted.activity) {
            within(|| Activity::function(task.node, "drop"), || drop(code));
        }
    }
}

/// Spawns a task. No other way may be used, or time could advance while the task is ready.
/// A task without an activity belongs to the simulator: see [`end_run_on_panic`].
pub(crate) fn spawn(
    shared: &Arc<SharedWorld>,
    machine: &NodeHandle,
    activity: Option<Activity>,
    task: BoxFuture<'static, ()>,
) {
    let counted = CountedTask::new(shared.clone(), Some(machine.id()), activity);
    let (mut spawned, node) =
        (SpawnedTask { counted, code: Some(task) }, activity.map(|it| it.node));
    drop(machine.spawn(poll_fn(move |context| {
        let SpawnedTask { counted, code: task } = &mut spawned;
        counted.poll(context, |context| {
            let poll = || task.as_mut().map_or(Poll::Ready(()), |task| task.as_mut().poll(context));
            // The drop can wake other tasks, so it belongs to the poll.
            end_run_on_panic(&counted.shared, node, poll).map(|()| *task = None)
        })
    })));
}
