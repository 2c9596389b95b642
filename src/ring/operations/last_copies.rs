//! Tells whether some nodes may have the last copy of an acknowledged write.
//!
//! A write has W copies: on its homes, or on any members if the quorums are sloppy. So it is at
//! risk if W such nodes are given up, or cannot show that they still have it.

use super::{RingAccess, RingStatuses, list, members_of};
use crate::bugs::bug;
use crate::ring::packet::BootReport;
use crate::ring::{MemberTable, RingView};
use futures::future::join_all;
use labrpc::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// What the nodes say before a procedure gives one up.
#[derive(Default)]
pub(super) struct RingSurvey {
    pub statuses: RingStatuses,
    boots: BTreeMap<NodeId, BootReport>,
}

impl RingSurvey {
    pub(super) async fn of(ring: &RingAccess, nodes: &[NodeId]) -> RingSurvey {
        let clerk = ring.clerk();
        let mut survey = RingSurvey::default();
        let replies = join_all(nodes.iter().map(|node| clerk.survey(*node))).await;
        for (status, boot) in replies.into_iter().flatten() {
            survey.boots.insert(status.node, boot);
            survey.statuses.insert(status.node, status);
        }
        survey
    }

    pub(super) fn replies(&self, node: NodeId) -> bool {
        self.statuses.contains_key(&node)
    }

    /// Whether a node has run without a restart since an earlier survey.
    pub(super) fn has_stayed(&self, node: NodeId, earlier: &RingSurvey) -> bool {
        let boot = |survey: &RingSurvey| survey.boots.get(&node).map(|boot| boot.id);
        self.replies(node) && boot(self) == boot(earlier)
    }

    /// The nodes that any status takes for members.
    pub(super) fn members(&self) -> BTreeSet<NodeId> {
        self.statuses.values().flat_map(members_of).collect()
    }

    /// The latest row of each node.
    pub(super) fn table(&self) -> MemberTable {
        let mut rows = Vec::from_iter(self.statuses.values().flat_map(|status| status.table()));
        rows.sort();
        rows.into_iter().collect()
    }

    /// Says which writes can be lost with these nodes. `None` if each write has another copy.
    pub(super) fn risk_without(
        &self,
        ring: &RingAccess,
        lost: &BTreeSet<NodeId>,
    ) -> Option<String> {
        let view = RingView::new(&ring.config, self.table());
        // A node that replies can still pass its keys on.
        let is_gone = |node: &NodeId| lost.contains(node) && !self.replies(*node);
        let is_refilling =
            |node: &NodeId| self.boots.get(node).is_some_and(|it| it.unheard.iter().any(is_gone));
        let unreliable = view.table().iter().filter(|(node, row)| match row.has_left {
            // The others still copy the keys of a removed member.
            true => row.virtual_nodes > 0,
            false => !self.replies(**node) || is_refilling(node),
        });
        let all = BTreeSet::from_iter(unreliable.map(|it| *it.0).chain(lost.iter().copied()));
        let n = ring.config.n;
        let quorums = ring.config.quorums;
        let w = if bug!(in ring.env.tuning(), NCopiesAssumed) { n } else { quorums.w };
        let [certain, possible] = [n, w].map(|it| view.share_with_homes(&all, it));
        let what = if certain > 0.0 && certain < possible {
            let certain = percent(certain);
            let possible = percent(possible);
            format!("all copies of {certain} of the keys, and of recent writes to {possible}")
        } else if certain > 0.0 {
            format!("all copies of {} of the keys", percent(certain))
        } else if possible > 0.0 {
            format!("all copies of recent writes to {} of the keys", percent(possible))
        } else if quorums.sloppy && all.len() >= w {
            "all copies of writes that have not reached their homes".into()
        } else {
            return None;
        };
        let refilling = BTreeSet::from_iter(all.iter().copied().filter(is_refilling));
        let hint = match refilling.is_empty() {
            true => String::new(),
            false => format!("; {} started without keys", list(&refilling)),
        };
        Some(format!("{} may hold {what} (W = {w}{hint})", list(&all)))
    }
}

/// Rounds up, so that no loss appears as zero.
fn percent(share: f64) -> String {
    format!("{} %", (share * 100.0).ceil())
}
