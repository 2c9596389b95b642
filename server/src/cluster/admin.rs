//! The admin API of a node: requests about the node itself, such as its status. They never reach
//! the service that the node runs.

use super::disks::DiskReport;
use super::features::PeerFeatures;
use super::load::LoadReport;
use super::registry::NodeInfo;
use super::scrub::ScrubProgress;
use super::status::Status;
use futures::future::BoxFuture;
use labrpc::{Env, Kind, NodeId, Time};
use serde::{Deserialize, Serialize};
use shardlab::operations::LogPage;
pub(crate) use shardlab::operations::query_server as query;
use shardlab::raft::EntryId;

/// The message kind of admin requests. It is part of the wire format.
pub(crate) const KIND: Kind = Kind::new("admin");
/// The number that means yes in [`AdminReply::MayServeAll`].
pub(crate) const MAY_SERVE_ALL: u32 = 2;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum AdminRequest {
    /// Exchanges registries: contains the entries of the sender. The reply contains those of the
    /// receiver.
    Registry(Vec<NodeInfo>),
    Status,
    /// Starts the next change that leads to these voters, unless the group already has them. Only
    /// the leader of the group can do this.
    ReconcileMembership(Vec<NodeId>),
    /// Stops the node gracefully. A leader first transfers its leadership.
    Stop,
    /// Requests the load that the gateway of the node has seen.
    Load,
    /// Starts a scrub at this rate in bytes per second, or asks for its progress.
    Scrub {
        id: u64,
        rate: u64,
    },
    /// Requests the events of the last minute.
    RecentEvents,
    Ping,
    /// Requests the nodes that do not answer the pings of this node.
    SilentPeers,
    /// Asks whether the sender may offer all commands. Only a node of the previous release asks,
    /// and the number is how far it has come.
    MayServeAll(u32),
    /// Requests the version and the features of the program.
    Features,
    /// Requests the ends of the log, and the first entries after this one.
    Log(Option<EntryId>),
    /// Requests the bytes of keys and values that still fit on the disk.
    Room,
    /// Requests the free space of the disk, and whether it has stalled.
    Disk,
}

pub use shardlab::operations::MembershipChangeReply;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum AdminReply {
    Registry(Vec<NodeInfo>),
    Status(Box<Status>),
    Step(MembershipChangeReply),
    /// The node accepted [`AdminRequest::Stop`] and is about to stop.
    Stopping,
    Load(LoadReport),
    Scrub(ScrubProgress),
    /// The text of a file of events.
    RecentEvents(String),
    Pong,
    SilentPeers(Vec<NodeId>),
    /// [`MAY_SERVE_ALL`], and the registry of the node.
    MayServeAll(u32, Vec<NodeInfo>),
    Features(PeerFeatures),
    Log(LogPage),
    /// `None` if the disk tells no size.
    Room(Option<u64>),
    Disk(DiskReport),
}

/// Sends a request to a node. Returns `None` if no valid reply arrives before the deadline.
#[inline(never)]
pub(crate) fn call<'a>(
    env: &'a Env,
    node: NodeId,
    request: &'a AdminRequest,
    deadline: Time,
) -> BoxFuture<'a, Option<AdminReply>> {
    Box::pin(async move {
        let body = labgob::encode(request).expect("a registry is far below the size limit");
        let reply = env.call(node, KIND, body, deadline).await.ok()?;
        labgob::decode(&reply).ok()
    })
}
