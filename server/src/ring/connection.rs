//! A client's connections to all nodes of a ring.

use super::file::RingFile;
use crate::client::{ClientError, random_client_id};
use crate::cluster::scrub;
use crate::cluster::survey::survey;
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use labrpc::net::Host;
use labrpc::{Env, NodeId, Time};
use shardlab::ring::{RingClerk, RingConfig, RingError, RingPage, RingStatus, RingView};
use shardlab::rsm::storage::ScrubReport;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// What each node that has answered knows about the ring.
pub type RingStatuses = BTreeMap<NodeId, RingStatus>;

/// The connections of a client. Each task takes its own [`RingClerk`] from them.
pub struct RingConnection {
    host: Host,
    config: Arc<RingConfig>,
    nodes: Vec<NodeId>,
    clerk: RingClerk,
    timeout: Duration,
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
        let (host, config) = (Host::start(host)?, Arc::new(file.ring_config(id)));
        let members = file.members().map(|node| node.id);
        let nodes = Vec::from_iter(members.filter(|node| only.is_none_or(|only| only == *node)));
        let clerk = RingClerk::new(host.env(), nodes.clone());
        Ok(RingConnection { host, config, nodes, clerk, timeout })
    }

    /// Asks the nodes for the members, so that clerks can go straight to the homes of a key.
    ///
    /// # Errors
    /// [`ClientError::Connect`] if no node replies before the timeout.
    pub async fn with_placement(self) -> Result<RingConnection, ClientError> {
        let deadline = self.deadline();
        let status = loop {
            match self.status().await {
                Err(_) if self.env().now() < deadline && !self.nodes.is_empty() => {}
                result => break result?,
            }
        };
        let view = Arc::new(RingView::new(&self.config, status.table()));
        Ok(RingConnection { clerk: self.clerk.with_view(view), ..self })
    }

    pub fn env(&self) -> Env {
        self.host.env()
    }

    pub fn clerk(&self) -> RingClerk {
        self.clerk.another()
    }

    /// The deadline of an operation that begins now.
    pub fn deadline(&self) -> Time {
        self.env().now() + self.timeout
    }

    /// Whether the last writer of a key wins.
    pub fn is_lww(&self, key: &[u8]) -> bool {
        self.config.is_lww(key)
    }

    /// See [`RingClerk::scan`].
    ///
    /// # Errors
    /// [`RingError`].
    pub async fn scan(&self, prefix: Bytes, after: Option<Bytes>) -> Result<RingPage, RingError> {
        self.clerk().with_overtime().scan(&self.config, prefix, after, self.deadline()).await
    }

    /// Lets a running node verify all its files, at `rate` bytes per second, and repair them.
    /// Returns `None` if the node stops replying.
    pub async fn scrub(&self, node: NodeId, rate: u64) -> Option<ScrubReport> {
        scrub::run_on(&self.env(), node, rate, self.timeout).await
    }

    /// The status from the first node that replies.
    ///
    /// # Errors
    /// [`ClientError::Connect`] if none does.
    pub async fn status(&self) -> Result<RingStatus, ClientError> {
        let clerk = self.clerk();
        let mut replies =
            FuturesUnordered::from_iter(self.nodes.iter().map(|it| clerk.status(*it)));
        while let Some(reply) = replies.next().await {
            if let Some(status) = reply {
                return Ok(status);
            }
        }
        Err(self.unreachable())
    }

    /// The statuses from all nodes that reply in time.
    pub async fn statuses(&self) -> RingStatuses {
        let clerk = self.clerk();
        let replies =
            futures::future::join_all(self.nodes.iter().map(|it| clerk.status(*it))).await;
        replies.into_iter().flatten().map(|status| (status.node, status)).collect()
    }

    /// Like [`RingConnection::statuses`], but does not wait for a node that refuses connections, or
    /// that most other nodes take for dead.
    pub async fn survey(&self) -> RingStatuses {
        let clerk = self.clerk();
        let (mut questions, mut witnesses) = (Vec::new(), Vec::new());
        for &node in &self.nodes {
            let status = clerk.status(node).boxed().shared();
            questions.push((node, status.clone().boxed()));
            witnesses.push((node, status.map(|status| status.as_ref().map(dead_members)).boxed()));
        }
        survey(&self.host, questions, witnesses, |_| false).await.replies
    }

    /// The error for a ring in which no node replies.
    pub fn unreachable(&self) -> ClientError {
        let reason = self.nodes.iter().find_map(|node| self.host.unreachable_reason(*node));
        ClientError::Connect(reason.unwrap_or_else(|| "no node replies".into()))
    }
}

pub(super) fn dead_members(status: &RingStatus) -> Vec<NodeId> {
    let dead = status.members.iter().filter(|(_, member)| member.is_dead && !member.row.has_left);
    dead.map(|(id, _)| *id).collect()
}
