//! Lab 1: the course's tests of MapReduce, with the student's package `mr`.
//!
//! The `programs` use Go's own `net/rpc` on a simulated Unix socket, and share a simulated disk.
//! `years` has what the tests of each year require.

mod programs;

use crate::lessons::Advice;
use crate::program::GoPart;
use programs::GoPrograms;
use sim::oracle::CheckInfo;
use sim::plan::{Action, Plan, Step};
use sim::system::black_box::{BlackBox, BlackBoxRun, Referee};
use sim_streams::requests;
use std::sync::Arc;
use tester::{JOB_CHECKS, begin_job, check_job_plan};

pub(crate) const ADVICE: &[Advice] = &[
    (
        &["panic"],
        "",
        "1",
        "Start at the first line of the stack in your own files, or at the last line of the log. The \
         mistake can also be in a caller, or in another process.",
    ),
    (
        &["panic"],
        "S1 *o such file",
        "1",
        "Since 2026, the coordinator runs one directory above the workers. It can neither open an \
         input nor rename a worker's file by the name that the workers use.",
    ),
    (
        &["data-race"],
        "",
        "1",
        "Both lines must hold the same lock. Each call runs in a goroutine of its own, and so do \
         `Done` and your timers. To see the other failures first, add `--disable data-race`.",
    ),
];

pub(crate) struct GoJob(pub(crate) GoPart);

/// Only the segments with a call or a reply are of interest.
pub(crate) fn is_detail(message: &str) -> bool {
    requests::is_detail(message)
        || ["data, CONNECT", "data, 200"].iter().any(|it| message.starts_with(it))
}

impl BlackBox for GoJob {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        check_job_plan(plan)
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let programs = GoPrograms::new(self.0, plan.bug.clone(), referee.clone());
        begin_job(&plan, referee, Arc::new(programs))
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        JOB_CHECKS.into()
    }

    /// A call in Go begins with a segment of a stream.
    fn adapt_plan(&self, plan: &mut Plan) {
        use labrpc::sim::Effect::{Call, Send};
        let steps = plan.script.iter_mut().filter_map(|step| match step {
            Step::Do(action) => Some(action),
            _ => None,
        });
        for action in steps.chain(plan.faults.iter_mut().map(|it| &mut it.action)) {
            if let Action::CrashAt { effect: effect @ Call, on, .. } = action {
                *effect = Send;
                *on = "connect".into();
            }
        }
    }
}
