//! Executes the runs of a test, and saves a failure.

use super::ServiceTest;
use super::execute::{Detail, FinishedRun, StoppedRun};
use super::processes::RunProcesses;
use labrpc::lock;
use sim_model::plan::Plan;
use sim_triage::saved::{FailureDirectory, PAGE_FILE, PLAN_FILE, SHRUNK_FILE};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

#[derive(Clone)]
pub(super) struct Runs {
    pub(super) test: ServiceTest,
    processes: Arc<Mutex<RunProcesses>>,
}

impl Runs {
    pub(super) fn start(test: &ServiceTest) -> Result<Runs, String> {
        let processes = RunProcesses::start(test.suite.name);
        let processes = processes.map_err(|why| format!("no process for a run: {why}"))?;
        Ok(Runs { test: test.clone(), processes: Arc::new(processes.into()) })
    }

    /// # Errors
    /// The report of a run that hangs or dies, which is then saved.
    pub(super) fn run(&self, plan: &Plan, detail: Detail) -> Result<FinishedRun, String> {
        self.attempt(plan, detail).map_err(|StoppedRun { story, page }| {
            format!("{story}\n{}", self.save([plan, plan], page.as_deref()))
        })
    }

    pub(super) fn attempt(&self, plan: &Plan, detail: Detail) -> Result<FinishedRun, StoppedRun> {
        lock(&self.processes).run(plan, detail)
    }

    /// Saves a failure, and returns the last lines of its report.
    pub(super) fn save(&self, [plan, shrunk]: [&Plan; 2], page: Option<&str>) -> String {
        let seeds = format!("{}={}..{}", super::SEEDS_VARIABLE, plan.seed, plan.seed + 1);
        let thread = std::thread::current();
        let test = thread.name().filter(|it| *it != "main").map(|it| format!(" {it}"));
        let command = format!("{seeds} cargo test{}", test.unwrap_or_default());
        let files = match self.write_files([plan, shrunk], page) {
            Ok(directory) => format!("Saved:   {}", directory.display()),
            Err(why) => format!("Unsaved: cannot write to `failures`: {why}"),
        };
        format!("  Repeat:  {command}\n  {files}\n")
    }

    fn write_files(&self, [plan, shrunk]: [&Plan; 2], page: Option<&str>) -> io::Result<PathBuf> {
        let bug = plan.bug.as_ref().map_or(String::new(), |it| format!("-{it}"));
        let name = format!("{}-{}-{}{bug}", plan.suite, plan.scenario, plan.seed);
        let root = std::path::absolute("failures")?;
        // A test that fails again after an edit replaces its own files.
        let directory = FailureDirectory::claim(&root, &name, plan, |_| true)?;
        directory.write(PLAN_FILE, &plan.to_json())?;
        directory.write(SHRUNK_FILE, &shrunk.to_json())?;
        page.map_or(Ok(()), |page| directory.write(PAGE_FILE, page))?;
        Ok(directory.path)
    }
}
