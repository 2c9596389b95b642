//! The owners of the shards and the health of the nodes, for clients that choose their node.
//!
//! An update asks every node. So it happens only when a client needs the result. An outdated result
//! makes no value wrong, because the lanes find the owners themselves.

use crate::client::Client;
use crate::cluster::config::NodeRole;
use crate::cluster::health::GroupHealth;
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::reports_of;
use crate::cluster::status::{ServiceStatus, Status};
use crate::gateway::Context;
use futures::future::{join, join_all};
use labrpc::NodeId;
use protocols::{Availability, ClusterHealth, Endpoint, ShardOwner};
use shardlab::operations::Holdings;
use shardlab::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

/// The use of an older view starts an update.
const UPDATE_AGE: Duration = Duration::from_millis(500);
/// A client waits for the update of an older view. Under steady use, no view gets this old.
const MAX_AGE: Duration = Duration::from_millis(1_250);
/// The longest wait of a client. ioredis gives `CLUSTER SLOTS` one second, with the connection.
const FIRST_TIMEOUT: Duration = Duration::from_millis(250);
/// The second chance for the nodes that have missed [`FIRST_TIMEOUT`], but may not be down.
const SECOND_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time, no node uses a view that is older than what this node has just learned.
const SETTLING_TIME: Duration = MAX_AGE.saturating_add(SECOND_TIMEOUT);
/// The most configurations that are searched for stuck shards.
const MAX_HISTORY: usize = 16;

/// What the nodes have replied so far.
#[derive(Default)]
struct TopologyFacts {
    config: Option<ShardConfig>,
    /// The configurations around unfinished moves. They are fetched only while a node is down.
    history: BTreeMap<ConfigNum, ShardConfig>,
    /// The last status of each node that is not in `silent`.
    statuses: BTreeMap<NodeId, Status>,
    silent: BTreeSet<NodeId>,
    /// The silent nodes that are known to be down, and not only overloaded.
    down: BTreeSet<NodeId>,
}

impl TopologyFacts {
    /// Returns the nodes that are late. They keep their state.
    async fn refresh(&mut self, client: &Client, timeout: Duration) -> Vec<NodeId> {
        let statuses = client.survey_statuses(client.nodes(), timeout);
        let (config, (nodes, down)) =
            join(client.applied_configuration(None, timeout), statuses).await;
        self.config = self.config.take().into_iter().chain(config).max_by_key(|config| config.num);
        let unfinished = Holdings::of(&reports_of(&nodes)).unfinished().min();
        if let Some(oldest) = unfinished
            && !down.is_empty()
        {
            self.fetch_history(client, oldest.0.saturating_sub(1), timeout).await;
        }
        let mut late = Vec::new();
        for (NodeInfo { id, .. }, status) in nodes {
            match status {
                Some(status) => {
                    self.silent.remove(&id);
                    self.statuses.insert(id, status);
                }
                None if down.contains(&id) => self.mark_silent(id),
                None => late.push(id),
            }
        }
        self.down = down;
        late
    }

    async fn fetch_history(&mut self, client: &Client, first: u64, timeout: Duration) {
        self.history.retain(|num, _| num.0 >= first);
        let latest = self.config.as_ref().map_or(0, |config| config.num.0);
        let mut queries = Vec::new();
        for num in (first..=latest).take(MAX_HISTORY) {
            if !self.history.contains_key(&ConfigNum(num)) {
                queries.push(client.applied_configuration(Some(ConfigNum(num)), timeout));
            }
        }
        let configs = join_all(queries).await;
        self.history.extend(configs.into_iter().flatten().map(|config| (config.num, config)));
    }

    /// A shard that cannot leave a group that is down still counts as a shard of that group.
    fn attribute_stuck_shards(&self, holdings: &Holdings<'_>, view: &mut TopologyView) {
        for before in self.history.values() {
            let Some(after) = self.history.get(&ConfigNum(before.num.0 + 1)) else { continue };
            for shard in holdings.missing(after) {
                if let Some((from, to)) = before.owner(shard).zip(after.owner(shard))
                    && view.health.of_group(from.0) == Availability::Down
                    && view.health.groups.get(&to.0) == Some(&Availability::Available)
                    && let Some((_, owner)) = view.owners.get_mut(&shard)
                    && !holdings.serves(*owner, shard)
                {
                    *owner = from;
                }
            }
        }
    }

    fn mark_silent(&mut self, node: NodeId) {
        self.statuses.remove(&node);
        self.silent.insert(node);
    }

    /// The owner of each shard, with the configuration that says so. While the controller is down,
    /// the groups may know a later configuration than this node.
    fn owners(&self) -> BTreeMap<ShardId, (ConfigNum, GroupId)> {
        let mut claims = Vec::new();
        if let Some(config) = &self.config {
            let shards = (0..).map(ShardId).zip(&config.shards);
            claims.extend(shards.filter_map(|(shard, to)| Some((shard, (config.num, (*to)?)))));
        }
        for status in self.statuses.values() {
            if let (NodeRole::Group(group), Some(ServiceStatus::Group { config, owned, .. })) =
                (status.role, &status.service)
                && self.config.as_ref().is_none_or(|known| known.num < *config)
            {
                claims.extend(owned.iter().map(|shard| (*shard, (*config, group))));
            }
        }
        // Of several claims, the last one remains.
        claims.sort_unstable();
        claims.into_iter().collect()
    }

    fn availability(&self, group: &GroupHealth) -> Availability {
        let voters = group.voters();
        let down = voters.iter().filter(|voter| self.down.contains(voter)).count();
        match group.leader() {
            Some(_) => Availability::Available,
            None if 2 * down >= voters.len() => Availability::Down,
            None => Availability::Doubtful,
        }
    }

    fn view(&self, nodes: Vec<NodeInfo>, own: NodeId) -> TopologyView {
        let (updated, owners) = (Some(Instant::now()), self.owners());
        let mut view = TopologyView { updated, owners, ..TopologyView::default() };
        view.health.epoch = view.owners.values().map(|(config, _)| config.0).max().unwrap_or(0);
        view.health.disconnected = self.silent.iter().map(|node| node.0).collect();
        view.health.failed = view.health.disconnected.clone();
        let live = nodes.iter().filter(|node| !self.silent.contains(&node.id));
        view.memcached = live.filter_map(|node| node.protocols.memcached.clone()).collect();
        let nodes = nodes.iter().map(|node| (node.clone(), self.statuses.get(&node.id).cloned()));
        let nodes = Vec::from_iter(nodes);
        for group in GroupHealth::of(nodes.iter().cloned()) {
            let health = &mut view.health;
            let NodeRole::Group(id) = group.role else {
                health.controller = self.availability(&group);
                continue;
            };
            health.groups.insert(id.0, self.availability(&group));
            for status in group.statuses() {
                health.offsets.insert(status.id.0, status.log.applied);
                health.failed.extend(group.is_cut_off(status).then_some(status.id.0));
            }
            let nodes = endpoints(&group, &health.failed, own);
            if !nodes.is_empty() {
                view.groups.insert(id, ShardOwner { group: id.0, nodes });
            }
        }
        self.attribute_stuck_shards(&Holdings::of(&reports_of(&nodes)), &mut view);
        view
    }
}

/// The result of an update.
#[derive(Default)]
struct TopologyView {
    updated: Option<Instant>,
    owners: BTreeMap<ShardId, (ConfigNum, GroupId)>,
    /// When this node learned of the latest move of each shard.
    moved_at: BTreeMap<ShardId, Instant>,
    /// The groups that serve Redis clients.
    groups: BTreeMap<GroupId, ShardOwner>,
    health: ClusterHealth,
    /// The addresses of the live nodes for memcached's clients.
    memcached: Vec<String>,
}

impl TopologyView {
    fn replace(&mut self, mut next: TopologyView) {
        next.moved_at = std::mem::take(&mut self.moved_at);
        for (shard, (config, owner)) in &next.owners {
            // A shard that has left and returned between two updates has moved too.
            let has_moved = match self.owners.get(shard) {
                Some((known, before)) => before != owner || config.0 > known.0 + 1,
                None => config.0 > 1,
            };
            if has_moved {
                next.moved_at.insert(*shard, Instant::now());
            }
        }
        *self = next;
    }

    fn age(&self) -> Duration {
        self.updated.map_or(Duration::MAX, |updated| updated.elapsed())
    }

    fn owner(&self, shard: u32) -> Option<&ShardOwner> {
        self.groups.get(&self.owners.get(&ShardId(shard))?.1)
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
        let (client, mut facts) = (&context.client, TopologyFacts::default());
        loop {
            self.demand.notified().await;
            // The demand may have come during the last update.
            if self.view.borrow().age() < UPDATE_AGE {
                continue;
            }
            let late = facts.refresh(client, FIRST_TIMEOUT).await;
            // A view without owners would make a client fail, so the first one is worth a wait.
            if late.is_empty() || facts.config.is_some() {
                self.view.send_modify(|it| it.replace(facts.view(client.nodes(), self.own.id)));
            }
            if !late.is_empty() {
                let late = facts.refresh(client, SECOND_TIMEOUT).await;
                late.into_iter().for_each(|node| facts.mark_silent(node));
                self.view.send_modify(|it| it.replace(facts.view(client.nodes(), self.own.id)));
            }
        }
    }

    /// Starts an update if one is due, and waits for it if the view is too old. Call this before
    /// the other functions.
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

    /// See [`protocols::Backend::is_moving`]. No redirection leads to the controller.
    pub fn is_moving(&self, shard: u32) -> bool {
        let moved_at = self.view.borrow().moved_at.get(&ShardId(shard)).copied();
        self.own.role != NodeRole::Controller
            && moved_at.is_some_and(|at| at.elapsed() < SETTLING_TIME)
    }

    pub fn health(&self) -> ClusterHealth {
        self.view.borrow().health.clone()
    }

    /// See [`protocols::Backend::is_down`].
    pub fn is_down(&self, shard: u32) -> bool {
        let view = self.view.borrow();
        view.owner(shard).is_some_and(|it| view.health.of_group(it.group) == Availability::Down)
    }

    pub fn live_memcached(&self) -> Vec<String> {
        self.view.borrow().memcached.clone()
    }
}

/// The voters of a group that serve Redis clients: the leader first, and the failed ones last.
fn endpoints(group: &GroupHealth, failed: &BTreeSet<u32>, own: NodeId) -> Vec<Endpoint> {
    let (voters, leader) = (group.voters(), group.leader().map(|leader| leader.id));
    let mut nodes = Vec::from_iter(group.nodes.iter().filter(|(it, _)| voters.contains(&it.id)));
    nodes.sort_by_key(|(node, _)| (Some(node.id) != leader, failed.contains(&node.id.0)));
    let endpoint = |node: &NodeInfo| {
        let (host, port) = node.protocols.redis.as_ref()?.rsplit_once(':')?;
        // Redis names IPv6 addresses without brackets.
        let host = host.trim_matches(['[', ']']).into();
        Some(Endpoint { node: node.id.0, host, port: port.parse().ok()?, is_own: node.id == own })
    };
    nodes.into_iter().filter_map(|(node, _)| endpoint(node)).collect()
}
