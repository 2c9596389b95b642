//! The shard controller and its clerks in a simulated cluster, without plans or an oracle. Each
//! test shows one property.

use crate::world::controller::Master;
use crate::world::{lossy_replies, run};
use labrpc::NodeId;
use labrpc::sim::{NetConditions, SimCommand, SimDuration};
use shardlab::shardmaster::{
    Bug, ConfigNum, Failure, GroupId, MAX_GROUPS_AT_ONCE, MasterClerk, MasterReply, Reads, Refusal,
    RetryPolicy, ShardConfig, ShardId,
};
use std::sync::{Arc, Mutex};
use std::time::Duration;

type MasterCluster = crate::world::Cluster<Master<10>>;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn configured(num: u64) -> Result<MasterReply, Failure> {
    Ok(MasterReply::Configured(ConfigNum(num)))
}

fn group(number: u64) -> (GroupId, Vec<NodeId>) {
    (GroupId(number), (0..3).map(|server| NodeId(number as u32 * 10 + server)).collect())
}

fn count(config: &ShardConfig, group: u64) -> usize {
    config.shards.iter().filter(|owner| **owner == Some(GroupId(group))).count()
}

async fn every_operation(mut clerk: MasterClerk) {
    assert_eq!(clerk.query(None).await, Ok(ShardConfig::first(10)));
    assert_eq!(clerk.join([group(1), group(2)]).await, configured(1));
    assert_eq!(clerk.join([group(3)]).await, configured(2));
    let balanced = clerk.query(None).await.unwrap();
    assert_eq!([1, 2, 3].map(|group| count(&balanced, group)), [4, 3, 3]);
    let refused = MasterReply::Refused(Refusal::AlreadyJoined(GroupId(3)));
    assert_eq!(clerk.join([group(3), group(4)]).await, Ok(refused));
    let shard = ShardId(0);
    assert_eq!(balanced.owner(shard), Some(GroupId(1)));
    assert_eq!(clerk.move_shard(shard, GroupId(3)).await, configured(3));
    assert_eq!(clerk.query(None).await.unwrap().owner(shard), Some(GroupId(3)));
    assert_eq!(clerk.leave([GroupId(1), GroupId(3)]).await, configured(4));
    let (index, last) = clerk.read(Some(ConfigNum(99))).await.unwrap();
    assert!(index.0 >= 5 && count(&last, 2) == 10 && last.groups == [group(2)].into());
    assert_eq!(clerk.query(Some(ConfigNum(2))).await, Ok(balanced));
    let many = clerk.leave((1..).map(GroupId).take(MAX_GROUPS_AT_ONCE + 1)).await;
    assert!(matches!(many, Err(Failure::TooLarge(_))));
}

#[test]
fn every_operation_works_with_each_way_to_serve_reads() {
    for reads in [Reads::ReadIndex, Reads::ThroughLog] {
        run(1, NetConditions::default(), move |lab| async move {
            let mut cluster = MasterCluster::of(&lab, 3);
            cluster.service.reads = reads;
            cluster.start();
            cluster.client_with_defaults(every_operation).await;
        });
    }
}

#[test]
fn each_configuration_is_created_once_and_survives_crashes_of_all_servers() {
    for seed in 0..15 {
        run(seed, lossy_replies(), move |lab| async move {
            let mut cluster = MasterCluster::of(&lab, 3);
            cluster.service.snapshot_after = Some(300);
            cluster.start();
            let patience = RetryPolicy { attempt_timeout: ms(60), ..RetryPolicy::default() };
            let mut clerk = cluster
                .client(patience, |mut clerk| async move {
                    assert_eq!(clerk.join([group(1)]).await, configured(1));
                    clerk
                })
                .await;
            let mut num = 1;
            for round in 2..5 {
                let leader = cluster.leader().expect("a leader has just replied");
                lab.execute(SimCommand::Crash { node: leader, power: true });
                clerk = cluster
                    .client_with_defaults(move |_| async move {
                        assert_eq!(clerk.join([group(round)]).await, configured(num + 1));
                        for step in 2..8 {
                            let shard = ShardId((round + step) as u32 % 10);
                            assert_eq!(
                                clerk.move_shard(shard, GroupId(1)).await,
                                configured(num + step)
                            );
                        }
                        assert_eq!(clerk.leave([GroupId(round)]).await, configured(num + 8));
                        clerk
                    })
                    .await;
                num += 8;
                lab.sleep(ms(1_500)).await;
                lab.execute(SimCommand::Boot { node: leader });
            }
            let before = all_of(&cluster, num).await;
            for node in (1..=3).map(NodeId) {
                lab.execute(SimCommand::Crash { node, power: true });
            }
            for node in (1..=3).map(NodeId) {
                lab.execute(SimCommand::Boot { node });
            }
            lab.sleep(ms(2_000)).await;
            let states = cluster
                .seen(|seen| seen.iter().map(|one| (one.index, one.digest)).collect::<Vec<_>>());
            assert!(states.iter().all(|state| *state == states[0]), "{states:?}");
            assert!(
                cluster.seen(|seen| seen.iter().all(|one| one.snapshots > 0 && one.restores > 0))
            );
            assert_eq!(all_of(&cluster, num).await, before);
        });
    }
}

/// Returns all configurations up to number `last`, which must be the latest.
async fn all_of(cluster: &MasterCluster, last: u64) -> Vec<ShardConfig> {
    let all = cluster.client_with_defaults(move |mut clerk| async move {
        let mut all = Vec::new();
        for num in (0..=last).map(ConfigNum) {
            all.push(clerk.query(Some(num)).await.unwrap());
        }
        assert_eq!(
            clerk.query(None).await.as_ref(),
            Ok(all.last().expect("configuration 0 always exists"))
        );
        all
    });
    let all = all.await;
    assert!(all.iter().map(|config| config.num.0).eq(0..=last));
    all
}

#[test]
fn servers_that_rebalance_in_hash_order_diverge() {
    let states = |bug| {
        run(3, NetConditions::default(), move |lab| async move {
            let mut cluster = MasterCluster::of(&lab, 3);
            cluster.bug = bug;
            cluster.start();
            let groups = (1..=7).map(group);
            cluster
                .client_with_defaults(|mut clerk| async move { clerk.join(groups).await.unwrap() })
                .await;
            lab.sleep(ms(1_000)).await;
            cluster.seen(|seen| seen.iter().map(|one| (one.index, one.digest)).collect::<Vec<_>>())
        })
    };
    let all_same = |states: Vec<_>| states.iter().all(|state| *state == states[0]);
    assert!(all_same(states(None)));
    let planted = cfg!(feature = "zoo").then_some(Bug::RebalanceNondeterministic);
    assert!(planted.is_none() || !all_same(states(planted)));
}

#[test]
fn a_deposed_leader_does_not_return_a_stale_configuration_as_the_latest() {
    let confirmed = queries_to_an_isolated_leader(None);
    assert!(
        confirmed.created > 3 && confirmed.answers == 0,
        "{} created, {} answers",
        confirmed.created,
        confirmed.answers
    );
    if cfg!(feature = "zoo") {
        let unconfirmed = queries_to_an_isolated_leader(Some(Bug::QueryLatestStale));
        assert!(unconfirmed.stale > 0, "{} stale of {}", unconfirmed.stale, unconfirmed.answers);
    }
}

struct IsolatedQueries {
    /// The number of the latest configuration that the other servers created.
    created: u64,
    /// Replies from the old leader after it was isolated, and how many replies lack a
    /// configuration that existed before the query.
    answers: u32,
    stale: u32,
}

/// Isolates a leader from the other servers, but not from its clients. One client queries this
/// leader for the latest configuration while another creates new ones through the new leader.
/// Replies from the followers reach the old leader 280 ms late, so it steps down late.
fn queries_to_an_isolated_leader(bug: Option<Bug>) -> IsolatedQueries {
    run(6, NetConditions::default(), move |lab| async move {
        let mut cluster = MasterCluster::of(&lab, 3);
        cluster.bug = bug;
        cluster.start();
        let patience =
            RetryPolicy { deadline: ms(400), attempt_timeout: ms(20), backoff: ms(5), bug: None };
        cluster
            .client_with_defaults(|mut clerk| async move { clerk.join([group(1)]).await })
            .await
            .unwrap();
        lab.sleep(ms(500)).await;
        let leader = cluster.leader().unwrap();
        let others: Vec<NodeId> = (1..=3).map(NodeId).filter(|&node| node != leader).collect();
        for rule in crate::world::delay_replies_and_drop_appends(leader, SimDuration::millis(280)) {
            lab.execute(SimCommand::AddRule(rule));
        }
        lab.sleep(ms(700)).await;
        for &other in &others {
            lab.execute(SimCommand::Cut { from: leader.into(), to: other.into() });
        }
        let last = Arc::new(Mutex::new(1));
        let writer_progress = last.clone();
        let writer = cluster.client_of(others, patience, move |mut clerk| async move {
            for number in 0..60 {
                if let Ok(MasterReply::Configured(num)) =
                    clerk.move_shard(ShardId(number % 10), GroupId(1)).await
                {
                    *writer_progress.lock().unwrap() = num.0;
                }
            }
        });
        let seen = last.clone();
        let reader = cluster.client_of(vec![leader], patience, move |mut clerk| async move {
            let (mut answers, mut stale) = (0, 0);
            loop {
                let floor = *seen.lock().unwrap();
                let Ok(config) = clerk.query(None).await else { return (answers, stale) };
                answers += 1;
                stale += u32::from(config.num.0 < floor);
            }
        });
        let (answers, stale) = reader.await;
        writer.await;
        IsolatedQueries { created: *last.lock().unwrap(), answers, stale }
    })
}
