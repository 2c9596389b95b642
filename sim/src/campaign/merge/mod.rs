//! Merges the JSON lines of a campaign that ran on several machines.
//!
//! The suite, scenario, seed, planted bug and disabled checks identify a run. A run that occurs
//! twice with the same digest counts once. Two different digests count as a divergence, as in
//! `run --check-determinism`. Lines of different formats come from different releases, so their
//! digests are not compared.

use super::result_line::{self, FORMAT, LineError};
use super::tested::Scope;
use super::{Job, SetAside, Tested};
use crate::oracle::MARKS;
use crate::runner::RunSummary;
use serde::Deserialize;
use serde_json::Value;
use sim_model::plan::check_printable;
use sim_triage::evidence::Evidence;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::BufRead;
use std::ops::Range;
use std::path::{Path, PathBuf};
use userio::text::TextLimits;

const LIMITS: TextLimits = TextLimits::mib(8, 16 << 10);
const MAX_LINES: u64 = 20_000_000;
const MAX_BAD_LINES: usize = 100_000;
/// The memory for the runs of all files, and estimates of what a run and a series take of it.
const MAX_KEPT_BYTES: usize = 1_536 << 20;
const RUN_BYTES: usize = 256;
const SERIES_BYTES: usize = 2_048;

/// An estimate of the memory for these texts, each as an entry of a collection.
fn kept_bytes<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|text| 192 + text.len()).sum()
}

/// Runs that differ only in their seed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Series {
    /// The name of the planted bug.
    pub bug: Option<String>,
    /// The names of the disabled checks.
    pub disabled_checks: Vec<String>,
    /// The name of the suite.
    pub suite: String,
    /// The name of the scenario.
    pub scenario: String,
}

impl Series {
    /// The run with this seed.
    pub fn job(&self, seed: u64) -> Job {
        let Series { bug, disabled_checks: mute, suite, scenario } = self.clone();
        Job { suite, scenario, seed, bug, disabled_checks: mute }
    }

    fn names(&self) -> impl Iterator<Item = &String> {
        [&self.suite, &self.scenario].into_iter().chain(&self.bug).chain(&self.disabled_checks)
    }

    fn check_names(&self) -> Result<(), String> {
        self.names().try_for_each(|name| check_printable(name))
    }
}

impl From<Job> for Series {
    fn from(Job { suite, scenario, bug, disabled_checks: mute, .. }: Job) -> Series {
        Series { bug, disabled_checks: mute, suite, scenario }
    }
}

/// A line in a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LineRef {
    /// The index of the file in `Merged::files`.
    file: u32,
    /// The line number, from 1.
    line: u64,
}

/// What the lines of all files say about one run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The first line with a violation, or else with a digest, or else about the run.
    line_ref: LineRef,
    /// The findings: a label, and the check or details. A violation comes first.
    findings: Vec<(&'static str, String)>,
    /// The distinct digests. There are none unless the run ended in some file.
    digests: Vec<ReportedDigest>,
    /// The highest format of a line in which the run hung or died; 0 if there is none.
    stopped_in: u64,
    /// The line that the totals count, if it has an older format. A newer line replaces it.
    counted: Option<Box<RunSummary>>,
    /// Why a campaign has set the violation aside.
    known: Option<Box<SetAside>>,
}

/// A digest of a run, with the first line that has it.
#[derive(Clone, Debug)]
struct ReportedDigest {
    digest: u64,
    /// The format of the line.
    format: u64,
    line_ref: LineRef,
}

impl Run {
    /// The digests that differ from another one of the same format.
    fn diverging(&self) -> impl Iterator<Item = &ReportedDigest> {
        let of_format = |format| self.digests.iter().filter(move |it| it.format == format);
        self.digests.iter().filter(move |it| of_format(it.format).nth(1).is_some())
    }

    /// Whether the run ended in some file. An earlier release's run says nothing about a hang of a
    /// later one.
    fn has_ended(&self) -> bool {
        self.digests.iter().any(|it| it.format >= self.stopped_in)
    }

    /// Whether the system under test failed.
    pub fn is_failure(&self) -> bool {
        self.diverging().next().is_some()
            || self.findings.iter().any(|(word, _)| matches!(*word, "VIOLATED" | "DIVERGED"))
    }

    /// Why the run is set aside, unless some file reports a finding.
    pub(crate) fn known(&self) -> Option<&SetAside> {
        self.known.as_deref().filter(|_| !self.is_failure() && self.has_ended())
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.known.is_none() && !self.is_failure() && self.has_ended()
    }

    /// Whether the run hung or died in every file that reports it.
    pub fn is_inconclusive(&self) -> bool {
        !self.has_ended() && !self.is_failure()
    }

    /// The findings, each a label with details. If the run ended in one file, the files in which it
    /// hung or died do not count.
    pub fn findings(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let ended = self.has_ended();
        let wrong = self.findings.iter().map(|(word, what)| (*word, what.as_str()));
        wrong.filter(move |(word, _)| !(ended && matches!(*word, "HUNG" | "DIED")))
    }
}

/// An unreadable line.
#[derive(Debug)]
pub struct BadLine {
    /// The line number, from 1.
    pub line: u64,
    /// Why it is unreadable.
    pub why: String,
}

/// What a file contributed.
#[derive(Default, Debug)]
pub struct FileSummary {
    /// Runs that no earlier file or line has.
    pub fresh: u64,
    /// Lines about runs that an earlier file or line has.
    pub again: u64,
    /// Unreadable lines.
    pub bad: Vec<BadLine>,
}

/// The JSON line of a run that hung, died or diverged.
#[derive(Deserialize)]
struct FindingLine {
    found: String,
    #[serde(flatten)]
    job: Job,
    #[serde(default)]
    detail: String,
}

/// The runs of several files, each counted once.
#[derive(Default)]
pub struct Merged {
    files: Vec<PathBuf>,
    kept_bytes: usize,
    /// Whether results of different builds belong together.
    pub(crate) any_build: bool,
    /// For each scope: what its first line that says so has tested, and that line.
    tested: BTreeMap<Scope, (Tested, LineRef)>,
    /// The number of lines that do not say what was tested.
    anonymous_lines: u64,
    runs: BTreeMap<Series, BTreeMap<u64, Run>>,
    /// For each mark: in how many runs it was reached, and how many times in total.
    pub marks: Vec<(u64, u64)>,
    /// The number of delivered messages.
    pub messages: u64,
    /// The total virtual time in seconds.
    pub virtual_seconds: f64,
    /// Runs that did not reach the situation under test.
    pub skipped: u64,
    /// How many faults of each kind have struck.
    pub faults: BTreeMap<String, u64>,
    /// For each waived liveness check: in how many runs it was waived.
    pub waived: BTreeMap<String, u64>,
    /// For each check: in how many runs the system reported too little for this check.
    pub not_checked: BTreeMap<String, u64>,
    pub(crate) evidence: Evidence,
    /// By suite: the situations that its hunts must reach, and that all their runs have missed.
    pub(crate) missed: BTreeMap<String, BTreeSet<String>>,
}

impl Merged {
    /// Adds the runs of a file.
    ///
    /// # Errors
    /// If the file cannot be read, exceeds a limit, or has a newer format.
    pub fn read(&mut self, path: &Path) -> std::io::Result<FileSummary> {
        self.take(path, userio::text::open(path, LIMITS)?)
    }

    fn check_limits(&self, line: u64, read: &FileSummary) -> std::io::Result<()> {
        let limit = if line > MAX_LINES {
            format!("{MAX_LINES} lines; split the file")
        } else if read.bad.len() > MAX_BAD_LINES {
            format!("{MAX_BAD_LINES} unreadable lines; name a file of `run --json`")
        } else if self.kept_bytes > MAX_KEPT_BYTES {
            format!("{} MiB of memory; report fewer runs at a time", MAX_KEPT_BYTES >> 20)
        } else {
            return Ok(());
        };
        Err(std::io::Error::other(format!("line {line}: the results exceed the limit of {limit}")))
    }

    fn take(&mut self, path: &Path, lines: impl BufRead) -> std::io::Result<FileSummary> {
        self.files.push(path.into());
        self.marks.resize(MARKS.len(), (0, 0));
        let mut read = FileSummary::default();
        for (line, text) in (1..).zip(lines.split(b'\n')) {
            let (text, line_ref) = (text?, LineRef { file: self.files.len() as u32 - 1, line });
            self.check_limits(line, &read)?;
            if text.iter().all(u8::is_ascii_whitespace) {
                continue;
            }
            match self.line(line_ref, &text) {
                Ok(Some(true)) => read.fresh += 1,
                Ok(Some(false)) => read.again += 1,
                Ok(None) => {}
                Err(LineError::Unreadable(why)) => {
                    self.kept_bytes += kept_bytes([&why]);
                    read.bad.push(BadLine { line, why });
                }
                Err(LineError::Foreign(why)) => return Err(std::io::Error::other(why)),
                Err(LineError::Newer(format)) => {
                    let why = format!(
                        "line {line}: the results have format {format}, which is newer than this \
                         version reads (up to {FORMAT}); upgrade shardlab"
                    );
                    return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, why));
                }
            }
        }
        Ok(read)
    }

    /// Adds a line. Returns whether its run is new. `None`: the line adds a divergence to a known
    /// run.
    fn line(&mut self, line_ref: LineRef, text: &[u8]) -> Result<Option<bool>, LineError> {
        let (format, mut line) = result_line::read(text)?;
        let tested = result_line::take_tested(&mut line)?;
        match (tested, ["suite", "scenario"].map(|key| line.get(key).and_then(Value::as_str))) {
            (Some(tested), [Some(suite), Some(scenario)]) => {
                self.admit((suite, scenario), &tested, &line_ref)?;
            }
            _ => self.anonymous_lines += 1,
        }
        if line.get("found").is_none_or(Value::is_null) {
            if format < FORMAT {
                // See `Run::counted`. Each text has two quotes.
                let quotes = text.iter().filter(|byte| **byte == b'"').count();
                self.kept_bytes += text.len() + 16 * quotes + 4 * MARKS.len();
            }
            let mut text_of = |key| {
                serde_json::from_value::<Option<String>>(line.remove(key).unwrap_or_default())
                    .map_err(|why| format!("{key}: {why}"))
            };
            let (known, warning) = (text_of("known")?, text_of("warning")?);
            let known = known.map(|known| SetAside { known, warning });
            let missed: Option<BTreeSet<String>> =
                serde_json::from_value(line.remove("missed").unwrap_or_default())
                    .map_err(|why| format!("missed: {why}"))?;
            let summary = RunSummary::from_value(line.into())?;
            if let Some(missed) = missed {
                missed.iter().try_for_each(|name| check_printable(name))?;
                let by_all = self.missed.entry(summary.suite.clone()).or_insert_with(|| {
                    self.kept_bytes += kept_bytes(&missed);
                    missed.clone()
                });
                by_all.retain(|name| missed.contains(name));
            }
            return Ok(Some(self.summary(line_ref, format, summary, known)?));
        }
        let FindingLine { found, job, detail } =
            serde_path_to_error::deserialize(Value::Object(line)).map_err(|why| why.to_string())?;
        let word = match found.as_str() {
            "hung" => "HUNG",
            "died" => "DIED",
            "diverged" => "DIVERGED",
            other => return Err(format!("unknown finding `{other}`").into()),
        };
        let (seed, series) = (job.seed, Series::from(job));
        series.check_names()?;
        self.kept_bytes += kept_bytes([&detail]);
        let (is_fresh, run) = self.run(series, seed, line_ref);
        if word != "DIVERGED" {
            run.stopped_in = run.stopped_in.max(format);
        }
        if !run.findings.iter().any(|(known, _)| *known == word) {
            run.findings.push((word, detail));
        }
        // A diverged run also has a summary line.
        Ok((is_fresh || word != "DIVERGED").then_some(is_fresh))
    }

    /// Refuses a line that has tested something other than the earlier lines.
    fn admit(
        &mut self,
        (suite, scenario): (&str, &str),
        tested: &Tested,
        line_ref: &LineRef,
    ) -> Result<(), LineError> {
        for scope in tested.scopes(suite, scenario) {
            let Some((first, at)) = self.tested.get(&scope) else {
                self.kept_bytes +=
                    SERIES_BYTES + suite.len() + scenario.len() + tested.text().len();
                self.tested.insert(scope, (tested.clone(), line_ref.clone()));
                continue;
            };
            let Some(difference) = tested.difference_in(first, &scope) else { continue };
            let advice = match scope {
                Scope::All if self.any_build => continue,
                Scope::All => {
                    "report them separately, or add --any-build if they have the same code"
                }
                _ => "report them separately",
            };
            let (line, first) = (line_ref.line, self.file_and_line(at));
            let why = format!("line {line} and {first} have different {difference}; {advice}");
            return Err(LineError::Foreign(why));
        }
        Ok(())
    }

    /// What the lines of a scenario have tested, if they say so.
    pub(crate) fn tested(&self, suite: &str, scenario: &str) -> Option<&Tested> {
        self.tested.get(&Scope::Scenario(suite.into(), scenario.into())).map(|(tested, _)| tested)
    }

    /// The number of lines that do not say what was tested, among lines that do.
    pub(crate) fn anonymous_lines(&self) -> u64 {
        if self.tested.is_empty() { 0 } else { self.anonymous_lines }
    }

    fn summary(
        &mut self,
        line_ref: LineRef,
        format: u64,
        summary: RunSummary,
        known: Option<SetAside>,
    ) -> Result<bool, String> {
        let digest = u64::from_str_radix(&summary.digest, 16).map_err(|_| {
            format!("`{}` is not a digest of 16 hexadecimal digits", summary.digest)
        })?;
        if summary.marks.len() != MARKS.len() {
            let (theirs, ours) = (summary.marks.len(), MARKS.len());
            return Err(format!(
                "the line has {theirs} marks, but this program has {ours}: another version wrote \
                 the line"
            ));
        }
        let series = Series {
            bug: summary.bug.clone(),
            disabled_checks: summary.disabled_checks.clone(),
            suite: summary.suite.clone(),
            scenario: summary.scenario.clone(),
        };
        series.check_names()?;
        // A known violation is no finding.
        let known = known.filter(|_| summary.violation.is_some());
        let violation = summary.violation.as_ref().filter(|_| known.is_none());
        let reasons = || known.iter().flat_map(|it| it.warning.iter().chain([&it.known]));
        let texts = violation.iter().map(|violation| &violation.check).chain(reasons());
        texts
            .chain(&summary.waived)
            .chain(&summary.not_checked)
            .try_for_each(|text| check_printable(text))?;
        self.kept_bytes += kept_bytes(violation.iter().map(|it| &it.check).chain(reasons()));
        let (is_fresh, run) = self.run(series, summary.seed, line_ref.clone());
        run.known = run.known.take().or(known.map(Into::into));
        let is_first = run.digests.is_empty();
        let is_newest = run.digests.iter().all(|known| known.format < format);
        let has_violation = run.findings.iter().any(|(word, _)| *word == "VIOLATED");
        if is_first || (violation.is_some() && !has_violation) {
            run.line_ref = line_ref.clone();
        }
        if !run.digests.iter().any(|known| (known.digest, known.format) == (digest, format)) {
            run.digests.push(ReportedDigest { digest, format, line_ref });
        }
        if let Some(violation) = violation
            && !run
                .findings
                .iter()
                .any(|(word, what)| *word == "VIOLATED" && *what == violation.check)
        {
            run.findings.insert(0, ("VIOLATED", violation.check.clone()));
        }
        if is_newest {
            let older = (format < FORMAT).then(|| Box::new(summary.clone()));
            if let Some(replaced) = std::mem::replace(&mut run.counted, older) {
                self.count(&replaced, true);
            }
            self.count(&summary, false);
        }
        Ok(is_fresh)
    }

    fn run(&mut self, series: Series, seed: u64, line_ref: LineRef) -> (bool, &mut Run) {
        let runs = self.runs.entry(series).or_insert_with_key(|series| {
            self.kept_bytes += SERIES_BYTES + kept_bytes(series.names());
            BTreeMap::new()
        });
        let is_fresh = !runs.contains_key(&seed);
        self.kept_bytes += if is_fresh { RUN_BYTES } else { 2 * size_of::<ReportedDigest>() };
        let new = || Run {
            line_ref,
            findings: Vec::new(),
            digests: Vec::with_capacity(1),
            stopped_in: 0,
            counted: None,
            known: None,
        };
        (is_fresh, runs.entry(seed).or_insert_with(new))
    }

    /// Adds a run to the totals, or takes back one that they include.
    fn count(&mut self, summary: &RunSummary, takes_back: bool) {
        let change = if takes_back { u64::saturating_sub } else { u64::saturating_add };
        if takes_back {
            self.evidence.take_back(summary)
        } else {
            self.evidence.count(summary)
        }
        self.messages = change(self.messages, summary.messages);
        self.virtual_seconds += summary.virtual_nanos as f64 / if takes_back { -1e9 } else { 1e9 };
        self.skipped = change(self.skipped, summary.skipped.into());
        super::faults::add_faults(&mut self.faults, &summary.faults);
        for ((runs, times), &count) in self.marks.iter_mut().zip(&summary.marks) {
            *runs = change(*runs, (count > 0).into());
            *times = change(*times, count.into());
        }
        for (totals, names) in
            [(&mut self.waived, &summary.waived), (&mut self.not_checked, &summary.not_checked)]
        {
            for name in BTreeSet::from_iter(names) {
                let runs = totals.entry(name.clone()).or_insert_with(|| {
                    self.kept_bytes += kept_bytes([name]);
                    0
                });
                *runs = change(*runs, 1);
            }
            totals.retain(|_, runs| *runs > 0);
        }
    }

    /// The runs by series and seed.
    pub fn runs(&self) -> &BTreeMap<Series, BTreeMap<u64, Run>> {
        &self.runs
    }

    /// The number of runs.
    pub fn len(&self) -> u64 {
        self.runs.values().map(|runs| runs.len() as u64).sum()
    }

    /// The older formats, each with the number of runs that have a digest in it, if there are any.
    pub(crate) fn older_runs(&self) -> impl Iterator<Item = (u64, u64)> {
        let count = |format| {
            let runs = self.runs.values().flat_map(BTreeMap::values);
            runs.filter(|run| run.digests.iter().any(|it| it.format == format)).count() as u64
        };
        (1..FORMAT).map(move |format| (format, count(format))).filter(|(_, runs)| *runs > 0)
    }

    /// Whether there are no runs.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// A line about the run, as `file:line`: the first line with a violation, or else with a
    /// digest, or else the first line.
    pub fn line_ref<'a>(&'a self, run: &'a Run) -> impl fmt::Display + 'a {
        self.file_and_line(&run.line_ref)
    }

    /// The digests of a run and their lines, as text. Empty unless the digests diverge.
    pub fn digests(&self, run: &Run) -> Vec<String> {
        let text = |it: &ReportedDigest| {
            format!("{:016x}  {}", it.digest, self.file_and_line(&it.line_ref))
        };
        run.diverging().map(text).collect()
    }

    fn file_and_line(&self, line_ref: &LineRef) -> impl fmt::Display + use<> {
        format!("{}:{}", self.files[line_ref.file as usize].display(), line_ref.line)
    }
}

/// The seeds of `within` that are not in `seeds`, as ranges. `seeds` must be in ascending order.
pub fn gaps<'a>(within: &Range<u64>, seeds: impl Iterator<Item = &'a u64>) -> Vec<Range<u64>> {
    let mut gaps = Vec::new();
    let mut next = within.start;
    for &seed in seeds.filter(|seed| within.contains(seed)) {
        if seed > next {
            gaps.push(next..seed);
        }
        next = seed + 1;
    }
    if next < within.end {
        gaps.push(next..within.end);
    }
    gaps
}

#[cfg(test)]
mod tests;
