//! Runs a procedure of a ring, and shows the oracle the servers before it and after its success.

use super::RingRun;
use crate::execution::OperatorNode;
use labrpc::{NodeId, lock};
use sim_model::{OperatorCommand, Procedure, ProcedureFailure, RingCall, RingResult};
use sim_oracle::{RingFact, RingSnapshots};
use std::sync::Arc;

impl RingRun {
    pub(super) async fn run_procedure(
        self: Arc<Self>,
        node: OperatorNode,
        command: OperatorCommand,
    ) -> Result<(), ProcedureFailure> {
        let Procedure::Ring(procedure) = command.run else {
            unreachable!("the plan fits the system")
        };
        let (plan, operator) = (&self.shared.plan, node.env.id());
        let (backup, saved) = lock(&self.backup).clone().unzip();
        let began = RingFact::Began {
            operator,
            procedure: procedure.clone(),
            quorums: plan.knobs.ring.quorums,
            saved: saved.unwrap_or_default(),
            servers: self.snapshots(),
        };
        self.tell_oracle(began);
        let run = self.clone();
        let call = RingCall {
            env: node.env.clone(),
            procedure,
            timeout: command.timeout.0,
            knobs: plan.knobs.ring.clone(),
            servers: plan.servers,
            machines: Arc::new(node),
            space_of: Box::new(move |server| run.space_probes.get(&run.lab, server)?()),
            listed: self.listed.clone(),
            backup,
        };
        let result = self.system.operated().expect("the plan fits the system").run(call).await?;
        if let RingResult::Saved { keys, file } = result.clone() {
            *lock(&self.backup) = Some((file, keys));
        }
        self.tell_oracle(RingFact::Succeeded { operator, result, servers: self.snapshots() });
        Ok(())
    }

    /// The states of the running servers.
    fn snapshots(&self) -> RingSnapshots {
        let snapshot = |node: NodeId| Some((node, self.inspectors.get(&self.lab, node)?()));
        self.shared.plan.all_servers().into_iter().filter_map(snapshot).collect()
    }
}
