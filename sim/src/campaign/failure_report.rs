//! The report of a failed run: which check failed, how to replay the run, and the last events with
//! one column for each server.

use super::finding::Finding;
use super::statistics::format_count;
use super::{Divergence, Job};
use crate::oracle::Violation;
use crate::oracle::ring::RING_CHECKS;
use crate::runner::TraceLine;
use crate::runner::{RunReport, TraceLevel};
use labrpc::NodeId;
use std::fmt::Write as _;
use std::time::Duration;

/// The width of the output in columns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Width(pub usize);

/// The maximum number of events in a report.
const LAST: usize = 40;

/// The report of a finding. `replay` is the command that repeats the run. The last events come from
/// `report`, a recorded repetition of the run.
pub fn failure_report(
    replay: &str,
    job: &Job,
    found: &Finding,
    report: Option<&RunReport>,
    width: Width,
) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "{}", heading(job, found));
    match found {
        Finding::Violation(violation) => text.push_str(&violation_text(violation)),
        Finding::Hung { timeout, stderr } => {
            let _ = writeln!(text, "  {}", hung_text(*timeout));
            text.push_str(&stderr_text(stderr));
        }
        Finding::Died { status, stderr } => {
            let _ = writeln!(text, "  the process of the run died: {status}");
            text.push_str(&stderr_text(stderr));
        }
        Finding::Diverged(divergence) => text.push_str(&divergence_text(divergence)),
    }
    if let Some(report) = report
        && let Finding::Violation(violation) = found
    {
        if !report.sampled.is_empty() {
            let _ = writeln!(text, "  Sampled from the seed:");
            report.sampled.iter().for_each(|drawn| _ = writeln!(text, "      {drawn}"));
        }
        let at = violation.at;
        let until = if violation.event == 0 { u64::MAX } else { violation.event };
        // A ring always gossips, so its last messages would hide the writes that matter.
        let is_ring = RING_CHECKS.iter().any(|check| check.id == violation.check);
        let hidden = if is_ring { TraceLevel::Message } else { TraceLevel::All };
        let is_shown = |line: &&TraceLine| line.level < hidden && line.nth <= until;
        let lines: Vec<&TraceLine> = report.trace.iter().filter(is_shown).collect();
        let shown = &lines[lines.len().saturating_sub(LAST)..];
        let (seen, events) = (at as f64 / 1e9, format_count(shown.len(), "event"));
        let _ = writeln!(text, "  Last {events} (violation detected at {seen:.6} s):\n");
        text.push_str(&columns(shown, report.servers, width));
    }
    let _ = writeln!(text, "\n  Replay:      {replay}\n  Full trace:  {replay} --trace");
    text
}

/// The first line of a report: the finding and the run.
pub fn heading(job: &Job, found: &Finding) -> String {
    let (word, run) = (found.label(), format!("{} {}, seed {}", job.suite, job.scenario, job.seed));
    match found {
        Finding::Violation(violation) => format!("{word}  {}  in {run}", violation.check),
        _ => format!("{word}  {run}"),
    }
}

fn stderr_text(stderr: &str) -> String {
    let mut text = String::new();
    if !stderr.is_empty() {
        text.push_str("  Last output on standard error:\n");
        stderr.lines().for_each(|line| _ = writeln!(text, "      {line}"));
    }
    text
}

fn violation_text(violation: &Violation) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "  {}", violation.detail);
    let _ = writeln!(text, "  Property: {}", violation.property);
    let _ = writeln!(text, "  Source:   {}", violation.source);
    let _ = writeln!(text, "  Lesson:   {}", violation.lesson);
    text
}

fn hung_text(timeout: Duration) -> String {
    format!(
        "the run did not end within {timeout:?} of real time: probably some code loops without \
         yielding"
    )
}

fn divergence_text(divergence: &Divergence) -> String {
    let mut text = String::new();
    if divergence.one.is_empty() && divergence.other.is_empty() {
        text.push_str(
            "  a repeated run had a different digest, but all further runs were equal. The\n  \
             difference is rare, or depends on earlier runs in the same process.\n",
        );
        return text;
    }
    text.push_str(
        "  nondeterministic: two runs of this plan diverged. The code may read a clock,\n  \
         entropy, an address or the order of a hash table.\n",
    );
    text.push_str("  Both runs share:\n");
    divergence.common.iter().for_each(|line| _ = writeln!(text, "      {line}"));
    text.push_str("  Run A continues with\n");
    divergence.one.iter().for_each(|line| _ = writeln!(text, "    A {line}"));
    text.push_str("  Run B continues with\n");
    divergence.other.iter().for_each(|line| _ = writeln!(text, "    B {line}"));
    text
}

/// The command that repeats a run.
pub fn replay_command(program: &str, job: &Job) -> String {
    let mut command = format!("{program} replay {} --seed {}", job.scenario, job.seed);
    if let Some(bug) = &job.bug {
        let _ = write!(command, " --bug {bug}");
    }
    for mute in &job.disabled_checks {
        let _ = write!(command, " --disable {mute}");
    }
    command
}

/// The trace of a run, up to a level of detail.
pub fn format_trace(report: &RunReport, level: TraceLevel, width: Width) -> String {
    let lines: Vec<&TraceLine> = report.trace.iter().filter(|line| line.level <= level).collect();
    columns(&lines, report.servers, width)
}

/// Formats events with one column for each server and one for all clients. Events of the simulator
/// span all columns.
fn columns(lines: &[&TraceLine], servers: u32, width: Width) -> String {
    let time = 11;
    let has_clients = lines.iter().any(|line| line.node.is_some_and(|node| node.0 > servers));
    let count = servers + u32::from(has_clients);
    let column = ((width.0.saturating_sub(time + 2)) / count.max(1) as usize).clamp(22, 48);
    let mut text = String::new();
    let head = |n| if n > servers { "clients".into() } else { NodeId(n).to_string() };
    let heads: String = (1..=count).map(|n| format!("{:<column$}", head(n))).collect();
    let _ = writeln!(text, "{:>time$}  {}", "seconds", heads.trim_end());
    let mut last = String::new();
    for line in lines {
        let seconds = format!("{:.6}", line.at as f64 / 1e9);
        let at = if seconds == last { "" } else { seconds.as_str() };
        match line.node.filter(|node| node.0 > 0) {
            None => _ = writeln!(text, "{at:>time$}  == {}", line.text),
            Some(node) => {
                let place = node.0.min(count);
                let indent = (place as usize - 1) * column;
                // Only the text in the last column is never cut.
                let room = if place == count {
                    usize::MAX
                } else {
                    width.0.max(time + 2 + count as usize * column)
                };
                let shown: String = line.text.chars().take(room).collect();
                let _ = writeln!(text, "{at:>time$}  {:indent$}{shown}", "");
            }
        }
        last = seconds;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1.6 and 2.4 microseconds are both printed as 2.
    #[test]
    fn a_time_is_printed_once() {
        let line = |at| TraceLine {
            nth: 1,
            at,
            node: Some(NodeId(1)),
            level: TraceLevel::Message,
            text: "sends".into(),
        };
        let lines = [line(1_600), line(2_400), line(2_600)];
        let text = columns(&lines.each_ref(), 1, Width(100));
        let times: Vec<&str> = text.lines().skip(1).map(|line| line[..11].trim()).collect();
        assert_eq!(times, ["0.000002", "", "0.000003"]);
    }
}
