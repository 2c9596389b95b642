//! Hands the custom operations of a plan to a client of a black box.

use super::HostedRun;
use crate::execution::{ClientNode, ClientWorker};
use labrpc::lock;
use sim_model::plan::KvOp;
use sim_model::system::black_box::BlackBoxClient;
use std::sync::Arc;

/// The task of a client's node.
pub(super) async fn run(run: Arc<HostedRun>, node: ClientNode) {
    let client = run.system.clone().client(node.env.clone(), node.number, node.servers.clone());
    let mut worker = BlackBoxWorker { run, client, number: node.number };
    node.run_planned(&mut worker).await;
    node.serve_script(&mut worker).await;
}

struct BlackBoxWorker {
    run: Arc<HostedRun>,
    client: Box<dyn BlackBoxClient>,
    number: u32,
}

impl ClientWorker for BlackBoxWorker {
    async fn execute(&mut self, op: &KvOp) {
        let KvOp::Custom(op) = op else { unreachable!("the plan fits the system under test") };
        lock(&self.run.open).insert(self.number, op.clone());
        self.client.execute(op).await;
        lock(&self.run.open).remove(&self.number);
    }
}
