//! What the code of a service or a client may use: a clock, tasks, random numbers and calls.
//!
//! This is labrpc's environment with typed calls and without a disk. Only Raft stores anything.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use labrpc::sim::{Activity, inspect_future, is_inspected, within};
use labrpc::{Kind, NodeId, Rng, SourceLine, Time, lock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::future::poll_fn;
use std::panic::Location;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

/// The arguments of a remote procedure call.
pub trait Rpc: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The name of the call. Traces show it, and it selects the handler.
    const KIND: Kind;
    /// The result of the call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
}

/// What the tester tells the code under test about a run.
#[derive(Clone, Debug)]
pub struct RunSettings {
    /// The part of the course that is tested, such as `3B`.
    pub part: &'static str,
    /// The name of the bug to plant in the reference solution.
    pub bug: Option<String>,
}

/// Lets the tester delay a call before it is sent, or lose it: see [`Env::with_gate`].
pub type CallGate = Arc<dyn Fn(NodeId, Kind) -> BoxFuture<'static, bool> + Send + Sync>;

/// Gets the content of a call or a reply just before it is sent, and for a reply its handler.
type Announcer = Arc<dyn Fn(&dyn Fn() -> String, Option<SourceLine>) + Send + Sync>;

/// Decodes a request and starts its handler. `None`: the request cannot be decoded.
type Handler = Arc<dyn Fn(&[u8]) -> Option<BoxFuture<'static, Bytes>> + Send + Sync>;
type Handlers = Mutex<Vec<(Kind, Handler, SourceLine)>>;

/// The access of a node to the outside world, until its next crash. A clone is the same
/// environment.
#[derive(Clone)]
pub struct Env {
    pub(crate) node: labrpc::Env,
    state: Arc<EnvState>,
    gate: Option<CallGate>,
    announcer: Option<Announcer>,
}

/// So that a state machine with an `Env` can derive this trait.
impl std::fmt::Debug for Env {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Env")
    }
}

struct EnvState {
    settings: RunSettings,
    rng: Mutex<Rng>,
    /// Empty until the first handler starts the task that accepts requests. That task owns the
    /// list, because handlers usually own an `Env`.
    handlers: Mutex<Weak<Handlers>>,
}

impl Env {
    /// Wraps the environment of one boot. For the tester, which calls this once for each boot.
    pub fn new(node: labrpc::Env, settings: RunSettings) -> Env {
        let rng = Mutex::new(node.rng("labs"));
        let state = Arc::new(EnvState { settings, rng, handlers: Mutex::default() });
        Env { node, state, gate: None, announcer: None }
    }

    /// For the tester: the same environment, which reports what each call and reply contains.
    pub fn with_announcer(self, announcer: Announcer) -> Env {
        Env { announcer: Some(announcer), ..self }
    }

    /// The same environment, but each call first waits for `gate`, and is lost if the result is
    /// false. The tester uses this to crash, pause or partition a client between two calls.
    pub fn with_gate(&self, gate: CallGate) -> Env {
        Env { gate: Some(gate), ..self.clone() }
    }

    /// Waits for the gate, as a call does. For the tester.
    pub async fn passes_gate(&self, to: NodeId, kind: Kind) -> bool {
        match &self.gate {
            Some(gate) => gate(to, kind).await,
            None => true,
        }
    }

    /// The id of this node.
    pub fn me(&self) -> NodeId {
        self.node.id()
    }

    /// The time on this node's clock. Do not compare the times of different nodes.
    pub fn now(&self) -> Time {
        self.node.now()
    }

    /// Waits for a duration.
    pub async fn sleep(&self, duration: Duration) {
        self.node.sleep(duration).await;
    }

    /// Waits for a future, but at most for `timeout`. Then drops the future and returns `None`.
    pub async fn timeout<T>(
        &self,
        timeout: Duration,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        futures::select_biased! {
            output = future.fuse() => Some(output),
            () = self.node.sleep(timeout).fuse() => None,
        }
    }

    /// Starts a task. It ends when it completes or the node crashes.
    #[track_caller]
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.node.spawn(task);
    }

    /// A random number. Each node and each boot gets other numbers, so one serves as a unique id.
    pub fn random(&self) -> u64 {
        lock(&self.state.rng).in_range(0..=u64::MAX)
    }

    /// Calls the handler of `A` on another node. Returns `None` after `timeout`: the request or the
    /// reply may be lost or late, so the handler may or may not run.
    ///
    /// # Panics
    /// If the reply is not an `A::Reply`, because two calls have the same kind.
    #[track_caller]
    pub fn call<A: Rpc>(
        &self,
        to: NodeId,
        args: &A,
        timeout: Duration,
    ) -> impl Future<Output = Option<A::Reply>> {
        let source = Location::caller();
        async move {
            if !self.passes_gate(to, A::KIND).await {
                self.sleep(timeout).await;
                return None;
            }
            let request = announced(self.announcer.as_ref(), args, None);
            let deadline = self.now() + timeout;
            self.node.locate(source);
            let reply = self.node.start_call(to, A::KIND, request, deadline).await;
            reply.ok().map(|reply| crate::decode(&reply))
        }
    }

    /// Answers each call of `A` with `handler`, from now on. While a handler waits, the node
    /// handles other calls. A call without a handler gets no reply.
    #[track_caller]
    pub fn handle<A: Rpc, F>(&self, handler: impl Fn(A) -> F + Send + Sync + 'static)
    where
        F: Future<Output = A::Reply> + Send + 'static,
    {
        let announcer = self.announcer.clone();
        let source = Some(Location::caller());
        let erased: Handler = Arc::new(move |body| {
            let reply = handler(labgob::decode(body).ok()?);
            let announcer = announcer.clone();
            Some(reply.map(move |reply| announced(announcer.as_ref(), &reply, source)).boxed())
        });
        self.add_handler(A::KIND, erased);
    }

    #[track_caller]
    fn add_handler(&self, kind: Kind, handler: Handler) {
        let mut known = lock(&self.state.handlers);
        let handlers = known.upgrade().unwrap_or_else(|| {
            let handlers = Arc::default();
            *known = Arc::downgrade(&handlers);
            self.node.spawn(serve(self.node.clone(), Arc::clone(&handlers)));
            handlers
        });
        let mut handlers = lock(&handlers);
        assert!(handlers.iter().all(|(other, ..)| *other != kind), "`{kind}` has two handlers");
        handlers.push((kind, handler, Location::caller()));
    }

    /// Whether this part or a later one is tested. Parts are ordered like their names.
    #[doc(hidden)]
    pub fn is_tested(&self, part: &str) -> bool {
        self.state.settings.part >= part
    }

    /// Whether the run plants this bug. Only the reference solution has planted bugs.
    pub fn bug(&self, name: &str) -> bool {
        self.state.settings.bug.as_deref() == Some(name)
    }
}

/// Encodes the message that is sent next.
fn announced(
    announcer: Option<&Announcer>,
    value: &impl Serialize,
    source: Option<SourceLine>,
) -> Bytes {
    announcer.inspect(|announce| announce(&|| crate::content::of(value), source));
    crate::encode(value)
}

/// Accepts requests, and runs all their handlers in this one task.
async fn serve(node: labrpc::Env, handlers: Arc<Handlers>) {
    let mut running = FuturesUnordered::new();
    poll_fn(|context| {
        while let Poll::Ready(request) = node.poll_accept(context) {
            let handler = lock(&handlers).iter().find(|(kind, ..)| *kind == request.kind).cloned();
            let Some((kind, handler, source)) = handler else { continue };
            let (me, from) = (node.id(), request.from);
            let activity = move || Activity::task(me, Some(source)).handling(kind, from);
            if let Some(mut reply) = within(activity, || handler(&request.body)) {
                let reply = poll_fn(move |context| within(activity, || reply.poll_unpin(context)));
                running.push(reply.map(|reply| (request, reply)));
            }
        }
        if is_inspected() {
            for handler in running.iter_mut() {
                let mut poll = |context: &mut Context<'_>| handler.poll_unpin(context).map(drop);
                inspect_future(Activity::task(node.id(), None), None, &mut poll);
            }
            return Poll::Pending;
        }
        while let Poll::Ready(Some((request, reply))) = running.poll_next_unpin(context) {
            node.reply(&request, reply);
        }
        Poll::Pending
    })
    .await
}
