//! Takes the nodes of a cluster through the stages at the end of a rolling upgrade.
//!
//! A stage begins when all nodes have reached the one before. It is a fact about the cluster, so
//! any node or client that has learned of it may tell the others.

use crate::bugs::bug;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use labrpc::{Env, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How far the rollout of this release has come. It is a key of `owner`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RolloutStage {
    /// Some nodes may run the earlier release, and a directory of format 2 may return to it.
    Mixed,
    /// The directory has format 3, and the node refuses peers of the earlier release.
    Fenced,
    /// All nodes are fenced, so the gateways may send extended operations.
    Complete,
}

/// The nodes of a rollout.
pub trait RolloutPeers {
    /// The nodes in the registry. A reply can add some.
    fn nodes(&self) -> Vec<NodeId>;

    /// Tells a node that a stage has begun. Returns the stage that the node has recorded.
    fn tell(&self, node: NodeId, stage: RolloutStage)
    -> impl Future<Output = Option<RolloutStage>>;
}

/// Takes all nodes to the latest possible stage. Returns those that have not confirmed it.
pub async fn advance_rollout(env: &Env, peers: &impl RolloutPeers) -> Vec<NodeId> {
    let mut stage = RolloutStage::Mixed;
    'stages: loop {
        let ask = |id| async move { (id, peers.tell(id, stage).await) };
        let mut replies: FuturesUnordered<_> = peers.nodes().into_iter().map(ask).collect();
        let mut confirmed = BTreeSet::new();
        while let Some((id, reply)) = replies.next().await {
            let Some(reached) = reply else { continue };
            if reached > stage {
                stage = reached;
                continue 'stages;
            }
            confirmed.extend((reached == stage).then_some(id));
        }
        let mut missing = peers.nodes();
        missing.retain(|node| !confirmed.contains(node));
        stage = match stage {
            RolloutStage::Mixed if missing.is_empty() => RolloutStage::Fenced,
            RolloutStage::Fenced
                if missing.is_empty() || bug!(in env.tuning(), RolloutSkipsSilentNode) =>
            {
                RolloutStage::Complete
            }
            _ => return missing,
        };
    }
}
