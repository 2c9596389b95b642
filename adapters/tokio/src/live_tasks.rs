//! Follows the tasks of a runtime in a recorded run, so that an inspection can list them.
//!
//! tokio lets nobody else poll a task, so it shows where it was spawned, but not where it waits.

use labrpc::inspection::{Blockage, Thread};
use labrpc::sim::{is_traced, show_threads};
use labrpc::{Env, SourceLine, Time, lock};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::runtime::Builder;
use tokio::task::Id;

/// Where each task was spawned, and when it last ran.
#[derive(Clone, Default)]
pub(crate) struct LiveTasks(Arc<Mutex<BTreeMap<Id, (SourceLine, Time)>>>);

impl LiveTasks {
    pub(crate) fn of(env: &Env, builder: &mut Builder) -> LiveTasks {
        let tasks = LiveTasks::default();
        if is_traced() {
            let polled = tasks.clone();
            let ended = tasks.clone();
            let env = env.clone();
            builder.on_before_task_poll(move |task| {
                lock(&polled.0).insert(task.id(), (task.spawned_at(), env.now()));
            });
            builder.on_task_terminate(move |task| _ = lock(&ended.0).remove(&task.id()));
        }
        tasks
    }

    /// Leaves out the tasks that this package or tokio has spawned.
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
        let is_ours = |file: &str| file.contains("tokio/src/") || file.contains("/tokio-1.");
        show_threads(
            lock(&self.0).values().filter(|it| !is_ours(it.0.file())).map(thread).collect(),
        );
    }
}
