//! Runs a [`RingNode`]: waits for its inputs, and carries out its work. It makes no decisions.

use super::config::RingConfig;
use super::core::{RingEvent, RingInput, RingNode};
use super::links::NO_TICKET;
use super::message::{RingReply, kind};
use super::outbox::{Output, RingReady};
use super::store::StoreRecord;
use crate::few::map::QueueMap;
use crate::pacing::TransferLog;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::persister::Persister;
use labrpc::{DiskError, Env, NodeId, Request, Sleep, lock};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

/// The number of messages, and of requests, that the node takes before it sends anything.
const BATCH: usize = 64;

/// Receives the events of a node, before their effects leave it.
pub type RingObserver = Box<dyn Fn(RingEvent) + Send + Sync>;

/// Reads the time since 1970. Only a real node has such a clock.
type WallClock = Arc<OnceLock<fn() -> Duration>>;

/// A running node of the ring.
#[derive(Clone)]
pub struct RingServer {
    node: Arc<Mutex<RingNode>>,
    wall_clock: WallClock,
}

impl RingServer {
    /// Recovers a node from the disk of `env`, and runs it until the boot ends. `ring` names the
    /// ring: the node refuses a disk that has another name.
    ///
    /// # Errors
    /// Why the node cannot use its disk, as a message for an operator.
    pub async fn start(
        env: Env,
        ring: &str,
        config: RingConfig,
        observer: RingObserver,
    ) -> Result<RingServer, String> {
        let owner = format!("{} of {ring}, N = {}", config.me, config.n);
        let opened = Persister::open(env.disk(), &owner, None).await;
        let (persister, records) = opened.map_err(|error| error.to_string())?;
        let records: Result<Vec<StoreRecord>, _> = records.iter().map(labgob::decode).collect();
        let records = records.map_err(|why| format!("the log is from another version: {why}"))?;
        let log = ObjectLog { rewrite_after: config.rewrite_after, rewritten: 0, persister };
        let node = RingNode::tuned(config, env.tuning(), records, env.now(), env.rng("ring"));
        let (alarm, node) = (env.sleep_until(node.deadline()), Arc::new(Mutex::new(node)));
        let (log, writing, requests) = (Some(log), None, QueueMap::new());
        let server = RingServer { node: node.clone(), wall_clock: WallClock::default() };
        let batch = env.tuning().limit("ring_inputs", BATCH);
        let driver = RingDriver {
            env: env.clone(),
            node,
            wall_clock: server.wall_clock.clone(),
            observer,
            alarm,
            batch,
            log,
            writing,
            requests,
            transfer_logs: QueueMap::new(),
        };
        env.spawn(driver.run());
        Ok(server)
    }

    /// Looks at the state of the node, which waits in the meantime.
    pub fn inspect<T>(&self, look: impl FnOnce(&RingNode) -> T) -> T {
        look(&lock(&self.node))
    }

    /// Lets the node read this clock before each step: see [`RingNode::set_wall_clock`]. Only the
    /// first call counts.
    pub fn follow_wall_clock(&self, read: fn() -> Duration) {
        self.wall_clock.get_or_init(|| read);
    }
}

struct ObjectLog {
    persister: Persister,
    rewrite_after: u64,
    /// The size after the last rewrite, in bytes.
    rewritten: u64,
}

impl ObjectLog {
    fn is_too_long(&self) -> bool {
        self.persister.log_size() > self.rewrite_after.max(2 * self.rewritten)
    }

    /// Appends the records, or replaces the log with them if it is too long.
    async fn write(mut self, records: Vec<StoreRecord>) -> Result<ObjectLog, DiskError> {
        let encoded: Vec<Vec<u8>> = records.iter().map(encode).collect();
        let records = encoded.iter().map(Vec::as_slice);
        if self.is_too_long() {
            self.persister.rewrite(records).await?;
            self.rewritten = self.persister.log_size();
        } else {
            self.persister.append_and_sync(records).await?;
        }
        Ok(self)
    }
}

pub(super) fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    labgob::encode(value).expect("objects have a limited size")
}

struct RingDriver {
    env: Env,
    node: Arc<Mutex<RingNode>>,
    wall_clock: WallClock,
    observer: RingObserver,
    alarm: Sleep,
    /// [`BATCH`], unless a simulation lowers it.
    batch: usize,
    /// `writing` has the log during a write.
    log: Option<ObjectLog>,
    writing: Option<BoxFuture<'static, Result<ObjectLog, DiskError>>>,
    /// The requests that wait for their replies, by number.
    requests: QueueMap<u64, Request>,
    transfer_logs: QueueMap<NodeId, TransferLog<String>>,
}

impl RingDriver {
    async fn run(mut self) {
        loop {
            match poll_fn(|context| self.poll_inputs(context)).await {
                Ok(inputs) => self.process(inputs),
                Err(error) => {
                    let why = format!("{error}: the node stops; restart it when the disk works");
                    self.env.halt(&why).await;
                }
            }
        }
    }

    /// Messages and requests that do not decode are dropped, like those that the network loses.
    fn poll_inputs(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Vec<RingInput>, DiskError>> {
        let mut inputs = Vec::new();
        if let Some(Poll::Ready(log)) = self.writing.as_mut().map(|it| it.poll_unpin(context)) {
            (self.log, self.writing) = (Some(log?), None);
            inputs.push(RingInput::Durable);
        }
        let mut has_received = false;
        for _ in 0..self.batch {
            let Poll::Ready(message) = self.env.poll_recv(context) else { break };
            has_received = true;
            let envelope = labgob::decode(&message.body).ok();
            inputs.extend(envelope.map(|envelope| RingInput::Message(message.from, envelope)));
        }
        for _ in 0..self.batch {
            let Poll::Ready(request) = self.env.poll_accept(context) else { break };
            has_received = true;
            if request.kind == kind::PROGRESS {
                self.report_progress(&request);
            } else if let Ok(decoded) = labgob::decode(&request.body) {
                let number = self.env.next_id_in_boot();
                self.requests.insert(number, request);
                inputs.push(RingInput::Request(number, decoded));
            }
        }
        if self.alarm.poll_unpin(context).is_ready() {
            inputs.push(RingInput::Alarm);
        }
        if inputs.is_empty() && !has_received { Poll::Pending } else { Poll::Ready(Ok(inputs)) }
    }

    fn report_progress(&self, probe: &Request) {
        let is_its = |number| self.requests.get(&number).is_some_and(|it| it.from == probe.from);
        let is_delayed = lock(&self.node).delayed_requests().any(is_its);
        if is_delayed {
            self.env.reply(probe, encode(&RingReply::Ticket(NO_TICKET)));
        }
    }

    fn process(&mut self, inputs: Vec<RingInput>) {
        let now = self.env.now();
        let mut node = lock(&self.node);
        if let Some(read) = self.wall_clock.get() {
            node.set_wall_clock(read());
        }
        if inputs.iter().any(depends_on_links) {
            node.set_receiving_from(self.env.receiving_from());
        }
        inputs.into_iter().for_each(|input| node.step(now, input));
        if !(node.transfers.is_empty() && self.transfer_logs.is_empty()) {
            log_transfers(&self.env, &node, &mut self.transfer_logs);
        }
        let RingReady { events, outputs, records } = node.ready();
        if !records.is_empty() {
            let log = self.log.take().expect("the core begins one write at a time");
            let records = if log.is_too_long() { node.all_records() } else { records };
            self.writing = Some(log.write(records).boxed());
        }
        self.alarm.reset(node.deadline());
        drop(node);
        events.into_iter().for_each(&self.observer);
        for output in outputs {
            match output {
                // Keys with colliding hashes can make a list too large. It counts as lost.
                Output::Message(to, message) => {
                    if let Ok(body) = labgob::encode(&message) {
                        self.env.send(to, message.kind(), body);
                    }
                }
                Output::Reply(number, reply) => {
                    if let Some((request, reply)) = self.requests.remove(&number).zip(reply) {
                        self.env.reply(&request, encode(&reply));
                    }
                }
            }
        }
    }
}

fn depends_on_links(input: &RingInput) -> bool {
    match input {
        RingInput::Alarm => true,
        RingInput::Message(_, envelope) => envelope.is_patient_offer(),
        RingInput::Request(..) | RingInput::Durable => false,
    }
}

fn log_transfers(env: &Env, node: &RingNode, logs: &mut QueueMap<NodeId, TransferLog<String>>) {
    for (peer, transfer) in node.transfers.iter().filter(|(_, transfer)| transfer.has_sent()) {
        let start = || TransferLog::start(env, format!("sending missing keys to {peer}"));
        logs.get_or_insert_with(*peer, start).advance(env, transfer.bytes);
    }
    let has_ended = |peer: &NodeId| !node.transfers.get(peer).is_some_and(|it| it.has_sent());
    for peer in Vec::from_iter(logs.keys().copied().filter(has_ended)) {
        let end = if node.is_dead(peer) { TransferLog::abandon } else { TransferLog::finish };
        logs.remove(&peer).into_iter().for_each(|log| end(log, env));
    }
}
