//! Clients of a Raft without a service: they propose commands, and ask for an index at which they
//! may read.

use super::RaftRun;
use super::monitor::RaftMonitor;
use crate::execution::{command, monitor_change, with_deadline};
use crate::monitor::{Interest, Monitored};
use crate::reports::ClientReport;
use labrpc::sim::{NodeSet, SimCommand};
use labrpc::{Index, NodeId, Rng, Time};
use sim_model::plan::{Client, Op};
use sim_oracle::hash_of_command;
use std::sync::Arc;
use std::time::Duration;

/// How long a client waits before it proposes again after a server did not accept its command.
const RETRY_AFTER: Duration = Duration::from_millis(30);

/// Asks a server for an index to read at, and reports the answer.
///
/// The index applies to the state of the boot that answered. If this boot has ended meanwhile, its
/// state is gone, and the client ignores the answer.
pub(super) async fn read_index(raft: &RaftRun, node: NodeId, deadline: Time) {
    let lab = &raft.lab;
    let Some(peer) = raft.peer(node) else { return };
    let floor = lab.with_monitor_as(|monitor: &mut RaftMonitor| monitor.highest_applied(node));
    let began = lab.now();
    let answer = with_deadline(lab, deadline, peer.read()).await.flatten();
    let still_runs = raft.peer(node).is_some_and(|now| Arc::ptr_eq(&now, &peer));
    if let Some(index) = answer.filter(|_| still_runs) {
        let applied = lab.with_monitor_as(|monitor: &mut RaftMonitor| monitor.applied(node));
        lab.report(&ClientReport::ReadIndex { node, index, floor, applied });
        if lab.with_monitor_as(|it: &mut RaftMonitor| it.is_read_unconfirmed(node, began)) {
            lab.execute(SimCommand::End);
        }
    }
}

/// A client, run as a task of the runner.
pub(super) struct RaftClient {
    pub raft: Arc<RaftRun>,
    /// The servers that it talks to.
    pub servers: NodeSet,
    /// Its number among the clients, from 1.
    pub number: u32,
    pub rng: Rng,
}

impl RaftClient {
    pub async fn run(mut self, client: Client) {
        self.run_operations(client).await;
        self.raft.shared.client_finished(self.number);
    }

    async fn run_operations(&mut self, client: Client) {
        self.raft.lab.sleep_until(Time::ZERO + client.from.0).await;
        for (op, number) in client.ops.iter().zip(1..) {
            let (Op::Write { after, .. } | Op::Read { after } | Op::Kv { after, .. }) = op;
            self.raft.lab.sleep(after.0).await;
            self.raft.shared.wait_while_clients_pause(&self.raft.lab).await;
            if self.raft.shared.clients_must_stop() {
                return;
            }
            match op {
                Op::Write { size, .. } => self.write(number, *size).await,
                Op::Read { .. } => self.read().await,
                Op::Kv { .. } => {
                    unreachable!("`Client::is_kv` is true for a client with such an operation")
                }
            }
        }
    }

    /// Picks the server that seems to lead the latest term or, without a leader, any server. A
    /// client of several groups first picks one of the groups.
    fn pick_server(&mut self) -> Option<NodeId> {
        let servers = match self.raft.shared.by_group(self.servers) {
            groups if groups.len() > 1 => *self.rng.pick(&groups),
            _ => self.servers,
        };
        match self.raft.shared.leader(&self.raft.lab, servers) {
            Some((node, _)) => Some(node),
            None => {
                let nth = (!servers.is_empty()).then(|| self.rng.below(servers.len() as u64))?;
                servers.iter().nth(nth as usize)
            }
        }
    }

    /// Proposes a command until it is committed or the run stops its clients. The command may be
    /// committed twice: an earlier attempt can succeed without the client learning of it.
    async fn write(&mut self, number: u64, size: u32) {
        let command = command(self.number, number, size);
        let hash = hash_of_command(&command);
        while !self.raft.shared.clients_must_stop() {
            let deadline = self.raft.lab.now() + self.raft.shared.plan.knobs.attempt_timeout.0;
            let node = self.pick_server();
            let peer = node.and_then(|node| self.raft.peer(node));
            let started = match (node, &peer) {
                (Some(node), Some(peer)) => with_deadline(
                    &self.raft.lab,
                    deadline,
                    self.raft.start_at(node, &**peer, command.clone()),
                )
                .await
                .flatten(),
                _ => None,
            };
            let (Some(node), Some((index, _))) = (node, started) else {
                self.raft.lab.sleep(RETRY_AFTER).await;
                continue;
            };
            if self.is_committed(node, index, hash, deadline).await {
                self.raft.lab.report(&ClientReport::Acknowledged { node, index, hash });
                return;
            }
        }
    }

    /// Waits until the server applies `index`, and returns whether the entry there is the command.
    /// Another leader may have replaced the command. If a snapshot covers the entry, the client
    /// cannot tell, and the answer is false. It is also false at the deadline, and when the run
    /// stops its clients.
    async fn is_committed(&self, node: NodeId, index: Index, hash: u64, deadline: Time) -> bool {
        loop {
            let (is_applied, is_command) =
                self.raft.lab.with_monitor_as(|monitor: &mut RaftMonitor| {
                    let is_command = monitor.applied_hash(node, index) == Some(hash);
                    (monitor.applied(node) >= index, is_command)
                });
            if is_applied {
                return is_command;
            }
            if self.raft.lab.now() >= deadline || self.raft.shared.clients_must_stop() {
                return false;
            }
            monitor_change(&self.raft.lab, Interest::Applied(node.into(), index), deadline).await;
        }
    }

    /// A read is attempted once. Without an answer there is nothing to check.
    async fn read(&mut self) {
        let Some(node) = self.pick_server() else { return };
        let deadline = self.raft.lab.now() + self.raft.shared.plan.knobs.attempt_timeout.0;
        read_index(&self.raft, node, deadline).await;
    }
}
