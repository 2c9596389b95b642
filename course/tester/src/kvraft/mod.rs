//! Lab 4: runs the replicated state machine of a submission, on the Raft of this submission.
//!
//! The operations of a plan select the service: the counter of the tester, or the key/value service
//! of the submission. Part 4C has tests of both.

mod counter;
mod counter_scenarios;
mod ledger;
pub mod sizes;
mod store;
mod store_scenarios;

use crate::common::{PartUnderTest, decode_raft, raft_kinds};
use crate::workload::{ERROR_JUSTIFIED, check_no_duplicates, ops_of};
use counter::{CounterOp, CounterRun};
use labrpc::{Direction, Kind};
use shardlab_labs::Submission;
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::Suite;
use sim::system::black_box::{BlackBox, BlackBoxRun, BlackBoxUnderTest, Referee};
use sim::system::{BugInfo, MessageClass, MessageSummary};
use std::sync::Arc;

/// The limit of the log in the tests of part 4C, in bytes.
const MAX_LOG_BYTES: u32 = 1_000;

/// The suite of one of the parts 4A to 4C.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    let system = ReplicatedLab(PartUnderTest { part, submission });
    let prefix = part.to_lowercase();
    let all = counter_scenarios::SCENARIOS.iter().chain(store_scenarios::SCENARIOS);
    let of_part = all.filter(|scenario| scenario.name.starts_with(&prefix));
    Suite::of(Arc::new(BlackBoxUnderTest(system)), of_part)
}

struct ReplicatedLab(PartUnderTest);

impl ReplicatedLab {
    fn runs_counter(&self, plan: &Plan) -> bool {
        self.0.part == "4A" || (self.0.part == "4C" && ops_of::<CounterOp>(plan).is_ok())
    }
}

impl BlackBox for ReplicatedLab {
    fn name(&self) -> &'static str {
        self.0.part
    }

    fn survives_fork(&self) -> bool {
        true
    }

    fn has_short_steps(&self) -> bool {
        true
    }

    fn wording(&self) -> Option<&dyn sim::system::Wording> {
        Some(&self.0)
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        if plan.groups != 1 {
            return Err("lab 4 has one group: remove `groups`".into());
        }
        if self.0.part < "4C" && plan.knobs.snapshot_bytes.is_some() {
            return Err("snapshots begin in part 4C: remove `snapshot_bytes`".into());
        }
        if self.runs_counter(plan) {
            return counter::check_plan(plan);
        }
        check_no_duplicates(plan)?;
        store::check_plan(plan)
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        match self.runs_counter(&plan) {
            true => Arc::new(CounterRun::new(self.0, plan, referee)),
            false => Arc::new(store::ReplicatedKvRun::new(self.0, plan, referee)),
        }
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        let of_counter = [&counter::SAME_ORDER, &counter::SUBMIT_RESULT, &counter::SUBMIT_RETURNS];
        let of_snapshots = [&counter::SNAPSHOT_STATE, &counter::SNAPSHOT_DUE];
        of_counter
            .into_iter()
            .chain(of_snapshots)
            .chain([&ERROR_JUSTIFIED, &store::SPEED])
            .collect()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        raft_kinds(class)
    }

    fn decode(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        decode_raft(direction, body)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.0.bugs()
    }
}
