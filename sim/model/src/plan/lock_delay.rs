//! Delays of threads at locks: a fault for systems whose code the laboratory instruments.

use super::{OnTimeout, Plan, Step};
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};

/// The longest delay that a plan may ask for.
const LONGEST: SimDuration = SimDuration::secs(1);

/// A place at which a program takes a lock. It has no line, so a plan survives most edits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockPlace {
    /// With its package and its receiver, as in `raft.Raft.RequestVote`.
    pub function: String,
    /// Which of the function's places this is, from 1.
    pub nth: u32,
}

/// Threads sometimes wait before they take a lock. Meanwhile, time passes and messages arrive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockDelay {
    /// Where they wait.
    pub before: LockPlace,
    /// One in this many visits has a delay.
    pub one_in: u32,
    /// Most delays end earlier if another thread overwrites what the waiting one has read.
    pub at_most: SimDuration,
}

impl LockDelay {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.one_in == 0 || self.before.nth == 0 {
            return Err("`one_in` and `nth` must be at least 1".into());
        }
        if self.at_most.0 > LONGEST.0 {
            return Err(format!("`at_most` is {}; must be at most {LONGEST}", self.at_most));
        }
        Ok(())
    }

    /// Whether a correct system passes the script although its threads are late. A delay can cause
    /// an election, so the script must not count messages or rely on a leader to stay.
    pub fn is_fair_in(plan: &Plan) -> bool {
        fn is_patient(step: &Step) -> bool {
            match step {
                Step::Do(_) | Step::Sleep(_) | Step::WaitLeader { .. } | Step::Agree { .. } => true,
                Step::AwaitClients { .. } | Step::ExpectDiskUsage { .. } => true,
                Step::Await { on_timeout, .. } => *on_timeout != OnTimeout::Violation,
                Step::Repeat { steps, .. } => steps.iter().all(is_patient),
                _ => false,
            }
        }
        plan.script.iter().all(is_patient)
    }
}

#[test]
fn a_delay_must_be_possible() {
    let file = |one_in: u32, at_most: &str| {
        format!(
            r#"{{"format": 4, "suite": "3A", "scenario": "a", "seed": 0, "schedule": 0, "servers": 3,
            "lock_delays": [
              {{"before": {{"function": "f", "nth": 1}}, "one_in": {one_in}, "at_most": "{at_most}"}}
            ]}}"#
        )
    };
    let error = |text: String| Plan::from_json(&text).unwrap_err().to_string();
    assert!(error(file(0, "1s")).contains("at least 1"));
    assert!(error(file(1, "2s")).contains("must be at most 1s"));
    assert_eq!(Plan::from_json(&file(1, "1s")).unwrap().lock_delays.len(), 1);
}
