//! A client's connections to all nodes of a ring.

use super::file::RingFile;
use crate::client::{ClientError, random_client_id};
use crate::cluster::scrub;
use crate::cluster::survey::survey;
use bytes::Bytes;
use futures::FutureExt;
use labrpc::net::Host;
use labrpc::{Env, NodeId, Time};
use shardlab::ring::operations::RingAccess;
use shardlab::ring::{RingClerk, RingError, RingPage, RingStatus};
use shardlab::rsm::storage::ScrubReport;
use std::collections::BTreeMap;
use std::time::Duration;

/// What each node that has answered knows about the ring.
pub type RingStatuses = BTreeMap<NodeId, RingStatus>;

/// The connections of a client. Each task takes its own [`RingClerk`] from them.
pub struct RingConnection {
    host: Host,
    access: RingAccess,
}

/// What the procedures of the ring use. It works as long as the connection exists.
pub fn ring_access(connection: &RingConnection) -> &RingAccess {
    &connection.access
}

/// The same connections, with other settings.
pub fn with_ring_access(
    connection: RingConnection,
    change: impl FnOnce(RingAccess) -> RingAccess,
) -> RingConnection {
    RingConnection { access: change(connection.access), ..connection }
}

impl RingConnection {
    /// Prepares the connections on the current tokio runtime. Each opens when it is first needed.
    /// `timeout` limits an operation, including its retries. With `only`, clerks contact no other
    /// node.
    ///
    /// # Errors
    /// [`ClientError`] if the secret of the ring is unusable.
    pub fn new(
        file: &RingFile,
        only: Option<NodeId>,
        timeout: Duration,
    ) -> Result<RingConnection, ClientError> {
        let id = NodeId(random_client_id());
        let host = file.host_config(id).map_err(|error| ClientError::Connect(error.to_string()))?;
        let host = Host::start(host)?;
        let members = file.members().map(|node| node.id);
        let nodes = Vec::from_iter(members.filter(|node| only.is_none_or(|only| only == *node)));
        let access = RingAccess::new(host.env(), file.ring_config(id), nodes, timeout);
        Ok(RingConnection { host, access })
    }

    /// Asks the nodes for the members, so that clerks can go straight to the homes of a key.
    ///
    /// # Errors
    /// [`ClientError::Connect`] if no node replies before the timeout.
    pub async fn with_placement(self) -> Result<RingConnection, ClientError> {
        let access = self.access.clone().with_placement().await;
        Ok(RingConnection { access: access.ok_or_else(|| self.unreachable())?, ..self })
    }

    pub fn env(&self) -> Env {
        self.host.env()
    }

    pub fn clerk(&self) -> RingClerk {
        self.access.clerk()
    }

    /// The deadline of an operation that begins now.
    pub fn deadline(&self) -> Time {
        self.access.deadline()
    }

    /// Whether the last writer of a key wins.
    pub fn is_lww(&self, key: &[u8]) -> bool {
        self.access.config.is_lww(key)
    }

    /// See [`RingClerk::scan`].
    ///
    /// # Errors
    /// [`RingError`].
    pub async fn scan(&self, prefix: Bytes, after: Option<Bytes>) -> Result<RingPage, RingError> {
        self.access.page(prefix, after).await
    }

    /// Lets a running node verify all its files, at `rate` bytes per second, and repair them.
    /// Returns `None` if the node stops replying.
    pub async fn scrub(&self, node: NodeId, rate: u64) -> Option<ScrubReport> {
        scrub::run_on(&self.env(), node, rate, self.access.timeout).await
    }

    /// The status from the first node that replies.
    ///
    /// # Errors
    /// [`ClientError::Connect`] if none does.
    pub async fn status(&self) -> Result<RingStatus, ClientError> {
        self.access.status().await.ok_or_else(|| self.unreachable())
    }

    /// The statuses from all nodes that reply in time.
    pub async fn statuses(&self) -> RingStatuses {
        self.access.statuses().await
    }

    /// Like [`RingConnection::statuses`], but does not wait for a node that refuses connections, or
    /// that most other nodes take for dead.
    pub async fn survey(&self) -> RingStatuses {
        let clerk = self.clerk();
        let (mut questions, mut witnesses) = (Vec::new(), Vec::new());
        for &node in &self.access.nodes {
            let status = clerk.status(node).boxed().shared();
            questions.push((node, status.clone().boxed()));
            witnesses.push((node, status.map(|status| status.as_ref().map(dead_members)).boxed()));
        }
        survey(&self.host, questions, witnesses, |_| false).await.replies
    }

    /// The error for a ring in which no node replies.
    pub fn unreachable(&self) -> ClientError {
        let reason = self.access.nodes.iter().find_map(|node| self.host.unreachable_reason(*node));
        ClientError::Connect(reason.unwrap_or_else(|| "no node replies".into()))
    }
}

pub(super) fn dead_members(status: &RingStatus) -> Vec<NodeId> {
    let dead = status.members.iter().filter(|(_, member)| member.is_dead && !member.row.has_left);
    dead.map(|(id, _)| *id).collect()
}
