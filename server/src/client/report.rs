//! All that `cluster status` and `GET /v1/cluster` say about the nodes of a cluster.

use super::Client;
use crate::cluster::features::PeerFeatures;
use crate::cluster::registry::NodeInfo;
use crate::cluster::room::{NodeRooms, ask_for_rooms};
use crate::cluster::status::{Status, status_to_json_with, table_with_versions};
use futures::future::{join_all, join3};
use labrpc::NodeId;
use shardlab::operations::DrainStates;
use std::collections::BTreeMap;
use std::time::Duration;

/// The statuses and the versions of the nodes.
#[non_exhaustive]
pub struct ClusterReport {
    /// `None` for a node that has not replied.
    pub nodes: Vec<(NodeInfo, Option<Status>)>,
    /// Whether the groups that have left are still needed.
    pub states: DrainStates,
    cluster: u64,
    programs: BTreeMap<NodeId, PeerFeatures>,
    rooms: NodeRooms,
}

impl ClusterReport {
    /// Asks all nodes, as [`Client::statuses`] does.
    pub async fn ask(client: &Client, timeout: Duration) -> ClusterReport {
        let (env, nodes) = (&client.env(), client.statuses(timeout).await);
        let running = nodes.iter().filter(|(_, status)| status.is_some()).map(|(node, _)| node.id);
        let rooms = ask_for_rooms(env, Vec::from_iter(running.clone()), timeout);
        let programs =
            running.map(|id| async move { Some((id, PeerFeatures::ask(env, id, timeout).await?)) });
        let (states, programs, rooms) =
            join3(client.drain_states(&nodes), join_all(programs), rooms).await;
        let programs = programs.into_iter().flatten().collect();
        ClusterReport { nodes, states, cluster: client.cluster_id(), programs, rooms }
    }

    /// A row for each node.
    pub fn table(&self) -> String {
        let versions = self.programs.iter().map(|(id, it)| (*id, it.version.clone())).collect();
        table_with_versions(&self.nodes, &self.states, Some((&self.rooms, &versions)))
    }

    /// The report for programs. A node that has not replied has `null` as its `room`, its `version`
    /// and its `features`.
    pub fn to_json(&self) -> serde_json::Value {
        let mut json = status_to_json_with(self.cluster, &self.nodes, &self.states);
        for (nth, (node, _)) in self.nodes.iter().enumerate() {
            let program = self.programs.get(&node.id);
            json["nodes"][nth]["room"] = self.rooms.get(&node.id).copied().into();
            json["nodes"][nth]["version"] = program.map(|it| it.version.clone()).into();
            json["nodes"][nth]["features"] = program.map(|it| it.features.clone()).into();
        }
        json
    }
}
