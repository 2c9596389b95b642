//! Executes single runs in worker processes, so that one that hangs or crashes costs only a worker.

use super::Job;
use super::pool::silence_limit;
use super::worker::{Task, TaskWatch, WorkerMessage, start_worker};
use crate::plan::Plan;
use crate::runner::RunSummary;
use labrpc::lock;
use sim_triage::worker_process::WorkerProcess;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

type IdleWorker = (WorkerProcess, Receiver<Option<WorkerMessage>>);

/// Has as many workers as threads have called it at once.
#[derive(Default)]
pub(crate) struct IsolatedRuns(Mutex<Vec<IdleWorker>>);

impl IsolatedRuns {
    /// `None` if the run hangs or crashes, or if no worker starts.
    pub(crate) fn run(&self, plan: &Plan, limit: Duration) -> Option<RunSummary> {
        let idle = lock(&self.0).pop();
        let (mut process, messages) = idle.or_else(start)?;
        let job = Job::of(plan);
        let plan = Some(plan.to_json());
        let watch = Some(TaskWatch { limit, width: 0, expects_crash: false });
        process.send(&Task { id: 0, job, plan, trace_file: None, watch }).ok()?;
        loop {
            let message = messages.recv_timeout(silence_limit(limit)).ok()??;
            if let WorkerMessage::Finished(_, summary) = message {
                lock(&self.0).push((process, messages));
                return Some(*summary);
            }
        }
    }
}

fn start() -> Option<IdleWorker> {
    let (sender, messages) = channel();
    Some((start_worker(move |message| sender.send(message).is_ok()).ok()?, messages))
}
