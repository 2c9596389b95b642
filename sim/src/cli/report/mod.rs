//! `report`: merges result files, finds missing runs, and judges a fix.

mod fix;
mod missing_runs;

use super::run::choose_scenarios;
use super::{INCONCLUSIVE, OK, Usage, VIOLATION, one_line, program, show};
use crate::campaign::{
    self, AsideCounts, FileSummary, Job, KnownRuns, Merged, Run, RunCommands, Seeds, Series,
    SetAside, format_count,
};
use crate::oracle::MARKS;
use crate::oracle::pairs::IDLE_RUN;
use crate::scenario::Suite;
use fix::Rate;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// How many unreadable lines are shown for each file.
const BAD_SHOWN: usize = 5;

#[derive(clap::Args)]
pub struct ReportArgs {
    /// Result files to merge, as written by `run --json` or `hunt --json`.
    #[arg(required_unless_present = "rate_before_fix")]
    files: Vec<PathBuf>,
    /// Seeds that the results should cover, so that missing runs can be reported. N means 0 to N-1,
    /// and A..B means A to B-1.
    #[arg(long)]
    seeds: Option<Seeds>,
    /// Expect runs of these suites and scenarios [default: those in the files].
    #[arg(long, value_name = "TARGET", requires = "seeds")]
    of: Vec<String>,
    /// Do not expect results for scenarios that target specific planted bugs.
    #[arg(long, requires = "of")]
    without_targeted: bool,
    /// Report missing runs by partition, for a campaign with this many partitions.
    #[arg(
        long,
        value_name = "N",
        requires = "of",
        value_parser = clap::value_parser!(u64).range(1..=1_000_000)
    )]
    partitions: Option<u64>,
    /// Compare with these results from before a fix, and report whether enough new seeds have
    /// passed to trust the fix.
    #[arg(long, value_name = "FILE", requires = "files")]
    before: Vec<PathBuf>,
    /// Failure rate before a fix, such as 3/1000 or 0.003. The report uses this to decide whether
    /// enough seeds have passed to trust the fix. If you omit FILES, it tells you how many seeds
    /// need to pass.
    #[arg(long, value_name = "RATE", conflicts_with = "before")]
    rate_before_fix: Option<Rate>,
    /// Allow merging results from different builds, such as the same code on two CPU architectures.
    #[arg(long)]
    any_build: bool,
    /// Show at most this many failures.
    #[arg(long, value_name = "N", default_value_t = 20)]
    failures: usize,
    /// Show how often each coverage mark was reached, and why any checks were skipped.
    #[arg(long)]
    marks: bool,
}

pub fn report(suites: &[Suite], args: &ReportArgs) -> Result<u8, Usage> {
    if let (Some(rate), []) = (&args.rate_before_fix, args.files.as_slice()) {
        show(rate.needed_text());
        return Ok(OK);
    }
    let before = if args.before.is_empty() { None } else { Some(read(&args.before, args)?) };
    let (merged, has_bad) = read(&args.files, args)?;
    let mut is_inconclusive = has_bad || before.as_ref().is_some_and(|(_, has_bad)| *has_bad);
    show(programs(&merged));
    show(counts(&merged));
    show(failures(&merged, args.failures));
    show(remarks(&merged));
    show(marks(&merged, args.marks));
    match &args.seeds {
        Some(Seeds(seeds)) => {
            let chosen = if args.of.is_empty() {
                missing_runs::scenarios_with_runs(&merged)
            } else {
                let chosen = choose_scenarios(suites, &args.of, args.without_targeted)?;
                chosen
                    .iter()
                    .map(|(suite, scenario)| (suite.to_string(), scenario.name.to_string()))
                    .collect()
            };
            let missing = missing_runs::describe_missing(&merged, &chosen, seeds, args.partitions);
            is_inconclusive |= missing.is_some();
            show(missing.unwrap_or_else(|| "no runs are missing\n".into()));
        }
        None => show(missing_runs::gaps_between(&merged)),
    }
    show(known_failures(&merged));
    show(statements(&merged));
    let fixed = match (&before, &args.rate_before_fix) {
        (Some((before, _)), _) => Some(fix::judge(before, &merged)?),
        (None, Some(rate)) => Some(rate.judge(&merged)),
        (None, None) => None,
    };
    if let Some(fixed) = fixed {
        show(fixed.text);
        is_inconclusive |= fixed.is_inconclusive;
    }
    Ok(exit_code(&merged, is_inconclusive))
}

fn exit_code(merged: &Merged, is_inconclusive: bool) -> u8 {
    let mut runs = merged.runs().values().flat_map(BTreeMap::values);
    if runs.clone().any(Run::is_failure) {
        VIOLATION
    } else if is_inconclusive || doubt(merged).is_some() || runs.any(Run::is_inconclusive) {
        INCONCLUSIVE
    } else {
        OK
    }
}

/// Why results without findings are no pass.
fn doubt(merged: &Merged) -> Option<String> {
    let runs = || merged.runs().values().flat_map(BTreeMap::values);
    let missed = Vec::from_iter(merged.missed.values().flatten().cloned());
    merged
        .evidence
        .doubt(&missed)
        .filter(|_| !runs().any(|run| run.is_failure() || run.is_inconclusive()))
}

/// Reads result files, and prints how many runs each of them has. Also returns whether any line was
/// unreadable.
fn read(paths: &[PathBuf], args: &ReportArgs) -> Result<(Merged, bool), Usage> {
    let mut merged = Merged::default();
    merged.any_build = args.any_build;
    let mut has_bad = false;
    let mut known = BTreeSet::new();
    for path in paths {
        // Overlapping shell patterns can name a file twice.
        if !known.insert(path) {
            return Err(Usage(format!("`{}` is given twice; name each file once", path.display())));
        }
        let read = merged
            .read(path)
            .map_err(|error| Usage(format!("cannot read `{}`: {error}", path.display())))?;
        has_bad |= !read.bad.is_empty();
        print_bad_lines(path, &read);
        show(file_text(path, &read));
    }
    if merged.is_empty() {
        return Err(Usage(
            "these files contain no runs; create them with `run --json FILE`".into(),
        ));
    }
    Ok((merged, has_bad))
}

fn print_bad_lines(path: &Path, read: &FileSummary) {
    for bad in read.bad.iter().take(BAD_SHOWN) {
        userio::errln!("{}:{}: {}", path.display(), bad.line, one_line(&bad.why));
    }
    if let more @ 1.. = read.bad.len().saturating_sub(BAD_SHOWN) {
        userio::errln!("{}: and {}", path.display(), format_count(more, "more line"));
    }
}

fn file_text(path: &Path, read: &FileSummary) -> String {
    let mut text = format!("{}: {}", path.display(), format_count(read.fresh + read.again, "run"));
    if read.again > 0 {
        let _ = write!(text, ", {} of these already counted", read.again);
    }
    if !read.bad.is_empty() {
        let _ = write!(text, "; SKIPPED {}", format_count(read.bad.len(), "unreadable line"));
    }
    text + "\n"
}

/// Says what was tested.
fn programs(merged: &Merged) -> String {
    let tested =
        merged.runs().keys().filter_map(|series| merged.tested(&series.suite, &series.scenario));
    let lines = BTreeSet::from_iter(tested.map(|it| format!("tested: {}\n", one_line(&it.text()))));
    let mut text = String::from_iter(lines);
    if let count @ 1.. = merged.anonymous_lines() {
        let lines = format_count(count, "line");
        text += &format!("warning: {lines} of an earlier release may have tested something else\n");
    }
    text
}

fn replay_command(merged: &Merged, job: &Job) -> String {
    let plain = || RunCommands::of_job(&program(), job).of("replay");
    merged.tested(&job.suite, &job.scenario).map_or_else(plain, |tested| tested.replay(job))
}

/// A table of the runs, failures and seeds of each series.
fn counts(merged: &Merged) -> String {
    let mut text = String::from("\n     runs   failed  seeds\n");
    for (series, runs) in merged.runs() {
        let failed = runs.values().filter(|run| run.is_failure()).count();
        let first = runs.keys().next();
        let last = runs.keys().next_back();
        let (first, last) = first.zip(last).expect("a series has at least one run");
        let seeds = format!("{first}..={last}");
        let _ =
            writeln!(text, "{:>9} {failed:>8}  {seeds:<20}  {}", runs.len(), series_name(series));
    }
    text + "\n"
}

fn series_name(series: &Series) -> String {
    format!("{} {}{}", series.suite, series.scenario, series_options(series))
}

/// The planted bug and the disabled checks, as options of `run`.
fn series_options(series: &Series) -> String {
    let bug = series.bug.as_ref().map_or(String::new(), |bug| format!(" --bug {bug}"));
    series.disabled_checks.iter().fold(bug, |text, mute| format!("{text} --disable {mute}"))
}

/// The first `most` runs with findings, each with the command that replays it, and then how many
/// runs have each finding.
fn failures(merged: &Merged, most: usize) -> String {
    let mut text = String::new();
    let all = || {
        merged
            .runs()
            .iter()
            .flat_map(|(series, runs)| runs.iter().map(move |(seed, run)| (series, seed, run)))
    };
    let wrong = || all().filter(|(_, _, run)| run.is_failure() || run.is_inconclusive());
    for (series, seed, run) in wrong().take(most) {
        let job = series.job(*seed);
        let at = format!("{} {}, seed {seed}", series.suite, series.scenario);
        for (word, what) in run.findings() {
            let check = if word == "VIOLATED" { format!("  {what}") } else { String::new() };
            let _ = writeln!(text, "{word}{check}  in {at}  ({})", merged.line_ref(run));
        }
        let digests = merged.digests(run);
        if !digests.is_empty() {
            let _ = writeln!(
                text,
                "DIVERGED  in {at}: the digests differ between files. Either the run is"
            );
            let _ = writeln!(
                text,
                "          nondeterministic or the builds differ: see `run --check-determinism`"
            );
            digests.iter().for_each(|digest| _ = writeln!(text, "          {digest}"));
        }
        let _ = writeln!(text, "       Replay:  {}\n", replay_command(merged, &job));
    }
    if let more @ 1.. = wrong().count().saturating_sub(most) {
        let _ = writeln!(text, "and {more} more; use --failures {} to show all", most + more);
    }
    let mut checks: BTreeMap<&str, u64> = BTreeMap::new();
    for (_, _, run) in all() {
        for (word, what) in run.findings() {
            *checks.entry(if word == "VIOLATED" { what } else { word }).or_default() += 1;
        }
    }
    if !checks.is_empty() {
        text.push_str("     runs  finding\n");
    }
    checks.iter().for_each(|(check, runs)| _ = writeln!(text, "{runs:>9}  {check}"));
    text
}

/// The totals, and notes on runs that did not test everything.
fn remarks(merged: &Merged) -> String {
    let runs = format_count(merged.len(), "run");
    let seconds = merged.virtual_seconds;
    let mut text =
        format!("{runs}: {seconds:.0} simulated seconds, {} messages\n", merged.messages);
    text.push_str(&campaign::faults_text(&merged.faults));
    text.push_str(&campaign::coverage_notes(merged.skipped, &merged.not_checked));
    text.push_str(&merged.evidence.untested_text());
    text.push_str(&campaign::idle_note(&merged.marks, merged.len()));
    for (format, runs) in merged.older_runs() {
        text.push_str(&migrate::results::remark(format, &format_count(runs, "run")));
    }
    text
}

/// With `all`, lists how many times each coverage mark was reached. Marks that were never reached
/// are always listed.
fn marks(merged: &Merged, all: bool) -> String {
    let mut text = String::new();
    if all {
        text = campaign::marks_text(&merged.marks) + &campaign::waivers_text(&merged.waived);
    }
    let never = MARKS[..IDLE_RUN].iter().zip(&merged.marks).filter(|(_, (runs, _))| *runs == 0);
    let never: Vec<&str> = never.map(|(label, _)| *label).collect();
    if !never.is_empty() {
        let _ = writeln!(text, "never reached, so not tested:");
        never.iter().for_each(|label| _ = writeln!(text, "    {label}"));
    }
    text
}

/// A line for each signature or warning with which the campaigns have set runs aside.
fn known_failures(merged: &Merged) -> String {
    let mut known: BTreeMap<&SetAside, KnownRuns> = BTreeMap::new();
    for (series, runs) in merged.runs() {
        for (seed, signature) in runs.iter().filter_map(|(seed, run)| Some((seed, run.known()?))) {
            known.entry(signature).or_default().add(series.job(*seed));
        }
    }
    known
        .iter()
        .map(|(signature, runs)| runs.text(signature, |job| replay_command(merged, job)))
        .collect()
}

/// The failure rates: one for all runs without options, and one for each combination of a planted
/// bug and disabled checks.
fn statements(merged: &Merged) -> String {
    let mut totals: BTreeMap<String, ([u64; 3], AsideCounts)> = BTreeMap::new();
    for (series, runs) in merged.runs() {
        let ([failed, undecided, all], known) = totals.entry(series_options(series)).or_default();
        *failed += runs.values().filter(|run| run.is_failure()).count() as u64;
        *undecided += runs.values().filter(|run| run.is_inconclusive()).count() as u64;
        runs.values().filter_map(Run::known).for_each(|reason| known.add(reason, 1));
        *all += runs.len() as u64;
    }
    let line = |(series_options, ([failed, undecided, all], known)): (
        &String,
        &([u64; 3], AsideCounts),
    )| {
        let statement =
            campaign::conclusion_or_doubt([*failed, *undecided, *all], *known, doubt(merged));
        if series_options.is_empty() {
            format!("{statement}\n")
        } else {
            format!("with{series_options}: {statement}\n")
        }
    };
    totals.iter().map(line).collect()
}
