//! The interface of a ring that has the procedures of an operator, and that shows the oracle its
//! acknowledgements. Other rings are judged only by their clients and their final states.

use super::operations::{Machines, ProcedureFailure};
use super::ring::{RingKnobs, RingSetup, RingState};
use crate::plan::operator::RingProcedure;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{Env, Kind, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// See [`RingSystem::operated`](super::ring::RingSystem::operated).
pub trait OperatedRing: Send + Sync {
    /// Like [`RingSystem::boot`](super::ring::RingSystem::boot). The server has taken no input when
    /// the future completes. It calls `on_emptied` before it discards files that it has refused.
    fn boot_inspected(
        &self,
        env: Env,
        setup: RingSetup,
        on_emptied: Box<dyn Fn() + Send + Sync>,
    ) -> BoxFuture<'static, Result<(RingInspector, RingSpaceProbe), String>>;

    /// Decodes what a one-way message says about durable state.
    fn claims(&self, kind: Kind, body: &[u8]) -> Vec<RingClaim>;

    /// Runs one attempt of a procedure.
    fn run(&self, call: RingCall) -> BoxFuture<'static, Result<RingResult, ProcedureFailure>>;
}

/// Returns the state of a running server.
pub type RingInspector = Arc<dyn Fn() -> RingSnapshot + Send + Sync>;

/// Returns the bytes of new data that a running server reports it can take, if its disk has a size.
pub type RingSpaceProbe = Arc<dyn Fn() -> Option<u64> + Send + Sync>;

/// For each author, by its node and epoch: how many of its writes an object has seen.
pub type RingVector = BTreeMap<(NodeId, u64), u64>;

/// A table of members.
pub type RingRows = BTreeMap<NodeId, RingRow>;

/// What a server has in memory.
#[derive(Clone, Debug)]
pub struct RingSnapshot {
    /// Its keys and values.
    pub state: RingState,
    /// The vector of each key.
    pub vectors: BTreeMap<Bytes, RingVector>,
    /// The members that it knows.
    pub rows: RingRows,
    /// The queues that are empty when it has no work, with their lengths.
    pub queue_lengths: Vec<(&'static str, usize)>,
}

/// What a table says about one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RingRow {
    /// Grows with each change.
    pub version: u64,
    /// The virtual nodes whose keys the node has.
    pub virtual_nodes: u32,
    /// The number that it moves to.
    pub target: u32,
    /// The ranges that were chosen for some of them.
    pub ranges: BTreeSet<u32>,
    /// Whether it is no longer a member.
    pub has_left: bool,
    /// Whether the others have removed it.
    pub is_removed: bool,
}

/// How an acknowledgement names what it acknowledges.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CopyRequest {
    /// By a number of the sender.
    Number(u64),
    /// By the digest of the key and its object.
    Digest(u64),
}

/// What a message says about durable state.
#[derive(Clone, Debug)]
pub enum RingClaim {
    /// The receiver is asked to keep an object: a value, a tombstone or a hint.
    Copy(CopyRequest, Bytes, RingVector),
    /// The sender has the objects of this request on its disk.
    Acknowledged(CopyRequest),
    /// The sender has this table on its disk.
    Members(RingRows),
}

/// All that a procedure needs.
pub struct RingCall {
    /// The node of the operator.
    pub env: Env,
    /// The procedure.
    pub procedure: RingProcedure,
    /// Its `--timeout`.
    pub timeout: Duration,
    /// The settings of the plan.
    pub knobs: RingKnobs,
    /// The number of servers, including the spares.
    pub servers: u32,
    /// Their processes and disks.
    pub machines: Arc<dyn Machines>,
    /// Asks a server how many bytes of new data it can take.
    pub space_of: Box<dyn Fn(NodeId) -> Option<u64> + Send + Sync>,
    /// The members according to the ring's file, which all operators share.
    pub listed: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The file of the latest backup.
    pub backup: Option<Bytes>,
}

/// Keys with their siblings.
pub type RingListing = Vec<(Bytes, Vec<Bytes>)>;

/// What a procedure reports after its success.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // the field names are self-explanatory
pub enum RingResult {
    /// Nothing more.
    Done,
    /// The choices of a spread.
    Spread { server: NodeId, range: u32 },
    /// The output of a scan.
    Listed { keys: RingListing, has_more: bool },
    /// A backup, and the keys in its file.
    Saved { keys: RingListing, file: Bytes },
}
