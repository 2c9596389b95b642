//! What the plans and the clients of a system depend on.

use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A kind of fault that servers must survive.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ServerFault {
    /// Links between servers are cut.
    Partitions,
    /// Packets are lost or late, and TCP sends them again.
    Lossy,
    /// A server stops, and continues later.
    Pauses,
    /// A process ends, and starts again.
    Kills,
    /// The same, but unsynced writes may be lost.
    PowerFailures,
    /// A sync takes up to half a second.
    SlowDisks,
    /// A clock runs fast or slow, or jumps ahead.
    Clocks,
    /// The network resets connections between running processes, as a proxy or a firewall can.
    Resets,
}

pub fn all_faults() -> Vec<ServerFault> {
    use ServerFault::*;
    vec![Partitions, Lossy, Pauses, Kills, PowerFailures, SlowDisks, Clocks, Resets]
}

pub fn host_name(server: NodeId) -> String {
    format!("s{}", server.0)
}

#[derive(Clone)]
pub struct ServerWorkload {
    pub name: String,
    pub nodes: u32,
    /// Whether each of several servers must exchange data with another one.
    pub servers_talk: bool,
    pub faults: Vec<ServerFault>,
    /// Whether a power failure may tear a write.
    pub strict_disk: bool,
    /// With their weights.
    pub operations: BTreeMap<String, u32>,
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
}
