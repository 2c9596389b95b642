//! Each node pings all others, so that it can tell a client which nodes are not worth waiting for.
//! The result only saves time: Raft does not use it, and clerks keep their timeouts.

use super::admin::{self, AdminRequest};
use super::registry::Registry;
use futures::future::join_all;
use labrpc::net::Host;
use labrpc::{Env, NodeId, lock};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The least time from one round of pings to the next.
const INTERVAL: Duration = Duration::from_millis(500);
/// Limits the rate of pings in a large cluster.
const INTERVAL_PER_NODE: Duration = Duration::from_millis(25);
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);

/// The peers that have not answered their last ping. Clones share the set.
#[derive(Clone, Default)]
pub(crate) struct SilentPeers(Arc<Mutex<BTreeSet<NodeId>>>);

impl SilentPeers {
    /// Also lists the peers to which the last attempt to connect has failed.
    pub fn list(&self, host: &Host, registry: &Registry) -> Vec<NodeId> {
        let silent = lock(&self.0).clone();
        let peers = registry.nodes().into_iter().map(|node| node.id);
        peers.filter(|id| silent.contains(id) || host.unreachable_reason(*id).is_some()).collect()
    }

    /// Pings the peers until the boot ends.
    pub async fn monitor(self, env: Env, registry: Registry) {
        let mut next = env.now() + INTERVAL;
        loop {
            env.sleep_until(next).await;
            let nodes = registry.nodes();
            next = env.now() + INTERVAL.max(INTERVAL_PER_NODE * nodes.len() as u32);
            let peers = nodes.iter().filter(|node| node.id != env.id());
            join_all(peers.map(|peer| self.ping(&env, peer.id))).await;
        }
    }

    async fn ping(&self, env: &Env, peer: NodeId) {
        match admin::call(env, peer, &AdminRequest::Ping, env.now() + TIMEOUT).await {
            Some(_) => lock(&self.0).remove(&peer),
            None => lock(&self.0).insert(peer),
        };
    }
}
