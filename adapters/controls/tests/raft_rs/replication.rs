//! Findings in which a leader counts a quorum that it does not have. No server crashes, the members
//! never change, and all writes are synchronous.

use crate::cluster::ControlCluster;
use raft::prelude::Message;
use raft::prelude::MessageType::{
    MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgHeartbeatResponse, MsgReadIndex,
};

fn heartbeat_response_of_2(cluster: &mut ControlCluster) -> Message {
    cluster.at(1).ping();
    cluster.deliver(1, 2, MsgHeartbeat);
    cluster.take(2, 1, MsgHeartbeatResponse)
}

/// Ends with "a" at index 2 on servers 1 and 2, and "b" at index 3 on server 1 alone.
fn after_a_late_append(batch_append: bool) -> ControlCluster {
    let mut cluster = ControlCluster::led_by_1(3, 0, |it| it.batch_append = batch_append);
    cluster.at(1).propose("a");
    let late = cluster.take(1, 2, MsgAppend);
    let [first, second] = [(); 2].map(|()| heartbeat_response_of_2(&mut cluster));
    // Each response causes an empty append after index 2. The first one overtakes the entry.
    cluster.at(1).receive([first]);
    cluster.deliver(1, 2, MsgAppend);
    let rejection = cluster.take(2, 1, MsgAppendResponse);
    assert!(rejection.reject);
    cluster.at(2).receive([late]);

    // The rejection makes the leader repeat entry 2, in the same `Ready` as the second append.
    cluster.at(1).receive([second, rejection]);
    let append = cluster.take(1, 2, MsgAppend);
    assert_eq!(append.index, 2);
    assert_eq!(append.entries.first().map(|it| it.index), batch_append.then_some(2));
    cluster.at(2).receive([append]);

    cluster.at(1).propose("b");
    cluster.deliver(2, 1, MsgAppendResponse);
    cluster.deliver(2, 1, MsgAppendResponse);
    cluster.settle(&[]);
    assert_eq!([1, 2, 3].map(|id| cluster.at(id).node.raft.raft_log.last_index()), [3, 2, 1]);
    cluster
}

#[test]
fn misplaced_batch_commits_without_a_quorum_and_loses_the_command() {
    let applied = |batch_append| {
        let mut cluster = after_a_late_append(batch_append);
        cluster.elect(2, &[2, 3]);
        cluster.at(2).propose("c");
        cluster.settle(&[2, 3]);
        for id in [2, 3] {
            assert_eq!(cluster.at(id).applied, [(2, "a".into()), (4, "c".into())]);
        }
        cluster.at(1).applied.clone()
    };
    assert_eq!(applied(true), [(2, "a".into()), (3, "b".into())]);
    assert_eq!(applied(false), [(2, "a".into())]);
}

#[test]
fn misplaced_batch_panics_the_follower_at_the_next_heartbeat() {
    let mut cluster = after_a_late_append(true);
    crate::panics::assert_panics("raft_log.rs:292", "to_commit 3 is out of range", || {
        heartbeat_response_of_2(&mut cluster)
    });
    heartbeat_response_of_2(&mut after_a_late_append(false));
}

#[test]
fn duplicate_read_index_confirms_a_stale_read_at_a_deposed_leader() {
    let reads = |is_duplicated: bool| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
        cluster.at(2).read("before the write");
        let request = cluster.take(2, 1, MsgReadIndex);
        cluster.at(1).receive([request.clone()]);
        cluster.deliver(1, 3, MsgHeartbeat);
        let late = cluster.take(3, 1, MsgHeartbeatResponse);
        cluster.settle(&[1, 2]);
        assert_eq!(cluster.at(2).reads, [1]);

        cluster.elect(2, &[2, 3]);
        cluster.at(2).propose("new");
        cluster.settle(&[2, 3]);
        assert_eq!(cluster.at(2).applied, [(3, "new".into())]);

        cluster.at(1).read("after the write");
        cluster.at(1).receive(is_duplicated.then_some(request));
        cluster.at(1).receive([late]);
        cluster.at(1).reads.clone()
    };
    assert_eq!(reads(true), [1]);
    assert!(reads(false).is_empty());
}
