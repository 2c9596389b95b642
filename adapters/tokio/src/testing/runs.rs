//! Chooses where the runs of a test execute: in this process, or each in its own.
//! A failure is saved together with that choice.

use super::ServiceTest;
use super::execute::{Detail, FinishedRun, StoppedRun, execute};
use super::processes::RunProcesses;
use crate::system::PROCESS_PER_RUN;
use labrpc::lock;
use sim_model::plan::Plan;
use sim_runner::Record;
use sim_triage::saved::{FailureDirectory, PAGE_FILE, PLAN_FILE, SHRUNK_FILE};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

#[derive(Clone)]
pub(super) struct Runs {
    pub(super) test: ServiceTest,
    processes: Option<Arc<Mutex<RunProcesses>>>,
}

impl Runs {
    pub(super) fn new(test: ServiceTest, processes: Option<RunProcesses>) -> Runs {
        Runs { test, processes: processes.map(|it| Arc::new(Mutex::new(it))) }
    }

    pub(super) fn have_own_processes(&self) -> bool {
        self.processes.is_some()
    }

    /// # Errors
    /// The report of a run that hangs or dies, which is then saved.
    pub(super) fn run(&self, plan: &Plan, detail: Detail) -> Result<FinishedRun, String> {
        self.attempt(plan, detail).map_err(|StoppedRun { story, page }| {
            format!("{story}\n{}", self.save([plan, plan], page.as_deref()))
        })
    }

    pub(super) fn attempt(&self, plan: &Plan, detail: Detail) -> Result<FinishedRun, StoppedRun> {
        let record = if detail == Detail::Summary { Record::Nothing } else { Record::Everything };
        match &self.processes {
            Some(processes) => lock(processes).run(plan, detail),
            None => execute(&self.test, plan, detail, record),
        }
    }

    /// Saves a failure, and returns the last lines of its report.
    pub(super) fn save(&self, [plan, shrunk]: [&Plan; 2], page: Option<&str>) -> String {
        let apart = self.processes.as_ref().map(|_| format!("{}=1 ", super::PROCESS_VARIABLE));
        let seeds = format!("{}={}..{}", super::SEEDS_VARIABLE, plan.seed, plan.seed + 1);
        let thread = std::thread::current();
        let test = thread.name().filter(|it| *it != "main").map(|it| format!(" {it}"));
        let command =
            format!("{}{seeds} cargo test{}", apart.unwrap_or_default(), test.unwrap_or_default());
        let files = match self.write_files([plan, shrunk], page) {
            Ok(directory) => format!("Saved:   {}", directory.display()),
            Err(why) => format!("Unsaved: cannot write to `failures`: {why}"),
        };
        format!("  Repeat:  {command}\n  {files}\n")
    }

    fn write_files(&self, plans: [&Plan; 2], page: Option<&str>) -> io::Result<PathBuf> {
        let [plan, shrunk] = plans.map(|plan| {
            let mut plan = plan.clone();
            if self.have_own_processes() {
                plan.set(PROCESS_PER_RUN.name, 1);
            }
            plan
        });
        let bug = plan.bug.as_ref().map_or(String::new(), |it| format!("-{it}"));
        let name = format!("{}-{}-{}{bug}", plan.suite, plan.scenario, plan.seed);
        let root = std::path::absolute("failures")?;
        // A test that fails again after an edit replaces its own files.
        let directory = FailureDirectory::claim(&root, &name, &plan, |_| true)?;
        directory.write(PLAN_FILE, &plan.to_json())?;
        directory.write(SHRUNK_FILE, &shrunk.to_json())?;
        page.map_or(Ok(()), |page| directory.write(PAGE_FILE, page))?;
        Ok(directory.path)
    }
}
