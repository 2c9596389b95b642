//! The module `sim::lab`: runs a plan, and reports with the old names of fields and checks.

pub use super::items::lab::*;

use super::checks::old_name;
use super::raft::RaftSystem;
use crate::history::History;
use crate::oracle::Violation;
use crate::plan::Plan;
use crate::runner::{self, RunReport};
use crate::system::SystemUnderTest;
use labrpc::{Event, Time};
use std::sync::Arc;

/// The system of a suite, or a trait object that the old program has made itself.
pub trait AnySystem {
    fn current(self: Arc<Self>) -> Arc<dyn SystemUnderTest>;
}

impl AnySystem for dyn SystemUnderTest {
    fn current(self: Arc<Self>) -> Arc<dyn SystemUnderTest> {
        self
    }
}

impl AnySystem for dyn RaftSystem {
    fn current(self: Arc<Self>) -> Arc<dyn SystemUnderTest> {
        self
    }
}

impl<S: SystemUnderTest> AnySystem for S {
    fn current(self: Arc<Self>) -> Arc<dyn SystemUnderTest> {
        self
    }
}

#[deprecated(note = "use `sim::runner::run_plan`")]
pub fn run_plan(system: &Arc<impl AnySystem + ?Sized>, plan: &Plan, record: Record) -> Report {
    runner::run_plan(&system.clone().current(), plan, record).into()
}

#[deprecated(note = "use `sim::runner::run_here`")]
pub fn run_here(system: &Arc<impl AnySystem + ?Sized>, plan: &Plan, record: Record) -> Report {
    runner::run_here(&system.clone().current(), plan, record).into()
}

#[deprecated(note = "use `sim::runner::RunReport`")]
#[derive(Clone, Debug)]
pub struct Report {
    pub suite: String,
    pub scenario: String,
    pub seed: u64,
    pub schedule: u64,
    pub bug: Option<String>,
    pub drawn: Vec<String>,
    pub outcome: Outcome,
    pub skipped: bool,
    pub unmet: Vec<String>,
    pub digest: u64,
    pub events: u64,
    pub messages: u64,
    pub bytes: u64,
    pub virtual_nanos: u64,
    pub commits: u64,
    pub marks: Vec<u32>,
    pub waived: Vec<String>,
    pub mute: Vec<String>,
    pub not_checked: Vec<&'static str>,
    pub servers: u32,
    pub shards: Vec<(Time, Event)>,
    pub history: History,
    summary: Summary,
}

impl Report {
    pub fn violation(&self) -> Option<&Violation> {
        match &self.outcome {
            Outcome::Ok => None,
            Outcome::Violated(violation) => Some(violation),
        }
    }

    /// A summary is a line of a result file, so it has today's names.
    pub fn summary(&self) -> Summary {
        self.summary.clone()
    }
}

impl From<RunReport> for Report {
    fn from(mut run: RunReport) -> Report {
        let summary = run.summary();
        if let Outcome::Violated(violation) = &mut run.outcome {
            violation.check = old_name(&violation.check).into();
        }
        Report {
            suite: run.suite,
            scenario: run.scenario,
            seed: run.seed,
            schedule: run.schedule,
            bug: run.bug,
            drawn: run.sampled,
            outcome: run.outcome,
            skipped: run.skipped,
            unmet: run.unreached,
            digest: run.digest,
            events: run.events,
            messages: run.messages,
            bytes: run.bytes,
            virtual_nanos: run.virtual_nanos,
            commits: run.commits,
            marks: run.marks,
            waived: run.waived,
            mute: run.disabled_checks.iter().map(|check| old_name(check).into()).collect(),
            not_checked: run.not_checked.into_iter().map(old_name).collect(),
            servers: run.servers,
            shards: run.shards,
            history: run.history,
            summary,
        }
    }
}
