//! Executes one run in this process.

use super::ServiceTest;
use crate::counts::RunCounts;
use labrpc::lock;
use serde::{Deserialize, Serialize};
use sim_model::plan::Plan;
use sim_runner::{Record, RunSummary};
use sim_triage::diagnosis::ComparedTrace;
use sim_triage::failure_report::finding_text;
use sim_triage::hang::{HangCause, run_or_report};
use sim_triage::source_text::excerpt_of;
use sim_triage::{Finding, Job, StuckRun};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use timeline::page::RunPage;
use timeline::text::{Screen, sentences};
use timeline::{EventKind, Timeline};

/// The real time for which a run may compute or be blocked.
pub(super) const HANG_AFTER: Duration = Duration::from_secs(60);

/// How much a report shows of the disks.
const CRASHES: usize = 3;
const CHANGES_PER_CRASH: usize = 5;
/// These are rare, so a report looks further back for them.
const NAME_CHANGES: [&str; 4] = [": renamed", ": removed", ": truncated", ": synced the directory"];

/// What the test wants to know about a run.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Detail {
    Summary,
    Trace,
    Report,
}

#[derive(Serialize, Deserialize)]
pub(super) struct FinishedRun {
    pub(super) summary: RunSummary,
    pub(super) counts: RunCounts,
    /// Empty without [`Detail::Trace`].
    pub(super) trace: ComparedTrace,
    /// These two are for a failure with [`Detail::Report`].
    pub(super) story: Option<String>,
    pub(super) page: Option<String>,
}

/// A run that has hung or died.
#[derive(Serialize, Deserialize)]
pub(super) struct StoppedRun {
    pub(super) story: String,
    pub(super) page: Option<String>,
}

pub(super) fn execute(
    test: &ServiceTest,
    plan: &Plan,
    detail: Detail,
) -> Result<FinishedRun, StoppedRun> {
    test.machine.omits_stacks.store(detail != Detail::Report, Relaxed);
    // A recording moves the later allocations, so all runs have one.
    let report = run_or_report(&test.suite.system, plan, Record::Everything, HANG_AFTER);
    let report = report.map_err(|stuck| hang_report(*stuck))?;
    let violation = report.violation().filter(|_| detail == Detail::Report);
    let story = violation.map(|violation| {
        let found = Finding::Violation(Box::new(violation.clone()));
        finding_text((&Job::of(plan), &found), Some(&report), Screen::PLAIN, excerpt_of)
            + &disk_text(&report.timeline())
    });
    let trace = (detail == Detail::Trace).then(|| report.timeline());
    Ok(FinishedRun {
        summary: report.summary(),
        counts: std::mem::take(&mut lock(&test.counts)),
        trace: trace.map(|it| ComparedTrace::new(report.digest, &it)).unwrap_or_default(),
        story,
        page: violation.map(|_| RunPage::of(&report.timeline()).to_html()),
    })
}

fn hang_report(mut stuck: StuckRun) -> StoppedRun {
    let has_died = matches!(stuck.cause, HangCause::Abort | HangCause::StackOverflow);
    if let Some(check) = stuck.timeline.violation.as_mut().filter(|_| !has_died) {
        check.lesson = "If the work is just large, lower the `rate`, shorten the `load`, or \
                        optimize the build."
            .into();
    }
    let report = format!("{}\n{}", stuck.heading, stuck.text(Some(Screen::PLAIN)));
    StoppedRun { story: report, page: Some(RunPage::of(&stuck.timeline).to_html()) }
}

/// The last changes to each disk before it lost power or its server was killed. The other parts of
/// a report leave them out.
fn disk_text(timeline: &Timeline) -> String {
    let events = &timeline.events;
    let crashes = (0..events.len())
        .rev()
        .filter(|at| events[*at].kind == EventKind::Fault && events[*at].text.starts_with("CRASH"));
    let mut shown = BTreeSet::new();
    for crash in crashes.take(CRASHES) {
        let is_change = |at: &usize| {
            events[*at].lane == events[crash].lane && events[*at].text.starts_with("disk: ")
        };
        let changes = || (0..crash).rev().filter(is_change);
        let is_of_name = |at: &usize| NAME_CHANGES.iter().any(|it| events[*at].text.contains(it));
        shown.extend(changes().next().map(|_| crash));
        shown.extend(changes().take(CHANGES_PER_CRASH));
        shown.extend(changes().filter(is_of_name).take(CHANGES_PER_CRASH));
    }
    match shown.is_empty() {
        true => String::new(),
        false => format!(
            "\n  The last writes and changes of names before each crash:\n\n{}",
            sentences(timeline, &Vec::from_iter(shown))
        ),
    }
}
