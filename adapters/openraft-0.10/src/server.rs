//! Starts a server, and uses `Raft` as an application does.

use crate::events::shown;
use crate::log::StoreLog;
use crate::machine::StreamedMachine;
use crate::network::{self, CallerFactory};
use crate::settings::{self, EAGER_CHANGES, LEASE_READS, RELAXED_READS};
use crate::types::{self, OpaqueCommand, TenTypes, position};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::{EntryPayload, Members, Role, lock};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::{ChangeMembers, EmptyNode, Raft, ReadPolicy};
use openraft_shared::ServerParts;
use openraft_shared::settings::{RETAIN, TRIGGERS};
use sim::prelude::{Booted, Env, Index, NodeId, PeerSetup, RaftPeer, Term};
use sim_library::{LogId, MemberChange, StoredEntry, next_change, seeded_select};
use std::sync::Arc;
use std::time::Duration;

pub(crate) async fn boot(env: Env, setup: PeerSetup) -> Result<Booted, String> {
    let config = Arc::new(settings::config(&env, &setup.knobs)?);
    let parts = ServerParts::open(env.clone(), setup).await?;
    let found = parts.store.image().clone();
    let (log, machine) = (StoreLog(parts.clone()), StreamedMachine::new(parts.clone()));
    if let Some((index, _)) = found.commit.filter(|commit| *commit > found.covered()) {
        parts.set_commit(index);
    }
    parts.set_role(Role::Follower, found.vote.0);
    if found == Default::default() && parts.setup.voters.contains(&env.id()) {
        store_first_members(&parts).await;
    }
    let raft = Raft::new(env.id().0, config, CallerFactory(parts.clone()), log, machine).await;
    let raft = raft.map_err(|error| error.to_string())?;
    lock(&parts.notes).members_are_due = true;
    let server = Arc::new(RaftUser { raft, parts, change: Default::default() });
    let (parts, raft) = (server.parts.clone(), server.raft.clone());
    let answer = move |kind, body| network::answer(parts.clone(), raft.clone(), kind, body);
    env.spawn(server.parts.clone().accept(server.clone(), answer));
    env.spawn(server.clone().watch());
    if TRIGGERS.get(&env) == 1 {
        env.spawn(server.clone().operate());
    }
    Ok(sim_library::booted(env, server))
}

/// With `Raft::initialize`, entry 0 would have another id on each server. The checks demand one.
async fn store_first_members(parts: &ServerParts) {
    let members = Members::new(parts.setup.voters.clone(), Vec::new());
    let payload = EntryPayload::Membership(members.into());
    let entry = StoredEntry { id: LogId::default(), payload, extra: Bytes::new() };
    parts.append(std::iter::once(entry));
    parts.store.sync().await;
}

/// Clerks get their answers from the state machine, so only this function sees the library's.
async fn checked_write(raft: Raft<TenTypes, StreamedMachine>, command: Bytes) {
    if let Ok(reply) = raft.client_write(OpaqueCommand(command.clone())).await {
        assert!(reply.data == Some(command), "a write gets the result of another entry");
    }
}

struct RaftUser {
    raft: Raft<TenTypes, StreamedMachine>,
    parts: Arc<ServerParts>,
    /// The term in which a change of the membership is under way.
    change: std::sync::Mutex<Option<Term>>,
}

impl RaftUser {
    async fn watch(self: Arc<Self>) {
        let ServerParts { env, service, setup, .. } = &*self.parts;
        let (metrics, data) = (self.raft.metrics(), self.raft.data_metrics());
        loop {
            env.sleep(setup.knobs.heartbeat.0).await;
            self.parts.report(shown(
                &metrics.borrow_watched(),
                data.borrow_watched().last_log.map(position),
            ));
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
                    trigger.elect(self.parts.setup.knobs.pre_vote).await
                }
                _ => trigger.heartbeat().await,
            };
        }
    }

    fn next_change(&self, wanted: &[NodeId]) -> Option<MemberChange> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let (stored, commit) = (&metrics.membership_config, lock(&self.parts.notes).commit);
        // A leader knows what is committed once it has applied an entry of its term.
        let applied = position(metrics.last_applied);
        let is_settled = applied.1 == self.state().0 && *stored.log_id() <= metrics.last_applied;
        let current = metrics.replication?.into_iter().filter(|it| position(it.1).0 >= commit);
        let current = current.map(|(id, _)| NodeId(id)).collect();
        let members = types::members(stored.membership());
        let change = next_change(&members, wanted, current, true)?;
        let is_eager = EAGER_CHANGES.get(&self.parts.env) == 1 && change != MemberChange::Done;
        (is_settled || is_eager).then_some(change)
    }
}

impl RaftPeer for RaftUser {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<LogId>> {
        Box::pin(async move {
            let write = checked_write(self.raft.clone(), command.clone()).shared();
            let place = self.parts.propose(command, write.clone()).await?;
            self.parts.env.spawn(write);
            Some(place)
        })
    }

    fn state(&self) -> (Term, bool) {
        self.parts.state()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}

    fn transfer(&self, to: NodeId) {
        let (env, raft) = (&self.parts.env, self.raft.clone());
        if to != env.id() && raft.voter_ids().any(|id| id == to.0) {
            env.spawn(async move { _ = raft.trigger().transfer_leader(to.0).await });
        }
    }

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
            let policy = match LEASE_READS.get(env) {
                0 => ReadPolicy::ReadIndex,
                _ => ReadPolicy::LeaseRead,
            };
            let option = LinearizerOption::from(policy).with_relaxed(RELAXED_READS.get(env) == 1);
            let read = async {
                let barrier = self.raft.get_local_read_linearizer(option).await.ok()?;
                barrier.await_ready(&self.raft).await.ok()
            };
            seeded_select(env.now().nanos(), read).await?;
            Some(service.applied())
        })
    }
}
