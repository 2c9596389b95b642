//! The results of a campaign: counts, findings, and what they show.

use super::Job;
use super::diagnosis::Diagnosis;
use super::faults::{add_faults, faults_text};
use super::finding::Finding;
use super::known::{AsideCounts, KnownFailures, SetAside, conclusion_with_known};
use super::layout::{joined, wrapped};
use super::result_file::ResultFile;
use super::situations::SituationCounts;
use super::statistics::format_count;
use crate::oracle::MARKS;
use crate::oracle::pairs::{ACTIVITIES, IDLE_RUN, STRIKES, mark_of_pair};
use crate::runner::RunSummary;
use serde::Serialize;
use sim_triage::evidence::Evidence;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::{Duration, Instant};

/// The results of a campaign.
pub struct CampaignSummary {
    /// Executed runs.
    pub runs: u64,
    /// Runs that did not reach the situation under test.
    pub skipped: u64,
    /// The findings in the order of the jobs. If the campaign stops after some number of findings,
    /// these are the first ones in this order, for any number of workers.
    pub failures: Vec<(Job, Finding)>,
    /// Requested runs.
    pub total: u64,
    /// Why the campaign ended early, if it did.
    pub cut_short: Option<CutShort>,
    /// The number of delivered messages.
    pub messages: u64,
    /// The total virtual time in seconds.
    pub virtual_seconds: f64,
    /// For each mark: in how many runs it was reached, and how many times in total.
    pub marks: Vec<(u64, u64)>,
    /// How many faults of each kind have struck.
    pub faults: BTreeMap<String, u64>,
    /// For each waived liveness check: in how many runs it was waived.
    pub waived: BTreeMap<String, u64>,
    /// For each check: in how many runs the system reported too little for this check.
    pub not_checked: BTreeMap<String, u64>,
    /// The duration in real time.
    pub took: Duration,
    /// Whether the campaign checked determinism.
    pub checked: bool,
    /// For each finding, the number of its job.
    job_numbers: Vec<u64>,
    /// What the workers have said about runs that hung.
    pub(crate) stuck: Vec<(Job, String)>,
    /// The likely sources of divergences.
    pub(crate) diagnoses: Vec<(Job, Diagnosis)>,
    pub(super) known: KnownFailures,
    pub(super) situations: SituationCounts,
    evidence: Evidence,
    started: Instant,
    /// The time for the reports of findings, which is not that of the runs.
    pub(super) reporting: Duration,
    /// The number of runs whose results are from an earlier campaign.
    pub(super) resumed: u64,
    pub(super) json: Option<ResultFile>,
}

/// Why a campaign ended early.
#[derive(Debug)]
pub enum CutShort {
    /// The campaign reached this number of failures.
    Failures(usize),
    /// An error made it impossible to continue.
    Error(std::io::Error),
    /// Ctrl-C arrived: see [`handle_interrupts`](super::handle_interrupts).
    Interrupted,
}

/// The JSON line of a run that hung, died or diverged.
#[derive(Serialize)]
struct FindingLine<'a> {
    found: String,
    #[serde(flatten)]
    job: &'a Job,
    detail: String,
}

/// The JSON line of a run that ended.
#[derive(Serialize)]
struct SummaryLine<'a> {
    #[serde(flatten)]
    summary: &'a RunSummary,
    #[serde(flatten)]
    aside: Option<&'a SetAside>,
    /// The situations that a hunt must reach, and that this run has missed.
    #[serde(skip_serializing_if = "Option::is_none")]
    missed: Option<Vec<&'a String>>,
}

impl CampaignSummary {
    pub(super) fn new(total: u64, json: Option<ResultFile>) -> CampaignSummary {
        CampaignSummary {
            runs: 0,
            skipped: 0,
            failures: Vec::new(),
            total,
            cut_short: None,
            job_numbers: Vec::new(),
            stuck: Vec::new(),
            diagnoses: Vec::new(),
            known: KnownFailures::default(),
            situations: SituationCounts::default(),
            evidence: Evidence::default(),
            messages: 0,
            virtual_seconds: 0.0,
            marks: vec![(0, 0); MARKS.len()],
            faults: BTreeMap::new(),
            waived: BTreeMap::new(),
            not_checked: BTreeMap::new(),
            took: Duration::ZERO,
            checked: false,
            started: Instant::now(),
            reporting: Duration::ZERO,
            resumed: 0,
            json,
        }
    }

    pub(super) fn count(&mut self, summary: &RunSummary) {
        self.runs += 1;
        self.skipped += u64::from(summary.skipped);
        self.situations.count(summary);
        self.evidence.count(summary);
        self.messages += summary.messages;
        self.virtual_seconds += summary.virtual_nanos as f64 / 1e9;
        for ((runs, times), count) in self.marks.iter_mut().zip(&summary.marks) {
            *runs += u64::from(*count > 0);
            *times += u64::from(*count);
        }
        add_faults(&mut self.faults, &summary.faults);
        for waived in BTreeSet::from_iter(&summary.waived) {
            *self.waived.entry(waived.clone()).or_default() += 1;
        }
        for check in &summary.not_checked {
            *self.not_checked.entry(check.clone()).or_default() += 1;
        }
    }

    pub(super) fn write(
        &mut self,
        summary: &RunSummary,
        aside: Option<&SetAside>,
    ) -> std::io::Result<()> {
        let line = SummaryLine { summary, aside, missed: self.situations.missed_by(summary) };
        self.json.as_mut().map_or(Ok(()), |lines| lines.write(&line))
    }

    /// Counts the run of a finding and writes the finding to the JSON file, unless the summary of
    /// the run does that.
    pub(super) fn record(&mut self, job: &Job, found: &Finding) -> std::io::Result<()> {
        let described = self.stuck.last().filter(|(stuck, _)| stuck == job);
        let place = described.and_then(|(_, text)| text.lines().next());
        let place = place.map_or(String::new(), |line| format!("{}; ", line.trim()));
        let detail = match found {
            Finding::Violation(_) => None, // The summary has it.
            Finding::Hung { timeout, stderr } => {
                Some(format!("did not end within {timeout:?}; {place}{stderr}"))
            }
            Finding::Died { status, stderr } => Some(format!("{status}; {stderr}")),
            Finding::Diverged(_) => Some("the repeated run has a different digest".into()),
        };
        // These runs have no summary, so they are counted here.
        self.runs += u64::from(matches!(found, Finding::Hung { .. } | Finding::Died { .. }));
        let line =
            detail.map(|detail| FindingLine { found: found.label().to_lowercase(), job, detail });
        match (&mut self.json, line) {
            (Some(lines), Some(line)) => lines.write(&line),
            _ => Ok(()),
        }
    }

    pub(super) fn add_finding(&mut self, nth: u64, job: Job, found: Finding) {
        let at = self.job_numbers.partition_point(|other| *other <= nth);
        self.job_numbers.insert(at, nth);
        self.failures.insert(at, (job, found));
    }

    pub(super) fn tick(&mut self) -> std::io::Result<()> {
        self.json.as_mut().map_or(Ok(()), ResultFile::tick)
    }

    pub(super) fn finish(&mut self, checked: bool, ended: std::io::Result<Option<CutShort>>) {
        self.took = self.started.elapsed().saturating_sub(self.reporting);
        self.checked = checked;
        let flushed = self.json.as_mut().map_or(Ok(()), ResultFile::flush);
        self.cut_short = match (ended, flushed) {
            (Err(error), _) | (Ok(None), Err(error)) => Some(CutShort::Error(error)),
            (Ok(ended), _) => ended,
        };
        self.known.count_before(match self.cut_short {
            Some(CutShort::Failures(_)) => self.counted_runs(),
            _ => u64::MAX,
        });
    }

    /// Whether the system under test failed.
    pub fn has_failed(&self) -> bool {
        self.failures.iter().any(|(_, found)| found.is_failure())
    }

    /// Whether no error ended the campaign, no run was inconclusive, and the runs show something.
    pub fn is_conclusive(&self) -> bool {
        let is_broken = matches!(self.cut_short, Some(CutShort::Error(_)));
        let is_decided = self.failures.iter().all(|(_, found)| found.is_failure());
        !is_broken && is_decided && self.doubt().is_none()
    }

    /// Why a campaign without findings is no pass.
    pub(crate) fn doubt(&self) -> Option<String> {
        self.evidence.doubt(&self.situations.missed()).filter(|_| self.failures.is_empty())
    }

    /// The results as text.
    pub fn text(&self) -> String {
        let mut text = String::new();
        let seconds = self.took.as_secs_f64().max(0.001);
        let speed = match self.runs - self.resumed {
            0 | 1 => String::new(),
            runs if (runs as f64) < seconds => {
                format!(" ({:.2} per second)", runs as f64 / seconds)
            }
            runs => format!(" ({:.0} per second)", runs as f64 / seconds),
        };
        let _ = writeln!(
            text,
            "{} in {seconds:.1} s{speed}: {}, {} delivered",
            format_count(self.runs, "run"),
            format_count(self.virtual_seconds.round() as u64, "simulated second"),
            format_count(self.messages, "message")
        );
        text.push_str(&faults_text(&self.faults));
        if self.resumed > 0 {
            let _ = writeln!(text, "resumed: the file already had {} of them", self.resumed);
        }
        if self.checked {
            let _ = writeln!(
                text,
                "runs were repeated in another process; digests match unless reported above"
            );
        }
        text.push_str(&coverage_notes(self.skipped, &self.not_checked));
        text.push_str(&self.evidence.untested_text());
        text.push_str(&idle_note(&self.marks, self.runs));
        text.push_str(&self.situations.text());
        text.push_str(&self.known.text());
        text.push_str(&self.early_end());
        let _ = writeln!(text, "{}", self.conclusion());
        text
    }

    /// Returns the reason why the campaign ended before all runs were done, as text.
    fn early_end(&self) -> String {
        let counted = self.counted_runs();
        let made = format!("{counted} of {} done", format_count(self.total, "run"));
        match &self.cut_short {
            Some(CutShort::Error(error)) => format!("CUT SHORT: {error}: {made}\n"),
            Some(CutShort::Interrupted) => format!("interrupted: {made}\n"),
            Some(CutShort::Failures(most)) if counted < self.total => {
                let later = match self.runs.saturating_sub(counted) {
                    0 => String::new(),
                    later => format!("; not counted: {}", format_count(later, "later run")),
                };
                format!(
                    "stopped after {} (--max-failures): {made}{later}\n",
                    format_count(*most, "failure")
                )
            }
            _ => String::new(),
        }
    }

    /// The number of runs to which the failures refer. If failures ended the campaign, later runs
    /// may also have failed, but their findings are not in the results. Jobs are numbered from 1.
    fn counted_runs(&self) -> u64 {
        match (&self.cut_short, self.job_numbers.last()) {
            (Some(CutShort::Failures(_)), Some(last)) => *last,
            _ => self.runs,
        }
    }

    /// Returns a table of how many times each mark was reached.
    pub fn marks_text(&self) -> String {
        marks_text(&self.marks) + &waivers_text(&self.waived)
    }

    /// Returns the conclusion about the failure rate, as text.
    pub fn conclusion(&self) -> String {
        let count = |is_failure: bool| {
            let found = self.job_numbers.iter().zip(&self.failures);
            let mut job_numbers: Vec<u64> = found
                .filter(|(_, (_, found))| found.is_failure() == is_failure)
                .map(|(nth, _)| *nth)
                .collect();
            job_numbers.dedup();
            job_numbers.len() as u64
        };
        let (aside, runs) = (self.known.count(), self.counted_runs());
        conclusion_or_doubt([count(true), count(false), runs], aside, self.doubt())
    }
}

/// The last line of a campaign. A bound on the failure rate would mislead if there is a doubt.
pub(crate) fn conclusion_or_doubt(
    [failed, undecided, runs]: [u64; 3],
    aside: AsideCounts,
    doubt: Option<String>,
) -> String {
    let conclusion = conclusion_with_known(failed, undecided, aside, runs);
    match doubt {
        None => conclusion,
        Some(_) if aside.total() >= runs => format!("INCONCLUSIVE: {conclusion}"),
        Some(doubt) => format!("INCONCLUSIVE: no run failed, but {doubt}"),
    }
}

/// Notes on runs that did not test everything, as text.
pub fn coverage_notes(skipped: u64, not_checked: &BTreeMap<String, u64>) -> String {
    let mut text = String::new();
    if skipped > 0 {
        let runs = format_count(skipped, "run");
        let _ = writeln!(text, "{runs} did not reach the situation under test");
    }
    let mut by_runs = BTreeMap::<u64, Vec<&str>>::new();
    not_checked.iter().for_each(|(check, runs)| by_runs.entry(*runs).or_default().push(check));
    for (runs, checks) in by_runs {
        let runs = format_count(runs, "run");
        let checks = checks.join(", ");
        let line = format!("NOT CHECKED in {runs}, since the system reports too little: {checks}");
        text += &joined(wrapped("", 4, &line));
    }
    text
}

/// A line for each waiver, with its reason.
pub(crate) fn waivers_text(waived: &BTreeMap<String, u64>) -> String {
    let line = |(why, runs): (&String, &u64)| {
        format!("check skipped in {}: {why}", format_count(*runs, "run"))
    };
    joined(waived.iter().map(line))
}

/// Returns a table of how many times each mark was reached, and in how many runs.
pub fn marks_text(marks: &[(u64, u64)]) -> String {
    let mut text = String::from("     runs      times  mark\n");
    for (label, (runs, times)) in MARKS[..=IDLE_RUN].iter().zip(marks) {
        let _ = writeln!(text, "{runs:>9} {times:>10}  {label}");
    }
    text + &pairs_text(marks)
}

/// A table with a row for each activity and a column for each fault.
fn pairs_text(marks: &[(u64, u64)]) -> String {
    let row = |title: &str, cell: &dyn Fn(usize) -> String| {
        let cells = String::from_iter((0..STRIKES.len()).map(|at| format!(" {:>7}", cell(at))));
        format!("{title:<21}{cells}\n")
    };
    let mut text = String::from("\n");
    for (word, title) in ["runs with this fault", "during"].into_iter().enumerate() {
        text += &row(title, &|at| STRIKES[at].split(' ').nth(word).unwrap_or_default().into());
    }
    for (activity, title) in ACTIVITIES.iter().enumerate() {
        let runs = |strike| marks.get(mark_of_pair(activity, strike)).map_or(0, |(runs, _)| *runs);
        text += &row(title, &|strike| runs(strike).to_string());
    }
    text
}

/// The share of the runs that did no real work, as a line. Empty if there are none.
pub(crate) fn idle_note(marks: &[(u64, u64)], runs: u64) -> String {
    let Some(&(idle @ 1.., _)) = marks.get(IDLE_RUN) else { return String::new() };
    if runs == 1 {
        return "warning: almost no operation succeeded, so this run proves little\n".into();
    }
    let share = 100.0 * idle as f64 / runs as f64;
    let runs = format_count(runs, "run");
    format!("no real work in {idle} of {runs} ({share:.1} %): almost no operation succeeded\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_has_the_share_of_idle_runs_and_the_runs_of_each_pair() {
        let mut summary = CampaignSummary::new(40, None);
        summary.runs = 40;
        assert!(!summary.text().contains("no real work"));
        (summary.marks[IDLE_RUN], summary.marks[mark_of_pair(2, 1)]) = ((5, 5), (7, 9));
        assert!(summary.text().contains("no real work in 5 of 40 runs (12.5 %)"));
        let words = Vec::from_iter(summary.marks_text().split_whitespace().map(String::from));
        assert!(words.join(" ").contains("an election 0 7 0 0"), "{words:?}");
    }

    #[test]
    fn each_waiver_has_a_line_with_its_reason() {
        let waived = [("reads: a", 2), ("silence: c", 7)];
        let waived = BTreeMap::from(waived.map(|(why, runs)| (why.to_owned(), runs)));
        assert!(waivers_text(&waived).ends_with("check skipped in 7 runs: silence: c\n"));
    }
}
