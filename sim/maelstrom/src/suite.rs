//! Processes and their workload as a suite whose runs do not repeat.

use crate::checkers::{ENOUGH_OPERATIONS, NODE_PROTOCOL};
use crate::cluster::ProgramUnderTest;
use crate::plans::NodeScenario;
use crate::plans::options::RunShape;
use crate::process::NodeProgram;
use crate::process_host::ProcessHost;
use crate::remarks::RunRemarks;
use crate::workload::Workload;
use labrpc::lock;
use sim::cli::UnrepeatableSuite;
use sim::runner::{Record, RunReport, run_plan};
use sim::system::System;
use std::sync::{Arc, Mutex};

pub struct ProgramSuite {
    pub program: Arc<NodeProgram>,
    /// Of the program's file, if that can be read.
    pub hash: Option<String>,
    pub workload: Workload,
    pub shape: RunShape,
    pub scenarios: Vec<NodeScenario>,
    pub remarks: Mutex<RunRemarks>,
}

impl UnrepeatableSuite for ProgramSuite {
    fn name(&self) -> &'static str {
        self.workload.name()
    }

    fn scenarios(&self) -> Vec<&'static str> {
        self.scenarios.iter().map(|scenario| scenario.name()).collect()
    }

    fn record(&self, scenario: &str, seed: u64) -> (RunReport, Vec<(String, Vec<u8>)>) {
        let scenario = self.scenarios.iter().find(|known| known.name() == scenario);
        let plan = scenario.expect("the suite has named it").plan(self.workload, &self.shape, seed);
        let host = Arc::new(ProcessHost::new(self.program.clone()));
        let system = System::BlackBox(Arc::new(ProgramUnderTest {
            host: host.clone(),
            workload: self.workload,
            shape: self.shape.clone(),
        }));
        let report = run_plan(&system, &plan, Record::Everything);
        let (logs, names) = (host.shut_down().into_iter(), self.shape.rules().first_node);
        let mut files =
            Vec::from_iter(logs.map(|(server, log)| (names.name_of(server) + ".log", log)));
        let txns = std::mem::take(&mut lock(&host.remarks).history);
        lock(&self.remarks).merge(std::mem::take(&mut lock(&host.remarks)));
        if self.workload == Workload::LinKv {
            files.push(("history.jsonl".into(), report.history.to_lines().into()));
        } else if !txns.is_empty() {
            files.push(("history.jsonl".into(), txns.into()));
        }
        (report, files)
    }

    fn module(&self) -> Option<&str> {
        self.hash.as_deref()
    }

    fn needs_events(&self, check: &str) -> bool {
        ![NODE_PROTOCOL.id, ENOUGH_OPERATIONS.id].contains(&check)
    }
}
