//! Lab 4: runs the replicated state machine of a submission, on the Raft of this submission.
//!
//! The operations of a plan select the service: the counter of the tester, or the key/value service
//! of the submission. Part 4C has tests of both.

pub mod counter;
mod counter_scenarios;
mod ledger;
pub mod sizes;
pub mod store;
mod store_scenarios;

use crate::services::{ServiceRun, ServiceTests};
use crate::workload::{ERROR_JUSTIFIED, check_no_duplicates, ops_of};
use counter::{CounterOp, CounterRun, SNAPSHOT_DUE, SNAPSHOT_STATE};
use shardlab_labs::Submission;
use sim::plan::Plan;
use sim::scenario::{Scenario, Suite};
use sim::system::black_box::BlackBoxRun;
use std::sync::Arc;

/// The limit of the log in the tests of part 4C, in bytes.
const MAX_LOG_BYTES: u32 = 1_000;

/// The tests of lab 4.
pub const TESTS: &ServiceTests = &ServiceTests {
    scenarios,
    check_plan,
    begin,
    checks: &[
        &counter::SAME_ORDER,
        &counter::SUBMIT_RESULT,
        &counter::SUBMIT_RETURNS,
        &SNAPSHOT_STATE,
        &SNAPSHOT_DUE,
        &ERROR_JUSTIFIED,
        &store::SPEED,
    ],
};

/// The suite of one of the parts 4A to 4C.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    crate::submitted::suite(TESTS, part, submission)
}

fn scenarios(part: &str) -> Vec<&'static Scenario> {
    let prefix = part.to_lowercase();
    let all = counter_scenarios::SCENARIOS.iter().chain(store_scenarios::SCENARIOS);
    all.filter(|scenario| scenario.name.starts_with(&prefix)).collect()
}

fn runs_counter(part: &str, plan: &Plan) -> bool {
    part == "4A" || (part == "4C" && ops_of::<CounterOp>(plan).is_ok())
}

fn check_plan(part: &str, plan: &Plan) -> Result<(), String> {
    if plan.groups != 1 {
        return Err("lab 4 has one group: remove `groups`".into());
    }
    if part < "4C" && plan.knobs.snapshot_bytes.is_some() {
        return Err("snapshots begin in part 4C: remove `snapshot_bytes`".into());
    }
    if runs_counter(part, plan) {
        return counter::check_plan(plan);
    }
    check_no_duplicates(plan)?;
    store::check_plan(plan)
}

fn begin(run: ServiceRun) -> Arc<dyn BlackBoxRun> {
    match runs_counter(run.part, &run.plan) {
        true => Arc::new(CounterRun::new(run)),
        false => Arc::new(store::ReplicatedKvRun::new(run)),
    }
}
