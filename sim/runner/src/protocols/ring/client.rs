//! A client of a ring. It runs its operations one after another, and reports them to the oracle.

use super::RingRun;
use super::final_phase::POLL_INTERVAL;
use super::monitor::RingMonitor;
use crate::execution::{ClientNode, ClientWorker, bytes};
use crate::monitor::Monitored;
use futures::future::select;
use labrpc::settings;
use labrpc::{NodeId, Time};
use sim_model::plan::KvOp;
use sim_model::system::ring::{RingClient, RingQuorums, WriteOutcome};
use sim_oracle::ring::{RingClientStep, RingOracle};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The task of a client's node.
pub(super) async fn run(ring: Arc<RingRun>, client: ClientNode) {
    let mut worker = RingWorker::new(ring, client.clone());
    let workload = async {
        client.run_planned(&mut worker).await;
        client.serve_script(&mut worker).await;
    };
    if !client.shared.plan.is_strict() {
        return workload.await;
    }
    // The first probe ends a pause in the workload. No operation is open by then.
    let ClientNode { lab, shared, number, .. } = &client;
    select(pin!(workload), pin!(shared.probes.current(*number))).await;
    loop {
        let op = shared.probes.current(*number).await.op;
        if worker.attempt(&op).await {
            shared.probes.finish(*number, lab.now());
            continue;
        }
        lab.sleep(POLL_INTERVAL).await;
        // Without a read, each repetition could add a sibling, until the key is too large.
        if let KvOp::Put { key, .. } = op {
            worker.attempt(&KvOp::Get { key }).await;
        }
    }
}

pub(super) struct RingWorker {
    ring: Arc<RingRun>,
    client: ClientNode,
    clerk: Box<dyn RingClient>,
    quorums: RingQuorums,
    puts: u32,
}

impl ClientWorker for RingWorker {
    async fn execute(&mut self, op: &KvOp) {
        self.attempt(op).await;
    }
}

impl RingWorker {
    pub fn new(ring: Arc<RingRun>, client: ClientNode) -> RingWorker {
        let clerk = ring.system.client(client.env.clone(), client.servers.clone());
        RingWorker { ring, clerk, quorums: client.shared.plan.knobs.ring.quorums, puts: 0, client }
    }

    /// Returns whether the operation has succeeded.
    pub async fn attempt(&mut self, op: &KvOp) -> bool {
        let deadline = self.client.deadline();
        self.ring.running_operations.fetch_add(1, Ordering::Relaxed);
        let outcome = match op {
            KvOp::Get { key } => self.get(key, deadline).await,
            KvOp::Put { key, value } => {
                // The oracle recognizes a write by its value.
                self.puts += 1;
                let unique = format!("{value}@{}.{}", self.client.number, self.puts);
                self.write(key, Some(&unique), deadline).await
            }
            KvOp::Delete { key } => self.write(key, None, deadline).await,
            KvOp::UseQuorums(quorums) => {
                self.quorums = *quorums;
                WriteOutcome::Acknowledged
            }
            KvOp::SetVirtualNodes { server, count: 0, .. } if self.is_lost(*server) => {
                // The messages of an operated ring show whether the removal takes effect.
                if self.ring.system.operated().is_none() {
                    self.tell_oracle(|oracle| oracle.member_removed(NodeId(*server)));
                }
                self.clerk.remove_member(NodeId(*server), deadline).await
            }
            KvOp::SetVirtualNodes { server, count, range } => {
                self.tell_oracle(RingOracle::move_requested);
                self.clerk.set_virtual_nodes(NodeId(*server), *count, *range, deadline).await
            }
            _ => unreachable!("the plan fits the system under test"),
        };
        self.ring.running_operations.fetch_sub(1, Ordering::Relaxed);
        let is_probe = self.client.shared.probes.have_begun(self.client.number);
        if outcome != WriteOutcome::Acknowledged && !is_probe {
            let (number, op) = (self.client.number, serde_json::json!(op));
            self.client.count_failure(format!("client {number} gave up `{op}`"));
        }
        outcome == WriteOutcome::Acknowledged
    }

    async fn get(&mut self, key: &str, deadline: Time) -> WriteOutcome {
        self.report(RingClientStep::Get { key: bytes(key), quorums: self.quorums });
        let values = self.clerk.get(bytes(key), self.quorums, deadline).await;
        let outcome = values.as_ref().map_or(WriteOutcome::Refused, |_| WriteOutcome::Acknowledged);
        self.report(RingClientStep::Got(values));
        outcome
    }

    async fn write(&mut self, key: &str, value: Option<&str>, deadline: Time) -> WriteOutcome {
        let (key, value, quorums) = (bytes(key), value.map(bytes), self.quorums);
        self.report(RingClientStep::Write { key: key.clone(), value: value.clone(), quorums });
        let outcome = self.clerk.write(key, value, quorums, deadline).await;
        self.report(RingClientStep::Written(outcome));
        outcome
    }

    fn is_lost(&self, server: u32) -> bool {
        self.client.shared.plan.settings.get(settings::RING_LOST_SERVER.name)
            == Some(&server.into())
    }

    fn tell_oracle(&self, call: impl FnOnce(&mut RingOracle)) {
        self.client.lab.with_monitor_as(|monitor: &mut RingMonitor| monitor.with_oracle(call));
    }

    fn report(&self, step: RingClientStep) {
        self.client.lab.report(&(self.client.number, step));
    }
}
