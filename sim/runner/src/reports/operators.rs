//! The steps of operators, and their texts in traces.

use labrpc::NodeId;
use sim_model::{ClusterStep, MachineChange, Procedure, ProcedureFailure};
use std::fmt;

/// A step of the operator on this node.
#[derive(Clone, Debug, Hash)]
pub(crate) struct OperatorReport {
    pub operator: NodeId,
    pub step: OperatorStep,
}

#[derive(Clone, Debug, Hash)]
pub(crate) enum OperatorStep {
    /// An attempt begins.
    Began(Procedure),
    /// The procedure is about to change a machine.
    Changes(MachineChange, NodeId),
    Ended(Result<(), ProcedureFailure>),
    /// Something happens during a procedure of a cluster.
    Cluster(ClusterStep),
}

impl fmt::Display for OperatorStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use ProcedureFailure::{Interrupted, Refused, Unfinished};
        match self {
            OperatorStep::Began(procedure) => write!(f, "invokes `{procedure}`"),
            OperatorStep::Changes(MachineChange::Start, server) => write!(f, "starts {server}"),
            OperatorStep::Changes(MachineChange::Stop, server) => write!(f, "stops {server}"),
            OperatorStep::Changes(MachineChange::Wipe, server) => {
                write!(f, "gives {server} an empty disk")
            }
            OperatorStep::Cluster(step) => step.fmt(f),
            OperatorStep::Ended(Ok(())) => f.write_str("succeeds"),
            OperatorStep::Ended(Err(Refused(why))) => write!(f, "refuses: {why}"),
            OperatorStep::Ended(Err(Unfinished(why))) => write!(f, "ends unfinished: {why}"),
            OperatorStep::Ended(Err(Interrupted)) => f.write_str("is interrupted"),
        }
    }
}
