//! Starts clients, and hands them the operations of the plan.

use super::plan_runner::PlanRunner;
use super::shared::Shared;
use crate::monitor::Monitored;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::sim::{BootFn, DiskConditions, SimCommand, SimHandle};
use labrpc::{Env, NodeId, Time};
use sim_model::plan::{Client, KvOp, Op};
use std::sync::Arc;
use std::time::Duration;

/// A client, run as a task of its node.
#[derive(Clone)]
pub struct ClientNode {
    pub env: Env,
    pub lab: SimHandle,
    pub shared: Arc<Shared>,
    /// The servers that it talks to.
    pub servers: Vec<NodeId>,
    /// Its number among the clients, from 1.
    pub number: u32,
}

/// Executes the operations of a client, one at a time.
pub trait ClientWorker {
    fn execute(&mut self, op: &KvOp) -> impl Future<Output = ()> + Send;
}

impl ClientNode {
    /// Notes an operation of this client that has not succeeded.
    pub fn count_failure(&self, failure: String) {
        self.lab.with_ledger(|ledger| ledger.report_failure(self.number, &failure));
        self.shared.operation_failed(failure);
    }

    /// Executes the operations that the plan lists for this client.
    pub async fn run_planned(&self, worker: &mut impl ClientWorker) {
        let planned = &self.shared.plan.clients[self.number as usize - 1];
        self.lab.sleep_until(Time::ZERO + planned.from.0).await;
        for op in &planned.ops {
            let Op::Kv { after, op } = op else { continue };
            self.lab.sleep(after.0).await;
            self.shared.wait_while_clients_pause(&self.lab).await;
            if self.shared.clients_must_stop() {
                break;
            }
            worker.execute(op).await;
        }
        self.shared.client_finished(self.number);
    }

    /// Executes the operations that the plan requests with
    /// [`Action::Invoke`](sim_model::plan::Action::Invoke).
    pub async fn serve_script(&self, worker: &mut impl ClientWorker) {
        while let Some(op) = self.shared.next_client_op(self.number).await {
            worker.execute(&op).await;
            self.shared.request_finished(self.number);
        }
    }

    /// Returns the time at which this client gives up on an operation that begins now.
    pub fn deadline(&self) -> Time {
        /// A probe that may fail should not hold up those behind it.
        const OPTIONAL_PROBE: Duration = Duration::from_secs(1);
        let is_optional = self.shared.probes.is_optional(self.number);
        self.env.now()
            + if is_optional { OPTIONAL_PROBE } else { self.shared.plan.knobs.operation_timeout.0 }
    }
}

impl PlanRunner {
    pub(super) fn start_clients(&mut self) {
        let plan = self.plan.clone();
        for (client, number) in plan.clients.iter().zip(1..) {
            self.shared.client_started(number);
            self.protocol.clone().start_client(self, client, number);
        }
    }

    /// Starts a node for a client of the plan, and runs a task on it.
    pub fn start_client_node(
        &mut self,
        client: &Client,
        number: u32,
        task: impl Fn(ClientNode) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) {
        let node = NodeId(self.plan.server_count() + number);
        let servers: Vec<NodeId> = self.resolve(&client.talks_to).iter().collect();
        let (lab, shared) = (self.lab.clone(), self.shared.clone());
        let booter: BootFn = Arc::new(move |env| {
            let (lab, shared, servers) = (lab.clone(), shared.clone(), servers.clone());
            task(ClientNode { env, lab, shared, servers, number })
        });
        self.lab.add_node(node, DiskConditions::default(), booter);
        self.lab.execute(SimCommand::Boot { node });
    }
}

/// The bytes of a text in a plan. Each character up to U+00FF stands for one byte, and each other
/// character for its UTF-8 encoding.
pub fn bytes(text: &str) -> Bytes {
    let mut bytes = Vec::with_capacity(text.len());
    for character in text.chars() {
        match u8::try_from(character) {
            Ok(byte) => bytes.push(byte),
            Err(_) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes.into()
}

/// A unique command: the client that sends it, its number among that client's commands, and padding
/// up to `size` bytes. Without padding, a command has 16 bytes.
pub fn command(client: u32, number: u64, size: u32) -> Bytes {
    let mut bytes = Vec::with_capacity(size.max(16) as usize);
    bytes.extend_from_slice(&u64::from(client).to_le_bytes());
    bytes.extend_from_slice(&number.to_le_bytes());
    bytes.resize(size.max(16) as usize, b'.');
    bytes.into()
}
