//! Measures one bug: executes runs until enough of them detect the bug. Failed runs and a sample of
//! all runs are repeated without the bug.

use super::cache::Cache;
use super::column::{Method, RunLimits};
use crate::campaign::{self, CutShort, Finding, Job, Options};
use crate::scenario::Suite;
use crate::system::{BugClassification, BugInfo};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::path::PathBuf;

/// The measurement of a bug in one column.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Measurement {
    /// The build, as [`build_id`](super::build_id) identifies it.
    pub build: String,
    /// The name of the suite.
    pub suite: String,
    /// The name of the planted bug.
    pub bug: String,
    /// How the bug was measured.
    pub column: Method,
    /// The maximum number of runs.
    pub cap: u64,
    /// The number of detections after which the measurement stops.
    pub wanted: u64,
    /// The maximum number of runs to compare with runs without the bug.
    pub sample: u64,
    /// Executed runs.
    pub runs: u64,
    /// The runs that detected the bug.
    pub detections: Vec<Detection>,
    /// Failed runs that also fail without the bug.
    pub dismissed: u64,
    /// Runs that were compared with the same run without the bug.
    pub compared: u64,
    /// Compared runs in which the bug changed at least one event.
    pub active: u64,
    /// The total virtual time in nanoseconds.
    pub nanos: u64,
}

/// A run that detected the bug.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Detection {
    /// The number of the run, from 1.
    pub nth: u64,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The check that failed.
    pub check: String,
    /// The virtual time of the violation in nanoseconds.
    pub nanos: u64,
}

/// A run without a planted bug.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Baseline {
    /// The build, as [`build_id`](super::build_id) identifies it.
    pub build: String,
    /// The name of the suite.
    pub suite: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The digest of all events.
    pub digest: String,
    /// The check that failed, or `hung` or `died`. `None` if the run passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
}

/// A JSON line of a campaign.
#[derive(Deserialize)]
struct Line {
    scenario: String,
    seed: u64,
    #[serde(default)]
    digest: String,
    #[serde(default)]
    virtual_nanos: u64,
    #[serde(default)]
    violation: Option<Seen>,
    /// Set if the run hung or died. Such a run has no summary.
    #[serde(default)]
    found: Option<String>,
}

#[derive(Deserialize)]
struct Seen {
    check: String,
    at: u64,
}

impl Line {
    /// The failed check or the finding, and its virtual time.
    fn failure(&self) -> Option<(&str, u64)> {
        let violation = self.violation.as_ref().map(|seen| (seen.check.as_str(), seen.at));
        violation.or(self.found.as_deref().map(|found| (found, self.virtual_nanos)))
    }
}

/// Measures a bug, or returns the cached result.
///
/// # Errors
/// If a process cannot be started, a file cannot be read or written, or no run returns a result.
pub fn measure(
    suite: &Suite,
    bug: &BugInfo,
    column: Method,
    limits: &RunLimits,
    options: &Options,
    cache: &mut Cache,
) -> Result<Measurement> {
    let difficulty = bug
        .classification
        .map_or_else(Default::default, |BugClassification { difficulty, .. }| difficulty);
    let cell = Measurement {
        build: cache.build().into(),
        suite: suite.name.into(),
        bug: bug.name.into(),
        column,
        cap: limits.runs(column, difficulty),
        wanted: limits.detections,
        sample: limits.sample,
        runs: 0,
        detections: Vec::new(),
        dismissed: 0,
        compared: 0,
        active: 0,
        nanos: 0,
    };
    if let Some(known) = cache.measurement(&cell) {
        return Ok(known.clone());
    }
    let mut search = BugSearch {
        scenarios: column.scenarios(suite),
        disabled_checks: column.disabled_checks(),
        cell,
        options,
        cache,
    };
    while search.is_unfinished() {
        search.run_until_detected()?;
    }
    let cell = search.cell;
    cache.add_measurement(cell.clone())?;
    Ok(cell)
}

struct BugSearch<'a> {
    scenarios: Vec<&'static str>,
    disabled_checks: Vec<String>,
    cell: Measurement,
    options: &'a Options,
    cache: &'a mut Cache,
}

impl BugSearch<'_> {
    fn is_unfinished(&self) -> bool {
        let Measurement { detections, wanted, runs, cap, .. } = &self.cell;
        !self.scenarios.is_empty() && (detections.len() as u64) < *wanted && runs < cap
    }

    /// The nth run, counted from 0: all scenarios run for the first seed, then all for the next.
    fn job(&self, nth: u64) -> Job {
        let count = self.scenarios.len() as u64;
        Job {
            suite: self.cell.suite.clone(),
            scenario: self.scenarios[(nth % count) as usize].into(),
            seed: nth / count,
            bug: Some(self.cell.bug.clone()),
            disabled_checks: self.disabled_checks.clone(),
        }
    }

    /// Executes runs until enough have failed. Then repeats the failed runs and the sample, this
    /// time without the bug.
    fn run_until_detected(&mut self) -> Result<()> {
        let first = self.cell.runs;
        let jobs: Vec<Job> = (first..self.cell.cap).map(|nth| self.job(nth)).collect();
        let missing = self.cell.wanted as usize - self.cell.detections.len();
        let lines = run_jobs(&jobs, missing, self.options, self.cache.scratch_path())?;
        if lines.is_empty() {
            return Err(Error::other(format!("no run with {} returned a result", self.cell.bug)));
        }
        let has_failed = |at: &usize| lines[*at].failure().is_some();
        let sampled = |at: &usize| first + (*at as u64) < self.cell.sample;
        let wanted: Vec<&Job> = (0..lines.len())
            .filter(|at| has_failed(at) || sampled(at))
            .map(|at| &jobs[at])
            .collect();
        without_bug(&wanted, self.options, self.cache)?;
        for (at, line) in lines.iter().enumerate() {
            self.record(first + at as u64, line);
        }
        Ok(())
    }

    fn record(&mut self, nth: u64, line: &Line) {
        let clean = self.cache.baseline(&self.cell.suite, &line.scenario, line.seed);
        let cell = &mut self.cell;
        cell.runs += 1;
        cell.nanos += line.virtual_nanos;
        let passes_without_bug = clean.is_some_and(|clean| clean.check.is_none());
        let failure = line.failure();
        if nth < cell.sample
            && let Some(clean) = clean
        {
            cell.compared += 1;
            cell.active += u64::from(clean.digest != line.digest);
        }
        match failure {
            Some((check, nanos)) if passes_without_bug => cell.detections.push(Detection {
                nth: nth + 1,
                scenario: line.scenario.clone(),
                seed: line.seed,
                check: check.into(),
                nanos,
            }),
            Some(_) => cell.dismissed += 1,
            None => {}
        }
    }
}

/// Executes jobs until `failures` runs have failed. Returns the lines in the order of the jobs, up
/// to that number of failures.
fn run_jobs(
    jobs: &[Job],
    failures: usize,
    options: &Options,
    scratch: PathBuf,
) -> Result<Vec<Line>> {
    let options =
        Options { max_failures: failures, json: Some(scratch.clone()), ..options.clone() };
    let results =
        campaign::run(jobs.iter().cloned(), jobs.len() as u64, &options, |_, _: &Finding| {})?;
    if let Some(CutShort::Error(error)) = results.cut_short {
        return Err(error);
    }
    let text = std::fs::read_to_string(&scratch)?;
    std::fs::remove_file(&scratch)?;
    let mut lines: BTreeMap<(String, u64), Line> = BTreeMap::new();
    for line in text.lines() {
        let line: Line = serde_json::from_str(line).map_err(Error::other)?;
        lines.insert((line.scenario.clone(), line.seed), line);
    }
    let mut in_order = Vec::new();
    let mut failed = 0;
    for job in jobs {
        // When the campaign had enough failures, it skipped some of the remaining jobs.
        let Some(line) = lines.remove(&(job.scenario.clone(), job.seed)) else { break };
        failed += usize::from(line.failure().is_some());
        in_order.push(line);
        if failed == failures {
            break;
        }
    }
    Ok(in_order)
}

/// Repeats runs without their bug and with all checks, unless the cache has the results.
fn without_bug(jobs: &[&Job], options: &Options, cache: &mut Cache) -> Result<()> {
    let unknown =
        jobs.iter().filter(|job| cache.baseline(&job.suite, &job.scenario, job.seed).is_none());
    let jobs: Vec<Job> = unknown
        .map(|job| Job { bug: None, disabled_checks: Vec::new(), ..Job::clone(job) })
        .collect();
    if jobs.is_empty() {
        return Ok(());
    }
    let lines = run_jobs(&jobs, usize::MAX, options, cache.scratch_path())?;
    for (job, line) in jobs.iter().zip(lines) {
        let check = line.failure().map(|(check, _)| check.to_string());
        cache.add_baseline(Baseline {
            build: cache.build().into(),
            suite: job.suite.clone(),
            scenario: line.scenario,
            seed: line.seed,
            digest: line.digest,
            check,
        })?;
    }
    Ok(())
}
