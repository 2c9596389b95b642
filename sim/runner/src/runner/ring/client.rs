//! A client of a ring. It runs its operations one after another, and reports them to the oracle.

use crate::oracle::ring::RingClientStep;
use crate::plan::{KvOp, Op};
use crate::runner::kv_client::{KvClient, bytes};
use crate::system::ring::{RingClient, RingQuorums, RingSystem, WriteOutcome};
use labrpc::{NodeId, Time};

pub(in crate::runner) struct RingWorker {
    client: KvClient,
    clerk: Box<dyn RingClient>,
    quorums: RingQuorums,
    puts: u32,
}

impl RingWorker {
    pub fn new(client: KvClient, system: &dyn RingSystem) -> RingWorker {
        let clerk = system.client(client.env.clone(), client.servers.clone());
        RingWorker { clerk, quorums: client.shared.plan.knobs.ring.quorums, puts: 0, client }
    }

    pub async fn run(mut self) {
        let (lab, shared, number) =
            (self.client.lab.clone(), self.client.shared.clone(), self.client.number);
        let planned = &shared.plan.clients[number as usize - 1];
        lab.sleep_until(Time::ZERO + planned.from.0).await;
        for op in &planned.ops {
            let Op::Kv { after, op } = op else { continue };
            lab.sleep(after.0).await;
            shared.wait_while_clients_pause(&lab).await;
            if shared.clients_must_stop() {
                break;
            }
            self.execute(op).await;
        }
        shared.client_finished();
        while let Some(op) = shared.next_client_op(number).await {
            self.execute(&op).await;
            shared.request_finished(number);
        }
    }

    /// Returns whether the operation has succeeded.
    pub async fn execute(&mut self, op: &KvOp) -> bool {
        let deadline = self.client.deadline();
        self.client.shared.ring.operation_began();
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
            KvOp::SetVirtualNodes { server, count, range } => {
                self.clerk.set_virtual_nodes(NodeId(*server), *count, *range, deadline).await
            }
            _ => unreachable!("the plan fits the system under test"),
        };
        self.client.shared.ring.operation_ended();
        if outcome != WriteOutcome::Acknowledged {
            let (number, op) = (self.client.number, serde_json::json!(op));
            self.client.shared.operation_failed(format!("client {number} gave up `{op}`"));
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

    fn report(&self, step: RingClientStep) {
        self.client.lab.report(&(self.client.number, step));
    }
}
