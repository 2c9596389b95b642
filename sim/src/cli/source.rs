//! The run that a command line names: a scenario with a seed, a plan, or a failure's directory.

use super::terminal::plain_screen;
use super::{INCONCLUSIVE, Usage, program, show, suggest};
use crate::campaign::{RunCommands, StuckRun, record_last_run};
use crate::plan::Plan;
use crate::runner::RunReport;
use crate::scenario::Suite;
use sim_triage::saved::{PLAN_FILE, PLAN_LIMITS};
use std::path::{Path, PathBuf};
use std::time::Duration;
use userio::text;

/// A short value takes many times its length in memory.
const MAX_PLAN_VALUES: usize = 2_000_000;

/// The options that select a run, beside its name.
#[derive(clap::Args)]
pub struct SourceArgs {
    /// Seed to run the scenario with. Plan files already contain their own seed [default: 0].
    #[arg(long)]
    pub seed: Option<u64>,
    /// Plant a bug (see `list bugs`).
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Disable a check (see `list checks`).
    #[arg(long = "disable", value_name = "CHECK")]
    pub disabled_checks: Vec<String>,
    /// Treat a run as hung once it has been computing or blocked for this many seconds. In the
    /// course labs, a task must also yield within a twentieth of this time or 3 seconds, whichever
    /// is longer.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    hang_after: u64,
}

/// A valid plan with its suite.
pub struct ChosenRun<'a> {
    pub suite: &'a Suite,
    pub plan: Plan,
    pub commands: RunCommands,
    pub timeout: Duration,
}

impl SourceArgs {
    pub fn choose<'a>(&self, suites: &'a [Suite], what: &str) -> Result<ChosenRun<'a>, Usage> {
        let (suite, mut plan) = find(suites, what, self.seed, self.bug.as_deref())?;
        self.disabled_checks.iter().try_for_each(|name| suggest::require_check(suites, name))?;
        plan.disabled_checks.extend(self.disabled_checks.clone());
        let seed = plan_file(what).is_none().then_some(plan.seed);
        // A file was checked when it was read.
        if seed.is_some() || self.bug.is_some() || !self.disabled_checks.is_empty() {
            plan.check_with(&suggest::check_names(suites))
                .map_err(|error| Usage(error.to_string()))?;
        }
        let commands = RunCommands::new(&program(), what).with_options(
            seed,
            self.bug.as_deref(),
            &self.disabled_checks,
        );
        Ok(ChosenRun {
            suite,
            plan,
            commands,
            timeout: Duration::from_secs(self.hang_after.max(1)),
        })
    }

    /// The options for a second run, named `what`. A scenario gets the seed of the first run.
    pub fn for_other_run(&self, what: &str, seed: Option<u64>) -> SourceArgs {
        SourceArgs {
            seed: seed.filter(|_| plan_file(what).is_none()),
            bug: None,
            disabled_checks: Vec::new(),
            hang_after: self.hang_after,
        }
    }
}

impl ChosenRun<'_> {
    /// Executes and records the run. After an error, the command reports it and ends.
    pub fn record(&self) -> Result<RunReport, Box<StuckRun>> {
        record_last_run(&self.suite.system, &self.plan, self.timeout)
    }

    /// Reports that the run hangs. Returns the exit code.
    pub fn report_hang(&self, stuck: &StuckRun) -> u8 {
        show(stuck.report(&self.commands, Some(plain_screen())) + "\n");
        INCONCLUSIVE
    }
}

/// The file with the plan, unless `what` names a scenario.
pub fn plan_file(what: &str) -> Option<PathBuf> {
    let path = userio::path::expand(what);
    let inside = path.join(PLAN_FILE);
    if what.ends_with(".json") || (path.exists() && !path.is_dir()) {
        Some(path)
    } else {
        (inside.is_file() || what.contains('/')).then_some(inside)
    }
}

/// Finds the scenario or reads the plan, and plants the bug.
pub(super) fn find<'a>(
    suites: &'a [Suite],
    what: &str,
    seed: Option<u64>,
    bug: Option<&str>,
) -> Result<(&'a Suite, Plan), Usage> {
    if let Some(file) = plan_file(what) {
        if seed.is_some() {
            return Err(Usage(format!("`{what}` is a plan with its own seed; leave out --seed")));
        }
        let (suite, mut plan) = read_plan(suites, &file.to_string_lossy())?;
        plan.bug = bug.map(String::from).or(plan.bug.take());
        plan.bug.iter().try_for_each(|bug| suggest::require_bug(suites, &[suite], bug))?;
        return Ok((suite, plan));
    }
    let find = |suite: &'a Suite| suite.scenario(what).map(|scenario| (suite, scenario));
    let Some((suite, scenario)) = suites.iter().find_map(find) else {
        let names =
            suites.iter().flat_map(|suite| suite.scenarios.iter().map(|scenario| scenario.name));
        return Err(suggest::unknown_scenario(suites, what, names));
    };
    bug.iter().try_for_each(|bug| suggest::require_bug(suites, &[suite], bug))?;
    super::build(suite)?;
    Ok((suite, suite.plan(scenario, seed.unwrap_or(0), bug)))
}

/// Reads a plan, and finds the suite that it is for. The name of its scenario is only a label.
fn read_plan<'a>(suites: &'a [Suite], file: &str) -> Result<(&'a Suite, Plan), Usage> {
    let text = text::read(file, PLAN_LIMITS)
        .map_err(|error| Usage(format!("cannot read `{file}`: {error}")))?;
    if timeline::lines::most_values(&text) > MAX_PLAN_VALUES {
        return Err(Usage(format!("`{file}` exceeds the limit of {MAX_PLAN_VALUES} values")));
    }
    let invalid = |error| Usage(format!("`{file}`: {error}"));
    let mut plan = Plan::parse(&text).map_err(invalid)?;
    let has_guest = |it: &Suite| it.system.module().is_some() || it.system.program().is_some();
    if plan.module.is_some() && !suites.iter().any(has_guest) {
        let advice = "name the program with --go DIR or --bin FILE";
        return Err(Usage(format!("`{file}` is the plan of a module for WASI; {advice}")));
    }
    // Only a plan that disables checks needs their names.
    let names = (!plan.disabled_checks.is_empty()).then(|| suggest::check_names(suites));
    plan.check_with(&names.unwrap_or_default()).map_err(invalid)?;
    let suite = suites.iter().find(|suite| suite.name == plan.suite).ok_or_else(|| {
        suggest::unknown_name("suite", &plan.suite, suites.iter().map(|suite| suite.name))
    })?;
    suite.check_fit(&plan).map_err(|why| Usage(format!("`{file}`: {why}")))?;
    super::build(suite)?;
    let module = suite.system.module();
    if let Some((old, new)) = plan.module.as_deref().zip(module).filter(|(old, new)| old != new) {
        let old = old.escape_debug();
        userio::errln!("note: the plan is for the module {old}, not {new}, so its run may differ");
    }
    plan.module = module.map(String::from);
    Ok((suite, plan))
}

/// Refuses an output file that would replace the plan or the events that `input` names.
pub fn protect(input: &str, out: &Path) -> Result<(), Usage> {
    let input = plan_file(input).and_then(|file| file.canonicalize().ok());
    if input.is_some() && input == out.canonicalize().ok() {
        return Err(Usage(format!("`{}` is an input; write to another file", out.display())));
    }
    Ok(())
}
