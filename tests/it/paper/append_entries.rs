//! Figure 2, AppendEntries RPC, receiver implementation (§5.3).

use super::rule;
use super::server::{
    Id, TestServer, append, install, one_of, outcomes, receivers, request_vote, votes,
};
use labrpc::{Event, NodeId};
use shardlab::raft::message::{AppendOutcome, Message};
use shardlab::raft::{Bug, Index, Term};

fn accepted(match_index: u64) -> Vec<AppendOutcome> {
    vec![AppendOutcome::Accepted { match_index: Index(match_index) }]
}

fn rejected(prev: u64, conflict: u64, conflict_term: Option<u64>) -> Vec<AppendOutcome> {
    let (prev, conflict) = (Index(prev), Index(conflict));
    vec![AppendOutcome::Rejected { prev, conflict, conflict_term: conflict_term.map(Term) }]
}

/// Rule 1 (§5.1): reply false if the leader's term is older. The leader was deposed, and its new
/// entry may conflict with a committed one.
#[test]
fn rule_1_an_append_of_an_older_term_is_rejected() {
    rule(
        (vec![AppendOutcome::StaleTerm], vec![1, 1]),
        &[(Bug::StaleLeaderAeAccepted, (accepted(3), vec![1, 1, 2]))],
        |bug| {
            let mut server = one_of(3).log(&[1, 1]).term(3).start(bug);
            let sent = server.receive(2, append(2, (2, 1), &[2], 0));
            (outcomes(&sent), server.log())
        },
    );
}

/// Rule 2 (§5.3): reply false if the log has no entry at prevLogIndex with term prevLogTerm. This
/// is the induction step of Log Matching. The rule also applies to an append without entries, which
/// announces the commit index.
#[test]
fn rule_2_an_append_after_a_conflicting_entry_is_rejected() {
    rule(
        (rejected(2, 1, Some(1)), 0),
        &[
            (Bug::HeartbeatSkipsPrevCheck, (accepted(2), 2)),
            // The leader asked about entry 2 and learns nothing about it.
            (Bug::BacktrackStuck, (rejected(3, 3, None), 0)),
        ],
        |bug| {
            let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
            let sent = server.receive(2, append(2, (2, 2), &[], 2));
            (outcomes(&sent), server.commit())
        },
    );
}

/// Rule 2, if there is no entry at prevLogIndex: an append never leaves a gap.
#[test]
fn rule_2_an_append_after_the_end_of_the_log_is_rejected() {
    let mut server = one_of(3).log(&[1]).start(None);
    let sent = server.receive(2, append(1, (2, 1), &[1], 2));
    assert_eq!((outcomes(&sent), server.log()), (rejected(2, 2, None), vec![1]));
}

/// Rule 2 after a snapshot (§7): the snapshot keeps the term of its last entry for this check.
#[test]
fn rule_2_an_append_that_conflicts_with_the_last_entry_of_a_snapshot_is_rejected() {
    let mut server = one_of(3).start(None);
    server.receive(2, install(1, (2, 1), 0, true));
    let sent = server.receive(3, append(2, (2, 2), &[2], 0));
    assert_eq!((outcomes(&sent), server.log()), (rejected(2, 2, Some(1)), vec![]));
}

/// Rule 3 (§5.3): delete an existing entry that conflicts with a new one, and all entries after it.
#[test]
fn rule_3_a_conflict_truncates_the_log() {
    let mut server = one_of(3).log(&[1, 1, 1, 1]).start(None);
    let sent = server.receive(2, append(2, (1, 1), &[2], 0));
    assert_eq!((outcomes(&sent), server.log()), (accepted(2), vec![1, 2]));
}

/// Rule 3, without a conflict: a delayed append must not delete entries that a later one added.
/// These entries are acknowledged and may be committed.
#[test]
fn rule_3_without_a_conflict_the_log_is_not_truncated() {
    let breach = (Bug::AeTruncatesAlways, (accepted(2), vec![1, 1]));
    rule((accepted(2), vec![1, 1, 1, 1]), &[breach], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1, 1]).start(bug);
        let sent = server.receive(2, append(1, (1, 1), &[1], 0));
        (outcomes(&sent), server.log())
    });
}

/// Rule 3 never applies to a committed entry (§5.4). A server that continued would hide the damage.
#[test]
#[should_panic(expected = "is committed and must not be truncated")]
fn rule_3_a_conflict_with_a_committed_entry_stops_the_server() {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    server.receive(2, append(1, (2, 1), &[], 2));
    server.receive(3, append(2, (1, 1), &[2], 0));
}

/// Rule 3 after a snapshot (§7): the server skips the covered entries without comparing them.
#[test]
fn rule_3_an_append_never_replaces_an_entry_that_a_snapshot_covers() {
    let mut server = one_of(3).start(None);
    server.receive(2, install(1, (2, 1), 0, true));
    server.receive(3, append(2, (0, 0), &[2, 2, 2], 0));
    assert_eq!((server.view().snapshot.term, server.log()), (Term(1), vec![2]));
}

/// Rule 4: append any new entries not already in the log.
#[test]
fn rule_4_entries_already_in_the_log_are_not_appended_again() {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    let sent = server.receive(2, append(1, (0, 0), &[1, 1, 1, 1], 0));
    assert_eq!((outcomes(&sent), server.log()), (accepted(4), vec![1, 1, 1, 1]));
}

/// Rule 5: the commit index follows the leader's, at most to the index of the last new entry. The
/// follower's entries after that were not compared with the leader's.
#[test]
fn rule_5_the_commit_index_stays_within_the_checked_entries() {
    rule((1, vec![1]), &[(Bug::CommitUnclamped, (3, vec![1, 2, 3]))], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
        server.receive(2, append(2, (1, 1), &[], 3));
        (server.commit(), server.delivered().0)
    });
}

/// Rule 5, the other bound: the commit index never exceeds the leader's.
#[test]
fn rule_5_the_commit_index_stays_within_the_leaders() {
    let mut server = one_of(3).log(&[1]).start(None);
    server.receive(2, append(1, (1, 1), &[1, 1], 2));
    assert_eq!((server.commit(), server.log()), (2, vec![1, 1, 1]));
}

/// Volatile state: commitIndex increases monotonically, even if a delayed append has a lower one.
#[test]
fn the_commit_index_never_decreases() {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    server.receive(2, append(1, (2, 1), &[], 2));
    server.receive(2, append(1, (2, 1), &[], 1));
    assert_eq!(server.commit(), 2);
}

/// S1 follows S2 in term 2. The disk of S1 has lost entries 2 and 3, which S1 acknowledged. The
/// term of entry 3 is `match_term`. S1 learns of the loss from a heartbeat whose previous entry is
/// `prev`.
fn after_a_loss_of(match_term: u64, prev: Id, bug: Option<Bug>) -> TestServer {
    let mut server = one_of(3).log(&[1]).start(bug);
    let mut heartbeat = append(2, prev, &[], 0);
    if let Message::AppendEntries(request) = &mut heartbeat {
        (request.match_index, request.match_term) = (Index(3), Term(match_term));
    }
    let sent = server.receive(2, heartbeat);
    assert_eq!(outcomes(&sent), [AppendOutcome::EntriesLost { last: Index(1) }]);
    server
}

/// S1 follows S2 in term 2. The disk of S1 has lost entries 2 and 3 of term 2, which S1
/// acknowledged.
fn after_a_loss(bug: Option<Bug>) -> TestServer {
    after_a_loss_of(2, (3, 2), bug)
}

/// A follower whose disk lost acknowledged entries (thesis 3.8) votes as if it still had them,
/// until it has received them again. Then a later leader may replace them like any others.
#[test]
fn a_follower_votes_as_if_it_had_what_its_disk_lost_until_it_is_repaired() {
    let breach = (Bug::VoteForgetsLostEntries, [vec![true], vec![true]]);
    rule([vec![false], vec![true]], &[breach], |bug| {
        let mut server = after_a_loss(bug);
        let before = votes(&server.receive(3, request_vote(3, (1, 1))));
        server.receive(2, append(3, (1, 1), &[2, 2], 0));
        server.receive(3, append(4, (1, 1), &[1, 1, 1], 0));
        [before, votes(&server.receive(3, request_vote(5, (4, 1))))]
    });
}

/// A follower whose disk lost entries of term 1 votes for a candidate that has them. The leader of
/// term 2 has a later entry, but the follower never acknowledged that entry.
#[test]
fn a_follower_votes_for_a_candidate_that_has_what_its_disk_lost() {
    let vote_for = |last| {
        let mut server = after_a_loss_of(1, (4, 2), None);
        votes(&server.receive(3, request_vote(3, last)))
    };
    assert_eq!([vote_for((2, 1)), vote_for((3, 1))], [[false], [true]]);
}

/// The repair is complete only when the follower has the last of the lost entries again.
#[test]
fn a_follower_is_not_repaired_by_the_first_of_several_lost_entries() {
    rule(vec![false], &[(Bug::LossForgottenTooEarly, vec![true])], |bug| {
        let mut server = after_a_loss(bug);
        server.receive(2, append(2, (1, 1), &[2], 0));
        votes(&server.receive(3, request_vote(3, (2, 2))))
    });
}

/// A leader needs every committed entry (§5.4), and the lost entries may be committed.
#[test]
fn a_follower_does_not_campaign_without_the_entries_that_its_disk_lost() {
    rule(vec![], &[(Bug::CampaignWithoutLostEntries, vec![2, 3])], |bug| {
        receivers("vote", &after_a_loss(bug).time_out())
    });
}

#[test]
fn a_follower_campaigns_again_as_soon_as_it_has_the_last_lost_entry() {
    let mut server = after_a_loss(None);
    server.receive(2, append(2, (1, 1), &[2, 2], 0));
    assert_eq!(receivers("vote", &server.time_out()), [2, 3]);
}

/// If a disk loses the write that replaced an entry, the log is as long as before.
#[test]
fn a_follower_notices_that_a_replaced_entry_is_back_and_reports_the_loss_once() {
    let mut server = one_of(3).log(&[1, 1]).term(2).start(None);
    let mut heartbeat = append(2, (2, 2), &[], 0);
    if let Message::AppendEntries(request) = &mut heartbeat {
        (request.match_index, request.match_term) = (Index(2), Term(2));
    }
    let (last, acknowledged) = (Index(1), Index(2));
    for _ in 0..2 {
        let sent = server.receive(2, heartbeat.clone());
        assert_eq!(outcomes(&sent), [AppendOutcome::EntriesLost { last }]);
    }
    let mut losses = server.take_events();
    losses.retain(|event| matches!(event, Event::EntriesLost { .. }));
    assert_eq!(losses, [Event::EntriesLost { server: NodeId(1), last, acknowledged }]);
}
