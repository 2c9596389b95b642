//! Follows the tasks of a runtime in a recorded run, so that an inspection can list them.
//!
//! tokio lets nobody else poll a task, so it shows where it was spawned, but not where it waits.

use crate::os::GuestClocks;
use crate::stacks::is_foreign;
use labrpc::inspection::{Blockage, Thread};
use labrpc::sim::show_threads;
use labrpc::{Env, SourceLine, Time, lock};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use tokio::runtime::Builder;
use tokio::task::Id;

/// Where each task was spawned, and when it last ran.
#[derive(Clone, Default)]
pub(crate) struct LiveTasks(Arc<Mutex<BTreeMap<Id, (SourceLine, Time)>>>);

impl LiveTasks {
    /// The hooks read no clock, because each reading would change the run.
    pub(crate) fn follow(&self, builder: &mut Builder, clocks: Arc<GuestClocks>) {
        let polled = self.clone();
        let ended = self.clone();
        builder.on_before_task_poll(move |task| {
            let now = Time::from_nanos(clocks.monotonic.load(Relaxed));
            lock(&polled.0).insert(task.id(), (task.spawned_at(), now));
        });
        builder.on_task_terminate(move |task| _ = lock(&ended.0).remove(&task.id()));
    }

    /// Leaves out the tasks that a library has spawned.
    pub(crate) fn show(&self, env: &Env) {
        let thread = |(origin, last_poll): &(SourceLine, Time)| Thread {
            node: env.id(),
            noun: "task",
            number: None,
            blockage: Blockage::Thread,
            activity: "waits".into(),
            stack: Vec::new(),
            origin: Some(format!("{}:{}", origin.file(), origin.line())),
            idle: Some(env.now().since(*last_poll)),
            wanted_lock: None,
            holder: None,
            held_lock: None,
        };
        let tasks = lock(&self.0);
        show_threads(tasks.values().filter(|it| !is_foreign(it.0.file())).map(thread).collect());
    }
}
