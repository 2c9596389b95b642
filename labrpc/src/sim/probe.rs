//! Lets another thread see how far a run has come, and which code it executes.
//!
//! Code that never returns cannot report anything. So the run leaves these facts here beforehand.
//! They do not influence the run. The probe is also how code without an [`Env`] finds its run.

use super::inspection::{INSPECTED, Inspector};
use super::observe::Observer;
use super::output::PrintedLines;
use super::traffic::TrafficSamples;
use super::world::SharedWorld;
use crate::env::Env;
use crate::event::SourceLine;
use crate::id::NodeId;
use crate::message::Kind;
use crate::time::Time;
use spin::Mutex;
use std::cell::{Cell, RefCell};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};

// tidy: allow(pure): `println!` has no environment; each run has its own thread.
thread_local! {
    static CURRENT: RefCell<Option<Arc<RunProbe>>> = const { RefCell::new(None) };
    /// Whether the run keeps track of its activity. Reading this takes one instruction.
    pub(super) static IS_TRACED: Cell<bool> = const { Cell::new(false) };
}

/// The code that a run executes: a task, or a handler that a task has called.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Activity {
    /// Node 0 stands for the driver.
    pub node: NodeId,
    /// The function, if the code is not just a task.
    pub function: Option<&'static str>,
    /// The message that the code handles, and its sender.
    pub message: Option<(Kind, NodeId)>,
    /// Where the task was spawned, or the handler registered.
    pub source: Option<SourceLine>,
}

impl Activity {
    /// A task of a node. Its first task has no source.
    pub fn task(node: NodeId, source: Option<SourceLine>) -> Activity {
        Activity { node, function: None, message: None, source }
    }

    /// A call of a function of a node.
    pub fn function(node: NodeId, name: &'static str) -> Activity {
        Activity { function: Some(name), ..Activity::task(node, None) }
    }

    /// The same code, while it handles a message.
    pub fn handling(self, kind: Kind, from: NodeId) -> Activity {
        Activity { message: Some((kind, from)), ..self }
    }
}

/// Whether the run of this thread [traces its activity](super::SimHandle::trace_activity).
#[inline(always)]
pub fn is_traced() -> bool {
    IS_TRACED.get()
}

/// Calls `code`. If it hangs or prints, a recorded run attributes that to `activity`.
#[inline(always)]
pub fn within<T>(activity: impl FnOnce() -> Activity, code: impl FnOnce() -> T) -> T {
    if IS_TRACED.get() { traced(activity(), code) } else { code() }
}

#[inline(never)]
fn traced<T>(activity: Activity, code: impl FnOnce() -> T) -> T {
    let outer = with_current(|probe| probe.replace(Some(activity))).flatten();
    let result = code();
    with_current(|probe| probe.replace(outer));
    result
}

/// `None` if this thread executes no run.
#[inline(always)]
pub(super) fn with_current<T>(look: impl FnOnce(&RunProbe) -> T) -> Option<T> {
    CURRENT.try_with(|current| current.borrow().as_deref().map(look)).ok().flatten()
}

/// Adds the work of a program whose instructions are counted to the run's counters.
pub fn count_instructions(count: u64) {
    with_current(|probe| probe.instructions.fetch_add(count, Relaxed));
}

/// `None` in a task of the driver, and if this thread executes no run.
pub(crate) fn current_env() -> Option<Env> {
    with_current(|probe| {
        let (machine, boots) = (madsim::plugin::node(), probe.boots.lock());
        Some(boots[boots.binary_search_by_key(&machine, |boot| boot.0).ok()?].1.clone())
    })?
}

/// What another thread can see of one run.
#[derive(Default)]
pub struct RunProbe {
    pub(super) world: OnceLock<Weak<SharedWorld>>,
    pub(super) output: PrintedLines,
    pub(super) inspector: Inspector,
    /// Each boot, in the order of madsim's nodes.
    pub(super) boots: Mutex<Vec<(madsim::task::NodeId, Env)>>,
    pub(super) traffic: Mutex<TrafficSamples>,
    pub(super) instructions: AtomicU64,
    polls: AtomicU64,
    events: AtomicU64,
    is_running: AtomicBool,
    /// Whether `activity` has returned.
    pub(super) is_between_tasks: AtomicBool,
    activity: Mutex<Option<Activity>>,
}

impl RunProbe {
    /// Makes this the probe of the next run on this thread.
    pub fn attach(self: &Arc<Self>) {
        CURRENT.set(Some(self.clone()));
    }

    /// Whether the run has begun and not ended.
    pub fn is_running(&self) -> bool {
        self.is_running.load(Relaxed)
    }

    /// The number of polls of tasks that have begun.
    pub fn polls(&self) -> u64 {
        self.polls.load(Relaxed)
    }

    /// The number of events before the current poll of a task.
    pub fn events(&self) -> u64 {
        self.events.load(Relaxed)
    }

    /// The virtual time and the rate of the latest messages, for people.
    pub fn describe_traffic(&self) -> Option<String> {
        self.traffic.try_lock()?.describe()
    }

    /// `None` between tasks, and without [`trace_activity`](super::SimHandle::trace_activity).
    pub fn activity(&self) -> Option<Activity> {
        self.latest_activity().filter(|_| !self.is_between_tasks.load(Relaxed))
    }

    /// Like [`activity`](Self::activity). Between tasks, the one that was polled last.
    pub fn latest_activity(&self) -> Option<Activity> {
        *self.activity.try_lock()?
    }

    /// Whether the run is in the middle of an operation of the simulator.
    pub fn is_locked(&self) -> bool {
        let world = self.world.get().and_then(Weak::upgrade);
        self.activity.is_locked() || world.is_some_and(|world| world.is_locked())
    }

    /// Takes the observer from a run whose thread has stopped for good, with the virtual time.
    /// `None` if the run [is locked](Self::is_locked) or has ended.
    pub fn take_observer(&self) -> Option<(Box<dyn Observer>, Time)> {
        let shared = self.world.get()?.upgrade().filter(|shared| !shared.is_locked())?;
        self.output.end_poll(&shared);
        let mut world = shared.lock_without_time();
        Some((world.take_hook(), Time::from_nanos(world.now)))
    }

    #[inline(always)]
    pub(super) fn begin_poll(&self, events: u64) {
        self.polls.store(self.polls.load(Relaxed) + 1, Relaxed);
        self.events.store(events, Relaxed);
    }

    /// For the thread of the run, which waits for a reader.
    pub(super) fn node(&self) -> NodeId {
        self.activity.lock().map_or(NodeId(0), |activity| activity.node)
    }

    #[inline]
    pub(super) fn replace(&self, activity: Option<Activity>) -> Option<Activity> {
        let is_current = !self.is_between_tasks.load(Relaxed);
        self.is_between_tasks.store(false, Relaxed);
        std::mem::replace(&mut *self.activity.lock(), activity).filter(|_| is_current)
    }
}

/// The probe of this thread, for the duration of a run.
pub(super) struct ProbeInUse(pub Arc<RunProbe>);

impl ProbeInUse {
    pub fn begin() -> ProbeInUse {
        let probe = CURRENT.with_borrow_mut(|current| current.get_or_insert_default().clone());
        probe.is_running.store(true, Relaxed);
        ProbeInUse(probe)
    }
}

impl Drop for ProbeInUse {
    fn drop(&mut self) {
        self.0.is_running.store(false, Relaxed);
        self.0.boots.lock().clear();
        CURRENT.set(None);
        IS_TRACED.set(false);
        INSPECTED.set(None);
    }
}
