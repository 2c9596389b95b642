//! Runs a procedure of a sharded cluster, and shows its result to the oracle.

use super::RaftRun;
use super::monitor::RaftMonitor;
use crate::execution::OperatorNode;
use crate::monitor::Monitored;
use crate::reports::{OperatorReport, OperatorStep};
use labrpc::sim::SimCommand;
use sim_model::{ClusterCall, OperatorCommand, Procedure, ProcedureFailure};
use std::sync::Arc;

impl RaftRun {
    pub(super) async fn run_procedure(
        self: Arc<Self>,
        node: OperatorNode,
        command: OperatorCommand,
    ) -> Result<(), ProcedureFailure> {
        let cluster = self.shared.system.as_kv().and_then(|kv| kv.operated());
        let (Procedure::Cluster(procedure), Some(cluster)) = (command.run, cluster) else {
            unreachable!("the plan fits the system")
        };
        let (plan, operator) = (&self.shared.plan, node.env.id());
        let (lab, reporter) = (self.lab.clone(), self.lab.clone());
        let start =
            self.lab.with_monitor_as(|it: &mut RaftMonitor| it.oracles.procedure_began(&procedure));
        let call = ClusterCall {
            env: node.env.clone(),
            procedure: procedure.clone(),
            timeout: command.timeout.0,
            knobs: plan.knobs.clone(),
            groups: plan.all_groups(),
            machines: Arc::new(node),
            is_stopped: Box::new(move |server| {
                lab.view(|view| !view.is_up(server) && view.is_linked(operator, server))
            }),
            files: self.files.clone(),
            report: Box::new(move |step| {
                reporter.report(&OperatorReport { operator, step: OperatorStep::Cluster(step) });
            }),
        };
        let result = cluster.run(call).await?;
        let is_false = |it: &mut RaftMonitor| {
            it.check_contents(&procedure, &start, &result);
            it.is_false_success(operator, &result)
        };
        if self.lab.with_monitor_as(is_false) {
            self.lab.execute(SimCommand::End);
        }
        Ok(())
    }
}
