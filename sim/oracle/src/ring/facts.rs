//! What the oracle learns about a ring that shows its disks and its procedures.

use super::RingOracle;
use super::losses::LossKind;
use labrpc::NodeId;
use labrpc::sim::EventTime;
use sim_model::system::ring::RingQuorums;
use sim_model::{
    MachineChange, ProcedureFailure, RingClaim, RingListing, RingProcedure, RingResult,
    RingSnapshot,
};
use std::collections::BTreeMap;

/// The state of each running server.
pub type RingSnapshots = BTreeMap<NodeId, RingSnapshot>;

/// Something that has happened in a run. An `operator` is named by its node.
#[allow(missing_docs)] // the field names are self-explanatory
pub enum RingFact {
    /// The event to which the next facts and steps belong.
    Now(EventTime),
    /// A server has sent a message, which may have no claims.
    Sent { from: NodeId, to: NodeId, claims: Vec<RingClaim> },
    /// A message has reached a server.
    Delivered { from: NodeId, to: NodeId, claims: Vec<RingClaim> },
    /// A server has lost its memory.
    Crashed(NodeId),
    /// A server has read its disk.
    Recovered(NodeId, RingSnapshot),
    /// A fault or an operator has changed the disk of a server.
    DiskChanged(NodeId, LossKind),
    /// A server has dropped what the damage to its disk hides.
    Repaired(NodeId),
    /// A server discards files that it has refused.
    Emptied(NodeId),
    /// A procedure begins. `quorums` are those of the ring, and `saved` is the latest backup.
    Began {
        operator: NodeId,
        procedure: RingProcedure,
        quorums: RingQuorums,
        saved: RingListing,
        servers: RingSnapshots,
    },
    /// The reply of a server has reached a client or an operator.
    Replied { server: NodeId, to: NodeId },
    /// A procedure is about to change a machine.
    Changes { operator: NodeId, change: MachineChange, server: NodeId },
    /// A procedure reports success.
    Succeeded { operator: NodeId, result: RingResult, servers: RingSnapshots },
    /// A procedure has not succeeded.
    Failed { operator: NodeId, failure: ProcedureFailure },
}

impl RingFact {
    /// Checks the fact, and adds it to what the oracle knows.
    pub fn tell(self, oracle: &mut RingOracle) {
        match self {
            RingFact::Now(stamp) => (oracle.now, oracle.nanos) = (stamp.nth, stamp.at.nanos()),
            RingFact::Sent { from, to, claims } => {
                oracle.losses.acts(from, None, oracle.now);
                claims.into_iter().for_each(|claim| oracle.sent(from, to, claim));
            }
            RingFact::Delivered { from, to, claims } => {
                oracle.losses.hears(to, from);
                claims.into_iter().for_each(|claim| oracle.delivered(from, to, claim));
            }
            RingFact::Crashed(node) => oracle.disks.entry(node).or_default().crashed(oracle.now),
            RingFact::Recovered(node, snapshot) => oracle.recovered(node, &snapshot),
            RingFact::DiskChanged(node, kind) => oracle.lose(node, kind),
            RingFact::Repaired(node) => oracle.repaired(node),
            // A server that refuses intact files drops what it has acknowledged.
            RingFact::Emptied(node) if !oracle.losses.all.iter().any(|it| it.node == node) => {}
            RingFact::Emptied(node) => oracle.lose(node, LossKind::Emptied),
            RingFact::Began { operator, procedure, quorums, saved, servers } => {
                oracle.begin_attempt(operator, (procedure, quorums), &saved, servers);
            }
            RingFact::Replied { server, to } => oracle.replied(server, to),
            RingFact::Changes { operator, change, server } => {
                oracle.change_machine(operator, change, server);
            }
            RingFact::Succeeded { operator, result, servers } => {
                oracle.check_success(operator, &result, &servers);
            }
            RingFact::Failed { operator, failure } => oracle.check_failure(operator, failure),
        }
    }
}
