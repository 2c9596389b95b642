//! Collects overviews of a cluster, one after another. Some facts need several rounds, such as how
//! fast a group commits and whether a replica lags.

use super::overview::{
    GroupOverview, KeyOverview, LogProgress, NodeCondition, NodeOverview, Overview, ShardOverview,
    ShardState,
};
use super::warnings::{describe_drains, overall_health, summarize, warnings};
use crate::client::Client;
use crate::cluster::config::NodeRole;
use crate::cluster::disks::is_low_on_space;
use crate::cluster::health::GroupHealth;
use crate::cluster::load::{HISTORY, Latencies, LoadReport, RECENT, SLICE};
use crate::cluster::registry::NodeInfo;
use crate::cluster::room::{NodeRooms, ask_for_rooms};
use crate::cluster::status::{ServiceStatus, Status};
use futures::future::{join, join3};
use labrpc::NodeId;
use shardlab::operations::{DrainState, DrainStates};
use shardlab::shardmaster::{GroupId, ShardConfig, ShardId, shard_of};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// Timeout for the replies of one round. Rounds begin every second.
const REPLY_TIMEOUT: Duration = Duration::from_millis(900);
/// A late node is down after it has missed this many rounds. One reply can be late under load.
const MISSED_ROUNDS: u32 = 2;
/// A replica lags if it has not applied the entries that were committed this long ago. A difference
/// between two indexes proves nothing: the nodes report them at slightly different times.
const LAG_TIME: Duration = Duration::from_secs(1);
/// The period over which commits are averaged.
const COMMIT_PERIOD: Duration = Duration::from_secs(5);
/// The number of keys in an overview.
const HOT_KEYS: usize = 10;

/// What the nodes have replied in one round.
#[derive(Clone, Debug)]
pub(super) struct Replies {
    pub cluster: u64,
    pub nodes: Vec<(NodeInfo, Option<Status>)>,
    /// The nodes without a status that are known to be down, and not only late.
    pub down: BTreeSet<NodeId>,
    pub loads: Vec<LoadReport>,
    pub config: Option<ShardConfig>,
    pub drains: DrainStates,
}

/// Collects overviews and remembers what the next ones need.
#[derive(Debug, Default)]
pub struct Collector {
    rooms: NodeRooms,
    /// A sentence for each disk that has stalled.
    stalls: Vec<String>,
    /// The last status of each node, and the number of rounds that the node has missed since then.
    statuses: BTreeMap<NodeId, (u32, Status)>,
    /// The last configuration. The controller may be down.
    config: Option<ShardConfig>,
    commits: BTreeMap<NodeRole, CommitHistory>,
    /// The group that served each shard last.
    last_served: BTreeMap<ShardId, GroupId>,
}

impl Collector {
    /// Asks all nodes. Waits at most a second for each reply.
    pub async fn collect(&mut self, client: &Client) -> Overview {
        let start = Instant::now();
        let ((nodes, down), loads, config) = join3(
            client.survey_statuses(client.nodes(), REPLY_TIMEOUT),
            client.loads(REPLY_TIMEOUT),
            client.applied_configuration(None, REPLY_TIMEOUT),
        )
        .await;
        let has_left = |(node, _): &(NodeInfo, _)| match (node.role, &config) {
            (NodeRole::Group(group), Some(config)) => !config.groups.contains_key(&group),
            _ => false,
        };
        let drains = match nodes.iter().any(has_left) {
            true => client.drain_states(&nodes).await,
            false => DrainStates::new(),
        };
        let running = Vec::from_iter(nodes.iter().filter(|it| it.1.is_some()).map(|it| it.0.id));
        let env = client.env();
        let (rooms, disks) =
            join(ask_for_rooms(&env, running, REPLY_TIMEOUT), client.disk_reports()).await;
        self.rooms = rooms;
        self.stalls = disks
            .iter()
            .filter_map(|(_, disk)| Some(disk.stall().or(disk.slowness())? + "."))
            .collect();
        let cluster = client.cluster_id();
        self.update(start, Replies { cluster, nodes, down, loads, config, drains })
    }

    /// The latest overview for the page. `NodeOverview` cannot grow, so this adds each node's room.
    pub(super) fn to_json(&self, overview: &Overview) -> serde_json::Value {
        let mut json = serde_json::json!(overview);
        let groups = json["groups"].as_array_mut().into_iter().flatten();
        for node in groups.filter_map(|group| group["nodes"].as_array_mut()).flatten() {
            let own = self.statuses.iter().find(|(_, (_, status))| node["name"] == status.name);
            let room = own.and_then(|(id, _)| self.rooms.get(id));
            node["room"] = room.map(|bytes| bytesize::ByteSize(*bytes).to_string()).into();
        }
        json
    }

    pub(super) fn update(&mut self, now: Instant, replies: Replies) -> Overview {
        let Replies { cluster, nodes, down, loads, config, drains } = replies;
        self.config = self.config.take().into_iter().chain(config).max_by_key(|config| config.num);
        let load = LoadReport::merge(&loads);
        self.statuses.retain(|node, _| !down.contains(node));
        let replies = GroupHealth::of(nodes.into_iter().map(|(info, status)| {
            let status = self.bridge_missed_rounds(info.id, status);
            (info, status)
        }));
        let has_history = !self.commits.is_empty();
        let mut groups = Vec::new();
        for group in &replies {
            let commits = self.commits.entry(group.role).or_default();
            commits.record(now, group.commit());
            groups.push(group.overview((commits, now), &load, &self.rooms, self.config.as_ref()));
        }
        let shards = self.shards(&replies, &load);
        // The cluster is healthy without the groups that are safe to switch off.
        let is_needed = |role| drains.get(&role) != Some(&DrainState::Drained);
        let replies = Vec::from_iter(replies.into_iter().filter(|it| is_needed(it.role)));
        let needed = Vec::from_iter(groups.iter().filter(|it| is_needed(it.role)).cloned());
        let warnings = warnings(&replies, &needed, &shards, &self.stalls);
        Overview {
            cluster: cluster.to_string(),
            health: overall_health(&warnings),
            summary: summarize(&needed, &shards, has_history) + &describe_drains(&drains),
            warnings,
            groups,
            shards,
            keys: self.hot_keys(&load),
            seconds_per_value: SLICE.as_secs(),
        }
    }

    /// Returns the last status of a node that has missed only a few rounds.
    fn bridge_missed_rounds(&mut self, node: NodeId, status: Option<Status>) -> Option<Status> {
        if let Some(status) = status {
            self.statuses.insert(node, (0, status.clone()));
            return Some(status);
        }
        let (missed, last) = self.statuses.get_mut(&node)?;
        *missed += 1;
        (*missed < MISSED_ROUNDS).then(|| last.clone())
    }

    fn shards(&mut self, replies: &[GroupHealth], load: &LoadReport) -> Vec<ShardOverview> {
        let leaders = replies.iter().filter_map(|replies| match replies.role {
            NodeRole::Group(group) => Some((group, replies.leader()?)),
            NodeRole::Controller => None,
        });
        let leaders: BTreeMap<GroupId, &Status> = leaders.collect();
        let mut served: BTreeMap<ShardId, (GroupId, u64)> = BTreeMap::new();
        for (group, leader) in &leaders {
            if let Some(ServiceStatus::Group { owned, keys, .. }) = &leader.service {
                let shards = owned.iter().zip(keys);
                served.extend(shards.map(|(shard, keys)| (*shard, (*group, *keys))));
            }
        }
        self.last_served.extend(served.iter().map(|(shard, (group, _))| (*shard, *group)));
        // Without the controller and a leader, only the followers know the shards of their group.
        for status in replies.iter().flat_map(GroupHealth::statuses) {
            if let (None, NodeRole::Group(group), Some(ServiceStatus::Group { owned, .. })) =
                (&self.config, status.role, &status.service)
            {
                owned.iter().for_each(|shard| _ = self.last_served.entry(*shard).or_insert(group));
            }
        }
        let owners: BTreeMap<ShardId, Option<GroupId>> = match &self.config {
            Some(config) => (0..).map(ShardId).zip(config.shards.iter().copied()).collect(),
            None => self.last_served.iter().map(|(shard, group)| (*shard, Some(*group))).collect(),
        };
        let shards = owners.iter().map(|(&shard, owner)| {
            let last = self.last_served.get(&shard).copied();
            let state = match owner {
                None => ShardState::Unassigned,
                Some(owner) if served.get(&shard).is_some_and(|(group, _)| group == owner) => {
                    ShardState::Served
                }
                Some(owner) if !leaders.contains_key(owner) => ShardState::Unavailable,
                // A busy leader may omit the shards from its status.
                Some(owner) if last == Some(*owner) && leaders[owner].service.is_none() => {
                    ShardState::Served
                }
                Some(_) => ShardState::Moving,
            };
            let requests = load.shards.get(&shard.0).copied().unwrap_or_default();
            ShardOverview {
                shard: shard.0,
                state,
                group: owner.map(|group| group.0),
                from: last.filter(|last| Some(*last) != *owner).map(|group| group.0),
                keys: served.get(&shard).map(|(_, keys)| *keys),
                reads: per_second(requests.reads, RECENT),
                writes: per_second(requests.writes, RECENT),
            }
        });
        shards.collect()
    }

    fn hot_keys(&self, load: &LoadReport) -> Vec<KeyOverview> {
        let shards = self.config.as_ref().map(|config| config.shards.len() as u32);
        let keys = load.keys.hottest(HOT_KEYS).into_iter().map(|counter| KeyOverview {
            key: crate::key_text::encode_readably(&counter.key),
            shard: shards.map(|shards| shard_of(&counter.key, shards).0),
            requests: per_second(counter.count, RECENT),
        });
        keys.collect()
    }
}

impl GroupHealth {
    fn overview(
        &self,
        (commits, now): (&CommitHistory, Instant),
        load: &LoadReport,
        rooms: &NodeRooms,
        config: Option<&ShardConfig>,
    ) -> GroupOverview {
        let (leader, voters) = (self.leader(), self.voters());
        let due = commits.before(now, LAG_TIME);
        let nodes = self.nodes.iter().map(|(info, status)| NodeOverview {
            name: info.name.clone(),
            address: info.address.clone(),
            http: info.http.clone(),
            state: match status {
                None => "-".into(),
                Some(status) if !voters.contains(&status.id) => "learner".into(),
                Some(status) if status.is_leader && leader != Some(status) => {
                    "former leader".into()
                }
                Some(status) => status.state.clone(),
            },
            condition: match status {
                None => NodeCondition::Down,
                Some(status) if status.log.applied < due || self.is_cut_off(status) => {
                    NodeCondition::Lagging
                }
                Some(status) if has_full_disk(status, rooms) => NodeCondition::DiskNearlyFull,
                Some(_) => NodeCondition::Good,
            },
            log: status.as_ref().map(|status| LogProgress {
                term: status.term,
                commit: status.log.commit,
                applied: status.log.applied,
                lag: commits.latest().saturating_sub(status.log.applied),
            }),
        });
        let slices = match self.role {
            NodeRole::Group(group) => load.latencies.get(&group),
            NodeRole::Controller => None,
        };
        // The oldest slice comes first.
        let slices: Vec<Option<&Latencies>> =
            (0..HISTORY).rev().map(|age| slices.and_then(|slices| slices.get(&age))).collect();
        let percentile = |percent: u64| -> Vec<Option<f64>> {
            let latencies = slices.iter().map(|slice| slice.and_then(|it| it.percentile(percent)));
            latencies.map(|latency| latency.map(|it| it.as_micros() as f64 / 1_000.0)).collect()
        };
        GroupOverview {
            role: self.role,
            leader: leader.map(|leader| leader.name.clone()),
            has_joined: matches!((self.role, config), (NodeRole::Group(group), Some(config)) if config.groups.contains_key(&group)),
            nodes: nodes.collect(),
            commits: commits.per_second(),
            requests: slices
                .iter()
                .map(|slice| per_second(slice.map_or(0, Latencies::count), 1))
                .collect(),
            p50: percentile(50),
            p99: percentile(99),
        }
    }
}

fn has_full_disk(status: &Status, rooms: &NodeRooms) -> bool {
    let room = rooms.get(&status.id).copied();
    status.disk_space.is_some_and(|space| is_low_on_space(room.unwrap_or(space.free), space.total))
}

/// Converts a count in some slices to a rate with one decimal place.
fn per_second(count: u64, slices: u64) -> f64 {
    round(count as f64 / (slices * SLICE.as_secs()) as f64)
}

fn round(rate: f64) -> f64 {
    (rate * 10.0).round() / 10.0
}

/// The commit index of a group in the last seconds, the oldest first.
#[derive(Debug, Default)]
struct CommitHistory(VecDeque<(Instant, u64)>);

impl CommitHistory {
    /// Adds a value. A commit index never decreases, but the node that knows the highest one may be
    /// down.
    fn record(&mut self, now: Instant, commit: u64) {
        self.0.push_back((now, commit.max(self.latest())));
        while self.0.get(1).is_some_and(|(at, _)| now.duration_since(*at) >= COMMIT_PERIOD) {
            self.0.pop_front();
        }
    }

    fn latest(&self) -> u64 {
        self.0.back().map_or(0, |(_, commit)| *commit)
    }

    /// Returns the commit index of `age` ago, or 0 if it is not known.
    fn before(&self, now: Instant, age: Duration) -> u64 {
        let old = self.0.iter().rev().find(|(at, _)| now.duration_since(*at) >= age);
        old.map_or(0, |(_, commit)| *commit)
    }

    fn per_second(&self) -> f64 {
        let (Some((start, first)), Some((end, last))) = (self.0.front(), self.0.back()) else {
            return 0.0;
        };
        let seconds = end.duration_since(*start).as_secs_f64();
        if seconds > 0.0 { round((last - first) as f64 / seconds) } else { 0.0 }
    }
}

#[cfg(test)]
#[path = "collector_tests.rs"]
mod tests;
