//! The operators of a run, as data. An operator runs the procedures behind the commands of a store.

use super::cluster_procedure::ClusterProcedure;
use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::{Hash, Hasher};

/// An operator. It has a machine of its own, and runs its commands one after another.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operator {
    /// The commands, in order.
    pub commands: Vec<OperatorCommand>,
}

/// A procedure, and how the operator runs it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorCommand {
    /// The pause before the command.
    #[serde(default)]
    pub after: SimDuration,
    /// The procedure.
    pub run: Procedure,
    /// The `--timeout` of the command.
    #[serde(default = "default_timeout")]
    pub timeout: SimDuration,
    /// The operator kills the first attempt after this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interrupt_after: Option<SimDuration>,
    /// How often the operator repeats an attempt that has not succeeded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u32,
    /// No message passes between the operator and these servers during the command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut_from: Vec<NodeId>,
    /// Whether the run fails unless an attempt succeeds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect_success: bool,
}

fn default_timeout() -> SimDuration {
    SimDuration::secs(10)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl OperatorCommand {
    /// One undisturbed attempt.
    pub fn new(after: SimDuration, run: Procedure) -> OperatorCommand {
        let (interrupt_after, retries, cut_from, expect_success) = Default::default();
        let timeout = default_timeout();
        OperatorCommand { after, run, timeout, interrupt_after, retries, cut_from, expect_success }
    }
}

/// A procedure, under the name of its store's command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Procedure {
    /// `shardlab ring`.
    Ring(RingProcedure),
    /// `shardlab cluster` and `shardlab kv`.
    Cluster(ClusterProcedure),
}

impl From<RingProcedure> for Procedure {
    fn from(procedure: RingProcedure) -> Procedure {
        Procedure::Ring(procedure)
    }
}

impl From<ClusterProcedure> for Procedure {
    fn from(procedure: ClusterProcedure) -> Procedure {
        Procedure::Cluster(procedure)
    }
}

/// Without the store, so that the digest of a run does not depend on the list of stores.
impl Hash for Procedure {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Procedure::Ring(procedure) => procedure.hash(state),
            Procedure::Cluster(procedure) => procedure.hash(state),
        }
    }
}

/// A command of `shardlab ring`. The fields are its options.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs)] // see the help of the commands
pub enum RingProcedure {
    Join {
        server: NodeId,
        virtual_nodes: u32,
    },
    Leave {
        server: NodeId,
    },
    Spread {
        range: Option<u32>,
        to: Option<NodeId>,
        virtual_nodes: u32,
    },
    Remove {
        servers: Vec<NodeId>,
        #[serde(default)]
        accept_loss: bool,
    },
    Replace {
        server: NodeId,
        #[serde(default)]
        accept_loss: bool,
        /// No option, but a fault: the files of the server cannot be set aside.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unmovable_files: Option<MoveFailure>,
    },
    Scan {
        #[serde(default)]
        prefix: String,
        after: Option<String>,
        limit: Option<u32>,
        r: Option<u32>,
    },
    Backup {
        r: Option<u32>,
    },
    /// Restores the latest backup that any operator has completed.
    Restore {
        #[serde(default)]
        force: bool,
    },
}

/// When a procedure can notice that the files of a server cannot be set aside.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MoveFailure {
    /// At any time, as with a volume that is read-only.
    Foreseeable,
    /// Only when it tries.
    Sudden,
}

impl RingProcedure {
    /// The servers that it names.
    pub fn servers(&self) -> &[NodeId] {
        use RingProcedure::*;
        match self {
            Join { server, .. } | Leave { server } | Replace { server, .. } => {
                std::slice::from_ref(server)
            }
            Spread { to, .. } => to.as_slice(),
            Remove { servers, .. } => servers,
            Scan { .. } | Backup { .. } | Restore { .. } => &[],
        }
    }
}

/// The procedure as a command line.
impl fmt::Display for Procedure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Procedure::Ring(procedure) => procedure.fmt(f),
            Procedure::Cluster(procedure) => procedure.fmt(f),
        }
    }
}

impl fmt::Display for RingProcedure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use RingProcedure::*;
        fn option(name: &str, value: &Option<impl fmt::Display>) -> String {
            value.as_ref().map_or(String::new(), |value| format!(" --{name} {value}"))
        }
        let loss = |is_accepted: &bool| if *is_accepted { " --accept-loss" } else { "" };
        match self {
            Join { server, virtual_nodes } => {
                write!(f, "ring join {server} --virtual-nodes {virtual_nodes}")
            }
            Leave { server } => write!(f, "ring leave {server}"),
            Spread { range, to, virtual_nodes } => {
                let (range, to) = (option("range", range), option("to", to));
                write!(f, "ring spread{range}{to} --virtual-nodes {virtual_nodes}")
            }
            Remove { servers, accept_loss } => {
                let names = Vec::from_iter(servers.iter().map(NodeId::to_string));
                write!(f, "ring remove {}{}", names.join(" "), loss(accept_loss))
            }
            Replace { server, accept_loss, .. } => {
                write!(f, "ring replace {server}{}", loss(accept_loss))
            }
            Scan { prefix, after, limit, r } => {
                let options = [option("after", after), option("limit", limit), option("r", r)];
                write!(f, "{}{}", format!("ring scan {prefix}").trim_end(), options.concat())
            }
            Backup { r } => write!(f, "ring backup{}", option("r", r)),
            Restore { force } => write!(f, "ring restore{}", if *force { " --force" } else { "" }),
        }
    }
}
