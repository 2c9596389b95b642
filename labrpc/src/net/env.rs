//! The real backend of [`crate::Env`]: it executes the operations of a node on this machine.
//!
//! After a boot has stopped or halted, its operations do nothing or never return, as after a crash
//! in the simulator. Tasks that still run must not send or write anything on behalf of the node.

use super::clock::{Clock, NetSleep};
use super::config::{EventObserver, Limits, ReplyObserver};
use super::disk::DiskThread;
use super::distances::Distances;
use super::event_log::EventLog;
use super::frame::FramedMessage;
use super::handshake::Identity;
use super::message_counts::MessageCounts;
use super::peer::{Counts, Peer};
use super::rate_limiter::RateLimiter;
use super::router::{ReplyPath, Router};
use super::tls::Tls;
use crate::disk_op::{DiskError, DiskOp};
use crate::event::Event;
use crate::id::{Boot, NodeId};
use crate::locks::{read, write};
use crate::message::{CallError, Direction, Kind, OneWayMessage, Request};
use crate::rng::Rng;
use crate::time::Time;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, RwLock};
use std::task::{Context, Poll};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// One boot of one node.
pub(crate) struct NetEnv {
    pub id: NodeId,
    pub boot: Boot,
    pub limits: Limits,
    pub tuning: crate::Tuning,
    pub identity: Identity,
    /// The certificates, if connections use TLS.
    pub tls: Option<Tls>,
    pub runtime: Handle,
    pub clock: Clock,
    pub router: Router,
    pub disk: DiskThread,
    pub event_log: EventLog,
    pub seed: u64,
    pub unique_numbers: AtomicU64,
    pub peers: RwLock<BTreeMap<NodeId, Peer>>,
    pub distances: Distances,
    /// Messages to nodes without a known address.
    pub without_address: AtomicU64,
    /// Rejected connections.
    pub turned_away: AtomicU64,
    pub message_counts: MessageCounts,
    pub reply_observer: Option<Arc<dyn ReplyObserver>>,
    pub event_observer: Option<Arc<dyn EventObserver>>,
    pub log_limits: LogLimits,
    pub shutdown: Shutdown,
}

/// Rate limits for log lines that remote peers can trigger at will.
#[derive(Default)]
pub(crate) struct LogLimits {
    /// About rejected connections.
    pub refusals: RateLimiter,
    /// About connections that ended.
    pub departures: RateLimiter,
}

/// The shutdown state of a boot.
#[derive(Default)]
pub(crate) struct Shutdown {
    is_over: AtomicBool,
    pub over: CancellationToken,
    pub tasks: TaskTracker,
    why: OnceLock<String>,
    halted: CancellationToken,
}

impl NetEnv {
    pub fn is_running(&self) -> bool {
        !self.shutdown.is_over.load(Ordering::Acquire)
    }

    /// Ends the boot: its operations have no effect from now on, and its tasks end.
    pub fn end(&self) {
        self.shutdown.is_over.store(true, Ordering::Release);
        self.shutdown.over.cancel();
        self.shutdown.tasks.close();
        self.router.close();
        self.disk.close();
        read(&self.peers).values().for_each(Peer::forget);
    }

    /// Waits until the node halts. Returns the reason.
    pub async fn wait_until_halted(&self) -> String {
        self.shutdown.halted.cancelled().await;
        self.shutdown.why.get().cloned().unwrap_or_default()
    }

    pub fn halt(&self, why: &str) {
        if self.is_running() && self.shutdown.why.set(why.into()).is_ok() {
            self.emit(&Event::Halted { why: why.into() });
            self.end();
            self.shutdown.halted.cancel();
        }
    }

    // --- the boots of this node and its peers

    /// Makes the latest known boots of the peers durable, or halts. Call this after each handshake,
    /// before the first message.
    pub async fn save_peers(&self) {
        let peers = &self.identity.peers;
        if peers.needs_saving()
            && let Err(error) = self.disk.save_peers(peers).await
        {
            self.halt(&format!("{error}: the node stops; restart it when the disk works again"));
        }
    }

    /// Halts because a peer refuses this node, and prevents all later starts from its directory.
    pub async fn halt_refused(&self, why: &str) {
        self.disk.forbid_restart().await;
        self.halt(why);
    }

    // --- clock, tasks, randomness

    pub fn now(&self) -> Time {
        self.clock.now()
    }

    pub fn sleep_until(self: &Arc<Self>, until: Time) -> NetSleep {
        NetSleep::new(self.clone(), until)
    }

    /// Spawns a task of the node. If the task panics, the state of the node may be inconsistent, so
    /// the node halts.
    pub fn spawn(self: &Arc<Self>, task: BoxFuture<'static, ()>) {
        let env = self.clone();
        self.spawn_internal(async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                env.halt(&format!("a task of the node panicked: {}", describe(&*panic)));
            }
        });
    }

    /// Spawns a task that ends no later than the boot.
    pub fn spawn_internal(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.is_running() {
            let over = self.shutdown.over.clone();
            let task = async move { over.run_until_cancelled(task).await.unwrap_or_default() };
            self.shutdown.tasks.spawn_on(task, &self.runtime);
        }
    }

    pub fn next_id_in_boot(&self) -> u64 {
        self.unique_numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub fn rng(&self, purpose: &str) -> Rng {
        Rng::of_node(self.seed, self.id, self.boot.0, purpose)
    }

    // --- network

    /// Sets the address of a peer. Ignores the id of this node.
    pub fn set_peer(self: &Arc<Self>, id: NodeId, address: String) {
        self.replace_peer(id, |peer| peer.connection_task(self.clone(), id, address));
    }

    /// Makes another host of this process a peer.
    pub fn link_to(self: &Arc<Self>, other: Arc<NetEnv>) {
        self.replace_peer(other.id, |peer| peer.link_task(self.clone(), other));
    }

    /// `carrier` returns the task that takes the messages to the peer.
    fn replace_peer<T>(&self, id: NodeId, carrier: impl FnOnce(&Peer) -> T)
    where
        T: Future<Output = ()> + Send + 'static,
    {
        if id == self.id || !self.is_running() {
            return;
        }
        let mut peers = write(&self.peers);
        let counts = peers.get(&id).map_or_else(Arc::<Counts>::default, |peer| {
            peer.forget();
            peer.counts.clone()
        });
        let peer = Peer::new(&self.limits, counts);
        self.spawn_internal(carrier(&peer));
        peers.insert(id, peer);
    }

    pub fn send(&self, to: NodeId, kind: Kind, body: Bytes) {
        if !self.is_running() {
            return;
        }
        if to == self.id {
            return self.router.deliver_one_way(to, kind, body);
        }
        let call = self.router.calls.next_number();
        self.transmit(to, FramedMessage { direction: Direction::OneWay, call, kind, body });
    }

    /// Counts a message that has arrived, and shows it to the observer.
    pub fn note_arrival(&self, from: NodeId, message: &FramedMessage) {
        self.message_counts.received(message.kind, message.body.len());
        self.event_observer.iter().for_each(|observer| observer.on_receive(from, message));
    }

    fn transmit(&self, to: NodeId, message: FramedMessage) {
        self.event_observer.iter().for_each(|observer| observer.on_send(to, &message));
        let peers = read(&self.peers);
        let Some(Peer { outbox, counts, .. }) = peers.get(&to) else {
            self.without_address.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let (kind, size) = (message.kind, message.body.len());
        if self.fits(&message) && outbox.push(message, size) {
            self.message_counts.sent(kind, size);
            counts.sent.fetch_add(1, Ordering::Relaxed);
            counts.bytes.fetch_add(size as u64, Ordering::Relaxed);
        } else {
            counts.overflowed.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Checks the size limit. The receiver would reject a larger message and close the connection.
    fn fits(&self, message: &FramedMessage) -> bool {
        let (size, most) = (message.body.len(), self.limits.frame);
        if size > most {
            let kind = message.kind;
            tracing::error!(target: "shardlab::net", node = %self.id, "dropped a message ({kind}) of {size} bytes: the limit is {most} bytes");
        }
        size <= most
    }

    pub fn reply(&self, request: &Request, body: Bytes) {
        let Request { from, kind, call, .. } = *request;
        match &request.reply_path {
            _ if !self.is_running() => {}
            Some(ReplyPath::Local) => self.router.deliver_reply(from, call, body),
            Some(ReplyPath::Connection { outbox, arrived }) => {
                if let Some(observer) = &self.reply_observer {
                    observer.on_reply(request, &body, arrived.elapsed());
                }
                let message = FramedMessage { direction: Direction::Reply, call, kind, body };
                self.event_observer.iter().for_each(|observer| observer.on_send(from, &message));
                let size = message.body.len();
                if self.fits(&message) && outbox.push(message, size) {
                    self.message_counts.sent(kind, size);
                } else {
                    self.router.overflowed.fetch_add(1, Ordering::Relaxed);
                }
            }
            // A request from the simulator never reaches a real node.
            None => {}
        }
    }

    pub fn try_recv(&self) -> Option<OneWayMessage> {
        self.router.inbox.try_pop()
    }

    pub fn poll_recv(&self, context: &Context<'_>) -> Poll<OneWayMessage> {
        self.router.inbox.poll_pop(context)
    }

    pub fn poll_accept(&self, context: &Context<'_>) -> Poll<Request> {
        self.router.requests.poll_pop(context)
    }

    pub fn call(
        self: &Arc<Self>,
        to: NodeId,
        kind: Kind,
        body: Bytes,
        deadline: Time,
    ) -> Option<OpenCall<'_>> {
        if !self.is_running() {
            return None;
        }
        let call = self.router.calls.open(to);
        let allowance = self.distances.allowance();
        let timed = (!allowance.is_zero()).then(|| (to, self.now()));
        let open =
            OpenCall { env: self, call, deadline: self.sleep_until(deadline + allowance), timed };
        if to == self.id {
            self.router.deliver_request(to, kind, body, call, ReplyPath::Local);
        } else {
            self.transmit(to, FramedMessage { direction: Direction::Request, call, kind, body });
        }
        Some(open)
    }

    // --- observation and disk

    pub fn emit(&self, event: &Event) {
        if self.is_running() {
            self.event_log.record(self.id, event);
            self.event_observer.iter().for_each(|observer| observer.on_event(event));
        }
    }

    pub async fn disk(&self, op: DiskOp<'_>) -> Result<(), DiskError> {
        self.disk.execute(op.into_owned()).await
    }

    pub async fn disk_ops(&self, ops: Vec<DiskOp<'static>>) -> Result<(), DiskError> {
        self.disk.execute_all(ops).await
    }

    pub async fn disk_read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        self.disk.read(file).await
    }

    pub async fn disk_len(&self, file: &str) -> Result<u64, DiskError> {
        self.disk.len(file).await
    }

    pub async fn disk_list(&self) -> Result<Vec<String>, DiskError> {
        self.disk.list().await
    }

    pub async fn disk_lock(&self) -> Result<(), DiskError> {
        self.disk.lock().await
    }
}

/// A call that waits for its reply. Dropping the call cancels the wait.
pub(crate) struct OpenCall<'a> {
    env: &'a NetEnv,
    call: u64,
    pub deadline: NetSleep,
    /// The peer and the start of the call, while some peer counts as distant.
    timed: Option<(NodeId, Time)>,
}

impl Future for OpenCall<'_> {
    type Output = Result<Bytes, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<Bytes, CallError>> {
        if !self.env.is_running() {
            return Poll::Pending;
        }
        if let Some(answer) = self.env.router.calls.take(self.call, context) {
            if let Some((peer, start)) = self.timed {
                self.env.distances.limit(peer, self.env.now().since(start));
            }
            return Poll::Ready(Ok(answer));
        }
        Pin::new(&mut self.deadline).poll(context).map(|()| Err(CallError::Deadline))
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        self.env.router.calls.close(self.call);
    }
}

/// The message of a caught panic.
fn describe(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no panic message")
}
