//! The interface of a leaderless store in the style of Dynamo.
//!
//! To test such a store, implement [`RingSystem`] and pass it to `scenario::ring::suite`.

pub use crate::plan::ring::{RANGES, RingKnobs, RingQuorums};

use super::operated_ring::OperatedRing;
use super::{BugInfo, MessageClass, RunChecker, SystemOptions};
use crate::plan::Plan;
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::{Direction, Env, Kind, NodeId, Time};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Keys with this prefix have no siblings: the last writer wins.
pub const LWW_PREFIX: &str = "lww/";

/// A ring that the runner can test.
pub trait RingSystem: Send + Sync + 'static {
    /// The name of the system, which its suite and plans use.
    fn name(&self) -> &'static str;

    /// See [`SystemUnderTest::options`](super::SystemUnderTest::options).
    fn options(&self) -> SystemOptions {
        SystemOptions { ring_capabilities: self.ring_capabilities(), ..SystemOptions::default() }
    }

    /// Starts a server: reads its disk and spawns its tasks on `env`.
    ///
    /// # Errors
    /// Why the server refuses to start from its disk.
    fn boot(&self, env: Env, setup: RingSetup) -> BoxFuture<'static, Result<RingProbe, String>>;

    /// A client that contacts only these servers.
    fn client(&self, env: Env, servers: Vec<NodeId>) -> Box<dyn RingClient>;

    /// The homes of a key at the start of a run, followed by its fallbacks in order.
    fn preference_list(&self, knobs: &RingKnobs, servers: u32, key: &[u8]) -> Vec<NodeId>;

    /// Describes the content of a message for recordings. `None`: they show its size.
    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        let _ = (kind, direction, body);
        None
    }

    /// The code that handles each kind of one-way message or request, as `file:line`, if known.
    /// Recordings show these places.
    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        Vec::new()
    }

    /// Supplies [`SystemOptions::ring_capabilities`] to the default [`options`](Self::options).
    fn ring_capabilities(&self) -> RingCapabilities {
        RingCapabilities::ALL
    }

    /// The kinds of messages in a class.
    fn kinds(&self, class: MessageClass) -> &'static [Kind];

    /// See [`SystemUnderTest::checkers`](super::SystemUnderTest::checkers).
    fn checkers(&self, plan: &Plan) -> Vec<Box<dyn RunChecker>> {
        let _ = plan;
        Vec::new()
    }

    /// For the ring of shardlab: its procedures, and what its messages acknowledge.
    fn operated(&self) -> Option<&dyn OperatedRing> {
        None
    }

    /// The bugs that can be planted in the system.
    fn bugs(&self) -> Vec<BugInfo>;
}

/// The optional features of a ring. The default has none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RingCapabilities {
    /// Other servers replace unreachable homes, and hand their hints off later. A ring without this
    /// feature treats sloppy quorums as strict ones.
    pub sloppy_quorums: bool,
    /// Servers join, leave and change their weight ([`RingClient::set_virtual_nodes`]).
    pub moves: bool,
    /// Keys under [`LWW_PREFIX`] have no siblings.
    pub last_writer_wins: bool,
    /// Servers declare a silent member dead, and revive it when it returns.
    pub failure_detector: bool,
    /// No delay of a message brings a value back after its tombstone is collected.
    pub safe_collection: bool,
}

impl RingCapabilities {
    /// All features.
    pub const ALL: RingCapabilities = RingCapabilities {
        sloppy_quorums: true,
        moves: true,
        last_writer_wins: true,
        failure_detector: true,
        safe_collection: true,
    };
}

/// Returns the state of a running server. The final phase calls it, and a recording calls it
/// between the steps of the server.
pub type RingProbe = Arc<dyn Fn() -> RingState + Send + Sync>;

/// Values as traces show them.
pub fn describe(values: &[Bytes]) -> String {
    let texts = Vec::from_iter(values.iter().map(|value| describe_value(value)));
    format!("[{}]", texts.join(", "))
}

/// A value for people. The ends of a long one tell it from others.
pub fn describe_value(value: &[u8]) -> String {
    const ENDS: usize = 20;
    let lossy = String::from_utf8_lossy;
    match value.len() {
        length if length <= 3 * ENDS => lossy(value).into_owned(),
        length => format!("{}...{}", lossy(&value[..ENDS]), lossy(&value[length - ENDS..])),
    }
}

/// The configuration of a server at boot.
pub struct RingSetup {
    /// The number of servers, including the spares.
    pub servers: u32,
    /// The settings of the plan.
    pub knobs: RingKnobs,
    /// The name of the bug to plant.
    pub bug: Option<String>,
    /// Receives the steps of the server, before their effects leave it.
    pub observer: Box<dyn Fn(RingStep) + Send + Sync>,
}

/// A client of a ring. It keeps the causal context of its last read of each key.
pub trait RingClient: Send {
    /// Reads the siblings of a key. `None`: the read has failed.
    fn get(
        &mut self,
        key: Bytes,
        quorums: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, Option<Vec<Bytes>>>;

    /// Puts a value, or deletes. Either replaces what the last read of the key has returned.
    fn write(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        quorums: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, WriteOutcome>;

    /// Lets the other servers begin to remove one that is lost for good. Only a ring that supports
    /// the setting `ring_lost_server` needs this.
    fn remove_member(&mut self, server: NodeId, deadline: Time) -> BoxFuture<'_, WriteOutcome> {
        let _ = (server, deadline);
        Box::pin(future::ready(WriteOutcome::Refused))
    }

    /// Lets a server begin to join, to leave, or to change its weight. New virtual nodes lie in
    /// `range`, one of [`RANGES`], or else anywhere.
    fn set_virtual_nodes(
        &mut self,
        server: NodeId,
        count: u32,
        range: Option<u32>,
        deadline: Time,
    ) -> BoxFuture<'_, WriteOutcome>;
}

/// What a client knows about its write.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum WriteOutcome {
    /// The write is durable on W servers.
    Acknowledged,
    /// The write will never take effect.
    Refused,
    /// The write may take effect, now or later.
    Unknown,
}

/// A step of a server.
#[derive(Clone, Debug, Hash)]
#[allow(missing_docs)] // the field names are self-explanatory
pub enum RingStep {
    /// The server has given a write its identity. `dot` is any text that equals only that of the
    /// same dot. `value` is `None` for a delete.
    Minted { key: Bytes, dot: String, value: Option<Bytes> },
    /// The values that the server has for a key have changed, by a write or a merge. `is_hint`: the
    /// server is not a home of the key.
    Changed { key: Bytes, before: Vec<Bytes>, after: Vec<Bytes>, is_hint: bool },
    /// The server has become a home of a key that it stores, or is no longer one. For recordings.
    Rehomed { key: Bytes, values: Vec<Bytes>, is_hint: bool },
    /// The server has forgotten a key, because the homes have it.
    HandedOff { key: Bytes },
    /// The server has forgotten a tombstone.
    Collected { key: Bytes },
    /// The server has this many virtual nodes now.
    Moved { virtual_nodes: u32 },
}

/// The state of a server, as the final phase compares it.
#[derive(Clone, Debug, Default)]
pub struct RingState {
    /// The members that the server knows.
    pub members: BTreeMap<NodeId, MemberState>,
    /// All keys that the server stores, including hints and tombstones.
    pub keys: BTreeMap<Bytes, KeyState>,
}

/// What a server knows about a member.
#[derive(Clone, Copy, Debug)]
pub struct MemberState {
    /// Whether the member has no virtual nodes, or is changing their number.
    pub is_moving: bool,
    /// Whether the server believes that the member is unreachable.
    pub is_dead: bool,
    /// The server's digest of the keys that it shares with the member.
    pub merkle_root: u64,
}

/// What a server stores for a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyState {
    /// The siblings. There are none for a tombstone.
    pub values: Vec<Bytes>,
    /// A digest that covers the version vector.
    pub digest: u64,
    /// The homes of the key, as the server computes them.
    pub homes: Vec<NodeId>,
}
