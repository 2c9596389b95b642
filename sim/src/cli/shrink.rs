//! `shrink`: reduces a failing plan to a minimal counterexample.

use super::source::{ChosenRun, SourceArgs, plan_file};
use super::terminal::plain_screen;
use super::{DEFAULT_COST, INCONCLUSIVE, OK, Usage, VIOLATION, program, show};
use crate::campaign::{
    Finding, Job, ReportStyle, RunCommands, format_count, record_last_run, run_watched,
};
use crate::oracle::Violation;
use crate::plan::Plan;
use crate::runner::Record;
use crate::scenario::Suite;
use crate::shrink::{self, Options, ShrinkError, Size, runner_of_command};
use labrpc::sim::SimDuration;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use userio::{WriteRule, write_file_as};

#[derive(clap::Args)]
pub struct ShrinkArgs {
    /// Shrink the failing run of this scenario, plan or failure directory.
    what: String,
    #[command(flatten)]
    source: SourceArgs,
    /// Seed that decides the order in which ready tasks run [default: the seed in the plan].
    #[arg(long, value_name = "N")]
    schedule_seed: Option<u64>,
    /// Write the smaller plan to this file [default: PLAN.min.json or SCENARIO-SEED.min.json].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Number of threads to use. This does not affect the result [default: the number of cores].
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop the search after this many runs [default: 3000, or as few as 100 if runs are slow].
    #[arg(long, value_name = "RUNS")]
    budget: Option<u64>,
    /// Stop the search after this time, such as 30s or 5m. The result then depends on the speed of
    /// the machine.
    #[arg(long = "for", value_name = "TIME", value_parser = time)]
    duration: Option<Duration>,
    /// Do not show progress.
    #[arg(long)]
    quiet: bool,
}

fn time(text: &str) -> Result<Duration, String> {
    let span: Result<SimDuration, _> = serde_json::from_value(text.into());
    span.map(|span| span.0).map_err(|error| error.to_string())
}

pub fn shrink(suites: &[Suite], args: &ShrinkArgs) -> Result<u8, Usage> {
    let ChosenRun { suite, mut plan, timeout, commands } =
        args.source.choose(suites, &args.what)?;
    plan.schedule = args.schedule_seed.unwrap_or(plan.schedule);
    let out = args.out.clone().unwrap_or_else(|| default_output(args, &plan));
    if out.exists() {
        return Err(Usage(format!(
            "`{}` already exists; remove the file or use --out FILE",
            out.display()
        )));
    }
    if out.parent().is_some_and(|place| place != Path::new("") && !place.is_dir()) {
        return Err(Usage(format!(
            "cannot write `{}`: the directory does not exist",
            out.display()
        )));
    }
    if args.jobs == Some(0) || args.budget == Some(0) {
        return Err(Usage("--jobs 0 and --budget 0 run nothing; use at least 1".into()));
    }
    let budget = match record_last_run(&suite.system, &plan, timeout) {
        Ok(run) => args.budget.unwrap_or(run.runs_within(DEFAULT_COST, 100..=3_000)),
        Err(stuck) => {
            show(stuck.report(&commands, Some(plain_screen())));
            show("\nOnly a run that violates a check can be shrunk.\n");
            return Ok(INCONCLUSIVE);
        }
    };
    let (jobs, time) = (super::jobs(args.jobs)?, args.duration);
    let options = Options { jobs, budget, time, hang_after: timeout, quiet: args.quiet };
    let started = Instant::now();
    let mut runner =
        runner_of_command(&suite.system, &plan, options).map_err(|error| match error {
            ShrinkError::Passes => {
                Usage(format!("`{}` passes, so there is nothing to shrink", plan_name(args, &plan)))
            }
            ShrinkError::Hung => {
                let name = plan_name(args, &plan);
                Usage(format!("cannot shrink `{name}`: the run did not end within {timeout:?}"))
            }
        })?;
    let violation = runner.violation().clone();
    let least = shrink::shrink(&plan, &mut runner);
    runner.finish_progress();
    write_new(&out, &least.to_json())?;
    let seconds = started.elapsed().as_secs_f64();
    let taken = format!("{}, {seconds:.1} s", format_count(runner.runs(), "run"));
    let advice = match runner.has_lost_many_runs() {
        true => {
            "Too many smaller plans hung or crashed. If they are only slow, raise --hang-after."
        }
        false => "Shrink the new file with a larger --budget or --for.",
    };
    let early_end = crate::shrink::Tester::is_spent(&runner).then_some(advice);
    confirm(
        suite,
        &super::suggest::check_names(suites),
        &ShrunkFile { out: &out, before: &plan, violation: &violation, timeout, taken, early_end },
    )
}

/// The default file for the smaller plan.
fn default_output(args: &ShrinkArgs, plan: &Plan) -> PathBuf {
    if let Some(file) = plan_file(&args.what) {
        return file.with_extension("min.json");
    }
    PathBuf::from(format!("{}-{}.min.json", plan.scenario, plan.seed))
}

fn plan_name(args: &ShrinkArgs, plan: &Plan) -> String {
    if plan_file(&args.what).is_some() {
        args.what.clone()
    } else {
        format!("{}, seed {}", plan.scenario, plan.seed)
    }
}

/// Writes a new file. Returns an error if the file exists.
fn write_new(path: &Path, text: &str) -> Result<(), Usage> {
    write_file_as(WriteRule::OnlyNew, path, text.as_bytes())
        .map_err(|error| Usage(format!("cannot write `{}`: {error}", path.display())))
}

/// The file with the smaller plan, and the search that found the plan.
struct ShrunkFile<'a> {
    out: &'a Path,
    before: &'a Plan,
    violation: &'a Violation,
    timeout: Duration,
    /// The number of runs and the duration, as text.
    taken: String,
    /// What to do, if the search has stopped early.
    early_end: Option<&'static str>,
}

fn describe_size(plan: &Plan) -> String {
    let mut size = Size::of(plan).to_string();
    if !plan.lock_delays.is_empty() {
        size += &format!(", delays at {}", format_count(plan.lock_delays.len(), "lock"));
    }
    match plan.operators.iter().map(|operator| operator.commands.len()).sum::<usize>() {
        0 => size,
        commands => {
            let operators = format_count(plan.operators.len(), "operator");
            format!("{size}, {operators} with {}", format_count(commands, "command"))
        }
    }
}

/// Runs the written plan twice, and reports the second run. Both runs must violate the same check
/// as the original plan, with equal digests.
fn confirm(suite: &Suite, checks: &[&str], written: &ShrunkFile<'_>) -> Result<u8, Usage> {
    let name = written.out.display();
    let text = userio::text::read(written.out, sim_triage::saved::PLAN_LIMITS)
        .map_err(|error| Usage(format!("cannot read `{name}`: {error}")))?;
    let plan = Plan::from_json_with(&text, checks);
    let plan = plan.map_err(|error| Usage(format!("`{name}`: {error}")))?;
    let run = |record| run_watched(&suite.system, &plan, record, None, written.timeout);
    let (Some(first), Some(second)) = (run(Record::Nothing), run(Record::Everything)) else {
        show(format_args!(
            "HUNG  a run of the plan in {name} did not end within {:?}\n",
            written.timeout
        ));
        return Ok(INCONCLUSIVE);
    };
    let check = |violation: Option<&Violation>| violation.map(|violation| violation.check.clone());
    let found = second.violation().filter(|found| found.check == written.violation.check);
    let (Some(found), true) = (
        found,
        first.digest == second.digest && check(first.violation()) == check(second.violation()),
    ) else {
        show(format_args!(
            "DIVERGED  two runs of the plan in {name} differ, or do not violate {}\n",
            written.violation.check
        ));
        return Ok(VIOLATION);
    };
    let before = describe_size(written.before);
    let after = describe_size(&plan);
    show(format_args!("from  {before}\nto    {after}\nin    {}, to {name}\n\n", written.taken));
    if let Some(advice) = written.early_end {
        show("The search stopped early, so the plan may not be minimal.\n");
        show(format_args!("{advice}\n\n"));
    } else if before == after {
        show("The search found nothing that it could remove from this plan.\n\n");
    }
    let job = Job::of(&plan);
    let again = RunCommands::new(&program(), &name.to_string());
    show(format_args!(
        "{}\n",
        ReportStyle::BRIEF.report(
            &again,
            (&job, &Finding::Violation(Box::new(found.clone()))),
            Some(&second),
            plain_screen()
        )
    ));
    Ok(OK)
}
