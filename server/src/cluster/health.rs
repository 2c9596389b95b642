//! What the statuses of its nodes say about a group. All reports judge a group here, so that they
//! agree.

use super::config::NodeRole;
use super::registry::NodeInfo;
use super::status::{Status, reports_of};
use labrpc::NodeId;
use shardlab::operations::GroupView;
use std::collections::BTreeMap;

/// Nodes report at slightly different times, so a smaller difference means little under load.
const FAR_BEHIND: u64 = 1_000;

/// The nodes of a group or of the controller, with the statuses of those that have replied.
#[derive(Clone, Debug)]
pub struct GroupHealth {
    pub(crate) role: NodeRole,
    pub(crate) nodes: Vec<(NodeInfo, Option<Status>)>,
}

impl GroupHealth {
    /// Sorts nodes into their groups, the controller first.
    pub fn of(nodes: impl IntoIterator<Item = (NodeInfo, Option<Status>)>) -> Vec<GroupHealth> {
        let mut roles: BTreeMap<NodeRole, Vec<_>> = BTreeMap::new();
        nodes.into_iter().for_each(|node| roles.entry(node.0.role).or_default().push(node));
        roles.into_iter().map(|(role, nodes)| GroupHealth { role, nodes }).collect()
    }

    fn view(&self) -> GroupView {
        GroupView { role: self.role, servers: reports_of(&self.nodes) }
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.nodes.iter().filter_map(|(_, status)| status.as_ref())
    }

    /// The node that claims to lead, unless another one knows a leader of a later term.
    pub fn leader(&self) -> Option<&Status> {
        let leader = self.view().leader()?.id;
        self.statuses().find(|status| status.id == leader)
    }

    /// The voters according to the leader or, without a leader, the node with the latest log.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.view().voters()
    }

    pub(crate) fn commit(&self) -> u64 {
        self.statuses().map(|status| status.log.commit).max().unwrap_or(0)
    }

    /// Whether the group has no leader, and too few voters reply to elect one. A leader shows that
    /// there is a majority, even if the caller cannot reach it: a leader without one steps down.
    pub fn lacks_majority(&self) -> bool {
        self.view().lacks_majority()
    }

    /// Whether the group has a leader that this voter does not follow.
    pub(crate) fn is_cut_off(&self, node: &Status) -> bool {
        self.leader().is_some_and(|leader| {
            let is_other_voter = node.id != leader.id && leader.members.voters.contains(&node.id);
            is_other_voter && node.leader != Some(leader.id)
        })
    }

    /// Why the group serves no requests, as text that follows its name.
    pub fn outage(&self) -> Option<String> {
        self.view().outage()
    }

    /// What is wrong with the group and with its nodes, one line for each.
    pub fn problems(&self) -> Vec<String> {
        let of_nodes = self.nodes.iter().filter_map(|(NodeInfo { name, .. }, status)| {
            let Some(status) = status else { return Some(format!("{name} does not reply")) };
            if self.is_cut_off(status) {
                return Some(format!("{name} does not hear from its leader"));
            }
            let lag = self.commit().saturating_sub(status.log.applied);
            (lag >= FAR_BEHIND).then(|| format!("{name} is {lag} entries behind its group"))
        });
        let outage = self.outage().map(|outage| format!("{} {outage}", self.role));
        outage.into_iter().chain(of_nodes).collect()
    }
}
