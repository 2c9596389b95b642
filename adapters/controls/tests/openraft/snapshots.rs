//! Findings on the side that receives a snapshot.

use crate::cluster::{TextCluster, pass_millis, soon};
use crate::network::{Carried, Treatment};
use crate::store::SlowStep;
use openraft::{EmptyNode, ServerState};
use std::collections::BTreeSet;
use std::sync::mpsc;

/// Node 3 has applied entry 2, and crashes while it writes a snapshot of entry 4.
async fn crash_during_installation() -> TextCluster {
    let mut cluster = TextCluster::new(3).await;
    cluster.write(1, "a").await;
    cluster.cut_off(&[3]);
    cluster.write(1, "b").await;
    cluster.write(1, "c").await;
    cluster.compact(1).await;
    cluster.store(3).stall(&[SlowStep::Install]);
    cluster.heal();
    pass_millis(100).await;
    cluster.crash(3).await;

    let disk = cluster.store(3).disk().clone();
    assert_eq!(disk.purged.unwrap().index, 4);
    assert!(disk.log.is_empty() && disk.snapshot.is_none());
    cluster
}

#[tokio::test(start_paused = true)]
async fn purge_before_snapshot_leaves_a_node_that_cannot_start() {
    let mut cluster = crash_during_installation().await;
    let error = cluster.start(3).await.unwrap_err().to_string();
    assert!(error.contains("Failed to get log entries"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn purge_before_snapshot_stops_a_node_without_saved_commit_after_each_start() {
    let mut cluster = crash_during_installation().await;
    cluster.store(3).disk().omits_committed = true;
    // Node 1 would repeat the snapshot. The next leader finds that the logs match.
    cluster.crash(1).await;
    cluster.compact(2).await;
    cluster.start(3).await.unwrap();
    cluster.elect(2).await;
    for _ in 0..3 {
        pass_millis(1000).await;
        let error = cluster.metrics(3).running_state.unwrap_err().to_string();
        assert!(error.contains("LogIndex(0)"), "{error}");
        cluster.crash(3).await;
        cluster.start(3).await.unwrap();
    }
}

/// A quorum of other nodes has the truncated writes. The harm is that memberships vanish too.
#[tokio::test(start_paused = true)]
async fn truncation_before_snapshot_revives_an_old_membership_and_splits_the_cluster() {
    let mut cluster = TextCluster::new(1).await;
    cluster.store(1).disk().omits_committed = true;
    cluster.write(1, "a").await;
    cluster.compact(1).await;
    for id in [2, 3] {
        cluster.start(id).await.unwrap();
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
    cluster.start(1).await.unwrap();
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 3);

    // The purge never happens, so this is independent of purge-before-snapshot.
    cluster.store(1).stall(&[SlowStep::Install, SlowStep::Purge]);
    cluster.heal();
    pass_millis(100).await;
    cluster.crash(1).await;
    cluster.cut_off(&[1]);
    cluster.start(1).await.unwrap();
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 1);

    cluster.raft(1).runtime_config().elect(true);
    pass_millis(100).await;
    cluster.write(1, "d").await;
    cluster.write(2, "e").await;
    assert_eq!(cluster.read(1).await, "ad");
    assert_eq!(cluster.read(2).await, "abce");
}

#[tokio::test(start_paused = true)]
async fn snapshot_with_hole_is_installed_after_two_late_chunks_without_duplicates() {
    let mut cluster = TextCluster::new(3).await;
    let hold_chunks_at = |held| {
        move |_, to, carried| match carried {
            Carried::Chunk { offset } if offset == held => Treatment::Hold,
            Carried::Entries { last: Some(_) } if to == 3 => Treatment::Lose,
            _ => Treatment::Deliver,
        }
    };
    // The first chunks of two different snapshots time out.
    cluster.route(hold_chunks_at(0));
    cluster.write(1, "aaaa").await;
    cluster.write(1, "bbbb").await;
    cluster.compact(1).await;
    cluster.until_held(1).await;
    cluster.write(1, "cccc").await;
    cluster.compact(1).await;
    cluster.until_held(2).await;

    // Both arrive just before the last chunk of the third attempt.
    cluster.route(hold_chunks_at(8));
    cluster.until_held(3).await;
    for _ in 0..3 {
        cluster.release_oldest().await;
    }

    cluster.heal();
    assert_eq!(cluster.read(1).await, "aaaabbbbcccc");
    cluster.crash(1).await;
    cluster.elect(3).await;
    assert_eq!(cluster.read(3).await, "aaaa\0\0\0\0cccc");
}

#[tokio::test(start_paused = true)]
async fn chunks_are_no_heartbeats_so_their_receiver_deposes_the_leader() {
    for (millis_per_chunk, state) in [(1, ServerState::Leader), (40, ServerState::Follower)] {
        let cluster = TextCluster::new(3).await;
        cluster.route(|_, to, carried| match carried {
            Carried::Chunk { .. } => Treatment::Hold,
            Carried::Entries { last: Some(_) } if to == 3 => Treatment::Lose,
            _ => Treatment::Deliver,
        });
        cluster.write(1, &"four".repeat(50)).await;
        cluster.compact(1).await;
        cluster.raft(3).runtime_config().elect(true);
        // Even the slow chunks arrive more often than heartbeats do.
        while cluster.text(3).is_empty() && cluster.metrics(1).state == ServerState::Leader {
            cluster.until_held(1).await;
            pass_millis(millis_per_chunk).await;
            cluster.release_oldest().await;
        }
        assert_eq!(cluster.metrics(1).state, state);
    }
}

/// The library sends one chunk in a millisecond. It draws the election timeouts here, but the long
/// transfer outlasts three of the longest.
#[tokio::test(start_paused = true)]
async fn chunks_are_no_heartbeats_so_their_receiver_stays_behind_one_leader_after_another() {
    for (chunks, stays_behind) in [(20, false), (4000, true)] {
        let cluster = TextCluster::new(3).await;
        cluster.cut_off(&[3]);
        cluster.write(1, &"four".repeat(chunks)).await;
        cluster.compact(1).await;
        cluster.compact(2).await;
        cluster.heal();
        (1..=3).for_each(|id| cluster.raft(id).runtime_config().elect(true));
        let mut led_terms = BTreeSet::new();
        for _ in 0..200 {
            let nodes = (1..=3).map(|id| cluster.metrics(id));
            led_terms.extend(nodes.filter(|it| it.state.is_leader()).map(|it| it.current_term));
            pass_millis(50).await;
        }
        assert_eq!(cluster.text(3).is_empty(), stays_behind);
        assert_eq!(led_terms.len() >= 3, stays_behind, "{led_terms:?}");
    }
}

/// The receiver is a learner, because a voter would campaign, and then refuse both senders.
#[tokio::test(start_paused = true)]
async fn deposed_leader_restarts_transfer_until_the_next_write() {
    for is_deposed_leader_up in [false, true] {
        let mut cluster = TextCluster::new(3).await;
        cluster.write(1, &"four".repeat(1000)).await;
        cluster.compact(1).await;
        cluster.start(4).await.unwrap();
        soon(cluster.raft(1).add_learner(4, EmptyNode {}, false)).await.unwrap();

        // During that transfer, node 2 takes over. No append tells node 4 of the new vote.
        cluster.route(|from, to, _| match (from, to) {
            (1, 2 | 3) | (2, 4) => Treatment::Lose,
            _ => Treatment::Deliver,
        });
        cluster.elect(2).await;
        cluster.write(2, "a").await;
        cluster.compact(2).await;
        pass_millis(200).await;
        assert_eq!(cluster.metrics(1).current_leader, Some(2));
        if !is_deposed_leader_up {
            cluster.crash(1).await;
        }

        let (record, starts) = mpsc::channel();
        cluster.route(move |from, _, carried| {
            if matches!(carried, Carried::Chunk { offset: 0 }) {
                record.send(from).unwrap();
            }
            Treatment::Deliver
        });
        pass_millis(3000).await;
        let starts = Vec::from_iter(starts.try_iter());
        for id in [1, 2] {
            let count = starts.iter().filter(|&&from| from == id).count();
            assert_eq!(count > 500, is_deposed_leader_up, "node {id} starts {count} transfers");
        }
        assert_eq!(cluster.text(4).is_empty(), is_deposed_leader_up);

        // The heartbeat after a commit carries the new vote.
        cluster.heal();
        cluster.write(2, "b").await;
        pass_millis(3000).await;
        assert!(cluster.text(4).ends_with("ab"));
    }
}
