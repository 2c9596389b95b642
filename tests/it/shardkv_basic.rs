//! Groups, the shard controller and clerks in a simulated cluster, without plans or an oracle. Each
//! test shows one property.

mod full_disks;
mod transactions;

use crate::world::controller::{Master, masters, servers_of};
use crate::world::{Cluster, Parts, Service, delay_replies_and_drop_appends, lossy_replies, run};
use labrpc::sim::{NetConditions, SimCommand, SimDuration, SimHandle};
use labrpc::{Env, NodeId, Rng};
use shardlab::kvraft::{Expect, KvReply};
use shardlab::raft::Node;
use shardlab::rsm::Observer;
use shardlab::shardkv::{
    self, Bug, Clerk, Failure, GroupConfig, GroupSettings, RetryPolicy, Timing,
};
use shardlab::shardmaster::{self, GroupId, MasterReply, ShardId};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SHARDS: u32 = 8;
const GROUPS: u32 = 3;

/// A group of the store. Group 1 has servers 11 to 13, group 2 has servers 21 to 23, and so on.
struct GroupService;

impl Service for GroupService {
    type Clerk = Clerk;
    type Bug = Bug;

    async fn boot(
        env: Env,
        Parts { raft, options, service, bug }: Parts<Bug>,
        observer: Observer,
    ) -> Node {
        let group = GroupId(u64::from(env.id().0 / 10));
        let settings =
            GroupSettings { group, shards: SHARDS, sessions: 16, piece: 40, ..Default::default() };
        let mut timing = Timing { poll_interval: ms(40), ..Timing::default() };
        timing.retry_policy.attempt_timeout = ms(100);
        let mut config =
            GroupConfig { raft, options, service, settings, masters: masters().into(), timing };
        config.plant(bug);
        shardkv::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> Clerk {
        Clerk::new(env, servers, patience)
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The controller and all groups.
struct ShardedStore {
    master: Cluster<Master<SHARDS>>,
    groups: Vec<Cluster<GroupService>>,
}

impl ShardedStore {
    fn start(lab: &SimHandle, snapshot_after: u64, bug: Option<Bug>) -> Arc<ShardedStore> {
        let mut master = Cluster::from(lab, 1, 3);
        master.before_clients = 50;
        master.service.snapshot_after = Some(2_000);
        master.start();
        let group = |number: u32| {
            let mut group = Cluster::from(lab, number * 10 + 1, 3);
            group.before_clients = 60;
            group.service.snapshot_after = Some(snapshot_after);
            group.bug = bug;
            group.start();
            group
        };
        Arc::new(ShardedStore { master, groups: (1..=GROUPS).map(group).collect() })
    }

    /// Starts a client of the store and returns the result of its work.
    async fn client<T, F>(
        &self,
        patience: RetryPolicy,
        work: impl FnOnce(Clerk) -> F + Send + 'static,
    ) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        // `groups[0]` only assigns the id of the client, so any other group would do.
        self.groups[0].client_of(masters(), patience, work).await
    }

    /// Starts a client of the controller and returns the result of its work.
    async fn configure<T, F>(
        &self,
        work: impl FnOnce(shardmaster::MasterClerk) -> F + Send + 'static,
    ) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.master.client_with_defaults(work).await
    }

    fn crash(&self, lab: &SimHandle, nodes: &[NodeId]) {
        nodes.iter().for_each(|&node| lab.execute(SimCommand::Crash { node, power: true }));
    }

    fn boot(&self, lab: &SimHandle, nodes: &[NodeId]) {
        nodes.iter().for_each(|&node| lab.execute(SimCommand::Boot { node }));
    }
}

fn group(number: u64) -> (GroupId, Vec<NodeId>) {
    (GroupId(number), servers_of(number))
}

async fn join(mut clerk: shardmaster::MasterClerk, number: u64) {
    assert!(matches!(clerk.join([group(number)]).await, Ok(MasterReply::Configured(_))));
}

async fn leave(mut clerk: shardmaster::MasterClerk, number: u64) {
    assert!(matches!(clerk.leave([GroupId(number)]).await, Ok(MasterReply::Configured(_))));
}

/// Writes 30 keys, with at least one in each shard. The value is the number of the round.
async fn write_all(mut clerk: Clerk, round: u64) {
    for key in 0..30 {
        let version = KvReply::Written { version: round };
        assert_eq!(clerk.put(format!("k{key:02}"), format!("{round}")).await, Ok(version));
    }
}

async fn read_all(mut clerk: Clerk, round: u64) {
    let expected = |key| (format!("k{key:02}").into(), format!("{round}").into());
    let all: Vec<_> = (0..30).map(expected).collect();
    let scanned = clerk.scan("k", 1_000).await.unwrap();
    assert!(scanned.items == all && !scanned.more && scanned.positions.len() == SHARDS as usize);
    let scanned = clerk.scan("k", 7).await.unwrap();
    assert!(scanned.items == all[..7] && scanned.more);
    for (key, value) in all {
        assert_eq!(clerk.get(key).await, Ok(Some(value)));
    }
}

#[test]
fn every_operation_works_while_groups_join_and_leave() {
    run(1, NetConditions::default(), |lab| async move {
        let store = ShardedStore::start(&lab, 1 << 20, None);
        store.configure(|clerk| join(clerk, 1)).await;
        let clerk = store.client(RetryPolicy::default(), |mut clerk| async move {
            assert_eq!(clerk.append("a", "1").await, Ok(KvReply::Written { version: 1 }));
            let failed = KvReply::CasFailed { value: Some("1".into()), version: 1 };
            assert_eq!(clerk.cas("a", Expect::Version(0), "x").await, Ok(failed));
            assert_eq!(clerk.delete("b").await, Ok(KvReply::Deleted { existed: false }));
            let (place, value, version) = clerk.read("a").await.unwrap();
            assert_eq!((place.group, value, version), (GroupId(1), Some("1".into()), 1));
            clerk
        });
        let mut clerk = clerk.await;
        store.client(RetryPolicy::default(), |clerk| write_all(clerk, 1)).await;
        for (round, number) in [(2, 2), (3, 3)] {
            store.configure(move |clerk| join(clerk, number)).await;
            store.client(RetryPolicy::default(), move |clerk| read_all(clerk, round - 1)).await;
            store.client(RetryPolicy::default(), move |clerk| write_all(clerk, round)).await;
        }
        // First no group owns any shard, then group 2 owns all shards.
        for number in 1..=3 {
            store.configure(move |clerk| leave(clerk, number)).await;
        }
        let impatient = RetryPolicy { deadline: ms(500), ..RetryPolicy::default() };
        assert_eq!(
            store.client(impatient, |mut clerk| async move { clerk.get("a").await }).await,
            Err(Failure::Unavailable)
        );
        store.configure(|clerk| join(clerk, 2)).await;
        store.client(RetryPolicy::default(), |clerk| read_all(clerk, 3)).await;
        store
            .client(RetryPolicy::default(), |_| async move {
                assert_eq!(clerk.append("a", "2").await, Ok(KvReply::Written { version: 2 }));
            })
            .await;
    });
}

/// The deadline is so short that the first read spends all its time waiting for the crashed group.
#[test]
fn a_client_with_a_short_deadline_finds_the_new_owner_after_the_old_owner_crashes() {
    run(3, NetConditions::default(), |lab| async move {
        let store = ShardedStore::start(&lab, 1 << 20, None);
        store.configure(|clerk| join(clerk, 1)).await;
        let impatient = RetryPolicy { deadline: ms(1_000), ..RetryPolicy::default() };
        let mut clerk = store
            .client(impatient, |mut clerk| async move {
                while clerk.put("a", "1").await.is_err() {}
                clerk
            })
            .await;
        store.configure(|clerk| join(clerk, 2)).await;
        store.configure(|clerk| leave(clerk, 1)).await;
        // The old owner serves the key until it has adopted the configuration.
        let await_move = |mut clerk: Clerk| async move {
            while clerk.read("a").await.unwrap().0.group != GroupId(2) {}
        };
        store.client(RetryPolicy::default(), await_move).await;
        store.crash(&lab, &servers_of(1));
        let reads = store
            .client(impatient, |_| async move { [clerk.get("a").await, clerk.get("a").await] })
            .await;
        assert_eq!(reads, [Err(Failure::Unknown), Ok(Some("1".into()))]);
    });
}

/// Crashes group 1, and then asks the controller to remove the group. The new owners cannot fetch
/// the shards of group 1 while it is down. For each of 30 keys, returns whether group 1 owned the
/// key, and whether a read of the key succeeds.
fn reads_while_a_source_is_down(bug: Option<Bug>) -> Vec<(bool, bool)> {
    run(2, NetConditions::default(), move |lab| async move {
        let store = ShardedStore::start(&lab, 1 << 20, bug);
        store
            .configure(|mut clerk| async move {
                let all = [group(1), group(2), group(3)];
                assert!(matches!(clerk.join(all).await, Ok(MasterReply::Configured(_))));
            })
            .await;
        store.client(RetryPolicy::default(), |clerk| write_all(clerk, 1)).await;
        let before =
            store.configure(|mut clerk| async move { clerk.query(None).await.unwrap() }).await;
        store.crash(&lab, &servers_of(1));
        // Group 1 leaves and cannot transfer its shards. Group 3 transfers a shard to group 2.
        store.configure(|clerk| leave(clerk, 1)).await;
        let third = ShardId(
            before.shards.iter().position(|owner| *owner == Some(GroupId(3))).unwrap() as u32,
        );
        store
            .configure(move |mut clerk| async move { clerk.move_shard(third, GroupId(2)).await })
            .await
            .unwrap();
        let impatient = RetryPolicy { deadline: ms(1_500), ..RetryPolicy::default() };
        let served = store.client(impatient, move |mut clerk| async move {
            let mut served = Vec::new();
            for key in 0..30 {
                let key = format!("k{key:02}");
                let owner = before.owner(shardmaster::shard_of(key.as_bytes(), SHARDS));
                served.push((owner == Some(GroupId(1)), clerk.get(key).await.is_ok()));
            }
            served
        });
        let served = served.await;
        store.boot(&lab, &servers_of(1));
        store.client(RetryPolicy::default(), |clerk| read_all(clerk, 1)).await;
        served
    })
}

#[test]
fn a_crashed_previous_owner_blocks_only_its_own_shards() {
    let served = reads_while_a_source_is_down(None);
    assert!(
        served.iter().any(|(is_source_down, _)| *is_source_down)
            && served.iter().any(|(is_source_down, _)| !is_source_down)
    );
    assert!(
        served.iter().all(|(is_source_down, is_served)| is_source_down != is_served),
        "{served:?}"
    );
    if cfg!(feature = "zoo") {
        let stopped = reads_while_a_source_is_down(Some(Bug::StopTheWorld));
        assert!(
            stopped.iter().any(|(is_source_down, is_served)| !is_source_down && !is_served),
            "{stopped:?}"
        );
    }
}

/// Appends unique suffixes. Returns the acknowledged suffixes and those with an unknown outcome.
async fn append_suffixes(mut clerk: Clerk, client: u64, count: u64) -> (Vec<String>, Vec<String>) {
    let (mut acknowledged, mut unknown) = (Vec::new(), Vec::new());
    for number in 0..count {
        let suffix = format!("<{client}.{number}>");
        match clerk.append(format!("t{}", (client + number) % 12), suffix.clone()).await {
            Ok(_) => acknowledged.push(suffix),
            Err(Failure::Unknown) => unknown.push(suffix),
            Err(_) => {}
        }
    }
    (acknowledged, unknown)
}

/// Lets groups join and leave at random, and moves shards.
async fn reconfigure(mut clerk: shardmaster::MasterClerk, lab: SimHandle, seed: u64, count: u32) {
    let mut rng = Rng::new(seed, "reconfigure");
    let mut members: Vec<u64> = (1..=u64::from(GROUPS)).collect();
    for _ in 0..count {
        let number = rng.in_range(1..=GROUPS.into());
        let _ = match (rng.below(3), members.contains(&number)) {
            (0, true) => {
                members.retain(|other| *other != number);
                clerk.leave([GroupId(number)]).await
            }
            (0 | 1, false) => {
                members.push(number);
                clerk.join([group(number)]).await
            }
            _ => clerk.move_shard(ShardId(rng.below(SHARDS.into()) as u32), GroupId(number)).await,
        };
        lab.sleep(ms(rng.in_range(20..=300))).await;
    }
    let missing = (1..=GROUPS.into())
        .filter(|number| !members.contains(number))
        .map(group)
        .collect::<Vec<_>>();
    if !missing.is_empty() {
        clerk.join(missing).await.unwrap();
    }
}

/// Repeatedly cuts the power of a leader or of a whole group, and restarts these servers.
async fn outages(store: Arc<ShardedStore>, lab: SimHandle, seed: u64, count: u32) {
    let mut rng = Rng::new(seed, "outages");
    for _ in 0..count {
        lab.sleep(ms(rng.in_range(100..=500))).await;
        let which = rng.in_range(1..=GROUPS.into());
        let nodes = match store.groups[which as usize - 1].leader() {
            Some(leader) if rng.chance(500_000) => vec![leader],
            _ => servers_of(which),
        };
        store.crash(&lab, &nodes);
        lab.sleep(ms(rng.in_range(10..=200))).await;
        store.boot(&lab, &nodes);
    }
}

/// Clients append while groups join, leave and lose power. Returns the number of acknowledged
/// appends, or the first violation.
fn appends_under_faults(seed: u64, bug: Option<Bug>) -> Result<usize, String> {
    run(seed, lossy_replies(), move |lab| async move {
        let store = ShardedStore::start(&lab, 300, bug);
        let all = [group(1), group(2), group(3)];
        store.configure(|mut clerk| async move { clerk.join(all).await.unwrap() }).await;
        let patience =
            RetryPolicy { attempt_timeout: ms(80), deadline: ms(8_000), ..RetryPolicy::default() };
        let ended = Arc::new(Mutex::new(0));
        lab.spawn(outages(store.clone(), lab.clone(), seed, 10));
        let (store_to_configure, reconfigured, sim) = (store.clone(), ended.clone(), lab.clone());
        lab.spawn(async move {
            let lab = sim.clone();
            store_to_configure.configure(move |clerk| reconfigure(clerk, lab, seed, 25)).await;
            *reconfigured.lock().unwrap() += 1;
        });
        let clients = (0..4)
            .map(|client| store.client(patience, move |clerk| append_suffixes(clerk, client, 25)));
        let outcomes = futures::future::join_all(clients).await;
        while *ended.lock().unwrap() == 0 {
            lab.sleep(ms(50)).await;
        }
        lab.sleep(ms(2_000)).await;
        wait_until_idle(&store, &lab).await?;
        check_suffixes(&store, outcomes, patience).await
    })
}

/// Checks that each acknowledged suffix is present once, and each suffix with an unknown outcome at
/// most once. Returns the number of acknowledged suffixes, or the first violation.
async fn check_suffixes(
    store: &ShardedStore,
    outcomes: Vec<(Vec<String>, Vec<String>)>,
    patience: RetryPolicy,
) -> Result<usize, String> {
    let (mut acknowledged, mut unknown) = (Vec::new(), Vec::new());
    for (sure, unsure) in outcomes {
        acknowledged.extend(sure);
        unknown.extend(unsure);
    }
    // The scan gets a longer deadline: it needs a reply for each shard, and the network may lose a
    // third of all replies.
    let patience = RetryPolicy { deadline: ms(20_000), ..patience };
    let all = store.client(patience, |mut clerk| async move { clerk.scan("t", 1_000).await });
    let scanned = all.await.map_err(|failure| format!("the scan failed: {failure}"))?;
    let values: Vec<u8> = scanned.items.iter().flat_map(|(_, value)| value.to_vec()).collect();
    let values = String::from_utf8(values).unwrap();
    let count = |suffix: &String| values.matches(suffix.as_str()).count();
    match (
        acknowledged.iter().find(|suffix| count(suffix) != 1),
        unknown.iter().find(|suffix| count(suffix) > 1),
    ) {
        (Some(suffix), _) => {
            Err(format!("{suffix} was acknowledged and is present {} times", count(suffix)))
        }
        (_, Some(suffix)) => Err(format!("{suffix} is present {} times", count(suffix))),
        _ => Ok(acknowledged.len()),
    }
}

/// Delays the replies of a group's followers. The group then takes longer to commit a configuration
/// that takes a shard away. Until the commit, the leader still appends commands for this shard to
/// its log.
fn appends_with_slow_followers(bug: Option<Bug>) -> Result<usize, String> {
    run(4, NetConditions::default(), move |lab| async move {
        let store = ShardedStore::start(&lab, 1 << 20, bug);
        store.configure(|clerk| join(clerk, 1)).await;
        store.client(RetryPolicy::default(), |clerk| write_all(clerk, 1)).await;
        let leader = store.groups[0].leader().expect("a leader has just replied");
        let [delay, _] = delay_replies_and_drop_appends(leader, SimDuration::millis(150));
        lab.execute(SimCommand::AddRule(delay));
        let patience = RetryPolicy { attempt_timeout: ms(1_000), ..RetryPolicy::default() };
        let clients: Vec<_> = (0..8)
            .map(|client| store.client(patience, move |clerk| append_suffixes(clerk, client, 12)))
            .collect();
        let (store_to_configure, sim) = (store.clone(), lab.clone());
        lab.spawn(async move {
            for number in [2, 3] {
                sim.sleep(ms(400)).await;
                store_to_configure.configure(move |clerk| join(clerk, number)).await;
            }
        });
        let outcomes = futures::future::join_all(clients).await;
        check_suffixes(&store, outcomes, patience).await
    })
}

#[test]
fn the_new_owner_executes_a_command_that_the_old_owner_logged_after_giving_up_the_shard() {
    assert_eq!(appends_with_slow_followers(None), Ok(96));
    if cfg!(feature = "zoo") {
        let lost = appends_with_slow_followers(Some(Bug::ServeAfterHandoff)).unwrap_err();
        assert!(lost.contains("was acknowledged and is present 0 times"), "{lost}");
    }
}

/// Waits until all groups have the latest configuration and no pending work. Then all servers of a
/// group must have the same state, and some server must have restored a snapshot.
async fn wait_until_idle(store: &ShardedStore, lab: &SimHandle) -> Result<(), String> {
    let last = store.configure(|mut clerk| async move { clerk.query(None).await.unwrap() }).await;
    for number in 1..=u64::from(GROUPS) {
        let patience = RetryPolicy { deadline: ms(3_000), ..RetryPolicy::default() };
        let config = last.clone();
        let sim = lab.clone();
        let waiting = store.client(patience, move |mut clerk| async move {
            let owned = |shard: &ShardId| config.owner(*shard) == Some(GroupId(number));
            let mut status = None;
            for _ in 0..60 {
                status = clerk.status(servers_of(number)).await.ok();
                let is_idle = |status: &shardkv::GroupStatus| {
                    status.config == config.num
                        && status.is_idle()
                        && status.owned
                            == (0..SHARDS).map(ShardId).filter(owned).collect::<Vec<_>>()
                };
                if status.as_ref().is_some_and(is_idle) {
                    return Ok(());
                }
                sim.sleep(ms(250)).await;
            }
            Err(format!("group {number} did not become idle: {status:?}"))
        });
        waiting.await?;
    }
    lab.sleep(ms(1_000)).await;
    for group in &store.groups {
        let states =
            group.seen(|seen| seen.iter().map(|one| (one.index, one.digest)).collect::<Vec<_>>());
        if states.iter().any(|state| *state != states[0]) {
            return Err(format!("servers of a group differ: {states:?}"));
        }
    }
    let restored =
        |group: &Cluster<GroupService>| group.seen(|seen| seen.iter().any(|one| one.restores > 0));
    if !store.groups.iter().any(restored) {
        return Err("no server restored a snapshot".into());
    }
    Ok(())
}

#[test]
fn every_append_is_executed_once_while_shards_move_and_servers_crash() {
    for seed in 0..8 {
        match appends_under_faults(seed, None) {
            Ok(acknowledged) => assert!(acknowledged > 80, "seed {seed}: {acknowledged} of 100"),
            Err(why) => panic!("seed {seed}: {why}"),
        }
    }
}

#[test]
#[cfg(feature = "zoo")]
fn appends_reveal_planted_bugs_while_shards_move_and_servers_crash() {
    let detected = |bug| (0..6).find_map(|seed| appends_under_faults(seed, Some(bug)).err());
    for bug in [
        Bug::ServeBeforeData,
        Bug::WriteRevivesDeletedShard,
        Bug::DedupNotMigrated,
        Bug::PullFromUnreadySource,
        Bug::SkipConfigs,
        Bug::ConfigNotInLog,
        Bug::MutualPullDeadlock,
        Bug::MigrationTaskLost,
        Bug::StaleDelete,
        Bug::ShardNeverGced,
    ] {
        assert!(detected(bug).is_some(), "{bug:?}");
    }
}
