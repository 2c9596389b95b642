//! The part of the client that talks to the nodes themselves: status, members and stop.

use super::{Client, ClientError};
use crate::cluster::admin::{self, AdminReply, AdminRequest};
use crate::cluster::config::{ClusterConfig, NodeRole};
use crate::cluster::load::LoadReport;
use crate::cluster::registry::NodeInfo;
use crate::cluster::scrub;
use crate::cluster::status::Status;
use crate::hosts::{host_of, is_loopback_everywhere};
use labrpc::NodeId;
use shardlab::rsm::storage::ScrubReport;
use std::time::Duration;

/// Timeout for one status request or membership step.
const ADMIN_TIMEOUT: Duration = Duration::from_millis(500);

impl Client {
    /// Returns all nodes in the registry, running or not. Omits removed nodes.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.registry.nodes()
    }

    /// Finds a node by name or address.
    pub fn find(&self, node: &str) -> Option<NodeInfo> {
        self.registry.find(node)
    }

    /// Says why one of the chosen nodes must get no data: it has a loopback address, but the
    /// cluster spans hosts. `None` if there is no such node.
    pub fn describe_loopback(&self, is_chosen: impl Fn(&NodeInfo) -> bool) -> Option<String> {
        let (hidden, public): (Vec<_>, Vec<_>) =
            self.nodes().into_iter().partition(|node| is_loopback_everywhere(&node.address));
        let NodeInfo { name, address, .. } = hidden.into_iter().find(is_chosen)?;
        public.iter().any(|it| host_of(&it.address) != host_of(&public[0].address)).then(|| {
            format!(
                "{name} has the loopback address {address}, but the cluster spans several \
                 machines: restart the node with an `address` that they can reach"
            )
        })
    }

    /// Adds the nodes of a cluster configuration to the registry.
    pub fn add_to_registry(&self, config: &ClusterConfig) {
        self.registry.learn(&self.host, NodeInfo::all_from_config(config));
    }

    /// Merges the registries of all nodes that reply in time. A node's new entry takes seconds to
    /// spread, so the node through which this client has connected may still lack it.
    pub(crate) async fn refresh_registry(&self, timeout: Duration) {
        for (_, reply) in self.ask_all(AdminRequest::Registry(Vec::new()), timeout).await {
            if let Some(AdminReply::Registry(theirs)) = reply {
                self.registry.learn(&self.host, theirs);
            }
        }
    }

    /// Sends the registry to all nodes. Returns true if every node that replied in time now knows
    /// all nodes in the registry, and which of them are removed.
    pub async fn publish_registry(&self, timeout: Duration) -> bool {
        let env = self.host.env();
        let ours = self.registry.entries();
        let requests = ours.iter().filter(|entry| !entry.is_removed()).map(|entry| {
            let (env, request) = (env.clone(), AdminRequest::Registry(ours.clone()));
            async move { admin::call(&env, entry.id, &request, env.now() + timeout).await }
        });
        let replies = futures::future::join_all(requests).await;
        replies.into_iter().flatten().all(|reply| match reply {
            AdminReply::Registry(theirs) => ours.iter().all(|entry| {
                theirs
                    .iter()
                    .any(|other| other.id == entry.id && other.is_removed() == entry.is_removed())
            }),
            _ => false,
        })
    }

    /// Returns the status of a node, or `None` after the timeout.
    pub async fn status(&self, node: NodeId, timeout: Duration) -> Option<Status> {
        let env = self.host.env();
        match admin::call(&env, node, &AdminRequest::Status, env.now() + timeout).await? {
            AdminReply::Status(status) => Some(*status),
            _ => None,
        }
    }

    /// Returns the status of all nodes, or `None` for a node that does not reply within `timeout`.
    /// Does not wait for a node that refuses connections. With a timeout of a second or less, does
    /// not wait for a node that most others do not hear either.
    pub async fn statuses(&self, timeout: Duration) -> Vec<(NodeInfo, Option<Status>)> {
        self.survey_statuses(self.nodes(), timeout).await.0
    }

    /// Returns the load that the gateways of the nodes have seen lately. Omits nodes that do not
    /// reply within `timeout`.
    pub async fn loads(&self, timeout: Duration) -> Vec<LoadReport> {
        let replies = self.ask_all(AdminRequest::Load, timeout).await.into_iter();
        let reports = replies.filter_map(|(_, reply)| match reply? {
            AdminReply::Load(report) => Some(report),
            _ => None,
        });
        reports.collect()
    }

    /// Returns the last minute of each node as the text of a file of events, or `None` for a node
    /// that does not reply within `timeout`.
    pub async fn recent_events(&self, timeout: Duration) -> Vec<(NodeInfo, Option<String>)> {
        let replies = self.ask_all(AdminRequest::RecentEvents, timeout).await.into_iter();
        let events = replies.map(|(node, reply)| match reply {
            Some(AdminReply::RecentEvents(events)) => (node, Some(events)),
            _ => (node, None),
        });
        events.collect()
    }

    /// Lets a running node verify all its files, at `rate` bytes per second. Waits for a scrub that
    /// is already running, and then starts a new one. Returns `None` if the node stops replying.
    pub async fn scrub(&self, node: NodeId, rate: u64) -> Option<ScrubReport> {
        scrub::run_on(&self.host.env(), node, rate, self.retry_policy.deadline).await
    }

    /// Returns the status of the leader of a group or of the controller, or `None` if no node
    /// claims to lead. If several nodes claim to lead, the one with the highest term counts.
    pub async fn leader_status(&self, role: NodeRole) -> Option<Status> {
        self.group_health(role, ADMIN_TIMEOUT).await.leader().cloned()
    }

    /// Changes the members of a group or of the controller to exactly these voters. The leader
    /// changes the servers one by one. `on_wait` gets each new reason for waiting.
    ///
    /// A new server must be running and configured with `joins = true`.
    ///
    /// # Errors
    /// [`ClientError::Membership`] if the request is invalid or times out. Completed changes
    /// persist; a retry continues from there.
    pub async fn reconfigure(
        &self,
        role: NodeRole,
        voters: &[NodeId],
        on_wait: impl FnMut(&str),
    ) -> Result<(), ClientError> {
        Ok(self.procedures().reconfigure(role, voters, on_wait).await?)
    }

    /// Tells the leader about voters that have just started, and have not reached it yet. An entry
    /// stays in all registries for good, so the voter must reply first.
    pub(super) async fn introduce_voters(
        &self,
        voters: &[NodeId],
        leader: NodeId,
    ) -> Result<(), String> {
        const SILENT_LEADER: &str = "the leader does not reply";
        let (env, request) = (self.host.env(), AdminRequest::Registry(Vec::new()));
        let reply = admin::call(&env, leader, &request, env.now() + ADMIN_TIMEOUT).await;
        let Some(AdminReply::Registry(known)) = reply else { return Err(SILENT_LEADER.into()) };
        let mut new = self.nodes();
        new.retain(|node| voters.contains(&node.id) && known.iter().all(|it| it.id != node.id));
        for node in new {
            if !self.registry.exchange(&self.host, node.id, Vec::new()).await {
                return Err(format!("{} does not reply", node.name));
            }
            if !self.registry.exchange(&self.host, leader, vec![node]).await {
                return Err(SILENT_LEADER.into());
            }
        }
        Ok(())
    }

    /// Asks a node to stop gracefully. Returns whether the node accepted within `timeout`.
    pub async fn stop(&self, node: NodeId, timeout: Duration) -> bool {
        let env = self.host.env();
        let reply = admin::call(&env, node, &AdminRequest::Stop, env.now() + timeout).await;
        matches!(reply, Some(AdminReply::Stopping))
    }
}
