//! All that `cluster status` and `GET /v1/cluster` say about the nodes of a cluster.

use super::Client;
use crate::cluster::admin::{self, AdminReply, AdminRequest};
use crate::cluster::handover::DrainStates;
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::{Status, status_to_json_with, table_with_versions};
use futures::FutureExt;
use futures::future::{join, join_all, maybe_done, select_all};
use labrpc::{Env, NodeId};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

/// The statuses and the versions of the nodes.
#[non_exhaustive]
pub struct ClusterReport {
    /// `None` for a node that has not replied.
    pub nodes: Vec<(NodeInfo, Option<Status>)>,
    /// Whether the groups that have left are still needed.
    pub states: DrainStates,
    cluster: u64,
    versions: BTreeMap<NodeId, String>,
}

impl ClusterReport {
    /// Asks all nodes, as [`Client::statuses`] does.
    pub async fn ask(client: &Client, timeout: Duration) -> ClusterReport {
        let (env, nodes) = (&client.env(), client.statuses(timeout).await);
        let running = nodes.iter().filter(|(_, status)| status.is_some()).map(|(node, _)| node.id);
        let versions =
            running.map(|id| async move { Some((id, version(env, id, timeout).await?)) });
        let (states, versions) = join(client.drain_states(&nodes), join_all(versions)).await;
        let versions = versions.into_iter().flatten().collect();
        ClusterReport { nodes, states, cluster: client.cluster_id(), versions }
    }

    /// A row for each node.
    pub fn table(&self) -> String {
        table_with_versions(&self.nodes, &self.states, Some(&self.versions))
    }

    /// The report for programs. The `version` of a node that has not replied is `null`.
    pub fn to_json(&self) -> serde_json::Value {
        let mut json = status_to_json_with(self.cluster, &self.nodes, &self.states);
        for (nth, (node, _)) in self.nodes.iter().enumerate() {
            json["nodes"][nth]["version"] = self.versions.get(&node.id).cloned().into();
        }
        json
    }
}

/// A node ignores a request that it does not know, and answers the others in order. So the first
/// reply to these three requests tells its release, without a wait for a timeout.
async fn version(env: &Env, node: NodeId, timeout: Duration) -> Option<String> {
    let requests = [AdminRequest::Version, AdminRequest::Ping, AdminRequest::Status];
    let deadline = env.now() + timeout;
    let calls = requests.iter().map(|request| admin::call(env, node, request, deadline));
    let mut calls = Vec::from_iter(calls.map(maybe_done));
    select_all(&mut calls).await;
    // On another thread, the reply to an earlier request may have arrived since its last poll.
    let reply = calls.iter_mut().find_map(|call| {
        (&mut *call).now_or_never()?;
        Pin::new(call).take_output()?
    });
    match reply? {
        AdminReply::Version(version) => Some(version),
        AdminReply::Pong => Some("0.1.2".into()),
        _ => Some("0.1.1".into()),
    }
}
