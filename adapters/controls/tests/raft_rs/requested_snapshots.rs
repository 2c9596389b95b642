//! Findings that need `RawNode::request_snapshot`.

use crate::cluster::{ControlCluster, TIMEOUT};
use raft::prelude::MessageType::{MsgAppend, MsgAppendResponse, MsgSnapshot};

fn request_at_2(cluster: &mut ControlCluster) {
    cluster.at(2).node.request_snapshot().unwrap();
    cluster.at(2).handle_readies();
}

#[test]
fn request_accepts_old_snapshot_and_loses_a_committed_entry() {
    let applied = |requests_again: bool| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
        request_at_2(&mut cluster);
        cluster.deliver(2, 1, MsgAppendResponse);
        let snapshot = cluster.take(1, 2, MsgSnapshot);
        // The snapshot is late, and a restart ends the request.
        cluster.at(2).crash_and_restart();
        cluster.at(1).node.report_snapshot(2, raft::SnapshotStatus::Failure);
        cluster.run(1, &[1, 2, 3]);

        cluster.at(1).propose("first");
        cluster.deliver(1, 2, MsgAppend);
        cluster.deliver(2, 1, MsgAppendResponse);
        assert_eq!(cluster.at(1).applied, [(2, "first".into())]);

        if requests_again {
            request_at_2(&mut cluster);
        }
        cluster.at(2).receive([snapshot]);
        cluster.elect(2, &[2, 3]);
        cluster.at(2).propose("second");
        cluster.settle(&[2, 3]);
        cluster.at(2).applied.clone()
    };
    assert_eq!(applied(true), [(3, "second".into())]);
    assert_eq!(applied(false), [(2, "first".into()), (4, "second".into())]);
}

#[test]
fn request_blocks_follower_and_with_it_each_commit_of_two_voters() {
    let applied = |requests: bool, restarts: bool| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
        cluster.at(1).propose("first");
        cluster.deliver(1, 2, MsgAppend);
        cluster.take(2, 1, MsgAppendResponse);
        if requests {
            request_at_2(&mut cluster);
        }
        if restarts {
            // Only the follower forgets the request.
            cluster.at(1).node.store().wl().trigger_snap_unavailable();
            cluster.deliver(2, 1, MsgAppendResponse);
            cluster.at(2).crash_and_restart();
        }
        for (from, to) in [(1, 2), (2, 1)].repeat(100 * TIMEOUT) {
            cluster.at(from).node.tick();
            cluster.at(from).handle_readies();
            let sent = std::mem::take(&mut cluster.at(from).outbox);
            for message in sent.into_iter().filter(|it| it.to == to) {
                // `MemStorage` would invent a snapshot of an entry that is not committed.
                if cluster.at(1).applied.is_empty() {
                    cluster.at(1).node.store().wl().trigger_snap_unavailable();
                }
                cluster.at(to).receive([message]);
            }
        }
        assert!(cluster.at(1).leads());
        cluster.at(1).applied.clone()
    };
    assert!(applied(true, false).is_empty() && applied(true, true).is_empty());
    assert_eq!(applied(false, false), [(2, "first".into())]);
}
