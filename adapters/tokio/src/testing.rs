//! Runs a suite inside `cargo test`. A test has no command line and no worker processes, so it
//! shrinks a failure and writes the page at once.

use sim::campaign::{Finding, Job, RunCommands, failure_report};
use sim::prelude::{Plan, Suite};
use sim::runner::{Record, RunReport};
use sim::scenario::Origin;
use sim::shrink::{Options, Runner, Size, shrink};
use sim::testing::{execute_plan, seeds_or};
use sim::timeline::page::RunPage;
use sim::timeline::text::Screen;
use sim_streams::internal::plans::NO_FAULTS;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

const SHRINKING: Options = Options {
    jobs: 1,
    budget: 300,
    time: Some(Duration::from_secs(30)),
    hang_after: Duration::from_secs(60),
    quiet: true,
};

/// The report of the first run that fails.
pub(crate) fn first_failure(suite: &Suite, bug: Option<&str>, seeds: u64) -> Option<String> {
    let seeds = seeds_or(seeds);
    assert!(!seeds.is_empty(), "0 seeds test nothing; use at least 1");
    let first = seeds.start;
    let run = |plan: &Plan| execute_plan(&suite.system, plan, Record::Nothing);
    let swarms = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Swarm);
    let with_faults = seeds.flat_map(|seed| swarms.clone().map(move |swarm| (swarm.name, seed)));
    for (scenario, seed) in [(NO_FAULTS, first)].into_iter().chain(with_faults) {
        let plan = suite.plan(suite.scenario(scenario).expect("each service has it"), seed, bug);
        let report = run(&plan);
        let has_failed = report.violation().is_some();
        assert!(
            !(has_failed || seed == first) || run(&plan).digest == report.digest,
            "two runs of {scenario}, seed {seed} differ; look for state that outlives a run, such \
             as a static, and for real entropy{}",
            report.violation().map_or(String::new(), |it| format!("; the first: {}", it.detail))
        );
        if has_failed {
            let without_bug = bug.map(|_| run(&Plan { bug: None, ..plan.clone() }));
            if let Some(it) = without_bug.as_ref().and_then(RunReport::violation) {
                panic!("{scenario}, seed {seed} also fails without the bug: {}", it.detail);
            }
            return Some(examine(suite, &plan));
        }
    }
    None
}

pub(crate) fn replay(suite: &Suite, json: &str) {
    let checks = Vec::from_iter(suite.own_checks().iter().map(|it| it.id));
    let plan = Plan::from_json_with(json, &checks).map_err(|why| why.to_string());
    let plan = plan.and_then(|plan| suite.check_fit(&plan).map(|()| plan));
    let mut plan = plan.unwrap_or_else(|why| panic!("cannot replay the plan: {why}"));
    // Shrinking may remove the last client. A service that refuses everything would then pass.
    plan.final_phase.serve = true;
    if let Some(text) = story(&plan, &execute_plan(&suite.system, &plan, Record::Everything)) {
        panic!("{text}");
    }
}

/// The report of a failed run, without the commands that only a program has.
fn story(plan: &Plan, report: &RunReport) -> Option<String> {
    let (job, found) = (Job::of(plan), Finding::Violation(Box::new(report.violation()?.clone())));
    let text =
        failure_report(&RunCommands::of_job("", &job), &job, &found, Some(report), Screen::PLAIN);
    Some(text.rsplit_once("\n  Replay:").map_or(&*text, |it| it.0).into())
}

fn examine(suite: &Suite, plan: &Plan) -> String {
    let runner = Runner::new(&suite.system, plan, SHRINKING);
    let shrunk = runner.map_or(plan.clone(), |mut runner| shrink(plan, &mut runner));
    let report = execute_plan(&suite.system, &shrunk, Record::Everything);
    let story = story(&shrunk, &report).expect("the failure does not repeat; look for a static");
    let files = match save(plan, &shrunk, &report) {
        Ok(directory) => format!("Saved:   {}", directory.display()),
        Err(why) => format!("Unsaved: cannot write to `failures`: {why}"),
    };
    format!(
        "{story}\n  Drawn:   {}\n  Shrunk:  {}\n  Repeat:  SHARDLAB_SEEDS={}..{} cargo test\n  \
         {files}\n",
        Size::of(plan),
        Size::of(&shrunk),
        plan.seed,
        plan.seed + 1
    )
}

fn save(plan: &Plan, shrunk: &Plan, report: &RunReport) -> io::Result<PathBuf> {
    let bug = plan.bug.as_ref().map_or(String::new(), |it| format!("-{it}"));
    let name = format!("{}-{}-{}{bug}", plan.suite, plan.scenario, plan.seed).replace('/', "-");
    let directory = std::path::absolute(Path::new("failures").join(name))?;
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("plan.json"), plan.to_json())?;
    fs::write(directory.join("shrunk.json"), shrunk.to_json())?;
    fs::write(directory.join("run.html"), RunPage::of(&report.timeline()).to_html())?;
    Ok(directory)
}
