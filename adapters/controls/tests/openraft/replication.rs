//! Findings in the lifetime of a leader's replication tasks.

use crate::cluster::{TextCluster, pass_millis};
use crate::network::Treatment;
use crate::store::SlowStep;
use openraft::ServerState;

#[tokio::test(start_paused = true)]
async fn closed_replication_is_fatal_to_a_leader_with_one_slow_write() {
    let cluster = TextCluster::new(3).await;
    cluster.cut_off(&[3]);
    cluster.campaign(3).await;
    cluster.write(1, "a").await;
    pass_millis(100).await;
    // An append to node 3 is under way. This commit queues a heartbeat after that append.
    cluster.write(1, "b").await;
    cluster.compact(1).await;

    // While the core waits for the disk, the append times out and node 3 refuses the heartbeat.
    cluster.store(1).stall(&[SlowStep::Flush]);
    cluster.propose(1, "c").await;
    cluster.heal();
    pass_millis(50).await;
    cluster.store(1).stall(&[]);
    pass_millis(1).await;

    let error = cluster.metrics(1).running_state.unwrap_err().to_string();
    assert!(error.contains("replication channel closed"), "{error}");
}

/// Needs no crash, snapshot, membership change, slow disk or late message.
#[tokio::test(start_paused = true)]
async fn deposed_leader_replicates_and_an_acknowledged_write_is_lost() {
    let cluster = TextCluster::new(5).await;
    let terms = |id| {
        Vec::from_iter(cluster.store(id).disk().log.values().map(|it| it.log_id.leader_id.term))
    };
    cluster.cut_off(&[1, 2]);
    cluster.propose(1, "x").await;
    cluster.propose(1, "y").await;

    // The task for node 2 backs off, with the order to send entry 4 after "y".
    cluster.route(|from, to, _| match (from, to) {
        (1, _) | (_, 2) => Treatment::Refuse,
        _ => Treatment::Deliver,
    });
    cluster.propose(1, "z").await;
    cluster.elect(3).await;
    cluster.write(3, "a").await;
    cluster.write(3, "b").await;
    assert_eq!(cluster.metrics(1).state, ServerState::Follower);
    assert_eq!(terms(2), [0, 1, 1, 1]);

    // The task wakes up, and entry 4 is now "b". Log Matching (Figure 3) no longer holds.
    cluster.cut_off(&[1, 2]);
    pass_millis(500).await;
    assert_eq!(terms(2), [0, 1, 1, 1, 2]);
    assert_eq!(terms(3), [0, 1, 2, 2, 2]);

    cluster.cut_off(&[3]);
    cluster.elect(2).await;
    cluster.heal();
    cluster.write(2, "c").await;
    pass_millis(10_000).await;
    assert_eq!(cluster.read(2).await, "xybc");
    assert_eq!([1, 3, 4, 5].map(|id| cluster.text(id)), ["abc"; 4]);
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_sends_snapshot_of_a_later_term_under_its_old_vote() {
    let cluster = TextCluster::new(5).await;
    let refuse = |links: fn(u64, u64) -> bool| {
        cluster.route(move |from, to, _| match links(from, to) {
            true => Treatment::Refuse,
            false => Treatment::Deliver,
        });
    };
    // The task for node 2 backs off for the second time, with the order to send a snapshot.
    refuse(|_, to| to == 2);
    cluster.write(1, "a").await;
    cluster.compact(1).await;
    pass_millis(510).await;

    refuse(|from, to| from == 1 || to == 2);
    cluster.elect(3).await;
    cluster.write(3, "b").await;
    cluster.compact(1).await;
    assert_eq!(cluster.metrics(1).state, ServerState::Follower);

    cluster.cut_off(&[1, 2]);
    pass_millis(500).await;
    let disk = cluster.store(2).disk().clone();
    assert_eq!(disk.snapshot.unwrap().meta.last_log_id.unwrap().leader_id.term, 2);
    assert_eq!(disk.vote.unwrap().leader_id.term, 1);
}
