//! Counts the runs that end in a failure which the user knows already. Such a run is neither a
//! finding nor a pass, and leaves only a count behind.

use super::statistics::{conclusion, format_count};
use super::{Job, Signature};
use crate::oracle::Violation;
use crate::scenario::Suite;
use std::collections::{BTreeMap, BTreeSet};

/// The runs of one signature.
#[derive(Default)]
pub struct KnownRuns {
    count: u64,
    first: Option<Job>,
    /// The lines of the panics. A second line may be a second bug.
    lines: BTreeSet<u32>,
}

impl KnownRuns {
    pub fn add(&mut self, job: Job) {
        self.count += 1;
        if self.first.as_ref().is_none_or(|first| job.seed < first.seed) {
            self.first = Some(job);
        }
    }

    /// The line of a summary.
    pub fn text(&self, signature: &str) -> String {
        let mut text = format!("known failure in {}", format_count(self.count, "run"));
        if let Some(Job { suite, scenario, seed, .. }) = &self.first {
            text += &format!(" (first: {suite} {scenario}, seed {seed})");
        }
        text += &format!(": {signature}\n");
        if self.lines.len() > 1 {
            let lines = Vec::from_iter(self.lines.iter().map(u32::to_string)).join(", ");
            text += &format!("    these are panics in several lines: {lines}\n");
        }
        text
    }
}

/// The known failures of a campaign.
#[derive(Default)]
pub(super) struct KnownFailures {
    signatures: Vec<(Signature, KnownRuns)>,
    suites: Vec<Suite>,
    /// Runs that do not count yet, because an earlier run may still end the campaign. By the number
    /// of the job: the job, the position of its signature, and the line of its panic.
    waiting: BTreeMap<u64, (Job, usize, Option<u32>)>,
}

impl KnownFailures {
    pub fn new((signatures, suites): (&[Signature], &[Suite])) -> KnownFailures {
        let signatures = signatures.iter().map(|it| (it.clone(), KnownRuns::default())).collect();
        KnownFailures { signatures, suites: suites.to_vec(), waiting: BTreeMap::new() }
    }

    /// Sets a run aside if a signature matches. Returns the first such signature.
    pub fn set_aside(&mut self, nth: u64, job: &Job, violation: &Violation) -> Option<String> {
        let failure = Signature::of(violation);
        let is_set = |name: &str| job.spec(&self.suites).settings.contains_key(name);
        let fits =
            |it: &Signature| it.matches(&failure) && it.setting.as_deref().is_none_or(is_set);
        let at = self.signatures.iter().position(|(known, _)| fits(known))?;
        self.waiting.insert(nth, (job.clone(), at, failure.line()));
        Some(self.signatures[at].0.to_string())
    }

    /// Forgets a run that has a finding after all, so that it counts once.
    pub fn take_back(&mut self, nth: u64) {
        self.waiting.remove(&nth);
    }

    /// Counts the runs before the job with this number.
    pub fn count_before(&mut self, end: u64) {
        while let Some(first) = self.waiting.first_entry().filter(|it| *it.key() < end) {
            let (job, at, line) = first.remove();
            let runs = &mut self.signatures[at].1;
            runs.add(job);
            runs.lines.extend(line);
        }
    }

    pub fn count(&self) -> u64 {
        self.signatures.iter().map(|(_, runs)| runs.count).sum()
    }

    pub fn text(&self) -> String {
        self.signatures.iter().map(|(signature, runs)| runs.text(&signature.to_string())).collect()
    }
}

/// Like [`conclusion`]. A known failure ends its run early, so the rate is that of the other runs.
pub fn conclusion_with_known(failed: u64, undecided: u64, known: u64, runs: u64) -> String {
    let start = format!("{known} of {} ended in a known failure", format_count(runs, "run"));
    match runs - known {
        _ if known == 0 => conclusion(failed, undecided, runs),
        0 => format!("{start}, so no run passed"),
        others => format!("{start}; of the others, {}", conclusion(failed, undecided, others)),
    }
}
