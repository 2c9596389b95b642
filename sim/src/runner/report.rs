//! The result of a run: the verdict, the counters, and on request the trace.

use super::trace::TraceLine;
use crate::history::History;
use crate::lin::Verdict;
use crate::oracle::Violation;
use labrpc::{Event, Time};
use serde::{Deserialize, Serialize};

/// The verdict on a run.
#[derive(Clone, PartialEq, Debug)]
pub enum RunOutcome {
    /// All enabled checks passed.
    Ok,
    /// A check failed.
    Violated(Box<Violation>),
}

/// The result of one run.
#[derive(Clone, Debug)]
pub struct RunReport {
    /// The suite of the scenario.
    pub suite: String,
    /// The scenario, or `custom` for a plan written by hand.
    pub scenario: String,
    /// The seed of the plan.
    pub seed: u64,
    /// The seed of the task scheduler.
    pub schedule: u64,
    /// The planted bug.
    pub bug: Option<String>,
    /// A summary of the choices that the seed made. For readers only.
    pub sampled: Vec<String>,
    /// The verdict.
    pub outcome: RunOutcome,
    /// The script ended early, because the situation that it tests did not occur.
    pub skipped: bool,
    /// Planned situations that did not occur: a wait that timed out, a rule without matching
    /// messages, a crash point that was never reached. Empty if a violation ended the run early.
    pub unreached: Vec<String>,
    /// The hash of all events. Two runs of a plan have the same digest.
    pub digest: u64,
    /// The number of events.
    pub events: u64,
    /// The number of delivered messages.
    pub messages: u64,
    /// The number of bytes sent.
    pub bytes: u64,
    /// The length of the run in virtual time, in nanoseconds.
    pub virtual_nanos: u64,
    /// The number of committed entries in all groups. For a ring: of acknowledged writes.
    pub commits: u64,
    /// How many times the run reached each coverage mark, in the order of [`crate::oracle::MARKS`].
    pub marks: Vec<u32>,
    /// Expectations that the plan omits, and why.
    pub waived: Vec<String>,
    /// Disabled checks.
    pub disabled_checks: Vec<String>,
    /// Checks that need more information than the system under test provides.
    pub not_checked: Vec<&'static str>,
    /// The number of servers in all groups. Nodes with a higher id are clients.
    pub servers: u32,
    /// The shard and configuration events of a sharded service. The time is that of the first
    /// report by a server of the group.
    pub shards: Vec<(Time, Event)>,
    /// The events, if the run was recorded. A long trace loses its first lines.
    pub trace: Vec<TraceLine>,
    /// The operations of the clients of a key/value service and, if the run was recorded, the
    /// faults.
    pub history: History,
    /// The verdict on the history. `None` if this check is disabled, or another one failed first.
    pub linearizability: Option<Verdict>,
}

impl RunReport {
    /// The violation, if a check failed.
    pub fn violation(&self) -> Option<&Violation> {
        match &self.outcome {
            RunOutcome::Ok => None,
            RunOutcome::Violated(violation) => Some(violation),
        }
    }

    /// The parts of the report that are written as JSON.
    pub fn summary(&self) -> RunSummary {
        RunSummary {
            suite: self.suite.clone(),
            scenario: self.scenario.clone(),
            seed: self.seed,
            schedule: self.schedule,
            bug: self.bug.clone(),
            disabled_checks: self.disabled_checks.clone(),
            violation: self.violation().map(|violation| Box::new(violation.clone())),
            skipped: self.skipped,
            unreached: self.unreached.clone(),
            digest: format!("{:016x}", self.digest),
            events: self.events,
            messages: self.messages,
            bytes: self.bytes,
            virtual_nanos: self.virtual_nanos,
            commits: self.commits,
            marks: self.marks.clone(),
            waived: self.waived.clone(),
            not_checked: self.not_checked.iter().map(ToString::to_string).collect(),
        }
    }
}

/// The result of one run as a line of JSON.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[allow(missing_docs)] // as in `RunReport`
pub struct RunSummary {
    pub suite: String,
    pub scenario: String,
    pub seed: u64,
    pub schedule: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disabled_checks: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<Box<Violation>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreached: Vec<String>,
    pub digest: String,
    pub events: u64,
    pub messages: u64,
    pub bytes: u64,
    pub virtual_nanos: u64,
    pub commits: u64,
    pub marks: Vec<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waived: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_checked: Vec<String>,
}
