//! What the plans and the clients of a system depend on.

use super::ready::ReadyWorkload;
use labrpc::NodeId;
use labrpc::sim::SimDuration;
use sim_model::kit::FaultKind;
use std::collections::BTreeMap;

pub fn host_name(server: NodeId) -> String {
    format!("s{}", server.0)
}

#[derive(Clone)]
pub struct ServerWorkload {
    pub name: String,
    pub nodes: u32,
    /// Whether each of several servers must exchange data with another one.
    pub servers_talk: bool,
    /// The kinds that the servers must survive.
    pub faults: Vec<FaultKind>,
    /// Whether a power failure may tear a write.
    pub strict_disk: bool,
    /// With their weights.
    pub operations: BTreeMap<String, u32>,
    /// The workloads whose methods have a fixed meaning, besides those of a store.
    pub ready: Vec<ReadyWorkload>,
    /// The operations that must succeed before any other.
    pub setup: Vec<String>,
    /// The operations that end a run.
    pub finally: Vec<String>,
    pub clients: u32,
    pub keys: u32,
    /// Operations per second, of all clients.
    pub rate: u32,
    pub start: SimDuration,
    pub duration: SimDuration,
}

impl ServerWorkload {
    pub fn servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId)
    }

    /// Whether a method belongs to one of the ready workloads.
    pub fn is_ready_method(&self, name: &str) -> bool {
        self.ready.iter().any(|it| it.methods().contains(&name))
    }
}
