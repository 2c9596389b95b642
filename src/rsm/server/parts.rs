//! What a service gives to [`Server::boot`](super::Server::boot).

use crate::raft;
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::reconciler::Reconciler;
use labrpc::Env;

/// The settings of one server of a service.
pub trait ServerConfig {
    type Machine: StateMachine;

    /// Splits the settings into the parts that [`Server::boot`](super::Server::boot) starts.
    fn into_parts(self, env: &Env) -> ServerParts<Self::Machine>;
}

/// What a server consists of.
pub struct ServerParts<M: StateMachine> {
    pub raft: raft::Config,
    pub options: raft::DriverOptions,
    pub service: ServiceConfig,
    pub settings: M::Settings,
    pub reconciler: Option<Box<dyn Reconciler<M>>>,
}
