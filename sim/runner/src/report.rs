//! The result of a run: the verdict, the counters, and on request its events.

use super::recording::Recording;
use history::History;
use labrpc::{Event, Time};
use serde::{Deserialize, Serialize};
use sim_check::check_store;
use sim_check::lin::{self, Verdict};
use sim_model::system::Wording;
use sim_oracle::Violation;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;
use timeline::text::TraceLevel;
use timeline::{FailedCheck, Timeline};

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
    /// Whether the run reached its end, so that the checks of the whole run were made.
    pub is_complete: bool,
    /// The script ended early, because the situation that it tests did not occur.
    pub skipped: bool,
    /// Planned situations that did not occur: a wait that timed out, a rule without matching
    /// messages, a crash point that was never reached. Empty if a violation ended the run early.
    pub unreached: Vec<String>,
    /// The hash of all events. Two runs of a plan have the same digest.
    pub digest: u64,
    /// The number of events.
    pub events: u64,
    /// About the CPU time of the run on an ordinary core. It is estimated from the events and from
    /// the instructions of programs in WebAssembly, and so is the same on each machine.
    pub cost: Duration,
    /// The number of delivered messages.
    pub messages: u64,
    /// The number of bytes sent.
    pub bytes: u64,
    /// The length of the run in virtual time, in nanoseconds.
    pub virtual_nanos: u64,
    /// The number of committed entries in all groups. For a ring: of acknowledged writes.
    pub commits: u64,
    /// How many times the run reached each coverage mark, in the order of [`sim_oracle::MARKS`].
    pub marks: Vec<u32>,
    /// How many faults of each kind have struck, by the names in [`sim_oracle::pairs::STRIKES`].
    pub faults: BTreeMap<String, u64>,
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
    /// The events, if the run was recorded.
    pub recording: Option<Recording>,
    /// The operations of the clients of a key/value service and, if the run was recorded, the
    /// faults.
    pub history: History,
    /// The verdict on the history. `None` if this check is disabled, or another one failed first.
    pub linearizability: Option<Verdict>,
}

impl RunReport {
    pub(crate) fn reworded(mut self, wording: &dyn Wording) -> RunReport {
        if let RunOutcome::Violated(violation) = self.outcome {
            self.outcome = RunOutcome::Violated(Box::new(wording.violation(*violation)));
        }
        self.sampled.retain(|choice| wording.is_familiar(choice));
        self.not_checked.retain(|check| wording.can_have(check));
        self.unreached = self.unreached.into_iter().map(|it| wording.sentence(it)).collect();
        self
    }

    /// How many such runs [cost](Self::cost) this time, within the limits of `runs`.
    pub fn runs_within(&self, time: Duration, runs: RangeInclusive<u64>) -> u64 {
        (time.div_duration_f64(self.cost) as u64).clamp(*runs.start(), *runs.end())
    }

    /// The violation, if a check failed.
    pub fn violation(&self) -> Option<&Violation> {
        match &self.outcome {
            RunOutcome::Ok => None,
            RunOutcome::Violated(violation) => Some(violation),
        }
    }

    /// The events with the verdict. A run that was not recorded has no events, and a very long one
    /// only its last two million.
    pub fn timeline(&self) -> Timeline {
        let mut timeline =
            self.recording.as_ref().map_or(Timeline::new(""), Recording::to_timeline);
        let bug = self.bug.as_ref().map_or(String::new(), |bug| format!(", bug {bug}"));
        timeline.title = format!("{} {}, seed {}{bug}", self.suite, self.scenario, self.seed);
        if !self.disabled_checks.is_empty() {
            timeline.title += &format!(", without {}", self.disabled_checks.join(", "));
        }
        let Some(last) = timeline.events.len().checked_sub(1) else { return timeline };
        timeline.violation = self.violation().cloned().map(|violation| {
            let Violation { check, property, source, lesson, detail, event, .. } = violation;
            let conflict = self.conflict().into_iter().filter_map(|it| timeline.position(it));
            let (event, conflict) = (timeline.position(event).unwrap_or(last), conflict.collect());
            FailedCheck { check, detail, property, source, lesson, event, conflict }
        });
        let lessons = self.recording.as_ref().zip(self.violation());
        if let Some(lessons) = lessons.and_then(|(run, violation)| run.lessons(violation)) {
            timeline::choose_lesson(&mut timeline, &lessons);
        }
        let proven = timeline::threads::lesson(&timeline).or(timeline::replicas::lesson(&timeline));
        if let Some((lesson, violation)) = proven.zip(timeline.violation.as_mut()) {
            violation.lesson = lesson.into();
        }
        timeline
    }

    /// The events that help to understand the violation of a recorded run.
    pub fn trace_level(&self) -> TraceLevel {
        let failed = self.recording.as_ref().zip(self.violation());
        failed.map_or(TraceLevel::Messages, |(run, found)| run.narrator.trace_level(&found.check))
    }

    /// The invocations of operations that contradict each other. Another check often ends the run
    /// before the history is checked, so this function may have to search.
    fn conflict(&self) -> Vec<u64> {
        let applies = self.recording.as_ref().is_some_and(Recording::promises_linearizability);
        let search =
            || applies.then(|| check_store(&self.history, lin::Limits { memory: 16 << 20 }));
        let Some(Verdict::Violated(window)) = self.linearizability.clone().or_else(search) else {
            return Vec::new();
        };
        window.conflict.iter().map(|op| self.history.operations[op.0].invoked.nth).collect()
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
            faults: self.faults.clone(),
            waived: self.waived.clone(),
            not_checked: self.not_checked.iter().map(ToString::to_string).collect(),
        }
    }
}

/// The reason of each waiver. If the run is recorded, also what the waiver has covered.
pub fn describe_waivers(report: &RunReport) -> Vec<String> {
    let scopes = report.recording.as_ref().map_or(&[][..], |it| &it.waiver_scopes);
    let describe = |reason: &String| match scopes.iter().find(|(of, _)| of == reason) {
        Some((_, scope)) => format!("{reason} ({scope})"),
        None => reason.clone(),
    };
    BTreeSet::from_iter(&report.waived).into_iter().map(describe).collect()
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
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waived: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_checked: Vec<String>,
}

impl RunSummary {
    /// Reads the fields of a line. A report reads millions, and this package is optimized.
    ///
    /// # Errors
    /// The field that is wrong, and why.
    pub fn from_value(line: serde_json::Value) -> Result<RunSummary, String> {
        serde_path_to_error::deserialize(line).map_err(|error| error.to_string())
    }
}
