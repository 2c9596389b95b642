//! `course kills`: grades the lab in which students write plans that expose planted bugs.
//!
//! The rules make a plan show that its author understands the bug. It must be a short script, so
//! that random faults cannot find the bug instead. It must work for most seeds, so that a lucky run
//! that the shrinker has reduced does not count.

use crate::planted::{bug_named, reference_suite, violated_check};
use crate::selection::lab_of;
use shardlab_labs::PlantedBug;
use sim::labrpc::sim::{RunLimits, SimDuration};
use sim::plan::{Action, FinalPhase, Knobs, Plan, Step};
use sim::scenario::Suite;
use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};

const DEFAULT_BUGS: &str = "votes-twice,longest-log-wins,commits-older-term,\
                            snapshot-has-current-term,old-snapshot-installed";

const SEEDS: u64 = 20;
const SEEDS_TO_KILL: usize = 18;
const MAX_STEPS: usize = 12;
const MAX_SERVERS: u32 = 5;
const MAX_EVENTS: u64 = 20_000;
const LIMITS: TextLimits = TextLimits { line: 64 << 10, file: 64 << 10 };

#[derive(clap::Args)]
pub struct KillsArgs {
    /// Plan files to run, at most one per bug.
    #[arg(required = true, value_name = "PLAN")]
    plans: Vec<PathBuf>,
    /// Lab 3 bugs to plant.
    #[arg(long, value_delimiter = ',', value_name = "NAMES", default_value = DEFAULT_BUGS)]
    bugs: Vec<String>,
}

/// A plan that keeps the rules, and that the reference solution passes.
struct FairPlan {
    name: String,
    suite: Suite,
    plan: Plan,
}

pub fn score(args: &KillsArgs) -> Result<u8, String> {
    let bugs = args.bugs.iter().map(|name| raft_bug(name)).collect::<Result<Vec<_>, _>>()?;
    if args.plans.len() > bugs.len() {
        let plans = args.plans.len();
        let bugs = bugs.len();
        return Err(format!("{plans} plans are too many: name at most {bugs}, one for each bug"));
    }
    let mut plans = Vec::new();
    for file in &args.plans {
        match FairPlan::read(file) {
            Ok(plan) => plans.push(plan),
            Err(why) => {
                let line = format!("REFUSED   {}: {why}", file.display());
                userio::outln!("{}", sim::timeline::text::printable(&line));
            }
        }
    }
    let mut kills = 0;
    for bug in &bugs {
        let mut best = (Vec::new(), "");
        for plan in &plans {
            let failures = plan.failures(Some(bug.name))?;
            if failures.len() > best.0.len() {
                best = (failures, &plan.name);
            }
        }
        let (failures, plan) = best;
        let is_killed = failures.len() >= SEEDS_TO_KILL;
        let how = failures.first().map_or("no plan fails".to_owned(), |(_, check)| {
            format!("{plan} fails for {} of {SEEDS} seeds, first `{check}`", failures.len())
        });
        userio::outln!("{:<9} {}: {how}", if is_killed { "KILLED" } else { "SURVIVED" }, bug.name);
        kills += usize::from(is_killed);
    }
    userio::outln!("Score: {kills} of {}", bugs.len());
    Ok(if kills == bugs.len() { sim::cli::OK } else { sim::cli::VIOLATION })
}

fn raft_bug(name: &str) -> Result<&'static PlantedBug, String> {
    let bug = bug_named(name)?;
    let is_raft = lab_of(bug.part) == "3";
    is_raft
        .then_some(bug)
        .ok_or_else(|| format!("`{name}` is not a Raft bug (name one from lab 3)"))
}

impl FairPlan {
    fn read(file: &Path) -> Result<FairPlan, String> {
        let text =
            text::read(file, LIMITS).map_err(|why| format!("cannot read the file: {why}"))?;
        let mut plan = Plan::from_json(&text).map_err(|why| why.to_string())?;
        check_rules(&plan)?;
        let suite = reference_suite(&plan.suite)?;
        suite.check_fit(&plan)?;
        let time = SimDuration::secs(60);
        plan.limits = RunLimits { time, events: MAX_EVENTS, bytes: 16 << 20, ..plan.limits };
        let name = sim::timeline::text::printable(&file.display().to_string());
        let plan = FairPlan { name, suite, plan };
        match plan.failures(None)?.first() {
            Some((seed, check)) => Err(format!("a correct Raft fails `{check}` for seed {seed}")),
            None => Ok(plan),
        }
    }

    /// The seeds that fail, each with its check.
    fn failures(&self, bug: Option<&str>) -> Result<Vec<(u64, String)>, String> {
        let mut failures = Vec::new();
        for seed in 0..SEEDS {
            let bug = bug.map(String::from);
            let plan = Plan { seed, schedule: seed, bug, ..self.plan.clone() };
            failures.extend(violated_check(&self.suite, &plan)?.map(|check| (seed, check)));
        }
        Ok(failures)
    }
}

fn check_rules(plan: &Plan) -> Result<(), String> {
    let default = Plan::default();
    let is_allowed = |step: &Step| {
        !matches!(step, Step::Repeat { .. } | Step::Do(Action::Net(_) | Action::Disk { .. }))
    };
    let knobs = Knobs { noop: false, snapshot_every: plan.knobs.snapshot_every, ..default.knobs };
    let final_phase = FinalPhase { converge: false, serve: false, ..default.final_phase };
    let rules = [
        (lab_of(&plan.suite) == "3", "set `suite` to one of 3A, 3B, 3C and 3D".to_owned()),
        (plan.server_count() <= MAX_SERVERS, format!("use at most {MAX_SERVERS} servers")),
        (
            plan.faults.is_empty() && plan.triggers.is_empty() && plan.clients.is_empty(),
            "use only the script, without `faults`, `triggers` and `clients`".to_owned(),
        ),
        (
            plan.net == default.net && plan.disk == default.disk && plan.clocks.is_empty(),
            "leave out `net`, `disk` and `clocks`".to_owned(),
        ),
        (plan.script.iter().all(is_allowed), "use no step `repeat`, `net` or `disk`".to_owned()),
        (plan.script.len() <= MAX_STEPS, format!("use at most {MAX_STEPS} steps")),
        (plan.knobs == knobs, "set only the knobs `noop` (false) and `snapshot_every`".to_owned()),
        (
            plan.final_phase == final_phase,
            "set `converge` and `serve` to false, and nothing else in `final_phase`".to_owned(),
        ),
    ];
    rules.into_iter().find(|(is_kept, _)| !is_kept).map_or(Ok(()), |(_, rule)| Err(rule))
}
