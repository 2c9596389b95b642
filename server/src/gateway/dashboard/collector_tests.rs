//! What an overview says about a cluster of a controller and two groups with three servers each.

use super::*;
use crate::cluster::load::{KeyRequest, Slices};
use crate::cluster::status::{DiskSpace, GroupMembers, LogStatus, NodeCounters};
use crate::gateway::dashboard::overview::{Health, Warning};
use shardlab::shardmaster::ConfigNum;

const SHARDS: u32 = 4;

/// The replies of a cluster that a test changes between two rounds.
struct FakeCluster {
    start: Instant,
    seconds: u64,
    replies: Replies,
    collector: Collector,
}

impl FakeCluster {
    fn new() -> FakeCluster {
        let groups = [GroupId(1), GroupId(2)].map(NodeRole::Group);
        let roles = [NodeRole::Controller].into_iter().chain(groups);
        let nodes = roles.flat_map(|role| (1..=3).map(move |nth| node(role, nth)));
        let config = ShardConfig {
            num: ConfigNum(1),
            shards: [1, 1, 2, 2].map(|group| Some(GroupId(group))).into(),
            groups: [(GroupId(1), ids(1)), (GroupId(2), ids(2))].into(),
        };
        let (nodes, down, loads) = (nodes.collect(), BTreeSet::new(), Vec::new());
        let replies = Replies {
            cluster: 7,
            nodes,
            down,
            loads,
            config: Some(config),
            drains: Default::default(),
        };
        FakeCluster { start: Instant::now(), seconds: 0, replies, collector: Collector::default() }
    }

    /// Collects an overview a second after the last one.
    fn next(&mut self) -> Overview {
        self.seconds += 1;
        let now = self.start + Duration::from_secs(self.seconds);
        self.collector.update(now, self.replies.clone())
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut Option<Status>)) {
        let node = self.replies.nodes.iter_mut().find(|(info, _)| info.name == name);
        change(&mut node.expect("the node exists").1);
    }

    fn kill(&mut self, name: &str) {
        self.change(name, |status| *status = None);
    }

    fn commit(&mut self, name: &str, index: u64) {
        self.change(name, |status| {
            let log = &mut status.as_mut().expect("the node is running").log;
            (log.last, log.commit, log.applied) = (index, index, index);
        });
    }

    fn own(&mut self, leader: &str, shards: &[u32]) {
        self.change(leader, |status| {
            let status = status.as_mut().expect("the node is running");
            status.service = Some(serving(shards));
        });
    }
}

fn ids(group: u32) -> Vec<NodeId> {
    (1..=3).map(|nth| NodeId(100 * group + nth)).collect()
}

fn serving(shards: &[u32]) -> ServiceStatus {
    ServiceStatus::Group {
        config: ConfigNum(1),
        owned: shards.iter().copied().map(ShardId).collect(),
        incoming: 0,
        outgoing: 0,
        keys: shards.iter().map(|shard| 10 * u64::from(*shard)).collect(),
    }
}

/// The first server of each group leads.
fn node(role: NodeRole, nth: u32) -> (NodeInfo, Option<Status>) {
    let (group, prefix) = match role {
        NodeRole::Controller => (0, "m".into()),
        NodeRole::Group(group) => (group.0 as u32, format!("g{group}-", group = group.0)),
    };
    let (id, name) = (NodeId(100 * group + nth), format!("{prefix}{nth}"));
    let info = NodeInfo {
        id,
        name: name.clone(),
        role,
        address: format!("127.0.0.1:{}", 7_000 + id.0),
        data_dir: String::new(),
        boot: 1,
        http: String::new(),
        protocols: Default::default(),
    };
    let service = match group {
        0 => ServiceStatus::Controller { config: ConfigNum(1), groups: 2 },
        1 => serving(&[0, 1]),
        _ => serving(&[2, 3]),
    };
    let is_leader = nth == 1;
    let status = Status {
        id,
        name,
        role,
        boot: 1,
        pid: 1,
        state: if is_leader { "leader" } else { "follower" }.into(),
        is_leader,
        term: 3,
        vote: None,
        leader: Some(ids(group)[0]),
        log: LogStatus { first: 1, last: 50, durable: 50, commit: 50, applied: 50 },
        members: GroupMembers { voters: ids(group), learners: Vec::new(), committed: true },
        accepted_by: Vec::new(),
        service: Some(service),
        counters: NodeCounters::default(),
        disk_space: Some(DiskSpace { free: 24 << 30, total: 1 << 40 }),
    };
    (info, Some(status))
}

fn texts(overview: &Overview) -> Vec<&str> {
    overview.warnings.iter().map(|Warning { text, .. }| &**text).collect()
}

fn shard_states(overview: &Overview) -> Vec<ShardState> {
    overview.shards.iter().map(|shard| shard.state).collect()
}

#[test]
fn a_healthy_cluster_has_no_warnings() {
    let overview = FakeCluster::new().next();
    assert_eq!(overview.health, Health::Good, "{:?}", texts(&overview));
    assert!(texts(&overview).is_empty());
    assert_eq!(
        overview.summary,
        "The controller and both groups have leaders. Every replica is up to date."
    );
    assert_eq!(overview.groups[1].leader.as_deref(), Some("g1-1"));
    assert_eq!(shard_states(&overview), [ShardState::Served; SHARDS as usize]);
    assert_eq!(overview.shards[3].keys, Some(30));
}

#[test]
fn the_summary_does_not_count_the_controller_as_a_group() {
    let mut cluster = FakeCluster::new();
    for (leader, expected) in [
        ("m1", "The controller has no leader. 1 node"),
        ("g1-1", "The controller has no leader. 1 of 2 groups has no leader. 2 nodes"),
    ] {
        cluster.kill(leader);
        cluster.next();
        let summary = cluster.next().summary;
        assert!(summary.starts_with(expected), "{summary}");
    }
}

#[test]
fn a_nearly_full_disk_causes_a_warning() {
    let mut cluster = FakeCluster::new();
    cluster.change("g1-2", |status| {
        status.as_mut().unwrap().disk_space = Some(DiskSpace { free: 1, total: 100 })
    });
    assert_eq!(texts(&cluster.next()), ["g1-2 is low on disk space."]);
}

#[test]
fn a_node_is_down_after_two_missed_replies() {
    let mut cluster = FakeCluster::new();
    cluster.next();
    cluster.kill("g1-3");
    assert_eq!(cluster.next().health, Health::Good, "one reply can be late");
    let overview = cluster.next();
    assert_eq!(overview.health, Health::Warning);
    assert_eq!(texts(&overview), ["g1-3 does not reply."]);
    assert_eq!(
        overview.summary,
        "The controller and both groups have leaders. 1 node does not reply."
    );
    assert_eq!(overview.groups[1].nodes[2].condition, NodeCondition::Down);
}

#[test]
fn a_group_without_a_majority_is_critical_and_its_shards_are_unavailable() {
    let mut cluster = FakeCluster::new();
    cluster.kill("g2-1");
    let overview = cluster.next();
    assert_eq!(overview.health, Health::Critical);
    assert!(texts(&overview)[0].starts_with("Group 2 has no leader. "), "{:?}", texts(&overview));
    cluster.kill("g2-2");
    cluster.next();
    let overview = cluster.next();
    let first = texts(&overview)[0];
    assert!(first.starts_with("Group 2 has no majority: 1 of 3 servers reply. "), "{first}");
    assert_eq!(texts(&overview)[1], "g2-1 and g2-2 do not reply.");
    let unavailable = ShardState::Unavailable;
    let served = ShardState::Served;
    assert_eq!(shard_states(&overview), [served, served, unavailable, unavailable]);
}

#[test]
fn the_leader_with_the_highest_term_counts() {
    let mut cluster = FakeCluster::new();
    cluster.change("g1-2", |status| {
        let status = status.as_mut().expect("the node is running");
        (status.is_leader, status.term, status.state) = (true, 4, "leader".into());
    });
    let overview = cluster.next();
    let group = &overview.groups[1];
    assert_eq!(group.leader.as_deref(), Some("g1-2"));
    let states: Vec<&str> = group.nodes.iter().map(|node| &*node.state).collect();
    assert_eq!(states, ["former leader", "leader", "follower"]);
    assert_eq!(texts(&overview), ["g1-1 and g1-3 do not hear from their leaders."]);
    cluster.change("g1-2", |status| {
        let status = status.as_mut().expect("the node is running");
        (status.is_leader, status.leader) = (false, Some(NodeId(103)));
    });
    assert_eq!(cluster.next().groups[1].leader, None, "g1-2 knows a successor of g1-1");
}

#[test]
fn two_rounds_show_a_lag_and_a_node_that_is_known_to_be_down() {
    let mut cluster = FakeCluster::new();
    cluster.commit("g1-3", 7);
    assert_eq!(cluster.next().summary, "The controller and both groups have leaders.");
    cluster.kill("g2-3");
    cluster.replies.down.insert(NodeId(203));
    let summary =
        "The controller and both groups have leaders. 1 node does not reply. 1 replica lags.";
    assert_eq!(cluster.next().summary, summary);
}

#[test]
fn a_replica_lags_only_if_old_entries_are_missing() {
    let mut cluster = FakeCluster::new();
    // The leader is always ahead of the others when it reports.
    for second in 1..=10 {
        cluster.commit("g1-1", 50 + 1_000 * second);
        cluster.commit("g1-2", 50 + 1_000 * (second - 1));
        if second <= 5 {
            cluster.commit("g1-3", 50 + 1_000 * (second - 1));
        }
        let conditions: Vec<NodeCondition> =
            cluster.next().groups[1].nodes.iter().map(|node| node.condition).collect();
        // After 5 seconds, the third server has stopped at what the leader committed in second 4.
        let third = if second < 6 { NodeCondition::Good } else { NodeCondition::Lagging };
        assert_eq!(conditions, [NodeCondition::Good, NodeCondition::Good, third], "{second}");
    }
    cluster.commit("g1-2", 10_050);
    let overview = cluster.next();
    assert_eq!(overview.summary, "The controller and both groups have leaders. 1 replica lags.");
    let third = overview.groups[1].nodes[2].log.expect("the node is running");
    assert_eq!((third.applied, third.lag), (4_050, 6_000));
}

#[test]
fn commits_are_counted_per_second() {
    let mut cluster = FakeCluster::new();
    for second in 0..20 {
        cluster.commit("g1-1", 50 + 200 * second);
        let commits = cluster.next().groups[1].commits;
        assert_eq!(commits, if second == 0 { 0.0 } else { 200.0 });
    }
    // While no node that knows the commit index replies, the index does not decrease.
    cluster.commit("g1-1", 50);
    assert!(cluster.next().groups[1].commits > 0.0);
}

#[test]
fn a_shard_moves_until_its_new_owner_serves_it() {
    let mut cluster = FakeCluster::new();
    cluster.next();
    let config = cluster.replies.config.as_mut().expect("there is a configuration");
    config.shards[1] = Some(GroupId(2));
    let overview = cluster.next();
    let shard = &overview.shards[1];
    assert_eq!((shard.state, shard.from, shard.group), (ShardState::Moving, Some(1), Some(2)));
    assert!(overview.summary.contains("1 shard is moving."), "{}", overview.summary);
    // No group serves the shard while it is on its way.
    cluster.own("g1-1", &[0]);
    let overview = cluster.next();
    assert_eq!((overview.shards[1].state, overview.shards[1].from), (ShardState::Moving, Some(1)));
    cluster.own("g2-1", &[1, 2, 3]);
    let overview = cluster.next();
    assert_eq!((overview.shards[1].state, overview.shards[1].from), (ShardState::Served, None));
    // The last configuration is still known while the controller is down.
    cluster.replies.config = None;
    assert_eq!(shard_states(&cluster.next()), [ShardState::Served; SHARDS as usize]);
}

#[test]
fn load_appears_in_its_group_shard_and_key() {
    let mut cluster = FakeCluster::new();
    let mut slices = Slices::default();
    let key = b"<b>\x1b[2J\"hot\"</b>";
    let shard = shard_of(key, SHARDS).0;
    let request = KeyRequest { key, shard, group: GroupId(1), is_write: false };
    slices.record(0, [request; 1_000], Duration::from_millis(2));
    // Two nodes have seen the same load in the latest complete slice.
    let report = slices.report(1);
    cluster.replies.loads = vec![report.clone(), report];
    let overview = cluster.next();
    let group = &overview.groups[1];
    assert_eq!((group.requests.len() as u64, group.requests.last()), (HISTORY, Some(&1_000.0)));
    let p99 = group.p99.last().expect("there is a slice").expect("there were requests");
    assert!((2.0..2.25).contains(&p99), "{p99}");
    assert_eq!(group.p99[0], None);
    assert_eq!(overview.shards[shard as usize].reads, 200.0);
    let [hot] = &*overview.keys else { panic!("one key is hot: {:?}", overview.keys) };
    assert_eq!((&*hot.key, hot.shard), ("%3Cb%3E%1B%5B2J%22hot%22%3C/b%3E", Some(shard)));
    assert_eq!(texts(&overview), [format!("Shard {shard} gets 100 % of all requests.")]);
}
