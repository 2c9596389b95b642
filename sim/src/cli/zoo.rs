//! `zoo`: measures how reliably the checks detect planted bugs.

use super::{INCONCLUSIVE, OK, Usage, show, suggest, write};
use crate::campaign::Options;
use crate::explain::ExplainOptions;
use crate::scenario::{Origin, Suite};
use crate::system::BugInfo;
use crate::zoo::{
    Cache, JumpDistance, Method, Row, RunLimits, build_id, jump_distance, measure, page, table,
};
use std::path::PathBuf;
use std::time::Duration;

#[derive(clap::Args)]
pub struct ZooArgs {
    /// Bugs to measure. Name a suite to select all its bugs [default: all].
    bugs: Vec<String>,
    /// Stop each measurement after 20 runs or the first detection, and skip the measurement
    /// described under --only-distances.
    #[arg(long)]
    quick: bool,
    /// Measure only how accurately `explain` locates each bug. The result is the number of causal
    /// steps between the bug's first effect and the event that `explain` points to.
    #[arg(long, conflicts_with_all = ["quick", "out"])]
    only_distances: bool,
    /// Measure only how well `hunt` detects each bug.
    #[arg(long, conflicts_with = "only_distances")]
    only_hunt: bool,
    /// Execute this many runs in parallel [default: the number of cores].
    #[arg(long)]
    jobs: Option<usize>,
    /// Keep finished measurements in this directory, so that an interrupted command can continue.
    #[arg(long, value_name = "DIR", default_value = "target/zoo")]
    cache: PathBuf,
    /// Write the results to this file, as Markdown.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Treat a run as hung once it has been computing or blocked for this many seconds. In the
    /// course labs, a task must also yield within a twentieth of this time or 3 seconds, whichever
    /// is longer.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    hang_after: u64,
}

pub fn zoo(suites: &[Suite], args: &ZooArgs) -> Result<u8, Usage> {
    let chosen = choose(suites, &args.bugs)?;
    chosen.iter().try_for_each(|(suite, _)| super::build(suite))?;
    let options = Options {
        jobs: super::jobs(args.jobs)?,
        max_failures: 1,
        hang_after: Duration::from_secs(args.hang_after.max(1)),
        check_determinism: false,
        json: None,
        quiet: true,
    };
    let limits = if args.quick { RunLimits::QUICK } else { RunLimits::FULL };
    let failed = |error: std::io::Error| Usage(format!("cannot measure the bugs: {error}"));
    let mut cache = build_id().and_then(|build| Cache::open(&args.cache, build)).map_err(failed)?;
    let mut rows = Vec::new();
    let all = chosen.len();
    for (at, (suite, bug)) in chosen.into_iter().enumerate() {
        show(format_args!("{} of {all}: {} in {}\n", at + 1, bug.name, suite.name));
        let mut cells = Vec::new();
        // The course has no ring.
        let applies = |column: &Method| {
            !args.only_distances
                && (!args.only_hunt || *column == Method::Hunt)
                && !column.scenarios(suite).is_empty()
        };
        for column in Method::ALL.into_iter().filter(applies) {
            cells
                .push(measure(suite, &bug, column, &limits, &options, &mut cache).map_err(failed)?);
        }
        let effort =
            ExplainOptions { forks: 1_000, jobs: options.jobs, hang_after: options.hang_after };
        let distance = if args.quick || args.only_hunt {
            JumpDistance::NotMeasured
        } else {
            jump_distance(suite, &bug, effort)
        };
        rows.push(Row { suite: suite.name, bug, cells, distance });
    }
    show(table(&rows));
    if let Some(path) = &args.out {
        write(path, page(&rows, &limits, &command(args)))?;
    }
    let is_seen = |row: &Row| row.cells.iter().any(|cell| !cell.detections.is_empty());
    Ok(if args.only_distances || rows.iter().all(is_seen) { OK } else { INCONCLUSIVE })
}

/// The command that writes the page, as the page quotes it.
fn command(args: &ZooArgs) -> String {
    let bugs = args.bugs.iter().map(|bug| format!(" {bug}"));
    let quick = if args.quick { " --quick" } else { "" };
    let hunt = if args.only_hunt { " --only-hunt" } else { "" };
    let out = args
        .out
        .as_ref()
        .map(|path| format!(" --out {}", userio::path::quoted(path)))
        .unwrap_or_default();
    format!("shardlab zoo{}{quick}{hunt}{out}", bugs.collect::<String>())
}

/// The chosen bugs with their suites. If two systems have a bug of the same name, the name selects
/// both.
fn choose<'a>(suites: &'a [Suite], names: &[String]) -> Result<Vec<(&'a Suite, BugInfo)>, Usage> {
    // The parts of the course have no targeted scenarios. `course bugs` measures their bugs.
    let is_measured = |suite: &&Suite| {
        let left_out = suite.unsupported.iter().map(|(scenario, _)| scenario);
        suite.scenarios.iter().chain(left_out).any(|scenario| scenario.origin == Origin::Targeted)
    };
    let every: Vec<&Suite> = suites.iter().filter(is_measured).collect();
    let is_suite = |name: &str| every.iter().any(|suite| suite.name == name);
    for name in names.iter().filter(|name| !is_suite(name)) {
        suggest::require_bug(suites, &every, name)?;
    }
    let all = every
        .iter()
        .copied()
        .flat_map(|suite| suite.system.bugs().into_iter().map(move |bug| (suite, bug)));
    let is_chosen = |(suite, bug): &(&Suite, BugInfo)| {
        names.is_empty() || names.iter().any(|name| name == bug.name || name == suite.name)
    };
    let chosen: Vec<_> = all.filter(is_chosen).collect();
    if chosen.is_empty() {
        return Err(Usage("this build has no planted bugs; build it with `--features zoo`".into()));
    }
    Ok(chosen)
}
