//! Part 4A: the replicated state machine, the layer between Raft and a service.
//!
//! An [`Rsm`] works for any service, so it sees a [`StateMachine`] whose operations are bytes. A
//! service implements [`TypedStateMachine`] instead, and runs it with [`Replicated`].

use crate::raft::{Applies, RaftNode};
use crate::{Env, decode, encode};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::inspection::{StateMark, StateOrigin};
use labrpc::lock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::Cell;
use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use xxhash_rust::xxh3::xxh3_64;

/// The state of a service, as an [`Rsm`] sees it. Equal operations in equal order must give equal
/// states and results.
pub trait StateMachine: Send + 'static {
    /// Executes a committed operation, and returns its result.
    fn do_op(&mut self, op: &[u8]) -> Bytes;

    /// Encodes the whole state (part 4C).
    fn snapshot(&self) -> Bytes;

    /// Replaces the state with the result of [`snapshot`](Self::snapshot) (part 4C).
    fn restore(&mut self, snapshot: &[u8]);
}

/// The Raft of a server, as its service receives it at each boot.
pub struct RaftLink {
    /// Accepts commands and snapshots.
    pub raft: RaftNode,
    /// The committed commands. After a restart, it begins with the latest snapshot.
    pub applies: Applies,
    /// Take a snapshot when [`RaftNode::log_bytes`] reaches this size. `None`: never.
    pub max_log_bytes: Option<u64>,
}

/// This server does not lead, or has lost its leadership. The operation may still be committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, serde::Deserialize)]
pub struct WrongLeader;

/// Passes operations through Raft to a state machine.
///
/// Implement a method that returns a future with [`async_methods`](crate::async_methods).
pub trait Rsm: Send + Sync + 'static {
    /// Starts the task that applies committed operations to `machine`.
    fn new(env: Env, link: RaftLink, machine: Box<dyn StateMachine>) -> Self
    where
        Self: Sized;

    /// Commits an operation, and returns the result that the state machine gave for it. Several
    /// tasks may call this at once.
    fn submit(&self, op: Bytes) -> BoxFuture<'_, Result<Bytes, WrongLeader>>;
}

/// The state of a service, with its own types. Equal operations in equal order must give equal
/// states and results.
pub trait TypedStateMachine: Send + 'static {
    /// An entry of the log, usually an enum with a variant for each kind of request.
    type Op: Serialize + DeserializeOwned;
    /// The result of an operation.
    type Output: Serialize + DeserializeOwned;
    /// Everything that [`do_op`](Self::do_op) reads.
    type Snapshot: Serialize + DeserializeOwned;

    /// Executes a committed operation, and returns its result.
    fn do_op(&mut self, op: Self::Op) -> Self::Output;

    /// Copies the whole state (part 4C).
    fn snapshot(&self) -> Self::Snapshot;

    /// Replaces the state with the result of [`snapshot`](Self::snapshot) (part 4C).
    fn restore(&mut self, snapshot: Self::Snapshot);

    /// Return `Some(self)` to see your state in the command `debug`. The report of a failure then
    /// also names the fields in which two servers differ after the same operations.
    fn state(&self) -> Option<&dyn Debug> {
        None
    }
}

/// A [`TypedStateMachine`] that runs on your [`Rsm`]. A clone refers to the same state machine.
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use shardlab_labs::rsm::{RaftLink, Replicated, Rsm, TypedStateMachine, WrongLeader};
/// use shardlab_labs::{Env, Kind, Rpc};
///
/// #[derive(Serialize, Deserialize)]
/// struct Add(u64);
///
/// impl Rpc for Add {
///     const KIND: Kind = Kind::new("Add");
///     type Reply = Result<u64, WrongLeader>;
/// }
///
/// struct Sum(u64);
///
/// impl TypedStateMachine for Sum {
///     type Op = Add;
///     type Output = u64;
///     type Snapshot = u64;
///
///     fn do_op(&mut self, Add(amount): Add) -> u64 {
///         self.0 += amount;
///         self.0
///     }
///
///     fn snapshot(&self) -> u64 {
///         self.0
///     }
///
///     fn restore(&mut self, snapshot: u64) {
///         self.0 = snapshot;
///     }
/// }
///
/// fn serve<YourRsm: Rsm>(env: Env, link: RaftLink) {
///     let sum = Replicated::start::<YourRsm>(env.clone(), link, Sum(0));
///     env.handle(move |add: Add| sum.submit(add));
/// }
/// ```
pub struct Replicated<M> {
    rsm: Arc<dyn Rsm>,
    machine: Arc<Mutex<M>>,
}

impl<M: TypedStateMachine> Replicated<M> {
    /// Creates an `R` that applies the committed operations to `machine`.
    pub fn start<R: Rsm>(env: Env, link: RaftLink, machine: M) -> Replicated<M> {
        let machine = Arc::new(Mutex::new(machine));
        let shown = Arc::downgrade(&machine);
        let node = env.node.clone();
        link.raft.on_inspection(move || _ = shown.upgrade().inspect(|it| show(&node, &*lock(it))));
        let node = env.node.clone();
        let raft = link.raft.clone();
        let rsm = R::new(
            env,
            link,
            Box::new(EncodedMachine {
                machine: machine.clone(),
                node,
                raft,
                printed: Cell::new(0),
            }),
        );
        Replicated { rsm: Arc::new(rsm), machine }
    }

    /// Commits an operation with [`Rsm::submit`], and returns its result. The future borrows
    /// nothing, so a handler can return it.
    pub fn submit(
        &self,
        op: M::Op,
    ) -> impl Future<Output = Result<M::Output, WrongLeader>> + Send + use<M> {
        let rsm = self.rsm.clone();
        let op = encode(&op);
        async move { Ok(decode(&rsm.submit(op).await?)) }
    }

    /// Looks at this server's copy of the state, which may be out of date even if the server
    /// believes that it leads. Only part 5D needs this.
    pub fn read<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        read(&lock(&self.machine))
    }
}

impl<M> Clone for Replicated<M> {
    fn clone(&self) -> Replicated<M> {
        Replicated { rsm: self.rsm.clone(), machine: self.machine.clone() }
    }
}

struct EncodedMachine<M> {
    machine: Arc<Mutex<M>>,
    node: labrpc::Env,
    raft: RaftNode,
    /// The bytes of all states so far.
    printed: Cell<usize>,
}

/// After printing this many bytes in one boot, a recorded run compares only a sample of states.
const MOST_PRINTED: usize = 16 << 20;

fn show(node: &labrpc::Env, machine: &impl TypedStateMachine) {
    let name = std::any::type_name_of_val(machine).split('<').next().unwrap_or_default();
    let name = name.rsplit("::").next().unwrap_or(name);
    machine.state().inspect(|state| node.show_state(name, state));
}

impl<M: TypedStateMachine> EncodedMachine<M> {
    /// Call this after the machine has executed an operation or restored a snapshot.
    fn mark(&self, input: &[u8], origin: StateOrigin) {
        let mark = || {
            let index = self.raft.index_of_last_taken(input)?.0;
            let machine = lock(&self.machine);
            let state = machine.state()?;
            let is_affordable =
                self.printed.get() < MOST_PRINTED || origin == StateOrigin::Snapshot;
            let digest = is_affordable.then(|| {
                let text = format!("{state:?}");
                self.printed.set(self.printed.get() + text.len());
                // Equal hash maps print their entries in different orders.
                let pieces = text.split([',', '{', '}']).map(|it| xxh3_64(it.trim().as_bytes()));
                pieces.fold(0, u64::wrapping_add)
            });
            Some(StateMark { node: self.node.id(), index, origin, digest })
        };
        if self.node.mark_state(mark) {
            show(&self.node, &*lock(&self.machine));
        }
    }
}

impl<M: TypedStateMachine> StateMachine for EncodedMachine<M> {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        let result = encode(&lock(&self.machine).do_op(decode(op)));
        self.mark(op, StateOrigin::Log);
        result
    }

    fn snapshot(&self) -> Bytes {
        encode(&lock(&self.machine).snapshot())
    }

    fn restore(&mut self, snapshot: &[u8]) {
        lock(&self.machine).restore(decode(snapshot));
        self.mark(snapshot, StateOrigin::Snapshot);
    }
}
