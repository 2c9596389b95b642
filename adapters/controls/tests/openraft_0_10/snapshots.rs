//! Findings on the side that receives a snapshot.

use crate::cluster::{WordCluster, pass_millis, soon};
use openraft_0_10::{Config, EmptyNode};

/// A quorum of other nodes has the truncated writes. The harm is that memberships vanish too.
#[tokio::test(start_paused = true)]
async fn truncation_before_snapshot_revives_an_old_membership_and_splits_the_cluster() {
    let mut cluster = WordCluster::new(1).await;
    cluster.write(1, "a").await;
    cluster.compact(1).await;
    for id in [2, 3] {
        cluster.start(id).await;
        soon(cluster.raft(1).add_learner(id, EmptyNode {}, true)).await.unwrap();
    }
    soon(cluster.raft(1).change_membership([1, 2, 3], false)).await.unwrap();
    cluster.write(1, "b").await;

    // Node 1 gets entries that conflict with the next leader's snapshot.
    cluster.cut_off(&[1]);
    cluster.propose(1, "x").await;
    cluster.propose(1, "y").await;
    cluster.crash(1).await;
    cluster.elect(2).await;
    cluster.write(2, "c").await;
    cluster.compact(2).await;
    // The purge waits for the end of a backoff.
    pass_millis(3000).await;
    assert!(cluster.store(2).disk().log.is_empty());
    cluster.start(1).await;
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 3);

    let _stalled = cluster.store(1).installing.clone().lock_owned().await;
    cluster.heal();
    pass_millis(2000).await;
    cluster.crash(1).await;
    cluster.cut_off(&[1]);
    cluster.start(1).await;
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 1);

    cluster.raft(1).runtime_config().elect(true);
    pass_millis(2000).await;
    cluster.write(1, "d").await;
    cluster.write(2, "e").await;
    assert_eq!(cluster.read(1).await, "ad");
    assert_eq!(cluster.read(2).await, "abce");
}

/// Node 4 leads, with a snapshot of "ab" that ends at entry 3 of term 1. Node 5 is cut off, and its
/// log ends at an uncommitted entry 2 of term 2.
async fn shorter_log_with_later_term() -> WordCluster {
    let config = Config { max_payload_entries: 1, ..Config::default() };
    let cluster = WordCluster::with_config(5, config).await;
    cluster.cut_off(&[1]);
    cluster.lose_appends(|_| true);
    let raft = cluster.raft(1);
    let write = tokio::spawn(async move { raft.client_write("a".to_owned()).await });
    cluster.propose(1, "b").await;
    cluster.elect(5).await;

    // Node 1 learns of term 2, and commits both writes in term 3.
    cluster.cut_off(&[4, 5]);
    cluster.lose_appends(|to| to == 4);
    pass_millis(1000).await;
    cluster.elect(1).await;
    soon(write).await.unwrap().unwrap();
    assert_eq!(cluster.read(1).await, "ab");

    // Node 4 takes its snapshot while it catches up.
    let store = cluster.store(4).clone();
    cluster.cut_off(&[5]);
    cluster.lose_appends(move |to| to == 4 && store.disk().log.contains_key(&3));
    pass_millis(1000).await;
    cluster.compact(4).await;
    cluster.cut_off(&[5]);
    pass_millis(1000).await;
    cluster.cut_off(&[1, 5]);
    cluster.lose_appends(|to| to == 5);
    cluster.elect(4).await;

    let snapshot = cluster.metrics(4).snapshot.unwrap();
    let last = cluster.store(5).disk().log.values().next_back().unwrap().log_id;
    assert_eq!([snapshot, last].map(|id| (id.leader_id.term, id.index)), [(1, 3), (2, 2)]);
    cluster
}

#[tokio::test(start_paused = true)]
async fn stale_log_survives_snapshot_and_replaces_an_acknowledged_write() {
    for (crashes, text) in [(false, "abc"), (true, "bc")] {
        let mut cluster = shorter_log_with_later_term().await;
        let stalled = cluster.store(5).purging.clone().lock_owned().await;
        cluster.cut_off(&[1]);
        pass_millis(1000).await;
        assert_eq!(cluster.text(5), "ab");
        if crashes {
            cluster.crash(5).await;
            cluster.start(5).await;
        }
        drop(stalled);
        cluster.heal();
        pass_millis(1000).await;
        let indexes = Vec::from_iter(cluster.store(5).disk().log.keys().copied());
        assert_eq!(indexes, if crashes { vec![0, 1, 2, 4, 5] } else { vec![4, 5] });

        // Node 5 sends its stale entry 2 as committed, and then stops at the hole.
        cluster.cut_off(&[4]);
        cluster.elect(5).await;
        soon(cluster.raft(5).add_learner(6, EmptyNode {}, false)).await.unwrap();
        cluster.start(6).await;
        pass_millis(1000).await;
        let state = cluster.metrics(5).running_state;
        assert_eq!(state.is_err_and(|error| error.to_string().contains("hole at 3")), crashes);

        // A leader with the right log does not repair an entry that node 6 has applied.
        cluster.cut_off(&[5]);
        cluster.elect(1).await;
        soon(cluster.raft(1).change_membership([1, 2, 6], false)).await.unwrap();
        cluster.write(1, "c").await;
        assert_eq!(cluster.read(1).await, "abc");
        pass_millis(1000).await;
        cluster.cut_off(&[1, 5]);
        cluster.elect(6).await;
        assert_eq!(cluster.read(6).await, text);
    }
}
