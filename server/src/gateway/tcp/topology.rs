//! The owners of the shards and the live nodes, for clients that choose their node.
//!
//! An update asks the controller and every node. So it happens only when a client needs the result.
//! An outdated result makes no reply wrong, because the lanes find the owners themselves.

use crate::cluster::config::NodeRole;
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::Status;
use crate::gateway::Context;
use futures::future::join;
use labrpc::NodeId;
use protocols::{Endpoint, ShardOwner};
use shardlab::shardmaster::{GroupId, ShardConfig, ShardId};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

/// The use of an older view starts an update.
const UPDATE_AGE: Duration = Duration::from_millis(500);
/// Timeout for the configuration, and for the status of a node.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// A client waits for the update of an older view. Under steady use, no view gets this old.
const MAX_AGE: Duration = Duration::from_secs(2);

/// The result of an update.
#[derive(Default)]
struct TopologyView {
    updated: Option<Instant>,
    config: Option<ShardConfig>,
    /// The groups that serve Redis clients.
    groups: BTreeMap<GroupId, ShardOwner>,
    /// The addresses of the live nodes for memcached's clients.
    memcached: Vec<String>,
}

impl TopologyView {
    fn age(&self) -> Duration {
        self.updated.map_or(Duration::MAX, |updated| updated.elapsed())
    }

    fn owner(&self, shard: u32) -> Option<&ShardOwner> {
        self.groups.get(&self.config.as_ref()?.owner(ShardId(shard))?)
    }
}

pub struct Topology {
    own: NodeInfo,
    shards: u32,
    view: watch::Sender<TopologyView>,
    demand: Notify,
}

impl Topology {
    pub fn new(own: NodeInfo, shards: u32) -> Topology {
        let view = watch::Sender::new(TopologyView::default());
        Topology { own, shards, view, demand: Notify::new() }
    }

    pub async fn update_on_demand(self: Arc<Self>, context: Arc<Context>) {
        let client = &context.client;
        loop {
            self.demand.notified().await;
            // The demand may have come during the last update.
            if self.view.borrow().age() < UPDATE_AGE {
                continue;
            }
            let config = client.configuration_within(QUERY_TIMEOUT);
            let (config, nodes) = join(config, client.statuses(QUERY_TIMEOUT)).await;
            let config = config.or_else(|| self.view.borrow().config.clone());
            let groups = config.iter().flat_map(|config| &config.groups);
            let groups = groups.filter_map(|(group, servers)| {
                let nodes = endpoints(servers, &nodes, self.own.id);
                (!nodes.is_empty()).then_some((*group, ShardOwner { group: group.0, nodes }))
            });
            let groups = groups.collect();
            let live = nodes.into_iter().filter(|(_, status)| status.is_some());
            let memcached = live.filter_map(|(node, _)| node.protocols.memcached).collect();
            let updated = Some(Instant::now());
            self.view.send_replace(TopologyView { updated, config, groups, memcached });
        }
    }

    /// Starts an update if one is due, and waits for it if the view is too old. That takes
    /// [`QUERY_TIMEOUT`] if a node is down. Call this before the other functions.
    pub async fn require_recent(&self) {
        let age = self.view.borrow().age();
        if age >= UPDATE_AGE {
            self.demand.notify_one();
        }
        if age > MAX_AGE {
            let mut view = self.view.subscribe();
            // This fails only without a sender, and `self` has the sender.
            let _ = view.wait_for(|view| view.age() <= MAX_AGE).await;
        }
    }

    /// See [`protocols::Backend::owners`].
    pub fn owners(&self) -> Vec<Option<ShardOwner>> {
        let view = self.view.borrow();
        (0..self.shards).map(|shard| view.owner(shard).cloned()).collect()
    }

    /// See [`protocols::Backend::redirection`].
    pub fn redirection(&self, shard: u32) -> Option<Endpoint> {
        let view = self.view.borrow();
        let owner = view.owner(shard)?;
        let is_own = self.own.role == NodeRole::Group(GroupId(owner.group));
        if is_own { None } else { owner.nodes.first().cloned() }
    }

    pub fn live_memcached(&self) -> Vec<String> {
        self.view.borrow().memcached.clone()
    }
}

/// The servers of a group that serve Redis clients: the leader first, and those that are down last.
fn endpoints(
    servers: &[NodeId],
    nodes: &[(NodeInfo, Option<Status>)],
    own: NodeId,
) -> Vec<Endpoint> {
    let mut nodes: Vec<_> = nodes.iter().filter(|(node, _)| servers.contains(&node.id)).collect();
    // A deposed leader may not know its successor yet.
    let term_as_leader = |status: &Status| status.is_leader.then_some(status.term);
    nodes.sort_by_key(|(_, status)| Reverse(status.as_ref().map(term_as_leader)));
    let endpoint = |node: &NodeInfo| {
        let (host, port) = node.protocols.redis.as_ref()?.rsplit_once(':')?;
        // Redis names IPv6 addresses without brackets.
        let host = host.trim_matches(['[', ']']).into();
        Some(Endpoint { node: node.id.0, host, port: port.parse().ok()?, is_own: node.id == own })
    };
    nodes.into_iter().filter_map(|(node, _)| endpoint(node)).collect()
}
