//! Starts a server, and uses `Raft` as an application does.

use crate::events::shown;
use crate::log::DiskLog;
use crate::machine::ServiceMachine;
use crate::network::{self, LinkFactory};
use crate::settings;
use crate::types::{self, Types, position};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{Role, lock};
use openraft::{ChangeMembers, EmptyNode, Raft};
use openraft_shared::ServerParts;
use openraft_shared::settings::{RETAIN, TRIGGERS};
use sim::prelude::{Booted, Env, Index, NodeId, PeerSetup, RaftPeer, Term};
use sim_library::{LogId, MemberChange, next_change, seeded_select};
use std::sync::Arc;
use std::time::Duration;

pub async fn boot(env: Env, setup: PeerSetup) -> Result<Booted, String> {
    let config = Arc::new(settings::config(&env, &setup.knobs)?);
    let parts = ServerParts::open(env.clone(), setup).await?;
    let found = parts.store.image().clone();
    let (log, machine) = (DiskLog(parts.clone()), ServiceMachine::new(parts.clone()));
    if let Some((index, _)) = found.commit.filter(|commit| *commit > found.covered()) {
        parts.set_commit(index);
    }
    let raft = Raft::new(env.id().0, config, LinkFactory(env.clone()), log, machine).await;
    let raft = raft.map_err(|error| error.to_string())?;
    // A leader resumes its term.
    let (term, candidate, committed) = found.vote;
    let leads = (candidate, committed) == (Some(env.id()), 1);
    parts.set_role(if leads { Role::Leader } else { Role::Follower }, term);
    if found == Default::default() && parts.setup.voters.contains(&env.id()) {
        raft.initialize(types::ids(&parts.setup.voters))
            .await
            .map_err(|error| error.to_string())?;
    }
    lock(&parts.notes).members_are_due = true;
    let last_at_boot = found.last().unwrap_or_default();
    let server = Arc::new(Application { raft, parts, last_at_boot, change: Default::default() });
    let raft = server.raft.clone();
    let answer = move |kind, body| network::answer(raft.clone(), kind, body);
    env.spawn(server.parts.clone().accept(server.clone(), answer));
    env.spawn(server.clone().watch());
    if TRIGGERS.get(&env) == 1 {
        env.spawn(server.clone().operate());
    }
    Ok(sim_library::booted(env, server))
}

struct Application {
    raft: Raft<Types>,
    parts: Arc<ServerParts>,
    last_at_boot: LogId,
    /// The term in which a change of the membership is under way.
    change: std::sync::Mutex<Option<Term>>,
}

impl Application {
    async fn watch(self: Arc<Self>) {
        let ServerParts { env, service, setup, .. } = &*self.parts;
        let (metrics, data) = (self.raft.metrics(), self.raft.data_metrics());
        loop {
            env.sleep(setup.knobs.heartbeat.0).await;
            self.parts.report(shown(&metrics.borrow(), data.borrow().last_log.map(position)));
            // The library's own policy counts only entries, and only at a commit.
            if service.is_snapshot_due() {
                _ = self.raft.trigger().snapshot().await;
            }
        }
    }

    async fn operate(self: Arc<Self>) {
        let (ServerParts { env, service, .. }, trigger) = (&*self.parts, self.raft.trigger());
        let mut rng = env.rng("operator");
        loop {
            env.sleep(Duration::from_millis(rng.below(2_000))).await;
            _ = match rng.below(4) {
                0 if service.applied() > Index(0) => trigger.snapshot().await,
                1 => trigger.purge_log(service.applied().0).await,
                // A follower's campaign would disrupt its leader on purpose.
                2 if self.state().1 && lock(&self.parts.notes).open_requests == 0 => {
                    trigger.elect().await
                }
                _ => trigger.heartbeat().await,
            };
        }
    }

    fn next_change(&self, wanted: &[NodeId]) -> Option<MemberChange> {
        let metrics = self.raft.metrics().borrow().clone();
        let (stored, commit) = (&metrics.membership_config, lock(&self.parts.notes).commit);
        // A leader knows what is committed once it has applied an entry of its term and its boot.
        let applied = position(metrics.last_applied);
        if applied.1 != self.state().0
            || self.is_reverted()
            || *stored.log_id() > metrics.last_applied
        {
            return None;
        }
        // A leader that resumes its term has not reported a commit yet.
        let commit = commit.max(applied.0);
        let current = metrics.replication?.into_iter().filter(|it| position(it.1).0 >= commit);
        let current = current.map(|(id, _)| NodeId(id)).collect();
        next_change(&types::members(stored.membership()), wanted, current, true)
    }

    /// Whether a resumed leader may have applied more before its restart.
    fn is_reverted(&self) -> bool {
        let (index, term) = self.last_at_boot;
        term == self.state().0 && self.parts.service.applied() < index
    }
}

impl RaftPeer for Application {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<LogId>> {
        Box::pin(self.parts.propose(command.clone(), self.raft.client_write(command)))
    }

    fn state(&self) -> (Term, bool) {
        self.parts.state()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async move {
            let term = Some(self.state().0).filter(|term| *lock(&self.change) != Some(*term))?;
            let change = match self.next_change(&voters)? {
                MemberChange::Done => return Some(true),
                MemberChange::AddLearner(id) => {
                    ChangeMembers::AddNodes([(id.0, EmptyNode {})].into())
                }
                MemberChange::RemoveLearner(id) => ChangeMembers::RemoveNodes([id.0].into()),
                MemberChange::SetVoters(ids) | MemberChange::LeaveJoint(ids) => {
                    ChangeMembers::ReplaceAllVoters(ids.iter().map(|id| id.0).collect())
                }
            };
            *lock(&self.change) = Some(term);
            let result =
                self.raft.change_membership(change, RETAIN.get(&self.parts.env) == 1).await;
            lock(&self.change).take_if(|it| *it == term);
            result.ok().map(|_| false)
        })
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(async move {
            let ServerParts { env, service, .. } = &*self.parts;
            // Without a synced commit index, the library leaves this case to the application. With
            // one, only a follower can have applied more. The library offers no reads there, but
            // the check `read-index` counts what any server has applied.
            if self.is_reverted() {
                return None;
            }
            seeded_select(env.now().nanos(), self.raft.ensure_linearizable()).await.ok()?;
            Some(service.applied())
        })
    }
}
