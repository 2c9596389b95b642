//! Findings in the time between `advance_append_async` and `on_persist_ready`.

use crate::cluster::ControlCluster;
use crate::panics::assert_panics;
use raft::Storage;
use raft::prelude::ConfChangeType::RemoveNode;
use raft::prelude::MessageType::MsgAppend;

#[test]
fn sole_voter_sends_early_and_its_learner_applies_another_command() {
    let applied = |is_term_durable: bool| {
        let mut cluster = ControlCluster::led_by_1(1, 1, |_| {});
        cluster.at(1).crash_and_restart();
        cluster.at(1).is_disk_stalled = !is_term_durable;
        cluster.elect(1, &[1, 2]);
        cluster.at(1).is_disk_stalled = true;
        cluster.at(1).propose("lost");
        cluster.settle(&[1, 2]);
        cluster.at(1).crash_and_restart();
        cluster.elect(1, &[1, 2]);
        cluster.at(1).propose("kept");
        cluster.run(2, &[1, 2]);
        [1, 2].map(|id| cluster.at(id).applied.clone())
    };
    assert_eq!(applied(false), [[(3, "kept".into())], [(3, "lost".into())]]);
    assert_eq!(applied(true), [[(4, "kept".into())], [(4, "kept".into())]]);
}

#[test]
fn sole_voter_unpersisted_panics_at_its_election_timeout() {
    let with_2_left = || {
        let mut cluster = ControlCluster::led_by_1(2, 0, |_| {});
        cluster.at(1).propose_change(RemoveNode, 1);
        cluster.at(1).propose("later");
        cluster.deliver(1, 2, MsgAppend);
        cluster.at(2).is_disk_stalled = true;
        cluster.settle(&[1, 2]);
        cluster
    };
    let (mut stalled, mut synced) = (with_2_left(), with_2_left());
    assert_panics("raft.rs:1214", "left == right", || stalled.run(2, &[2]));
    synced.at(2).sync();
    assert_eq!(synced.run(2, &[2]), [2]);
}

#[test]
fn sole_voter_unpersisted_panics_after_a_requested_snapshot_too() {
    let elect = |is_disk_stalled| {
        let mut cluster = ControlCluster::led_by_1(2, 0, |_| {});
        cluster.at(1).propose_change(RemoveNode, 1);
        cluster.settle(&[1, 2]);
        cluster.at(2).node.request_snapshot().unwrap();
        cluster.at(2).handle_readies();
        cluster.at(2).is_disk_stalled = is_disk_stalled;
        cluster.settle(&[1, 2]);
        cluster.elect(2, &[2]);
    };
    assert_panics("raw_node.rs:497", "left == right", || elect(true));
    elect(false);
}

fn with_unsynced_snapshot_at_3() -> ControlCluster {
    let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
    cluster.at(1).propose("a");
    cluster.at(1).propose("b");
    cluster.settle(&[1, 2]);
    cluster.at(1).node.store().wl().compact(3).unwrap();
    cluster.at(1).ping();
    cluster.deliver(1, 3, raft::prelude::MessageType::MsgHeartbeat);
    cluster.at(1).node.report_unreachable(3);
    cluster.at(3).is_disk_stalled = true;
    cluster.settle(&[1, 3]);
    assert_eq!(cluster.at(3).node.store().first_index(), Ok(4));
    cluster
}

#[test]
fn campaign_during_snapshot_panics() {
    let (mut stalled, mut synced) = (with_unsynced_snapshot_at_3(), with_unsynced_snapshot_at_3());
    assert_panics("raft.rs:1543", "[2, 4): Store(Compacted)", || stalled.run(2, &[3]));
    synced.at(3).sync();
    synced.run(2, &[3]);
    synced.elect(3, &[2, 3]);
}

#[test]
fn campaign_during_snapshot_has_no_cure_in_an_earlier_advance_apply_to() {
    let mut cluster = with_unsynced_snapshot_at_3();
    assert_panics("raft_log.rs:314", "out of range", || cluster.at(3).node.advance_apply_to(3));
}
