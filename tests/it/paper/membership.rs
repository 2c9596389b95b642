//! Membership changes, one server at a time (thesis 4).

use super::rule;
use super::server::{
    TIMEOUT, TestServer, accepted, append, append_members, install, one_of, receivers,
    request_vote, vote_reply, votes,
};
use labrpc::NodeId;
use shardlab::raft::MembershipChange::{self, AddLearner, Promote, Remove};
use shardlab::raft::message::Message;
use shardlab::raft::{Bug, ChangeError, Index, Input, Membership, Payload, ProposeError, Role};

const ADD_4: MembershipChange = AddLearner(NodeId(4));
const ADD_5: MembershipChange = AddLearner(NodeId(5));
const REMOVE_1: MembershipChange = Remove(NodeId(1));
const REMOVE_3: MembershipChange = Remove(NodeId(3));

/// S1 leads three servers in term 1. Its first entry is committed.
fn leader(bug: Option<Bug>) -> TestServer {
    let mut server = one_of(3).start(bug);
    server.lead();
    server.propose();
    server.receive(2, accepted(1, 1));
    server
}

fn refused(why: ChangeError) -> Result<u64, ProposeError> {
    Err(ProposeError::Change(why))
}

/// Ongaro's correction to 4.1: until a leader commits an entry of its term, it may lack a change
/// that another leader has started.
#[test]
fn a_leader_changes_nothing_before_it_has_committed_an_entry_of_its_term() {
    let breach = (Bug::ChangeBeforeTermCommit, Ok(3));
    rule(refused(ChangeError::TermNotCommitted), &[breach], |bug| {
        let mut server = one_of(3).log(&[1]).start(bug);
        server.lead();
        server.propose();
        server.change(REMOVE_3);
        server.proposals()[1]
    });
}

/// 4.1: after two changes, a majority might share no server with a majority of the old members.
#[test]
fn a_change_waits_until_the_previous_one_is_committed() {
    let breach = (Bug::ChangesOverlap, [Ok(2), Ok(3)]);
    rule([Ok(2), refused(ChangeError::InProgress)], &[breach], |bug| {
        let mut server = leader(bug);
        server.change(ADD_4);
        server.change(ADD_5);
        [server.proposals()[1], server.proposals()[2]]
    });
}

/// 4.1: a membership is in force as soon as it is in the log, so a new server receives the log at
/// once.
#[test]
fn a_learner_receives_the_log_and_does_not_count() {
    rule((true, [2, 2, 3]), &[(Bug::LearnersCounted, (true, [2, 3, 3]))], |bug| {
        let mut server = leader(bug);
        let is_sent = receivers("append", &server.change(ADD_4)).contains(&4);
        server.receive(2, accepted(1, 2));
        let added = server.commit();
        server.propose();
        server.receive(4, accepted(1, 3));
        let learned = server.commit();
        server.receive(3, accepted(1, 3));
        (is_sent, [added, learned, server.commit()])
    });
}

/// 4.2.1: a voter without the log would delay the cluster.
#[test]
fn a_learner_becomes_a_voter_when_it_has_caught_up() {
    let promote = Promote(NodeId(4));
    let early = [Ok(3), refused(ChangeError::InProgress)];
    let expected = [refused(ChangeError::Behind(NodeId(4))), Ok(3)];
    rule(expected, &[(Bug::LearnerPromotedEarly, early)], |bug| {
        let mut server = leader(bug);
        server.change(ADD_4);
        server.receive(2, accepted(1, 2));
        server.change(promote);
        server.receive(4, accepted(1, 2));
        server.change(promote);
        assert_eq!(server.members(), (vec![1, 2, 3, 4], vec![]));
        [server.proposals()[2], server.proposals()[3]]
    });
}

/// A change cannot be undone before it is committed, so the leader first checks that enough voters
/// of the new membership are reachable.
#[test]
fn a_change_needs_a_reachable_majority_of_the_new_voters() {
    let breach = (Bug::UnreachableVotersAccepted, [Ok(2), refused(ChangeError::InProgress)]);
    rule([refused(ChangeError::TooFewReachable), Ok(2)], &[breach], |bug| {
        let mut server = leader(bug);
        server.wait(TIMEOUT);
        server.receive(2, accepted(1, 1));
        // Without S2, the new majority needs S3, which is silent.
        server.change(Remove(NodeId(2)));
        server.change(REMOVE_3);
        [server.proposals()[1], server.proposals()[2]]
    });
}

/// A learner does not change the majority.
#[test]
fn a_learner_can_be_added_while_the_voters_are_silent() {
    let mut server = leader(None);
    server.wait(TIMEOUT);
    server.change(ADD_4);
    assert_eq!(server.proposals()[1], Ok(2));
}

#[test]
fn changes_that_do_not_apply_are_refused() {
    let mut server = leader(None);
    let [one, four] = [1, 4].map(NodeId);
    for (change, why) in [
        (AddLearner(one), ChangeError::Member(one)),
        (Promote(one), ChangeError::NotALearner(one)),
        (Promote(four), ChangeError::NotALearner(four)),
        (Remove(four), ChangeError::NotAMember(four)),
    ] {
        server.change(change);
        assert_eq!(server.proposals().last(), Some(&refused(why)), "{change}");
    }
    let mut alone = one_of(1).start(None);
    alone.lead();
    alone.propose();
    alone.change(REMOVE_1);
    assert_eq!(alone.proposals().last(), Some(&refused(ChangeError::LastVoter(one))));
    let mut follower = one_of(3).start(None);
    follower.change(ADD_4);
    assert_eq!(follower.proposals(), [Err(ProposeError::NotLeader(None))]);
}

/// 4.2.2: a leader that removes itself leads until the removal is committed, without counting
/// itself. Then it steps down and tells another server to campaign.
#[test]
fn a_leader_that_removes_itself_does_not_count_itself_and_then_steps_down() {
    let stepped_down = (2, Role::Follower, vec![2]);
    let expected = ((1, Role::Leader, vec![]), stepped_down.clone());
    let early = (stepped_down, (2, Role::Follower, vec![]));
    rule(expected, &[(Bug::RemovedLeaderCountsItself, early)], |bug| {
        let mut server = leader(bug);
        server.change(REMOVE_1);
        let mut acknowledge = |from| {
            let sent = server.receive(from, accepted(1, 2));
            (server.commit(), server.view().role, receivers("timeout-now", &sent))
        };
        (acknowledge(2), acknowledge(3))
    });
}

#[test]
fn a_leader_does_not_step_down_when_an_entry_before_its_removal_commits() {
    let mut server = leader(None);
    server.propose();
    server.change(REMOVE_1);
    server.receive(2, accepted(1, 2));
    server.receive(3, accepted(1, 2));
    assert_eq!((server.commit(), server.view().role), (2, Role::Leader));
}

/// 4.2.2: the leader notices that its removal is committed, even if the commit index moves past the
/// removal in one step.
#[test]
fn a_leader_steps_down_if_its_removal_commits_with_a_later_entry() {
    let breach = (Bug::ChangeCommittedInPassing, (3, Role::Leader));
    rule((3, Role::Follower), &[breach], |bug| {
        let mut server = leader(bug);
        server.change(REMOVE_1);
        server.propose();
        server.receive(2, accepted(1, 3));
        server.receive(3, accepted(1, 3));
        (server.commit(), server.view().role)
    });
}

/// 4.1: a membership is in force as soon as it is in the log. So the removal of a failed server
/// needs only a majority of the other servers.
#[test]
fn a_removal_is_in_force_before_it_is_committed() {
    let breach = (Bug::MembershipAfterCommit, (1, vec![1, 2, 3, 4]));
    rule((2, vec![1, 2, 3]), &[breach], |bug| {
        let mut server = one_of(4).start(bug);
        server.lead();
        server.propose();
        server.receive(2, accepted(1, 1));
        server.receive(3, accepted(1, 1));
        server.change(Remove(NodeId(4)));
        server.receive(2, accepted(1, 2));
        (server.commit(), server.members().0)
    });
}

/// 4.1: a voter may lack the change that added the candidate. The cluster may need this candidate
/// as its leader.
#[test]
fn a_server_votes_for_a_candidate_that_it_does_not_know() {
    rule(vec![true], &[(Bug::VoteForMembersOnly, vec![false])], |bug| {
        votes(&one_of(3).start(bug).receive(4, request_vote(1, (0, 0))))
    });
}

/// The leader tells a removed server once that the removal is committed, and then sends it nothing
/// more.
#[test]
fn a_removed_server_learns_of_its_removal() {
    let mut server = leader(None);
    server.receive(3, accepted(1, 1));
    assert_eq!(receivers("append", &server.change(REMOVE_3)), [2, 3], "S3 receives the change");
    let committed = server.receive(2, accepted(1, 2));
    assert!(receivers("append", &committed).contains(&3), "S3 learns of the commit");
    assert!(!receivers("append", &server.propose()).contains(&3));
    assert!(!receivers("append", &server.wait(TIMEOUT / 2)).contains(&3));
}

/// 4.1: a membership is in force only while it is in the log.
#[test]
fn a_truncated_membership_is_no_longer_in_force() {
    let (changed, initial) = ((vec![1, 2], vec![]), (vec![1, 2, 3], vec![]));
    let breach = (Bug::CutMembershipInForce, [changed.clone(), changed.clone()]);
    rule([changed.clone(), initial], &[breach], |bug| {
        let mut server = one_of(3).log(&[1]).start(bug);
        server.receive(2, append_members(1, (1, 1), &[1, 2]));
        let before = server.members();
        server.receive(3, append(2, (1, 1), &[2], 0));
        [before, server.members()]
    });
}

/// 4.2.2, Figure 4.6: a server whose removal is not committed yet may have the only log that can
/// win an election. It does not count its own vote.
#[test]
fn a_server_campaigns_until_its_removal_is_committed() {
    let leads = Role::Leader;
    rule(
        [Role::Candidate, Role::Candidate, leads, Role::Follower],
        &[(Bug::LeavingServerKeepsStill, [Role::Follower; 4])],
        |bug| {
            let mut server = one_of(3).log(&[1]).start(bug);
            server.receive(2, append_members(1, (1, 1), &[2, 3]));
            server.time_out();
            let mut seen = vec![server.view().role];
            for from in [2, 3] {
                server.receive(from, vote_reply(2));
                seen.push(server.view().role);
            }
            let mut removed = one_of(3).log(&[1]).start(bug);
            removed.receive(2, append_members(1, (1, 1), &[2, 3]));
            removed.receive(2, append(1, (2, 1), &[], 2));
            removed.time_out();
            seen.push(removed.view().role);
            <[Role; 4]>::try_from(seen).expect("there are four roles")
        },
    );
}

/// A candidate that asks a learner takes it for a voter, and may be unable to win without it.
#[test]
fn a_learner_campaigns_only_after_it_has_refused_a_candidate_and_then_hands_over() {
    use Role::{Follower, Leader};
    let breach = (Bug::NeededLearnerKeepsStill, [Follower; 3]);
    rule([Follower, Leader, Follower], &[breach], |bug| {
        let mut server = one_of(3).log(&[1]).start(bug);
        let mut change = append(1, (1, 1), &[1], 2);
        if let Message::AppendEntries(request) = &mut change {
            let voters = vec![NodeId(2), NodeId(3)];
            let learners = vec![NodeId(1)];
            request.entries[0].payload = Payload::Membership(Membership { voters, learners });
        }
        server.receive(2, change);
        server.time_out();
        let unasked = server.view().role;
        server.receive(3, request_vote(2, (1, 1)));
        server.time_out();
        _ = [2, 3].map(|from| server.receive(from, vote_reply(3)));
        let asked = server.view().role;
        server.propose();
        _ = [2, 3].map(|from| server.receive(from, accepted(3, 3)));
        [unasked, asked, server.view().role]
    });
}

/// A removed server never hears from a later leader, but clients still follow its hints.
#[test]
fn a_removed_server_forgets_its_leader_after_an_election_timeout() {
    let mut removed = one_of(3).log(&[1]).start(None);
    removed.receive(2, append_members(1, (1, 1), &[2, 3]));
    removed.receive(2, append(1, (2, 1), &[], 2));
    assert_eq!(removed.view().leader, Some(NodeId(2)));
    removed.time_out();
    assert_eq!((removed.view().role, removed.view().leader), (Role::Follower, None));
}

/// A snapshot must name the members of the cluster. A new server does not know the members until it
/// receives the entry that adds it.
#[test]
fn a_new_server_takes_no_snapshot_before_the_entry_that_adds_it() {
    let is_new = |config: &mut shardlab::raft::Config| config.membership = Membership::default();
    let mut server = one_of(3).with(is_new).start(None);
    server.receive(2, append(1, (0, 0), &[1, 1], 2));
    server.step(Input::Compact { index: Index(1) });
    assert_eq!(server.snapshots_written(), []);
    server.receive(2, append_members(1, (2, 1), &[1, 2, 3]));
    server.receive(2, append(1, (3, 1), &[], 3));
    server.step(Input::Compact { index: Index(3) });
    server.restart();
    assert_eq!(server.members().0, [1, 2, 3], "the snapshot names the members");
}

/// 5.1: a snapshot contains the latest membership that it covers.
#[test]
fn a_snapshot_contains_the_latest_membership() {
    rule(vec![1, 2], &[(Bug::MembershipNotInSnapshot, vec![1, 2, 3])], |bug| {
        let mut server = leader(bug);
        server.change(REMOVE_3);
        server.receive(2, accepted(1, 2));
        server.step(Input::Compact { index: Index(2) });
        server.restart();
        server.members().0
    });
}

/// 5.1: when a server installs a snapshot, the membership in the snapshot is in force.
#[test]
fn an_installed_snapshot_replaces_the_membership() {
    let breach = (Bug::InstallKeepsMembership, vec![1, 2, 3, 4, 5]);
    rule(vec![1, 2, 3], &[breach], |bug| {
        let mut server = one_of(5).start(bug);
        server.receive(2, install(1, (5, 1), 0, true));
        server.members().0
    });
}
