//! `run`: runs scenarios for many seeds. `hunt` shares its options and its campaign.

use super::campaign_runs::CampaignRuns;
use super::default_suites::LeftOut;
use super::failures::{DATA_RACE, FailureStore, StyleArgs};
use super::known::KnownArgs;
use super::terminal::plain_screen;
use super::unrepeatable::{RunArchive, UnrepeatableSuite, tell};
use super::{INCONCLUSIVE, INTERRUPTED, OK, Usage, VIOLATION, show, suggest};
use crate::campaign::{
    self, CampaignRules, CampaignSummary, CutShort, Finding, HangPolicy, Job, Options, Partition,
    RunPlace, Seeds, format_count,
};
use crate::scenario::{Origin, Scenario, Suite, older_parts};
use clap::builder::ArgPredicate;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The options of `run` that also apply if runs do not repeat.
const FOR_ANY_SUITE: [&str; 5] = ["seeds", "partition", "json", "max-failures", "quiet"];

/// The arguments of `run`.
#[derive(clap::Args)]
pub struct RunArgs {
    /// Run these suites, scenarios and parts of the course [default: all].
    pub targets: Vec<String>,
    /// Pass these arguments to the program under test.
    // Without such a program, they are further targets.
    #[arg(last = true, hide = true)]
    pub arguments: Vec<OsString>,
    /// Run these seeds: N for 0 to N-1, or A..B for A to B-1. By default, a scenario with more
    /// variants than seeds runs once for each variant.
    #[arg(long, default_value = "25")]
    seeds: Seeds,
    /// Skip the scenarios that target particular planted bugs.
    #[arg(long)]
    without_targeted: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// The options that `run` and `hunt` share.
#[derive(clap::Args)]
pub(super) struct CommonArgs {
    /// Execute this many runs in parallel [default: the number of cores].
    #[arg(long)]
    jobs: Option<usize>,
    /// Check that runs are deterministic by repeating each completed run in another process and
    /// comparing the two digests.
    #[arg(long)]
    check_determinism: bool,
    /// Check determinism only for the first N seeds of each scenario.
    #[arg(long, default_value_t = 0, value_name = "N")]
    repeat_seeds: u64,
    /// Run only partition i of n, to spread a campaign over machines.
    #[arg(long, value_name = "i/n")]
    partition: Option<Partition>,
    /// Plant a bug (see `list bugs`).
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Disable a check (see `list checks`).
    #[arg(long = "disable", value_name = "CHECK")]
    disabled_checks: Vec<String>,
    /// Write a JSON line for each run to this file. Lines with the key `found` report runs that
    /// hung, died or diverged.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Resume an interrupted campaign, skipping the runs that are already in the --json file.
    #[arg(long, requires = "json")]
    resume: bool,
    /// Save up to 10 distinct failures in this directory, each with its plan, report and HTML page.
    #[arg(long, value_name = "DIR", default_value = "failures")]
    save_to: PathBuf,
    /// Do not save failures.
    #[arg(long, conflicts_with = "save_to")]
    no_save: bool,
    /// Stop after N failed runs. Without this option, `run` stops after 10 distinct failures, or as
    /// soon as the code of a course lab hangs. With `hunt` or --bug, the default is 1.
    #[arg(long, value_name = "N")]
    max_failures: Option<usize>,
    #[command(flatten)]
    known: KnownArgs,
    /// Treat a run as hung once it has been busy or blocked for this many seconds. The course labs
    /// also report a hang if a single task runs without yielding for 5% of this time (but at least
    /// 3 seconds).
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    hang_after: u64,
    #[command(flatten)]
    style: StyleArgs,
    /// Show how often each coverage mark was reached, and why any checks were skipped.
    #[arg(long)]
    marks: bool,
    /// Do not show progress.
    #[arg(long)]
    quiet: bool,
    /// Whether scenarios get further seeds until each of their variants has run.
    #[arg(skip)]
    covers_variants: bool,
    /// Whether each swarm goes through its seeds at its own pace.
    #[arg(skip)]
    pub(super) is_paced: bool,
}

impl RunArgs {
    /// Prepares the command `run` for an option that selects an [`UnrepeatableSuite`]. The caller
    /// then adds the option.
    pub fn unrepeatable_with(run: Command, option: &'static str) -> Command {
        run.mut_args(|arg| match arg.get_long() {
            Some("seeds") => arg.default_value_if(option, ArgPredicate::IsPresent, "1"),
            Some(long) if !FOR_ANY_SUITE.contains(&long) => arg.conflicts_with(option),
            _ => arg.hide(false),
        })
    }

    /// Runs the campaign for this suite, and saves each run in `root`. Returns the exit code.
    ///
    /// # Errors
    /// One line for the user, if the campaign is too large or a file cannot be written.
    pub fn record_each(&self, suite: &dyn UnrepeatableSuite, root: &Path) -> Result<u8, String> {
        let chosen = suite.scenarios().into_iter().map(|name| (suite.name(), name)).collect();
        let jobs =
            self.common.runs(chosen, None, self.seeds.0.clone()).map_err(|Usage(why)| why)?;
        // Each further run takes real time, so the first failure is enough. Each run prints a line.
        let options =
            Options { quiet: true, ..options(&self.common, 1).map_err(|Usage(why)| why)? };
        let archive = RunArchive { suite, root, quiet: self.common.quiet };
        let record = |job: &Job| archive.record(job).map_err(|Usage(why)| io::Error::other(why));
        let place = RunPlace::Here(&record);
        let total = jobs.count();
        // A process can depend on any file, so its earlier results are never resumed.
        let rules = CampaignRules { module: suite.module(), ..CampaignRules::default() };
        let results =
            campaign::run_in(&place, &mut jobs.iter(), total, &rules, &options, &mut |_, _| true)
                .map_err(|error| error.to_string())?;
        if let Some(CutShort::Error(error)) = &results.cut_short {
            return Err(error.to_string());
        }
        let is_undecided = |(_, found): &(Job, Finding)| match found {
            Finding::Violation(violation) => violation.check == "checker-inconclusive",
            _ => false,
        };
        if let Some(doubt) = results.doubt() {
            tell(&format!("INCONCLUSIVE: {doubt}\n"));
        } else if results.failures.is_empty() {
            let runs = format_count(results.runs, "run");
            let root = root.display();
            tell(&format!("{runs} passed. The pages, histories and logs are in {root}\n"));
        } else if results.failures.iter().all(is_undecided) {
            return Ok(INCONCLUSIVE);
        }
        Ok(exit_code(&results))
    }
}

impl CommonArgs {
    fn runs(
        &self,
        chosen: Vec<(&'static str, &'static str)>,
        paces: Option<Vec<u64>>,
        seeds: Range<u64>,
    ) -> Result<CampaignRuns, Usage> {
        let paces = paces.unwrap_or(vec![1; chosen.len()]);
        let bug = self.bug.clone();
        let disabled_checks = self.disabled_checks.clone();
        CampaignRuns::of(chosen, &paces, seeds, self.partition, bug, disabled_checks)
    }
}

/// `matches` are those from which `args` were read.
pub fn run(suites: &[Suite], mut args: RunArgs, matches: &ArgMatches) -> Result<u8, Usage> {
    let source = matches.subcommand().and_then(|(_, run)| run.value_source("seeds"));
    args.common.covers_variants = source == Some(ValueSource::DefaultValue);
    args.targets.extend(args.arguments.iter().map(|word| word.to_string_lossy().into_owned()));
    let mut chosen = choose_scenarios(suites, &args.targets, args.without_targeted)?;
    let left_out = LeftOut::remove(suites, &args.targets, &mut chosen)?;
    let seeds = args.seeds.0.clone();
    let about = (!args.common.quiet).then(|| introduction(&chosen, &seeds));
    let default_failures = if args.common.bug.is_some() { 1 } else { 10 };
    let results =
        run_campaign(suites, &chosen, seeds, None, default_failures, about, &args.common)?;
    for suite in suites_of(suites, &chosen).iter().filter(|suite| is_whole(suite, &args)) {
        show(unsupported_text(suite, args.without_targeted));
    }
    Ok(left_out.show_with(results.text(), exit_code(&results)))
}

/// Whether a target names a suite. The number of a lab names its parts: `3` names `3A` to `3D`.
pub(super) fn names_suite(target: &str, suite: &Suite) -> bool {
    target.eq_ignore_ascii_case(suite.name)
        || target.parse::<u8>().is_ok() && suite.name.starts_with(target)
}

/// Tells a new user what the command does.
fn introduction(chosen: &[(&str, &Scenario)], seeds: &Range<u64>) -> String {
    format!(
        "{} with {} each. Every run simulates a cluster, injects faults and checks the result.",
        format_count(chosen.len(), "scenario"),
        format_count(seeds.end.saturating_sub(seeds.start), "seed"),
    )
}

/// The suites of the chosen scenarios.
fn suites_of<'a>(suites: &'a [Suite], chosen: &[(&'static str, &Scenario)]) -> Vec<&'a Suite> {
    suites.iter().filter(|suite| chosen.iter().any(|(name, _)| *name == suite.name)).collect()
}

/// Runs a campaign and reports its findings. After `duration`, workers get no new runs. The
/// campaign stops after `default_failures` distinct ones, unless `--max-failures` is given.
/// `introduction` is printed when the first run starts, so an earlier error is the only output.
pub(super) fn run_campaign(
    suites: &[Suite],
    chosen: &[(&'static str, &Scenario)],
    seeds: Range<u64>,
    duration: Option<Duration>,
    default_failures: usize,
    mut introduction: Option<String>,
    common: &CommonArgs,
) -> Result<CampaignSummary, Usage> {
    if let Some(name) = &common.bug {
        suggest::require_bug(suites, &suites_of(suites, chosen), name)?;
    }
    common.disabled_checks.iter().try_for_each(|name| suggest::require_check(suites, name))?;
    let known = common.known.signatures(suites)?;
    let mut modules = Vec::new();
    for suite in suites_of(suites, chosen) {
        super::build(suite)?;
        modules.extend(suite.system.module().filter(|it| !modules.contains(it)));
    }
    let modules = modules.join("+");
    let names = chosen.iter().map(|(suite, it)| (*suite, it.name)).collect();
    // `report` expects the same seeds of each scenario in the partitions.
    let is_paced = common.is_paced && common.partition.is_none();
    let paces = is_paced.then(|| chosen.iter().map(|(_, it)| it.pace).collect());
    let mut jobs = common.runs(names, paces, seeds.clone())?;
    for (at, (name, scenario)) in chosen.iter().enumerate().filter(|_| common.covers_variants) {
        let suite = suites.iter().find(|it| it.name == *name);
        let program = suite.and_then(|it| it.system.program());
        let of_swarm =
            program.filter(|_| scenario.origin == Origin::Swarm).map(|it| it.swarm_seeds());
        let variants = suite.map_or(0, |it| it.variants(scenario));
        jobs.add_seeds(at, seeds.end..variants.max(of_swarm.unwrap_or(0)));
    }
    let ends = duration.map(|duration| Instant::now() + duration);
    let mut in_time = jobs.iter().take_while(|_| {
        if let Some(text) = introduction.take() {
            userio::errln!("{text}");
        }
        ends.is_none_or(|ends| Instant::now() < ends)
    });
    let options = options(common, default_failures)?;
    let place = RunPlace::Workers(HangPolicy {
        stops: common.max_failures.is_none()
            && suites_of(suites, chosen).iter().all(|suite| suite.system.options().has_short_steps),
        screen: plain_screen(),
    });
    let counts_distinct = common.max_failures.is_none() && default_failures > 1;
    let rules = CampaignRules {
        // One race can end each run early, and hide all other mistakes.
        looks_past: counts_distinct.then_some(DATA_RACE),
        repeated: common.repeat_seeds.saturating_mul(jobs.runs_in_round()),
        known: &known,
        suites,
        module: Some(&*modules).filter(|it| !it.is_empty()),
        resumes: common.resume,
        is_hunt: suites_of(suites, chosen).iter().all(|suite| {
            let mut swarms = suite.scenarios.iter().filter(|it| it.is_hunted());
            swarms.all(|swarm| chosen.iter().any(|(_, it)| it.name == swarm.name))
        }),
    };
    let mut failures = FailureStore {
        suites,
        root: (!common.no_save).then_some(&*common.save_to),
        jobs: options.jobs,
        timeout: options.hang_after,
        style: common.style.chosen(),
        counts_distinct,
        distinct: Vec::new(),
    };
    let add = &mut |job: &Job, found: &Finding| failures.add(job, found);
    let results = campaign::handle_interrupts()
        .and_then(|()| campaign::run_in(&place, &mut in_time, jobs.count(), &rules, &options, add))
        .map_err(|error| Usage(format!("cannot run the campaign: {error}")))?;
    failures.report(&results);
    if common.marks {
        show(results.marks_text());
    }
    Ok(results)
}

fn options(args: &CommonArgs, default_failures: usize) -> Result<Options, Usage> {
    Ok(Options {
        jobs: super::jobs(args.jobs)?,
        max_failures: args.max_failures.unwrap_or(default_failures).max(1),
        hang_after: Duration::from_secs(args.hang_after.max(1)),
        check_determinism: args.check_determinism,
        json: args.json.clone(),
        quiet: args.quiet,
    })
}

pub(super) fn exit_code(results: &CampaignSummary) -> u8 {
    if matches!(results.cut_short, Some(CutShort::Interrupted)) {
        return INTERRUPTED;
    }
    match (results.has_failed(), results.is_conclusive()) {
        (true, _) => VIOLATION,
        (false, true) => OK,
        (false, false) => INCONCLUSIVE,
    }
}

/// The scenarios that the targets name, or all scenarios if there are no targets.
pub(super) fn choose_scenarios<'a>(
    suites: &'a [Suite],
    targets: &[String],
    without_targeted: bool,
) -> Result<Vec<(&'static str, &'a Scenario)>, Usage> {
    let all = || {
        suites
            .iter()
            .flat_map(|suite| suite.scenarios.iter().map(move |scenario| (suite, scenario)))
    };
    let older = older_parts();
    let selects = |target: &str, suite: &Suite, scenario: &Scenario| {
        let is_part = |(part, names): &(&str, Vec<&str>)| {
            target.eq_ignore_ascii_case(part) && names.contains(&scenario.name)
        };
        names_suite(target, suite) || target == scenario.name || older.iter().any(is_part)
    };
    let is_unknown = |target: &&String| !all().any(|(suite, it)| selects(target, suite, it));
    if let Some(target) = targets.iter().find(is_unknown) {
        let names = suites.iter().map(|suite| suite.name).chain(all().map(|(_, it)| it.name));
        return Err(suggest::unknown_scenario(suites, target, names));
    }
    let is_target = |suite: &Suite, scenario: &Scenario| {
        targets.is_empty() || targets.iter().any(|target| selects(target, suite, scenario))
    };
    let chosen: Vec<_> = all()
        .filter(|(suite, scenario)| is_target(suite, scenario))
        .filter(|(_, scenario)| !(without_targeted && scenario.origin == Origin::Targeted))
        .map(|(suite, scenario)| (suite.name, scenario))
        .collect();
    if chosen.is_empty() {
        let why = "no scenario is left; name others, or omit --without-targeted";
        return Err(Usage(why.into()));
    }
    Ok(chosen)
}

/// Whether the user chose the whole suite, and not only individual scenarios of it.
fn is_whole(suite: &Suite, args: &RunArgs) -> bool {
    args.targets.is_empty() || args.targets.iter().any(|target| target == suite.name)
}

/// Lists the scenarios that the system does not support, by the features that it lacks.
fn unsupported_text(suite: &Suite, without_targeted: bool) -> String {
    let mut without: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (scenario, lacks) in &suite.unsupported {
        if !(without_targeted && scenario.origin == Origin::Targeted) {
            without.entry(lacks.join(" and ")).or_default().push(scenario.name);
        }
    }
    let lines = without.iter().map(|(what, names)| {
        format!("SKIPPED, since {} does not support {what}: {}\n", suite.name, names.join(", "))
    });
    lines.collect()
}
