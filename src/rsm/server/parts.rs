//! What a service gives to [`Server::boot`].

use super::Server;
use crate::raft::{self, Term};
use crate::rsm::config::ServiceConfig;
use crate::rsm::machine::StateMachine;
use crate::rsm::observation::Observer;
use crate::rsm::reconciler::Reconciler;
use crate::rsm::writes::{AppliesWrites, WithWrites};
use futures::future::BoxFuture;
use labrpc::Env;
use std::task::Context;

pub(crate) type Booting = BoxFuture<'static, Result<Server, raft::BootError>>;

/// The settings of one server of a service.
pub trait ServerConfig {
    type Machine: StateMachine;

    /// Splits the settings into the parts that [`Server::boot`] starts.
    fn into_parts(self, env: &Env) -> ServerParts<Self::Machine>;

    /// The work of [`Server::boot`].
    #[doc(hidden)]
    fn boot_server(self, env: Env, observer: Option<Observer>) -> Booting
    where
        Self: Sized,
    {
        let parts = self.into_parts(&env);
        Box::pin(Server::start(env, parts, observer))
    }
}

/// What a server consists of.
pub struct ServerParts<M: StateMachine> {
    pub raft: raft::Config,
    pub options: raft::DriverOptions,
    pub service: ServiceConfig,
    pub settings: M::Settings,
    pub reconciler: Option<Box<dyn Reconciler<M>>>,
}

/// Boots a server that applies all writes of its machine, and not only the released commands.
pub(crate) fn boot_with_writes<M: AppliesWrites>(
    parts: ServerParts<M>,
    env: Env,
    observer: Option<Observer>,
) -> Booting {
    let ServerParts { raft, options, service, settings, reconciler } = parts;
    let reconciler = reconciler.map(|it| Box::new(ProposesWrites(it)) as Box<dyn Reconciler<_>>);
    let parts = ServerParts::<WithWrites<M>> { raft, options, service, settings, reconciler };
    Box::pin(Server::start(env, parts, observer))
}

struct ProposesWrites<M: StateMachine>(Box<dyn Reconciler<M>>);

impl<M: AppliesWrites> Reconciler<WithWrites<M>> for ProposesWrites<M> {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &WithWrites<M>,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<M::Write> {
        self.0.poll(context, machine, leader_term, in_log).into_iter().map(M::Write::from).collect()
    }

    fn on_delay(&mut self) {
        self.0.on_delay();
    }
}
