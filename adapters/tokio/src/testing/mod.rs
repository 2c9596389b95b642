//! Runs a suite inside `cargo test`. A test has no command line, so it shrinks a failure and writes
//! the page at once.

mod execute;
mod processes;
mod progress;
mod report;
mod runs;

use crate::counts::{RunCounts, SharedCounts};
use crate::service::TokioService;
use crate::settings::{MachineOptions, RunOptions};
use crate::system::TokioSystem;
use execute::Detail;
use progress::Progress;
use runs::Runs;
use sim_model::kit::{Origin, Suite};
use sim_model::plan::Plan;
use sim_model::system::System;
use sim_streams::plans::{self, NO_FAULTS};
use sim_triage::evidence::Evidence;
use sim_triage::layout::{format_count, joined, labelled};
use sim_triage::seeds::Seeds;
use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

const SEEDS_VARIABLE: &str = "SHARDLAB_SEEDS";

#[derive(Clone)]
pub(crate) struct ServiceTest {
    pub(crate) suite: Suite,
    pub(crate) counts: SharedCounts,
    pub(crate) machine: Arc<MachineOptions>,
    pub(crate) options: RunOptions,
}

/// How a search ends.
enum Verdict {
    /// With the summary.
    Passed(String),
    /// With the report.
    Failed(String),
    /// Two runs of the plan differ. `failure` is the violation of the first.
    Differs { plan: Box<Plan>, failure: Option<String> },
}

impl ServiceTest {
    pub(crate) fn of<C: Clone + Send + 'static>(service: TokioService<C>) -> ServiceTest {
        let TokioService { name, workload, serve, client, bugs, options, machine } = service;
        let scenarios = plans::scenarios(&workload, "Mix the faults.");
        let counts = SharedCounts::default();
        let machine = Arc::new(machine);
        let system = TokioSystem {
            name,
            workload,
            serve,
            client: client.into(),
            bugs,
            options,
            machine: machine.clone(),
            counts: counts.clone(),
        };
        let suite = Suite::of(System::BlackBox(Arc::new(system)), scenarios.iter());
        ServiceTest { suite, counts, machine, options }
    }

    pub(crate) fn into_suite(self) -> Suite {
        self.suite
    }

    /// Panics with the report of the first run that fails.
    #[track_caller]
    pub(crate) fn pass(&self, seeds: u64) {
        processes::call_of_test(self, || {
            self.first_failure(None, seeds)?.map_or(Ok(String::new()), Err)
        });
    }

    /// Returns the report of the first run that fails with this bug.
    #[track_caller]
    pub(crate) fn detect(&self, bug: &str, seeds: u64) -> String {
        processes::call_of_test(self, || {
            let report = self.first_failure(Some(bug), seeds)?;
            report.ok_or_else(|| format!("no run detects `{bug}`; try more seeds"))
        })
    }

    fn first_failure(&self, bug: Option<&str>, seeds: u64) -> Result<Option<String>, String> {
        let seeds = match std::env::var(SEEDS_VARIABLE) {
            Ok(text) => text.parse::<Seeds>().map_err(|why| format!("{SEEDS_VARIABLE}: {why}"))?.0,
            Err(_) => 0..seeds,
        };
        if seeds.is_empty() {
            return Err("0 seeds test nothing; use at least 1".into());
        }
        let runs = Runs::start(self)?;
        match self.search(&runs, bug, &seeds)? {
            Verdict::Passed(summary) => {
                // The harness would hide the output of `eprint!`.
                _ = write!(std::io::stderr(), "\n{summary}");
                Ok(None)
            }
            Verdict::Failed(report) => Ok(Some(report)),
            Verdict::Differs { plan, failure } => Err(report::difference(&runs, &plan, failure)?),
        }
    }

    /// Panics with the report of the run, if it fails.
    #[track_caller]
    pub(crate) fn replay(&self, json: &str) {
        processes::call_of_test(self, || {
            let mut plan =
                self.read_plan(json).map_err(|why| format!("cannot replay the plan: {why}"))?;
            // Shrinking may remove the last client. A service that refuses everything would then
            // pass.
            plan.final_phase.serve = true;
            let run = Runs::start(self)?.run(&plan, Detail::Report)?;
            run.story.map_or(Ok(String::new()), Err)
        });
    }

    fn read_plan(&self, json: &str) -> Result<Plan, String> {
        let checks = Vec::from_iter(self.suite.own_checks().iter().map(|it| it.id));
        let plan = Plan::from_json_with(json, &checks).map_err(|why| why.to_string())?;
        self.suite.check_fit(&plan).map(|()| plan)
    }

    fn search(
        &self,
        runs: &Runs,
        bug: Option<&str>,
        seeds: &Range<u64>,
    ) -> Result<Verdict, String> {
        let suite = &self.suite;
        let swarms = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Swarm);
        let with_faults =
            seeds.clone().flat_map(|seed| swarms.clone().map(move |it| (it.name, seed)));
        let repeats = !self.options.is_without_replay;
        let mut counts = RunCounts::default();
        let mut evidence = Evidence::default();
        let mut progress = Progress::new(suite.name, 1 + with_faults.clone().count());
        for (scenario, seed) in [(NO_FAULTS, seeds.start)].into_iter().chain(with_faults) {
            let plan =
                suite.plan(suite.scenario(scenario).expect("each service has it"), seed, bug);
            let run = runs.run(&plan, if repeats { Detail::Summary } else { Detail::Report })?;
            let name = format!("{scenario}, seed {seed}");
            let failure = run.summary.violation.as_ref().map(|it| format!("{name}: {}", it.detail));
            if repeats
                && !report::is_slow(&run)
                && (failure.is_some() || seed == seeds.start)
                && runs.run(&plan, Detail::Summary)?.summary.digest != run.summary.digest
            {
                return Ok(Verdict::Differs { plan: Box::new(plan), failure });
            }
            if failure.is_some() {
                if bug.is_some() {
                    let control =
                        runs.run(&plan.clone().with(|it| it.bug = None), Detail::Summary)?;
                    if let Some(it) = control.summary.violation {
                        return Err(format!("{name} also fails without the bug: {}", it.detail));
                    }
                }
                return report::failure(runs, &plan, run).map(Verdict::Failed);
            }
            counts.add(run.counts);
            progress.count_run();
            evidence.count(&run.summary);
        }
        let rows = counts.rows().into_iter().flat_map(|(label, text)| labelled(label, &text));
        if let Some(doubt) = evidence.doubt(&[]).filter(|_| bug.is_none()) {
            return Err(format!("INCONCLUSIVE  {}: {doubt}\n{}", suite.name, joined(rows)));
        }
        let passed = format_count(evidence.passed(), "run");
        Ok(Verdict::Passed(format!("PASSED  {}: {passed}\n{}", suite.name, joined(rows))))
    }
}
