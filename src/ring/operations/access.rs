//! How a client reaches the nodes of a ring: its clerk, the settings of the ring, and a time limit.

use super::members_of;
use crate::bugs::bug;
use crate::ring::clerk::ScanReach;
use crate::ring::{Quorums, RingClerk, RingConfig, RingError, RingPage, RingStatus, RingView};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use labrpc::{Env, NodeId, Time};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// What each node that has answered knows about the ring.
pub type RingStatuses = BTreeMap<NodeId, RingStatus>;

/// A client's way to a ring. Each task takes its own [`RingClerk`] from it.
pub struct RingAccess {
    pub env: Env,
    pub config: Arc<RingConfig>,
    /// Clerks contact no other nodes.
    pub nodes: Vec<NodeId>,
    /// Limits an operation or a wait, including its retries.
    pub timeout: Duration,
    clerk: RingClerk,
    reach: ScanReach,
}

impl Clone for RingAccess {
    fn clone(&self) -> RingAccess {
        let env = self.env.clone();
        let config = self.config.clone();
        let nodes = self.nodes.clone();
        RingAccess { env, config, nodes, clerk: self.clerk(), ..*self }
    }
}

impl RingAccess {
    pub fn new(env: Env, config: RingConfig, nodes: Vec<NodeId>, timeout: Duration) -> RingAccess {
        let clerk = RingClerk::new(env.clone(), nodes.clone());
        RingAccess { env, config: config.into(), nodes, timeout, clerk, reach: ScanReach::Homes }
    }

    /// Asks the nodes for the members, so that clerks can go straight to the homes of a key. `None`
    /// if no node replies before the timeout.
    pub async fn with_placement(self) -> Option<RingAccess> {
        let deadline = self.deadline();
        let status = loop {
            match self.status().await {
                None if self.env.now() < deadline && !self.nodes.is_empty() => {}
                status => break status?,
            }
        };
        let view = Arc::new(RingView::new(&self.config, status.table()));
        Some(RingAccess { clerk: self.clerk.with_view(view), ..self })
    }

    /// Lets scans require `r` homes of each key, instead of the R of the ring.
    pub fn for_scan(self, r: Option<usize>) -> RingAccess {
        let quorums = Quorums { r: r.unwrap_or(self.config.quorums.r), ..self.config.quorums };
        RingAccess { config: RingConfig { quorums, ..(*self.config).clone() }.into(), ..self }
    }

    /// Lets scans meet each acknowledged write, unless the operator chooses `r`.
    pub fn for_backup(self, r: Option<usize>) -> RingAccess {
        let enough = if bug!(in self.env.tuning(), BackupReadsOneHome) {
            1
        } else {
            self.config.n - self.config.quorums.w + 1
        };
        let needs_fallbacks = r.is_none()
            && self.config.quorums.sloppy
            && !bug!(in self.env.tuning(), BackupMissesSilentFallbacks);
        let reach = if needs_fallbacks { ScanReach::MovingHints } else { ScanReach::Homes };
        RingAccess { reach, ..self.for_scan(r.or(Some(enough))) }
    }

    /// Lets scans read each page only once if no member has a hint now. They then still meet each
    /// write that was acknowledged before.
    pub(super) async fn skipping_absent_hints(self) -> RingAccess {
        if self.reach != ScanReach::MovingHints {
            return self;
        }
        let statuses = self.statuses().await;
        let has_none = |node| statuses.get(&node).is_some_and(|status| status.hints == 0);
        let is_settled =
            !statuses.is_empty() && statuses.values().flat_map(members_of).all(has_none);
        RingAccess { reach: if is_settled { ScanReach::Fallbacks } else { self.reach }, ..self }
    }

    pub fn clerk(&self) -> RingClerk {
        self.clerk.another()
    }

    /// The deadline of an operation that begins now.
    pub fn deadline(&self) -> Time {
        self.env.now() + self.timeout
    }

    /// See [`RingClerk::scan`].
    ///
    /// # Errors
    /// [`RingError`].
    pub async fn page(&self, prefix: Bytes, after: Option<Bytes>) -> Result<RingPage, RingError> {
        let clerk = self.clerk().with_overtime();
        clerk.scan_with(&self.config, self.reach, (prefix, after), self.deadline()).await
    }

    /// The status from the first node that replies.
    pub async fn status(&self) -> Option<RingStatus> {
        let mut replies =
            FuturesUnordered::from_iter(self.nodes.iter().map(|it| self.clerk.status(*it)));
        while let Some(reply) = replies.next().await {
            if reply.is_some() {
                return reply;
            }
        }
        None
    }

    /// The statuses from all nodes that reply in time.
    pub async fn statuses(&self) -> RingStatuses {
        let replies = join_all(self.nodes.iter().map(|it| self.clerk.status(*it))).await;
        replies.into_iter().flatten().map(|status| (status.node, status)).collect()
    }
}
