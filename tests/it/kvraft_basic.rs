//! The key/value service and its clerks in a simulated cluster, without plans or an oracle. Each
//! test shows one property.

use crate::world::{Parts, Service, lossy_replies, run};
use labrpc::sim::{NetConditions, NodeSet, SimCommand, SimDuration};
use labrpc::{Env, Index, NodeId};
use shardlab::kvraft::{
    self, Bug, Clerk, Consistency, Expect, Failure, KvAnswer, KvConfig, KvQuery, KvReply, MAX_KEY,
    MAX_VALUE, Reads, ReplicaAnswer, RetryPolicy,
};
use shardlab::raft::{self, Node};
use shardlab::rsm::Observer;
use std::sync::{Arc, Mutex};
use std::time::Duration;

type KvCluster = crate::world::Cluster<KvService>;

pub struct KvService;

impl Service for KvService {
    type Clerk = Clerk;
    type Bug = Bug;

    async fn boot(
        env: Env,
        Parts { raft, options, service, bug }: Parts<Bug>,
        observer: Observer,
    ) -> Node {
        let mut config = KvConfig { raft, options, service };
        config.plant(bug);
        kvraft::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> Clerk {
        Clerk::new(env, servers, patience)
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn written(version: u64) -> Result<KvReply, Failure> {
    Ok(KvReply::Written { version })
}

async fn every_operation(mut clerk: Clerk) {
    assert_eq!(clerk.get("a").await, Ok(None));
    assert_eq!(clerk.put("a", "1").await, written(1));
    assert_eq!(clerk.append("a", "2").await, written(2));
    assert_eq!(clerk.get("a").await, Ok(Some("12".into())));
    assert_eq!(clerk.cas("a", Expect::Version(2), "x").await, written(3));
    let failed = KvReply::CasFailed { value: Some("x".into()), version: 3 };
    assert_eq!(clerk.cas("a", Expect::Value(Some("12".into())), "y").await, Ok(failed));
    let absent = KvReply::CasFailed { value: None, version: 0 };
    assert_eq!(clerk.cas("b", Expect::Present, "new").await, Ok(absent));
    assert_eq!(clerk.cas("b", Expect::Value(None), "old").await, written(1));
    assert_eq!(clerk.cas("b", Expect::Present, "new").await, written(2));
    assert_eq!(clerk.put("c", "other").await, written(1));
    assert_eq!(clerk.delete("c").await, Ok(KvReply::Deleted { existed: true }));
    assert_eq!(clerk.delete("c").await, Ok(KvReply::Deleted { existed: false }));
    assert_eq!(
        clerk.put("c", "again").await,
        written(1),
        "a deleted key starts again at version 1"
    );
    let scanned = clerk.scan("", 2).await.unwrap();
    assert_eq!(scanned.items, [("a".into(), "x".into()), ("b".into(), "new".into())]);
    assert!(scanned.more && scanned.index >= Index(9));
    assert!(!clerk.scan("c", 2).await.unwrap().more);
}

#[test]
fn every_operation_works_with_each_way_to_serve_reads() {
    for reads in [Reads::ReadIndex, Reads::ThroughLog] {
        run(1, NetConditions::default(), move |lab| async move {
            let mut cluster = KvCluster::of(&lab, 3);
            cluster.service.reads = reads;
            cluster.start();
            cluster.client(RetryPolicy::default(), every_operation).await;
        });
    }
}

/// Reads the key `a`, whose value is `1`, at any server that the clerk knows.
async fn read_anywhere(
    clerk: &mut Clerk,
    consistency: Consistency,
) -> Result<ReplicaAnswer<KvAnswer>, Failure> {
    let answer = clerk.query_replica(KvQuery::Get { key: "a".into() }, consistency).await?;
    assert_eq!(answer.answer, KvAnswer::Value { value: Some("1".into()), version: 1 });
    Ok(answer)
}

#[test]
fn every_server_answers_reads_and_an_isolated_one_only_stale_reads() {
    run(8, NetConditions::default(), |lab| async move {
        let cluster = KvCluster::of(&lab, 3);
        cluster.start();
        cluster
            .client_with_defaults(|mut clerk| async move { clerk.put("a", "1").await.map(drop) })
            .await
            .unwrap();
        let policy = RetryPolicy { deadline: ms(700), ..RetryPolicy::default() };
        for node in cluster.ids() {
            let reads = cluster.client_of(vec![node], policy, |mut clerk| async move {
                let current = read_anywhere(&mut clerk, Consistency::Linearizable).await.unwrap();
                (current.staleness, read_anywhere(&mut clerk, Consistency::Stale).await.unwrap())
            });
            let (current, stale) = reads.await;
            let stale = stale.staleness.expect("the server answers from its state");
            assert_eq!((current, stale.server), (None, node));
            assert!(stale.age < ms(300), "the state of {node} is {:?} old", stale.age);
        }
        let node = cluster.leader().expect("a leader has just replied");
        let others: NodeSet = cluster.ids().into_iter().filter(|other| *other != node).collect();
        lab.execute(SimCommand::Cut { from: node.into(), to: others });
        lab.execute(SimCommand::Cut { from: others, to: node.into() });
        lab.sleep(ms(2_000)).await;
        let reads = cluster.client_of(vec![node], policy, |mut clerk| async move {
            let current = read_anywhere(&mut clerk, Consistency::Linearizable).await;
            (current, read_anywhere(&mut clerk, Consistency::Stale).await.unwrap())
        });
        let (current, stale) = reads.await;
        assert!(current.is_err(), "{current:?}");
        let stale = stale.staleness.expect("the server answers from its state");
        assert!(stale.age > ms(2_000), "the state of {node} is only {:?} old", stale.age);
    });
}

#[test]
fn acknowledged_writes_survive_a_crash_of_the_leader() {
    for seed in 0..20 {
        run(seed, NetConditions::default(), move |lab| async move {
            let cluster = KvCluster::of(&lab, 3);
            cluster.start();
            let mut pending = cluster.client(RetryPolicy::default(), |mut clerk| async move {
                assert_eq!(clerk.put("a", "1").await, written(1));
                clerk
            });
            for round in 0..3u64 {
                let mut clerk = pending.await;
                let leader = cluster.leader().expect("a leader has just replied");
                lab.execute(SimCommand::Crash { node: leader, power: true });
                pending = cluster.client_with_defaults(move |_| async move {
                    assert_eq!(
                        clerk.append("a", "+").await,
                        written(round + 2),
                        "the append is executed once"
                    );
                    assert_eq!(clerk.get("a").await.unwrap().unwrap().len() as u64, round + 2);
                    clerk
                });
                lab.sleep(ms(1_500)).await;
                lab.execute(SimCommand::Boot { node: leader });
            }
            pending.await;
        });
    }
}

#[test]
fn restarted_servers_recover_from_snapshots_and_reach_the_same_state() {
    for seed in 0..10 {
        run(seed, lossy_replies(), move |lab| async move {
            let mut cluster = KvCluster::of(&lab, 3);
            cluster.service.snapshot_after = Some(500);
            cluster.start();
            cluster
                .client(RetryPolicy::default(), |mut clerk| async move {
                    for number in 0..60u32 {
                        clerk.put(format!("k{}", number % 7), format!("{number}")).await.unwrap();
                    }
                })
                .await;
            for node in 1..=3 {
                lab.execute(SimCommand::Crash { node: NodeId(node), power: true });
            }
            for node in 1..=3 {
                lab.execute(SimCommand::Boot { node: NodeId(node) });
            }
            lab.sleep(ms(2_000)).await;
            assert!(cluster.seen(|seen| {
                seen.iter().all(|server| server.snapshots > 0 && server.restores > 0)
            }));
            let states = cluster
                .seen(|seen| seen.iter().map(|one| (one.index, one.digest)).collect::<Vec<_>>());
            assert!(states.iter().all(|state| *state == states[0]), "{states:?}");
            cluster
                .client_with_defaults(|mut clerk| async move {
                    assert_eq!(clerk.get("k3").await, Ok(Some("59".into())));
                })
                .await;
        });
    }
}

#[test]
fn servers_count_what_they_commit_and_refuse_and_how_often_they_learn_of_a_leader() {
    run(5, NetConditions::default(), |lab| async move {
        let cluster = KvCluster::of(&lab, 3);
        cluster.start();
        cluster
            .client_with_defaults(|mut clerk| async move {
                for number in 0..20 {
                    clerk.put("a", format!("{number}")).await.unwrap();
                }
            })
            .await;
        lab.sleep(ms(500)).await;
        let count = || -> Vec<raft::Totals> {
            cluster.ids().into_iter().map(|id| cluster.node(id).totals()).collect()
        };
        let before = count();
        let applied = cluster.seen(|seen| seen.iter().map(|one| one.index.0).collect::<Vec<_>>());
        for (totals, applied) in before.iter().zip(applied) {
            assert!(applied > 20 && totals.leader_changes > 0, "{totals:?}");
            assert_eq!((totals.committed, totals.applied, totals.refused), (applied, applied, 0));
        }
        let leader = cluster.leader().expect("a leader has just replied");
        let refused = cluster.node(leader).start(vec![0; raft::MAX_COMMAND + 1].into()).await;
        assert!(matches!(refused, Err(raft::ProposeError::TooLarge(_))), "{refused:?}");
        assert_eq!(cluster.node(leader).totals().refused, 1);
        lab.execute(SimCommand::Crash { node: leader, power: false });
        lab.sleep(ms(2_000)).await;
        for ((id, before), after) in cluster.ids().into_iter().zip(before).zip(count()) {
            assert_eq!(after.leader_changes > before.leader_changes, id != leader, "{id}");
        }
    });
}

#[test]
fn a_command_is_executed_once_when_its_reply_is_lost() {
    for seed in 0..20 {
        let appended = appends_under_loss(seed, None);
        assert_eq!(appended, (0..40).map(|number| format!("<{number}>")).collect::<String>());
    }
}

#[test]
#[cfg(feature = "zoo")]
fn retry_bugs_are_visible_when_replies_are_lost() {
    for bug in [Bug::NoDedup, Bug::RetryNewSeq] {
        let whole = (0..40).map(|number| format!("<{number}>")).collect::<String>();
        assert!((0..5).any(|seed| appends_under_loss(seed, Some(bug)) != whole), "{bug:?}");
    }
}

fn appends_under_loss(seed: u64, bug: Option<Bug>) -> String {
    run(seed, lossy_replies(), move |lab| async move {
        let mut cluster = KvCluster::of(&lab, 3);
        cluster.bug = bug;
        cluster.start();
        let patience = RetryPolicy { attempt_timeout: ms(30), bug, ..RetryPolicy::default() };
        cluster
            .client(patience, |mut clerk| async move {
                for number in 0..40 {
                    clerk.append("log", format!("<{number}>")).await.unwrap();
                }
                String::from_utf8(clerk.get("log").await.unwrap().unwrap().to_vec()).unwrap()
            })
            .await
    })
}

#[test]
fn a_command_that_is_too_large_is_refused_and_changes_nothing() {
    run(3, NetConditions::default(), |lab| async move {
        let cluster = KvCluster::of(&lab, 3);
        cluster.start();
        cluster
            .client(RetryPolicy::default(), |mut clerk| async move {
                let refused = |outcome: Result<KvReply, Failure>| {
                    matches!(outcome, Err(Failure::TooLarge(_)))
                };
                assert!(refused(clerk.put(vec![0; MAX_KEY + 1], "").await));
                assert!(refused(clerk.put("a", vec![0; MAX_VALUE + 1]).await));
                assert_eq!(clerk.put("a", vec![1; MAX_VALUE]).await, written(1));
                assert!(refused(clerk.append("a", "!").await), "the result would be too large");
                assert_eq!(clerk.get("a").await.unwrap().unwrap().len(), MAX_VALUE);
                assert_eq!(clerk.append("a", "").await, written(2));
            })
            .await;
    });
}

#[test]
fn a_client_without_a_reachable_majority_fails_at_its_deadline() {
    run(4, NetConditions::default(), |lab| async move {
        let cluster = KvCluster::of(&lab, 3);
        cluster.start();
        let patience = RetryPolicy { deadline: ms(1_500), ..RetryPolicy::default() };
        let mut clerk = cluster
            .client(patience, |mut clerk| async move {
                clerk.put("a", "1").await.unwrap();
                clerk
            })
            .await;
        let leader = cluster.leader().expect("a leader has just replied");
        for node in (1..=3).map(NodeId).filter(|&node| node != leader) {
            lab.execute(SimCommand::Crash { node, power: false });
        }
        let began = lab.now();
        let outcome =
            cluster.client_with_defaults(move |_| async move { clerk.put("a", "2").await });
        assert_eq!(
            outcome.await,
            Err(Failure::Unknown),
            "the command is in a log and may still be committed"
        );
        assert!(lab.now().since(began) < ms(1_600));
        lab.execute(SimCommand::Crash { node: leader, power: false });
        let began = lab.now();
        let outcome = cluster.client_with_defaults(|mut clerk| async move {
            clerk.set_retry_policy(RetryPolicy { deadline: ms(700), ..RetryPolicy::default() });
            clerk.put("a", "3").await
        });
        assert_eq!(
            outcome.await,
            Err(Failure::Unavailable),
            "the client has no session, so nothing was executed"
        );
        assert!(lab.now().since(began) < ms(800), "the new deadline applies");
    });
}

/// The clock of the removed server almost stands still, so the server does not forget its leader
/// during the test.
#[test]
fn a_client_finds_the_new_leader_although_a_removed_server_names_the_old_one() {
    run(8, NetConditions::default(), |lab| async move {
        let cluster = KvCluster::of(&lab, 4);
        cluster.start();
        cluster
            .client_with_defaults(|mut clerk| async move { clerk.put("a", "1").await.map(drop) })
            .await
            .unwrap();
        let old_leader = cluster.leader().expect("a leader has just replied");
        let mut servers = cluster.ids();
        servers.retain(|&server| server != old_leader);
        let removed = servers[0];
        lab.execute(SimCommand::ClockRate { node: removed, ppm: 1_000 });
        let change = raft::MembershipChange::Remove(removed);
        cluster.node(old_leader).propose_membership_change(change).await.unwrap();
        lab.sleep(ms(200)).await;
        lab.execute(SimCommand::Crash { node: old_leader, power: false });
        // After the old leader, the clerk asks the removed server.
        servers.insert(0, old_leader);
        let began = lab.now();
        let outcome = cluster.client_of(servers, RetryPolicy::default(), |mut clerk| async move {
            clerk.put("a", "2").await
        });
        assert_eq!(outcome.await, written(2));
        assert!(lab.now().since(began) < ms(4_000));
        assert_eq!(cluster.node(removed).view().leader, Some(old_leader));
    });
}

#[test]
fn a_session_that_was_evicted_executes_nothing() {
    run(5, NetConditions::default(), |lab| async move {
        let mut cluster = KvCluster::of(&lab, 3);
        cluster.service.max_sessions = 2;
        cluster.start();
        let mut first = cluster
            .client(RetryPolicy::default(), |mut clerk| async move {
                assert_eq!(clerk.put("a", "1").await, written(1));
                clerk
            })
            .await;
        for _ in 0..2 {
            cluster
                .client_with_defaults(|mut clerk| async move { clerk.put("b", "").await.map(drop) })
                .await
                .unwrap();
        }
        cluster
            .client_with_defaults(move |_| async move {
                assert_eq!(
                    first.append("a", "2").await,
                    Err(Failure::Unknown),
                    "the session was evicted"
                );
                assert_eq!(
                    first.get("a").await,
                    Ok(Some("1".into())),
                    "the command was not executed"
                );
                assert_eq!(first.append("a", "3").await, written(2), "in a new session");
            })
            .await;
    });
}

#[test]
fn an_isolated_leader_with_a_lease_serves_reads_but_no_stale_ones() {
    let drift = raft::Drift { slowest: 1_000_000, fastest: 1_000_000 };
    let leased = reads_of_an_isolated_leader(Some(drift), None);
    assert!(leased.served_alone > 0, "the lease serves no reads");
    assert_eq!(leased.stale, 0);
    let confirmed = reads_of_an_isolated_leader(None, None);
    assert_eq!((confirmed.served_alone, confirmed.stale), (0, 0));
}

#[test]
#[cfg(feature = "zoo")]
fn a_lease_that_starts_at_the_reply_serves_stale_reads() {
    let drift = raft::Drift { slowest: 1_000_000, fastest: 1_000_000 };
    assert!(reads_of_an_isolated_leader(Some(drift), Some(Bug::LeaseFromReceipt)).stale > 0);
}

#[test]
#[cfg(feature = "zoo")]
fn a_leader_that_does_not_confirm_its_leadership_serves_stale_reads() {
    assert!(reads_of_an_isolated_leader(None, Some(Bug::LocalRead)).stale > 0);
}

#[derive(Default)]
struct IsolatedReads {
    /// Reads that the old leader served after it was isolated.
    served_alone: u32,
    /// Reads among these that miss a write which was acknowledged before the read started.
    stale: u32,
}

/// Isolates a leader from the other servers, but not from its clients. One client reads from the
/// old leader while another writes to the new one. Replies from the followers reach the old leader
/// 280 ms late.
fn reads_of_an_isolated_leader(lease: Option<raft::Drift>, bug: Option<Bug>) -> IsolatedReads {
    run(6, NetConditions::default(), move |lab| async move {
        let mut cluster = KvCluster::of(&lab, 3);
        (cluster.lease, cluster.bug) = (lease, bug);
        cluster.start();
        let patience =
            RetryPolicy { deadline: ms(400), attempt_timeout: ms(20), backoff: ms(5), bug };
        cluster
            .client_with_defaults(|mut clerk| async move { clerk.put("a", "0").await.map(drop) })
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
        let acknowledged = Arc::new(Mutex::new(0));
        let writer_progress = acknowledged.clone();
        let writer = cluster.client_of(others.clone(), patience, move |mut clerk| async move {
            for number in 1..60 {
                if clerk.put("a", number.to_string()).await.is_ok() {
                    *writer_progress.lock().unwrap() = number;
                }
            }
        });
        let reader = cluster.client_of(vec![leader], patience, move |mut clerk| async move {
            let mut reads = IsolatedReads::default();
            loop {
                let floor = *acknowledged.lock().unwrap();
                let Ok(value) = clerk.get("a").await else { return reads };
                let value: i32 = std::str::from_utf8(&value.unwrap()).unwrap().parse().unwrap();
                reads.served_alone += 1;
                reads.stale += u32::from(value < floor);
            }
        });
        let reads = reader.await;
        drop(writer);
        reads
    })
}

/// Isolates a leader from the other servers, but not from its clients. Returns the outcomes of
/// writes to the isolated leader, and the final value after another client has written through the
/// new leader.
fn writes_to_an_isolated_leader(
    bug: Option<Bug>,
) -> (Vec<Result<KvReply, Failure>>, Option<bytes::Bytes>) {
    run(7, NetConditions::default(), move |lab| async move {
        let mut cluster = KvCluster::of(&lab, 3);
        cluster.bug = bug;
        cluster.start();
        cluster
            .client_with_defaults(|mut clerk| async move { clerk.put("a", "old").await.map(drop) })
            .await
            .unwrap();
        let leader = cluster.leader().unwrap();
        let others: NodeSet = (1..=3).map(NodeId).filter(|&node| node != leader).collect();
        let patience =
            RetryPolicy { deadline: ms(6_000), attempt_timeout: ms(5_000), backoff: ms(5), bug };
        let isolated_writes: Vec<_> = (0..4)
            .map(|_| {
                let (lab, cut) = (lab.clone(), lab.now() + ms(200));
                cluster.client_of(vec![leader], patience, move |mut clerk| async move {
                    // Register the session before the partition.
                    clerk.put("b", "").await.unwrap();
                    lab.sleep_until(cut + ms(10)).await;
                    clerk.put("a", "lost").await
                })
            })
            .collect();
        lab.sleep(ms(200)).await;
        lab.execute(SimCommand::Cut { from: leader.into(), to: others });
        lab.execute(SimCommand::Cut { from: others, to: leader.into() });
        lab.sleep(ms(100)).await;
        let other_writes = cluster.client_of(
            others.iter().collect(),
            RetryPolicy::default(),
            |mut clerk| async move {
                for number in 0..6 {
                    clerk.put("a", format!("{number}")).await.unwrap();
                }
            },
        );
        other_writes.await;
        lab.execute(SimCommand::Heal { from: leader.into(), to: others });
        lab.execute(SimCommand::Heal { from: others, to: leader.into() });
        let outcomes = futures::future::join_all(isolated_writes).await;
        (
            outcomes,
            cluster
                .client_with_defaults(|mut clerk| async move { clerk.get("a").await.unwrap() })
                .await,
        )
    })
}

#[test]
fn an_isolated_leader_acknowledges_no_write_that_is_lost() {
    let (outcomes, last) = writes_to_an_isolated_leader(None);
    assert_eq!((outcomes, &last), (vec![Err(Failure::Unknown); 4], &Some("5".into())));
    for bug in
        [Bug::AckOnAppend, Bug::ReplyByIndexOnly].into_iter().filter(|_| cfg!(feature = "zoo"))
    {
        let (outcomes, value) = writes_to_an_isolated_leader(Some(bug));
        assert!(outcomes.iter().any(Result::is_ok) && value == last, "{bug:?}: {outcomes:?}");
    }
}

/// Appends unique tokens. Asserts after each append that the value contains each acknowledged token
/// once, and each token with an unknown outcome at most once. Returns the number of acknowledged
/// appends.
async fn tokens(mut clerk: Clerk, client: u32) -> usize {
    let (mut acknowledged, mut unknown) = (Vec::new(), Vec::new());
    for number in 0..40 {
        let token = format!("<{client}.{number}>");
        match clerk.append("x", token.clone()).await {
            Ok(_) => acknowledged.push(token),
            Err(Failure::Unknown) => unknown.push(token),
            Err(_) => {}
        }
        let Ok(value) = clerk.get("x").await else { continue };
        let value = String::from_utf8(value.unwrap_or_default().to_vec()).unwrap();
        let count = |token: &String| value.matches(token.as_str()).count();
        assert!(acknowledged.iter().all(|token| count(token) == 1), "{acknowledged:?} in {value}");
        assert!(unknown.iter().all(|token| count(token) <= 1), "{unknown:?} in {value}");
    }
    acknowledged.len()
}

#[test]
fn every_append_is_executed_once_despite_crashes_and_lost_messages() {
    for seed in 0..12 {
        run(seed, lossy_replies(), move |lab| async move {
            let mut cluster = KvCluster::of(&lab, 3);
            cluster.service.snapshot_after = Some(400);
            cluster.service.max_sessions = 6;
            cluster.lease = (seed % 2 == 0).then_some(raft::Drift { slowest: 1, fastest: 1 });
            if seed % 3 == 0 {
                cluster.service.reads = Reads::ThroughLog;
            }
            cluster.start();
            let patience = RetryPolicy { attempt_timeout: ms(80), ..RetryPolicy::default() };
            let clients: Vec<_> = (0..5)
                .map(|client| cluster.client(patience, move |clerk| tokens(clerk, client)))
                .collect();
            let crashes = lab.clone();
            lab.spawn(async move {
                for round in 0..12 {
                    crashes.sleep(ms(700)).await;
                    let node = NodeId((1 + (seed + round * 2) % 3) as u32);
                    crashes.execute(SimCommand::Crash { node, power: round % 2 == 0 });
                    crashes.sleep(ms(250)).await;
                    crashes.execute(SimCommand::Boot { node });
                }
            });
            let acknowledged: usize = futures::future::join_all(clients).await.into_iter().sum();
            assert!(acknowledged > 150, "{acknowledged} of 200");
        });
    }
}
