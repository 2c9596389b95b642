//! A Raft, or a service on top of one: the protocol of a plain
//! [`SystemUnderTest`](sim_model::system::SystemUnderTest).

mod client;
mod digest_service;
mod final_phase;
mod kv_client;
mod monitor;
mod narrator;
mod operator;
mod strict_ending;
mod truncation;

use crate::execution::{
    OperatorNode, PlanRunner, Protocol, ProtocolRun, Shared, Started, Stop, with_deadline,
};
use crate::monitor::{Monitored, ProtocolMonitor, RunLedger};
use crate::recording::Narrator;
use bytes::Bytes;
use client::{RaftClient, read_index};
use futures::future::{BoxFuture, LocalBoxFuture};
use labrpc::sim::{Activity, NodeSet, SimHandle, within};
use labrpc::{Env, Index, NodeId, Term, Time};
use monitor::RaftMonitor;
use sim_model::plan::Client;
use sim_model::system::{RaftPeer, SystemUnderTest};
use sim_model::{ClusterFiles, OperatorCommand, ProcedureFailure};
use sim_oracle::{GhostState, Stalemate};
use std::future::poll_fn;
use std::sync::{Arc, Mutex};

pub struct RaftProtocol(pub Arc<dyn SystemUnderTest>);

impl Protocol for RaftProtocol {
    fn narrator(&self) -> &'static dyn Narrator {
        &narrator::RaftNarrator
    }

    fn monitor(&self, ledger: RunLedger) -> Box<dyn ProtocolMonitor> {
        Box::new(RaftMonitor::new(ledger, &self.0))
    }

    fn begin(&self, lab: SimHandle, shared: Arc<Shared>) -> Arc<dyn ProtocolRun> {
        let is_recorded = lab.with_ledger(|ledger| ledger.recording.is_some());
        let listed =
            (1..=shared.plan.groups).flat_map(|group| shared.plan.voter_ids(group)).collect();
        Arc::new(RaftRun {
            system: self.0.clone(),
            files: Arc::new(Mutex::new(ClusterFiles { listed, ..ClusterFiles::default() })),
            is_recorded,
            peers: Started::new(shared.plan.server_count()),
            lab,
            shared,
        })
    }
}

struct RaftRun {
    system: Arc<dyn SystemUnderTest>,
    lab: SimHandle,
    shared: Arc<Shared>,
    peers: Started<Arc<dyn RaftPeer>>,
    /// For operators.
    files: Arc<Mutex<ClusterFiles>>,
    /// The runner calls a server from its own tasks. If the call hangs or prints, a recording must
    /// name the server. Other runs do not pay for that.
    is_recorded: bool,
}

impl RaftRun {
    fn register(&self, env: &Env, peer: Arc<dyn RaftPeer>) {
        self.peers.register(env, peer.clone());
        let node = env.id();
        if self.is_recorded {
            self.shared.roles.register(env, Arc::new(move || state_of(node, &*peer)));
        } else {
            self.shared.roles.register(env, Arc::new(move || peer.state()));
        }
    }

    #[inline(always)]
    fn start_at<'a>(
        &self,
        node: NodeId,
        peer: &'a dyn RaftPeer,
        command: Bytes,
    ) -> BoxFuture<'a, Option<(Index, Term)>> {
        if !self.is_recorded {
            return peer.start(command);
        }
        let activity = move || Activity::function(node, "start");
        let mut started = within(activity, || peer.start(command));
        Box::pin(poll_fn(move |context| within(activity, || started.as_mut().poll(context))))
    }

    fn peer(&self, node: NodeId) -> Option<Arc<dyn RaftPeer>> {
        self.peers.get(&self.lab, node)
    }
}

fn state_of(node: NodeId, peer: &dyn RaftPeer) -> (Term, bool) {
    within(|| Activity::function(node, "state"), || peer.state())
}

impl ProtocolRun for RaftRun {
    fn boot(self: Arc<Self>, env: Env) -> BoxFuture<'static, ()> {
        Box::pin(digest_service::boot(self, env))
    }

    fn start_client(self: Arc<Self>, runner: &mut PlanRunner, client: &Client, number: u32) {
        if client.is_kv() {
            return runner.start_client_node(client, number, |node| Box::pin(kv_client::run(node)));
        }
        let servers = runner.resolve(&client.talks_to);
        let rng = self.shared.rng(&format!("client {number}"));
        runner.lab.spawn(RaftClient { raft: self, servers, number, rng }.run(client.clone()));
    }

    fn final_phase(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(runner.final_phase_of_raft())
    }

    fn strict_ending(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(runner.strict_ending_of_raft(self))
    }

    fn operate(
        self: Arc<Self>,
        operator: OperatorNode,
        command: OperatorCommand,
    ) -> BoxFuture<'static, Result<(), ProcedureFailure>> {
        Box::pin(self.run_procedure(operator, command))
    }

    fn propose(
        &self,
        node: NodeId,
        command: Bytes,
        deadline: Time,
    ) -> BoxFuture<'_, Option<Index>> {
        Box::pin(async move {
            let peer = self.peer(node).filter(|peer| state_of(node, &**peer).1)?;
            let (step, last) =
                (deadline.since(self.lab.now()), deadline + peer.start_may_block_for());
            let (mut started, mut deadline) = (self.start_at(node, &*peer, command), deadline);
            loop {
                if let Some(answer) = with_deadline(&self.lab, deadline, &mut started).await {
                    return answer.map(|(index, _)| index);
                }
                let runs = self.peer(node).is_some_and(|now| Arc::ptr_eq(&now, &peer));
                if deadline >= last || !runs || self.lab.view(|view| view.is_paused(node)) {
                    return None;
                }
                deadline += step;
            }
        })
    }

    fn read(&self, node: NodeId, deadline: Time) -> BoxFuture<'_, ()> {
        Box::pin(read_index(self, node, deadline))
    }

    fn queue_lengths(&self, node: NodeId) -> Vec<(&'static str, usize)> {
        self.peer(node).map(|peer| peer.queue_lengths()).unwrap_or_default()
    }

    fn transfer(&self, leader: NodeId, to: NodeId) {
        if let Some(peer) = self.peer(leader) {
            peer.transfer(to);
        }
    }

    fn reconfigure(&self, node: NodeId, voters: NodeSet, deadline: Time) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(peer) = self.peer(node) else { return false };
            let answer = peer.reconcile_membership(voters.iter().collect());
            with_deadline(&self.lab, deadline, answer).await.flatten() == Some(true)
        })
    }

    fn stalemate(&self, runner: &PlanRunner) -> Option<Stalemate> {
        // A system with its own wording, such as a lab, may not know these terms.
        let fits = runner.plan.groups == 1 && self.shared.system.wording().is_none();
        let all = fits.then(|| runner.all())?;
        let reach = self.lab.view(|view| {
            let hears = |from, to| {
                view.is_up(to) && !view.is_paused(to) && (from == to || view.is_linked(from, to))
            };
            let of = |node| all.iter().filter(|it| hears(node, *it) && hears(*it, node)).collect();
            Vec::<NodeSet>::from_iter(all.iter().map(of))
        });
        runner.with_ghost_state(NodeId(1), |known| {
            Some(sim_oracle::describe_stalemate(known, &|node| reach[node.slot() - 1]))
        })
    }

    fn survives_truncation(&self, runner: &PlanRunner, node: NodeId, log: &str, len: u64) -> bool {
        runner.last_lost_entry(node, log, len).is_some_and(|last| runner.others_have(node, last))
    }
}

impl PlanRunner {
    /// Reads the oracle's ghost state of a server's group.
    fn with_ghost_state<T>(&self, of: NodeId, look: impl FnOnce(&GhostState) -> T) -> T {
        self.lab.with_monitor_as(|it: &mut RaftMonitor| look(it.oracles.ghost_state_of_server(of)))
    }
}
