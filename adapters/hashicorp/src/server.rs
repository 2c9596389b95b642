//! Starts a guest, and passes the calls of the runner and of the service to it.

use crate::frames::{
    ADD_LEARNER, ADD_VOTER, CHANGE, PROPOSE, READ, REMOVE_SERVER, START, TRANSFER,
};
use crate::settings;
use crate::state::{GoServer, GoServerNotes};
use crate::storage::IDS;
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::{Role, lock};
use sim::prelude::{Booted, Env, Index, NodeId, NodeSet, PeerSetup, RaftPeer, Term};
use sim_go::library::LibraryNode;
use sim_library::{KvService, LogId, LogStore, MemberChange, next_change};
use sim_wasm::GuestInput;
use std::sync::Arc;

pub async fn boot(node: LibraryNode, env: Env, setup: PeerSetup) -> Result<Booted, String> {
    if u64::from(env.id().0) >= IDS {
        return Err(format!("the adapter supports only servers with ids below {IDS}"));
    }
    let variables = settings::environment(&env, &setup.knobs);
    let founders = setup.voters.iter().filter(|_| setup.voters.contains(&env.id()));
    let founders = Vec::from_iter(founders.map(|node| u64::from(node.0)));
    let (store, service) = (LogStore::open(&env).await?, KvService::new(&env, &setup));
    let role = Some((Role::Follower, store.image().vote.0));
    let (input, notes) =
        (GuestInput::default(), GoServerNotes { role, ..Default::default() }.into());
    let server = Arc::new(GoServer { env: env.clone(), setup, store, service, input, notes });
    server.load();
    server.input.send_frame(START, &founders, &[]);
    let host = server.clone();
    node.spawn((&env, &server.setup), variables, server.input.clone(), move |it| host.receive(it));
    env.spawn(server.clone().accept());
    Ok(sim_library::booted(env, server))
}

impl GoServer {
    /// `None` if the server does not lead, or if the call fails.
    async fn ask_leader(&self, kind: u8, numbers: &[u64], command: Bytes) -> Option<LogId> {
        let (id, (caller, result)) =
            (self.state().1.then(|| self.env.next_id_in_boot())?, oneshot::channel());
        self.input.send_frame(kind, &[&[id], numbers].concat(), &command);
        lock(&self.notes).calls.insert(id, (command, caller));
        result.await.ok()?
    }

    /// The servers that have all applied entries. `None` until the leader has applied an entry of
    /// its term.
    fn current_servers(&self) -> Option<NodeSet> {
        let notes = lock(&self.notes);
        let applied = (notes.applied_term, self.service.applied());
        let others = notes.acked.iter().filter(|it| *it.1 >= applied).map(|it| *it.0);
        (notes.role? == (Role::Leader, applied.0)).then(|| others.chain([self.env.id()]).collect())
    }
}

impl RaftPeer for GoServer {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<LogId>> {
        Box::pin(self.ask_leader(PROPOSE, &[], command))
    }

    fn state(&self) -> (Term, bool) {
        lock(&self.notes).role.map(|(role, term)| (term, role == Role::Leader)).unwrap_or_default()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        if self.state().1 {
            self.input.send_frame(TRANSFER, &[to.0.into()], &[]);
        }
    }

    fn reconcile_membership(&self, wanted: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async move {
            let (since, members) =
                self.stored_members().filter(|it| it.0 <= self.service.applied())?;
            let voters = NodeSet::from_iter(members.voter_sets().flatten().copied());
            let (kind, node) = match next_change(&members, &wanted, self.current_servers()?, false)?
            {
                MemberChange::Done => return Some(true),
                MemberChange::AddLearner(node) => (ADD_LEARNER, node),
                MemberChange::RemoveLearner(node) => (REMOVE_SERVER, node),
                MemberChange::SetVoters(next) | MemberChange::LeaveJoint(next) => {
                    match next.minus(voters).iter().next() {
                        Some(node) => (ADD_VOTER, node),
                        None => (REMOVE_SERVER, voters.minus(next).iter().next()?),
                    }
                }
            };
            self.ask_leader(CHANGE, &[kind, node.0.into(), since.0], Bytes::new()).await?;
            Some(false)
        })
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(async move {
            self.ask_leader(READ, &[], Bytes::new()).await?;
            Some(self.service.applied())
        })
    }
}
