//! Part 4A: the replicated state machine, the layer between Raft and a service.

use crate::Env;
use crate::raft::{Applies, RaftNode};
use bytes::Bytes;
use futures::future::BoxFuture;

/// The state of a service. Equal operations in equal order must give equal states and results.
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
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct WrongLeader;

/// Passes operations through Raft to a state machine.
pub trait Rsm: Send + Sync + 'static {
    /// Starts the task that applies committed operations to `machine`.
    fn new(env: Env, link: RaftLink, machine: Box<dyn StateMachine>) -> Self
    where
        Self: Sized;

    /// Commits an operation, and returns the result that the state machine gave for it. Several
    /// tasks may call this at once.
    fn submit(&self, op: Bytes) -> BoxFuture<'_, Result<Bytes, WrongLeader>>;
}
