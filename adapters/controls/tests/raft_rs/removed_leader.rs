//! A leader that applies its own removal does not step down (§6). All writes are synchronous.

use crate::cluster::ControlCluster;
use crate::panics::assert_panics;
use raft::prelude::ConfChangeType::RemoveNode;
use raft::prelude::MessageType::{MsgAppend, MsgAppendResponse};

#[test]
fn removed_leader_blocks_elections_and_drops_proposals() {
    let mut cluster = ControlCluster::led_by_1(3, 0, |it| it.check_quorum = true);
    cluster.at(1).propose_change(RemoveNode, 1);
    assert_eq!(cluster.run(100, &[1, 2, 3]), [1]);
    assert_eq!(cluster.at(1).node.propose(vec![], vec![0]), Err(raft::Error::ProposalDropped));
    assert!(!cluster.run(10, &[2, 3]).is_empty());
}

#[test]
fn removed_leader_panics_when_a_later_entry_commits() {
    let remove = |id| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
        cluster.at(1).propose_change(RemoveNode, id);
        cluster.at(1).propose("later");
        cluster.settle(&[1, 2, 3]);
        cluster
    };
    assert_panics("raft.rs:943", "`None`", || remove(1));
    assert_eq!(remove(3).at(1).applied, [(3, "later".into())]);
}

#[test]
fn removed_leader_panics_when_a_later_entry_becomes_durable() {
    let remove = |id| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |_| {});
        cluster.at(1).propose_change(RemoveNode, id);
        cluster.deliver(1, 2, MsgAppend);
        // One `Ready` has both this entry and the committed removal.
        cluster.at(1).node.propose(vec![], "later".into()).unwrap();
        cluster.deliver(2, 1, MsgAppendResponse);
        cluster.settle(&[1, 2, 3]);
        cluster
    };
    assert_panics("raft.rs:1055", "`None`", || remove(1));
    assert_eq!(remove(3).at(1).applied, [(3, "later".into())]);
}

#[test]
fn removed_leader_confirms_a_stale_read_if_one_voter_is_left() {
    let reads = |left: &[u64]| {
        let mut cluster = ControlCluster::led_by_1(1 + left.len() as u64, 0, |_| {});
        cluster.at(1).propose_change(RemoveNode, 1);
        cluster.settle(&[1, 2, 3]);
        cluster.elect(2, left);
        cluster.at(2).propose("new");
        cluster.settle(left);
        assert_eq!(cluster.at(2).applied, [(4, "new".into())]);
        cluster.at(1).read("after the write");
        cluster.settle(&[1, 2, 3]);
        cluster.at(1).reads.clone()
    };
    assert_eq!(reads(&[2]), [2]);
    assert!(reads(&[2, 3]).is_empty());
}
