//! How the nodes agree that none of them runs release 6f36aba7, which would misread extended
//! operations. `docs/internals/decisions/0020-extended-operations.md` gives the reasons.
//!
//! A stage begins when all nodes have reached the one before. It is a fact about the cluster, so
//! any node or client that has learned of it may tell the others.

use super::admin::{self, AdminReply, AdminRequest};
use super::data_dir::RolloutStage;
use super::registry::Registry;
use crate::files::format::UPGRADE_PAGE;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use labrpc::net::Host;
use std::collections::BTreeSet;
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
    let (env, mut stage) = (&host.env(), RolloutStage::Mixed);
    'stages: loop {
        let (request, deadline) = (&AdminRequest::Rollout(stage), env.now() + timeout);
        let ask = |id| async move { (id, admin::call(env, id, request, deadline).await) };
        let mut replies: FuturesUnordered<_> =
            registry.nodes().iter().map(|it| ask(it.id)).collect();
        let mut confirmed = BTreeSet::new();
        while let Some((id, reply)) = replies.next().await {
            let Some(AdminReply::Rollout(reached, nodes)) = reply else { continue };
            // The configuration of this node may lack groups that have joined later.
            registry.learn(host, nodes);
            if reached > stage {
                stage = reached;
                continue 'stages;
            }
            confirmed.extend((reached == stage).then_some(id));
        }
        let missing = registry.nodes().into_iter().filter(|node| !confirmed.contains(&node.id));
        let missing: Vec<String> = missing.map(|node| node.name).collect();
        stage = match stage {
            RolloutStage::Mixed if missing.is_empty() => RolloutStage::Fenced,
            RolloutStage::Fenced if missing.is_empty() => RolloutStage::Complete,
            _ => return missing,
        };
    }
}
