//! Findings in which a connected majority elects no leader.

use crate::cluster::{ControlCluster, TIMEOUT};
use crate::panics::assert_panics;
use raft::prelude::ConfChangeType::{AddNode, RemoveNode};

#[test]
fn pre_vote_at_term_0_panics_a_voter_of_higher_priority() {
    let elect = |id| {
        let mut cluster =
            ControlCluster::new(3, 0, |it| (it.pre_vote, it.priority) = (true, it.id as i64));
        cluster.elect(id, &[1, 2, 3]);
    };
    assert_panics("raft.rs:640", "when sending MsgRequestPreVoteResponse", || elect(1));
    elect(3);
}

#[test]
fn timer_reset_by_refused_vote_starves_the_only_server_that_can_win() {
    let with_3_behind = |pre_vote| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |it| {
            it.pre_vote = pre_vote;
            it.max_election_tick = 2 * TIMEOUT - 1;
        });
        cluster.at(1).propose("missed by 3");
        cluster.settle(&[1, 2]);
        cluster
    };
    // At twice the rate, the longest timeout of server 3 ends before the shortest of server 2.
    let mut cluster = with_3_behind(false);
    assert!(cluster.run(1000, &[3, 3, 2]).is_empty());
    cluster.elect(2, &[2, 3]);
    assert_eq!(with_3_behind(true).run(2, &[3, 3, 2]), [2]);
}

#[test]
fn unanswered_old_term_keeps_a_new_voter_behind_a_lagging_voter() {
    let after_partition = |pre_vote| {
        let mut cluster = ControlCluster::led_by_1(3, 1, |it| it.pre_vote = pre_vote);
        for (change, id) in [(AddNode, 4), (RemoveNode, 2)] {
            cluster.at(1).propose_change(change, id);
            cluster.settle(&[1, 2, 4]);
        }
        cluster.run(100, &[3]);
        cluster
    };
    // The voters are 1, 3 and 4, but server 3 asks only 1 and 2 for votes. Server 1 is down.
    let mut cluster = after_partition(false);
    // Server 3 passes at least 2000 / 19 terms in all, and server 4 at most 1000 / 10.
    assert!(cluster.run(100, &[2, 3, 4]).is_empty());
    assert!(cluster.at(4).node.raft.term < cluster.at(3).node.raft.term);

    cluster.at(4).node.campaign().unwrap();
    cluster.at(4).handle_readies();
    cluster.deliver(4, 3, raft::prelude::MessageType::MsgRequestVote);
    assert!(cluster.at(3).outbox.is_empty(), "Figure 2 asks for a reply with the term");

    // The term is the only obstacle.
    for _ in cluster.at(4).node.raft.term..cluster.at(3).node.raft.term {
        cluster.at(4).node.campaign().unwrap();
    }
    cluster.elect(4, &[2, 3, 4]);
    assert_eq!(after_partition(true).run(2, &[2, 3, 4]), [4]);
}

#[test]
fn priority_ignores_term_so_that_two_voters_refuse_each_other() {
    let leaders = |priority_of_1, pre_vote| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |it| it.pre_vote = pre_vote);
        cluster.at(1).propose("index 2 of term 1");
        cluster.settle(&[]);
        // The empty entry of server 2 has index 2 and term 2.
        cluster.elect(2, &[2, 3]);
        cluster.at(1).crash_and_restart();
        cluster.at(2).crash_and_restart();
        cluster.at(1).node.set_priority(priority_of_1);
        cluster.at(2).node.campaign().unwrap();
        cluster.run(1000, &[1, 2])
    };
    for pre_vote in [false, true] {
        assert!(leaders(1, pre_vote).is_empty());
        assert_eq!(leaders(0, pre_vote), [2]);
    }
}
