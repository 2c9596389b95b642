//! A program and its workload as a suite whose runs do not repeat.

use crate::client::Workload;
use crate::cluster::{
    ENOUGH_OPERATIONS, NODE_PROTOCOL, ProgramUnderTest, ProtocolWarnings, ServerTable,
};
use crate::process::NodeProgram;
use crate::scenarios::{ProcessScenario, RunShape};
use crate::wire::FirstNode;
use sim::cli::UnrepeatableSuite;
use sim::runner::{Record, RunReport, run_plan};
use sim::system::SystemUnderTest;
use sim::system::black_box::BlackBoxUnderTest;
use std::sync::Arc;

pub struct ProgramSuite {
    pub program: Arc<NodeProgram>,
    pub shape: RunShape,
    pub scenarios: Vec<ProcessScenario>,
    pub names: FirstNode,
    pub warnings: ProtocolWarnings,
}

impl UnrepeatableSuite for ProgramSuite {
    fn name(&self) -> &'static str {
        self.shape.workload.name()
    }

    fn scenarios(&self) -> Vec<&'static str> {
        self.scenarios.iter().map(|scenario| scenario.name()).collect()
    }

    fn record(&self, scenario: &str, seed: u64) -> (RunReport, Vec<(String, Vec<u8>)>) {
        let scenario = self.scenarios.iter().find(|known| known.name() == scenario);
        let plan = scenario.expect("the suite has named the scenario").plan(&self.shape, seed);
        let servers = Arc::new(ServerTable::default());
        let system: Arc<dyn SystemUnderTest> = Arc::new(BlackBoxUnderTest(ProgramUnderTest {
            program: self.program.clone(),
            workload: self.shape.workload,
            wait: self.shape.wait,
            servers: servers.clone(),
            names: self.names,
            warnings: self.warnings.clone(),
        }));
        let report = run_plan(&system, &plan, Record::Everything);
        let logs = servers.shut_down().into_iter();
        let mut files =
            Vec::from_iter(logs.map(|(server, log)| (self.names.name_of(server) + ".log", log)));
        if self.shape.workload == Workload::LinKv {
            files.push(("history.jsonl".into(), report.history.to_lines().into()));
        }
        (report, files)
    }

    fn needs_events(&self, check: &str) -> bool {
        ![NODE_PROTOCOL.id, ENOUGH_OPERATIONS.id].contains(&check)
    }
}
