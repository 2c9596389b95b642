//! How the nodes agree that none of them runs release 6f36aba7, which would misread extended
//! operations. `docs/internals/decisions/0020-extended-operations.md` gives the reasons.

use super::admin::{self, AdminReply, AdminRequest};
use super::registry::Registry;
use crate::files::format::UPGRADE_PAGE;
use labrpc::NodeId;
use labrpc::net::Host;
use shardlab::operations::{RolloutPeers, RolloutStage, advance_rollout};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// An error names at most this many nodes.
const NAMED: usize = 5;

/// What the gateways of a node know about the rollout.
#[derive(Default)]
pub(crate) struct RolloutGate {
    is_open: AtomicBool,
    /// The names of the nodes that the rollout waits for.
    awaited: Mutex<String>,
}

impl RolloutGate {
    pub fn open(&self) {
        self.is_open.store(true, Ordering::Release);
    }

    pub fn wait_for(&self, nodes: &[String]) {
        let more = if nodes.len() > NAMED { " and others" } else { "" };
        let names = nodes[..nodes.len().min(NAMED)].join(", ") + more;
        *self.awaited.lock().unwrap_or_else(PoisonError::into_inner) = names;
    }

    /// Fails with the reason why the gateways may not send extended operations yet.
    pub fn check(&self) -> Result<(), String> {
        if self.is_open.load(Ordering::Acquire) {
            return Ok(());
        }
        let awaited = self.awaited.lock().unwrap_or_else(PoisonError::into_inner);
        let nodes = if awaited.is_empty() { "the other nodes" } else { &awaited };
        Err(format!(
            "all nodes must first run this release; start or upgrade {nodes} (see {UPGRADE_PAGE})"
        ))
    }
}

/// Takes all nodes to the latest possible stage. Returns the names of those that have not confirmed
/// it within `timeout`. An earlier release never replies.
pub(crate) async fn advance(host: &Host, registry: &Registry, timeout: Duration) -> Vec<String> {
    let missing = advance_rollout(&host.env(), &RegisteredPeers { host, registry, timeout }).await;
    let nodes = registry.nodes().into_iter().filter(|node| missing.contains(&node.id));
    nodes.map(|node| node.name).collect()
}

struct RegisteredPeers<'a> {
    host: &'a Host,
    registry: &'a Registry,
    timeout: Duration,
}

impl RolloutPeers for RegisteredPeers<'_> {
    fn nodes(&self) -> Vec<NodeId> {
        self.registry.nodes().iter().map(|node| node.id).collect()
    }

    async fn tell(&self, node: NodeId, stage: RolloutStage) -> Option<RolloutStage> {
        let (env, request) = (self.host.env(), AdminRequest::Rollout(stage));
        let reply = admin::call(&env, node, &request, env.now() + self.timeout).await?;
        let AdminReply::Rollout(reached, nodes) = reply else { return None };
        // The configuration of this node may lack groups that have joined later.
        self.registry.learn(self.host, nodes);
        Some(reached)
    }
}
