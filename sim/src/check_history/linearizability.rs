//! Checks a history for linearizability and for weaker levels, and describes the result.

use super::meanings::FileCheck;
use super::report::{HistoryReport, operation_count};
use crate::check_history::output::{INCONCLUSIVE, OK, VIOLATION};
use crate::check_history::page::timeline_of;
use history::file::HistoryFile;
use history::{History, OpId, Outcome, Reply, describe, quoted, request_and_reply};
use sim_check::levels::{LevelVerdict, check_levels_watched};
use sim_check::lin::{Counterexample, Verdict, check_watched};
use std::time::Instant;
use timeline::page::RunPage;

/// A conflict that the search could not shorten shows this many operations at each end.
const SHOWN: usize = 30;

/// Prints a violation as soon as it `is_certain`, because its counterexample may take longer.
pub fn check(
    check: &FileCheck<'_>,
    file: &HistoryFile,
    is_certain: &dyn Fn() -> bool,
    report: &mut HistoryReport,
) {
    let FileCheck { name, args, progress, needs_page, .. } = *check;
    let history = &file.history;
    let limits = check.limits(file);
    let start = Instant::now();
    let verdict =
        check_watched(history, args.model(), limits, &progress.watch, &mut |is_violated| {
            report.millis = start.elapsed().as_secs_f64() * 1e3;
            if is_violated && !args.json && is_certain() {
                (report.code, report.is_announced) = (VIOLATION, true);
                progress.bar.suspend(|| report.print_headline(name));
            }
        });
    report.consistency = "linearizable";
    (report.code, report.details) = match &verdict {
        Verdict::Ok => (OK, String::new()),
        Verdict::Unknown(why) => (INCONCLUSIVE, check.undecided(why)),
        Verdict::Violated(window) => (VIOLATION, details(file, window)),
    };
    let levels =
        args.levels.then(|| check_levels_watched(history, &verdict, limits, &progress.watch));
    for (level, found) in levels.unwrap_or_default() {
        let (code, details) = match found {
            // Without real time, nothing keeps the initial writes before the others.
            LevelVerdict::Holds if file.initial_writes > 0 && !verdict.is_ok() => {
                (INCONCLUSIVE, "    with initial values, only violations are found\n".into())
            }
            LevelVerdict::Holds => (OK, String::new()),
            LevelVerdict::Unknown(why) => (INCONCLUSIVE, format!("    {why}\n")),
            LevelVerdict::Violated(why, ops) => {
                let lines = ops.iter().map(|id| format!("      {}\n", line(file, *id)));
                (VIOLATION, format!("    {why}:\n{}", lines.collect::<String>()))
            }
        };
        report.levels.push((level.name(), code, details));
    }
    report.page = needs_page.then(|| html(name, history, &verdict));
}

/// Describes an operation, with its places in the file.
fn line(file: &HistoryFile, OpId(nth): OpId) -> String {
    let mut operation = file.history.operations[nth].clone();
    if nth < file.initial_writes {
        return format!("before the history: {}", request_and_reply(&operation));
    }
    operation.invoked.nth = file.place_of(operation.invoked.nth);
    if let Outcome::Ok { at, .. } | Outcome::Fail { at } = &mut operation.outcome {
        at.nth = file.place_of(at.nth);
    }
    describe(&operation)
}

fn details(file: &HistoryFile, window: &Counterexample) -> String {
    let hidden = SHOWN..window.conflict.len().saturating_sub(SHOWN);
    let lines = window.conflict.iter().enumerate().map(|(nth, id)| {
        if hidden.contains(&nth) && *id != window.breaking_op {
            let gap = (nth == SHOWN).then(|| format!("     ... {} more\n", hidden.len()));
            return gap.unwrap_or_default();
        }
        let mark = if *id == window.breaking_op { "=>" } else { "  " };
        format!("  {mark} {}\n", line(file, *id))
    });
    format!(
        "  Key {} is not linearizable between events {} and {} ({}). {}:\n{}",
        quoted(&window.key),
        file.place_of(window.from.nth),
        file.place_of(window.to.nth),
        operation_count(window.operations.len()),
        reason(&file.history, window),
        lines.collect::<String>()
    )
}

/// Returns what is wrong with the operations of the conflict.
fn reason(history: &History, window: &Counterexample) -> &'static str {
    if !window.component.is_empty() {
        return "No order explains the marked reply. The others are the last operations on its keys";
    }
    let [OpId(only)] = window.conflict[..] else {
        return "These operations contradict each other";
    };
    match &history.operations[only].outcome {
        // If the reply has a version, that may be the reason instead.
        Outcome::Ok { reply: Reply::Value { value: Some(_), version: 0 }, .. } => {
            "No client had written the value that this operation returned"
        }
        _ => "No order of the other operations explains this reply",
    }
}

fn html(name: &str, history: &History, verdict: &Verdict) -> String {
    let mut timeline = timeline_of(name, history, verdict);
    if let (Some(violation), Verdict::Violated(window)) = (&mut timeline.violation, verdict) {
        violation.detail += &format!(". {}", reason(history, window));
    }
    RunPage::of(&timeline).to_html()
}
