//! Part 5D: runs the two stores of a submission, the one with leases and the one with transactions.
//!
//! The operations of a plan decide which store its servers run.

mod leases;
mod scenarios;
mod transactions;

use crate::common::{PartUnderTest, decode_raft, raft_kinds};
use crate::workload::{ERROR_JUSTIFIED, KeyOp, ops_of};
use labrpc::{Direction, Kind};
use serde::{Deserialize, Serialize};
use shardlab_labs::Submission;
use shardlab_labs::txn::{FASTEST_CLOCK_PERCENT, RangeQuery, SLOWEST_CLOCK_PERCENT};
use sim::oracle::CheckInfo;
use sim::plan::{Action, Plan, Step};
use sim::scenario::Suite;
use sim::system::System;
use sim::system::black_box::{BlackBox, BlackBoxRun, Referee};
use sim::system::{BugInfo, MessageClass, MessageSummary, SystemOptions};
use std::sync::Arc;
use transactions::TxnRequest;

/// The rates of the slowest and the fastest clock, in parts per million.
const SLOWEST_CLOCK: u32 = SLOWEST_CLOCK_PERCENT * 10_000;
const FASTEST_CLOCK: u32 = FASTEST_CLOCK_PERCENT * 10_000;

/// The suite of part 5D.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    let system = SubmittedStores(PartUnderTest { part, submission });
    Suite::of(System::BlackBox(Arc::new(system)), scenarios::ALL.iter())
}

/// An operation of a client in a plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum StoreRequest {
    Key(KeyOp),
    Range(RangeQuery),
    Txn(TxnRequest),
}

impl StoreRequest {
    fn check(&self) -> Result<(), String> {
        match self {
            StoreRequest::Key(op) => op.check(),
            StoreRequest::Range(RangeQuery { limit: 0, .. }) => {
                Err("a range has the limit 0: use at least 1".into())
            }
            StoreRequest::Txn(txn) if txn.steps.is_empty() => {
                Err("a transaction has no steps: add a `read` or an `append`".into())
            }
            _ => Ok(()),
        }
    }

    fn is_txn(&self) -> bool {
        matches!(self, StoreRequest::Txn(_))
    }
}

struct SubmittedStores(PartUnderTest);

impl BlackBox for SubmittedStores {
    fn name(&self) -> &'static str {
        self.0.part
    }

    fn options(&self) -> SystemOptions {
        PartUnderTest::options()
    }

    fn wording(&self) -> Option<&dyn sim::system::Wording> {
        Some(&self.0)
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        let ops = ops_of::<StoreRequest>(plan)?;
        ops.iter().try_for_each(StoreRequest::check)?;
        match ops.iter().filter(|op| op.is_txn()).count() {
            0 if plan.groups > 1 => Err("the store with leases has one group: set `groups` to 1")?,
            0 => check_clocks(plan),
            txns if txns == ops.len() => Ok(()),
            _ => Err("the plan mixes `txn` with `key` or `range`: use one store in a plan")?,
        }
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        if ops_of(&plan).is_ok_and(|ops| ops.iter().any(StoreRequest::is_txn)) {
            Arc::new(transactions::TxnRun::new(self.0, plan, referee))
        } else {
            Arc::new(leases::LeaseRun::new(self.0, plan, referee))
        }
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![&ERROR_JUSTIFIED, &leases::RANGE_ATOMIC, &transactions::SERIALIZABILITY]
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

/// No lease is safe on clocks outside the promised bounds.
fn check_clocks(plan: &Plan) -> Result<(), String> {
    fn is_bounded(ppm: u32) -> bool {
        (SLOWEST_CLOCK..=FASTEST_CLOCK).contains(&ppm)
    }
    fn is_fair(action: &Action) -> bool {
        match action {
            Action::ClockJump { .. } => false,
            Action::ClockRate { ppm, .. } => is_bounded(*ppm),
            _ => true,
        }
    }
    fn is_fair_step(step: &Step) -> bool {
        match step {
            Step::Do(action) => is_fair(action),
            Step::Repeat { steps, .. } => steps.iter().all(is_fair_step),
            _ => true,
        }
    }
    let mut responses = plan.triggers.iter().flat_map(|trigger| &trigger.then);
    if plan.clocks.iter().all(|(_, ppm)| is_bounded(*ppm))
        && plan.faults.iter().all(|fault| is_fair(&fault.action))
        && responses.all(|response| is_fair(&response.action))
        && plan.script.iter().all(is_fair_step)
    {
        return Ok(());
    }
    Err(format!(
        "leases need bounded clocks: use no jumps, and rates from {SLOWEST_CLOCK} to \
         {FASTEST_CLOCK}"
    ))
}
