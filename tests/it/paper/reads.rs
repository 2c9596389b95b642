//! §8: reads without a log entry must not return stale data. Thesis 6.4 describes the method,
//! ReadIndex.

use super::rule;
use super::server::{
    Sent, TIMEOUT, TestServer, accepted, append, append_reply, appends_to, one_of, receivers,
    request_vote, vote_reply, votes,
};
use labrpc::{NodeId, Rng, Time};
use shardlab::raft::message::{AppendOutcome, Message, ReadIndex, ReadIndexReply, TimeoutNow};
use shardlab::raft::{Bug, Config, Drift, Index, Input, Raft, Saved, Term};
use std::time::Duration;

/// Returns the answer to this round from a follower that has all entries up to `index`.
fn confirmed(term: u64, round: u64, index: u64) -> Message {
    append_reply(term, round, AppendOutcome::Accepted { match_index: Index(index) })
}

/// S1 leads term 2. Its only entry of that term, entry 2, is committed.
fn leader(bug: Option<Bug>) -> TestServer {
    let mut server = one_of(3).log(&[1]).start(bug);
    server.lead();
    server.propose();
    server.receive(2, accepted(2, 2));
    assert_eq!(server.commit(), 2);
    server
}

/// First precaution: a leader must know which entries are committed. At the start of its term it
/// does not.
#[test]
fn leaders_do_not_read_before_they_have_committed_an_entry_of_their_term() {
    rule(vec![None], &[(Bug::ReadIndexBeforeTermCommit, vec![Some(0)])], |bug| {
        let mut server = one_of(3).log(&[1]).start(bug);
        server.lead();
        server.receive(2, accepted(2, 1));
        server.read();
        server.receive(2, confirmed(2, 1, 1));
        server.reads().to_vec()
    });
}

/// Second precaution: a leader checks that it has not been deposed. It exchanges heartbeats with a
/// majority after the read has arrived.
#[test]
fn leaders_read_when_a_majority_has_answered_a_later_heartbeat() {
    let mut server = leader(None);
    let sent = server.read();
    assert_eq!(appends_to(2, &sent).len() + appends_to(3, &sent).len(), 2, "a heartbeat to each");
    server.receive(2, confirmed(2, 0, 2));
    assert_eq!(server.reads(), [], "this heartbeat was sent before the read arrived");
    server.receive(2, confirmed(2, 1, 2));
    assert_eq!(server.reads(), [Some(2)]);
}

#[test]
fn reads_fail_when_the_leader_is_deposed() {
    let mut server = leader(None);
    server.read();
    server.receive(3, append(3, (2, 2), &[], 2));
    assert_eq!(server.reads(), [None]);
    assert_eq!(server.delivered().0, [1, 2]);
}

/// Each process counts its rounds from 1. S1 may have sent an append in an older term, before a
/// crash. The round of this append then says nothing about the current reads.
#[test]
fn replies_to_an_earlier_leadership_confirm_no_reads() {
    rule(vec![], &[(Bug::StaleRoundConfirmsReads, vec![Some(2)])], |bug| {
        let mut server = leader(bug);
        server.receive(2, append_reply(2, 9, AppendOutcome::StaleTerm));
        server.read();
        server.reads().to_vec()
    });
}

#[test]
fn leaders_answer_a_read_when_the_service_has_applied_its_index() {
    let breach = (Bug::ReadBeforeApply, (vec![Some(3)], vec![Some(3)]));
    rule((vec![], vec![Some(3)]), &[breach], |bug| {
        let mut server = leader(bug);
        server.slow_service = true;
        server.propose();
        server.receive(2, accepted(2, 3));
        server.read();
        server.receive(2, confirmed(2, 1, 3));
        assert_eq!(server.delivered().0, [1, 2, 3]);
        let before = server.reads().to_vec();
        server.apply();
        (before, server.reads().to_vec())
    });
}

/// Otherwise the driver would delay the read, or wake for each entry that the service applies.
#[test]
fn servers_wait_for_their_service_until_it_has_applied_the_index_of_a_read() {
    let config = Config::new(NodeId(1), [NodeId(1)]);
    let mut core = Raft::new(config, Saved::default(), Time::ZERO, Rng::new(0, "paper"));
    let now = core.deadline();
    core.step(now, Input::Timeout);
    while let Some(write) = core.ready().write {
        core.step(now, Input::Durable { seq: write.seq });
    }
    assert!(!core.waits_for_service(), "the no-op is not applied, but nobody reads");
    core.step(now, Input::Read { id: 0 });
    assert!(core.waits_for_service());
    core.step(now, Input::Applied { index: Index(1) });
    assert!(!core.waits_for_service());
}

const STEP: Duration = Duration::from_millis(100);

/// S1 leads term 2 with a lease. It sends a round of heartbeats, and S2 answers after
/// `answered_after`.
fn leader_with_lease(bug: Option<Bug>, answered_after: Duration) -> TestServer {
    let mut server = one_of(3).log(&[1]).leases().start(bug);
    server.lead();
    server.propose();
    server.receive(2, accepted(2, 2));
    // The heartbeats after the election were round 1.
    server.wait(STEP);
    server.wait(answered_after);
    server.receive(2, confirmed(2, 2, 2));
    server
}

/// Thesis 6.4.1: the lease lasts for an election timeout after the leader *sent* the heartbeat.
#[test]
fn leaders_read_at_once_until_their_lease_ends() {
    let rest = TIMEOUT - STEP - STEP;
    rule(vec![Some(2)], &[(Bug::LeaseFromReceipt, vec![Some(2), Some(2)])], |bug| {
        let mut server = leader_with_lease(bug, STEP + STEP);
        server.wait(rest - Duration::from_nanos(1));
        server.read();
        server.wait(Duration::from_nanos(1));
        server.read();
        server.reads().to_vec()
    });
}

/// Thesis 6.4.1: a leader that starts a transfer has no lease for the rest of its term, even if the
/// transfer fails.
#[test]
fn a_transfer_of_leadership_ends_the_lease() {
    let mut server = leader_with_lease(None, Duration::ZERO);
    server.step(Input::Transfer { to: NodeId(2) });
    server.read();
    server.time_out();
    server.read();
    assert_eq!(server.reads(), [], "both reads wait for a majority");
}

/// Thesis 6.4.1: the TimeoutNow request may arrive after the leader has given up the transfer. The
/// voters then vote for the successor without waiting.
#[test]
fn a_failed_transfer_does_not_restore_the_lease() {
    rule(vec![], &[(Bug::LeaseAfterTransfer, vec![Some(2)])], |bug| {
        let mut server = leader_with_lease(bug, Duration::ZERO);
        server.step(Input::Transfer { to: NodeId(2) });
        server.time_out();
        server.receive(2, confirmed(2, 3, 2));
        server.read();
        server.reads().to_vec()
    });
}

#[test]
fn a_transfer_does_not_prevent_leases_in_a_later_term() {
    let mut server = leader_with_lease(None, Duration::ZERO);
    server.step(Input::Transfer { to: NodeId(2) });
    server.receive(2, append(3, (2, 2), &[], 2));
    server.lead();
    server.propose();
    let sent = server.wait(STEP);
    let Some((_, Message::AppendEntries(heartbeat))) = sent.last() else { panic!("{sent:?}") };
    server.receive(2, confirmed(4, heartbeat.round, 3));
    server.read();
    assert_eq!(server.reads(), [Some(3)]);
}

/// Thesis 6.4.1: the fastest clock may reach the election timeout before the leader's clock does.
/// The lease must end before that.
#[test]
fn leases_allow_for_clock_drift() {
    let drift = Drift { slowest: 500_000, fastest: 1_000_000 };
    let nanosecond = Duration::from_nanos(1);
    rule(vec![Some(2)], &[(Bug::LeaseIgnoresDrift, vec![Some(2), Some(2)])], |bug| {
        let mut server = one_of(3).log(&[1]).with(|config| config.lease = Some(drift)).start(bug);
        server.lead();
        server.propose();
        server.receive(2, accepted(2, 2));
        server.wait(STEP);
        server.receive(2, confirmed(2, 2, 2));
        server.wait(TIMEOUT / 2 - nanosecond);
        server.read();
        server.wait(nanosecond);
        server.read();
        server.reads().to_vec()
    });
}

/// Thesis 6.4.1, 4.2.3: a server that heard from a leader abstains from elections for an election
/// timeout. It also abstains after a restart, and when it no longer follows that leader.
#[test]
fn servers_abstain_from_elections_while_a_lease_may_be_valid() {
    let nanosecond = Duration::from_nanos(1);
    let candidate = |term| request_vote(term, (9, 4));
    let mut server = one_of(3).log(&[1]).leases().start(None);
    assert_eq!(votes(&server.receive(3, candidate(5))), [false; 0], "the server has just started");
    server.wait(TIMEOUT - nanosecond);
    assert_eq!(votes(&server.receive(3, candidate(5))), [false; 0]);
    server.receive(2, append(2, (1, 1), &[2], 0));
    server.wait(TIMEOUT - nanosecond);
    server.receive(3, append_reply(4, 0, AppendOutcome::StaleTerm));
    assert_eq!(server.view().leader, None, "the term of the leader has ended");
    assert_eq!(votes(&server.receive(3, candidate(5))), [false; 0], "the lease may still be valid");
    server.restart();
    server.wait(TIMEOUT - nanosecond);
    assert_eq!(votes(&server.receive(3, candidate(5))), [false; 0]);
    assert_eq!(receivers("vote", &server.wait(nanosecond)), [2, 3], "its own timeout also ends");
    assert_eq!(votes(&server.receive(3, candidate(6))), [true]);
}

/// A restarted server does not know whether it has just answered a leader.
#[test]
fn servers_abstain_from_elections_after_a_restart() {
    rule(vec![], &[(Bug::RestartedVoterVotes, vec![true])], |bug| {
        let mut server = one_of(3).log(&[1]).leases().start(bug);
        for _ in 0..3 {
            server.wait(TIMEOUT / 2);
            server.receive(2, append(1, (1, 1), &[], 0));
        }
        server.restart();
        votes(&server.receive(3, request_vote(2, (1, 1))))
    });
}

// --- followers

/// S1 follows S2 in term 1, and has applied entry 1.
fn follower(bug: Option<Bug>) -> TestServer {
    let mut server = one_of(3).log(&[1]).start(bug);
    server.receive(2, append(1, (1, 1), &[], 1));
    server
}

/// The receivers and the numbers of the requests for the index of a read.
fn index_requests(sent: &Sent) -> Vec<(u32, u64)> {
    let request = |(to, message): &(u32, Message)| match message {
        Message::ReadIndex(request) => Some((*to, request.number)),
        _ => None,
    };
    sent.iter().filter_map(request).collect()
}

/// Returns the reply of a leader to a request for the index of a read.
fn read_at(term: u64, number: u64, index: u64) -> Message {
    let (term, index) = (Term(term), Index(index));
    Message::ReadIndexReply(ReadIndexReply { term, number, index })
}

/// Steps 1 to 3 are the same for the read of a follower. The leader may have been deposed.
#[test]
fn leaders_confirm_their_leadership_before_they_reply_to_a_follower() {
    let replies = |sent: Sent| sent.contains(&(3, read_at(2, 7, 2)));
    let breach = (Bug::FollowerIndexUnconfirmed, (true, false));
    rule((false, true), &[breach], |bug| {
        let mut server = leader(bug);
        let request = ReadIndex { term: Term(2), number: 7 };
        let at_once = replies(server.receive(3, Message::ReadIndex(request)));
        (at_once, replies(server.receive(2, confirmed(2, 1, 2))))
    });
}

/// Step 4 is the task of the follower, whose service may lag behind that of the leader.
#[test]
fn followers_read_when_their_service_has_applied_the_index() {
    rule(vec![Some(2)], &[(Bug::FollowerReadBeforeApply, vec![Some(1)])], |bug| {
        let mut server = follower(bug);
        let requests = index_requests(&server.follower_read());
        assert_eq!((requests.len(), requests[0].0), (1, 2), "one request to the leader");
        server.receive(2, read_at(1, requests[0].1, 2));
        server.receive(2, append(1, (1, 1), &[1], 2));
        server.reads().to_vec()
    });
}

/// The first number is random, but small enough that counting up from there never overflows.
#[test]
fn followers_count_their_requests_upwards() {
    let mut server = follower(None);
    let first = index_requests(&server.follower_read())[0].1;
    assert!(first <= u64::MAX / 2, "{first}");
    assert_eq!(index_requests(&server.follower_read()), [(2, first + 1)]);
}

/// The network may duplicate a reply. It says nothing about entries that were committed after it.
#[test]
fn followers_ignore_the_reply_to_an_earlier_request() {
    let breach = (Bug::EarlierReadIndexAccepted, vec![Some(1), Some(1)]);
    rule(vec![Some(1)], &[breach], |bug| {
        let mut server = follower(bug);
        let first = index_requests(&server.follower_read())[0].1;
        server.receive(2, read_at(1, first, 1));
        server.follower_read();
        server.receive(2, read_at(1, first, 1));
        server.reads().to_vec()
    });
}

#[test]
fn followers_repeat_their_request_at_the_next_leader() {
    let mut server = follower(None);
    let requests = index_requests(&server.follower_read());
    assert_eq!(index_requests(&server.receive(2, append(1, (1, 1), &[], 1))), [], "too early");
    server.wait(STEP);
    let repeated = index_requests(&server.receive(3, append(2, (1, 1), &[], 1)));
    assert_eq!(repeated, [(3, requests[0].1)]);
    server.receive(3, read_at(2, requests[0].1, 1));
    assert_eq!(server.reads(), [Some(1)]);
}

#[test]
fn reads_of_a_follower_fail_without_a_leader() {
    let mut server = follower(None);
    server.follower_read();
    server.time_out();
    server.follower_read();
    assert_eq!(server.reads(), [None, None], "the first waits for an election timeout");
}

/// The leader may be unable to hear this follower. The client should try another server.
#[test]
fn reads_of_a_follower_fail_after_an_election_timeout_without_a_reply() {
    let nanosecond = Duration::from_nanos(1);
    let mut server = follower(None);
    server.follower_read();
    server.wait(TIMEOUT - nanosecond);
    server.receive(2, append(1, (1, 1), &[], 1));
    assert_eq!(server.reads(), []);
    server.wait(nanosecond);
    server.receive(2, append(1, (1, 1), &[], 1));
    assert_eq!(server.reads(), [None]);
}

/// The leader has committed entry 2, but the follower does not receive this entry. The client
/// should try another server.
#[test]
fn reads_of_a_follower_fail_if_their_entries_do_not_arrive() {
    let waiting = || {
        let mut server = follower(None);
        let request = index_requests(&server.follower_read())[0].1;
        server.receive(2, read_at(1, request, 2));
        server
    };
    let mut without_leader = waiting();
    without_leader.time_out();
    assert_eq!(without_leader.reads(), [None]);
    let mut with_leader = waiting();
    with_leader.wait(TIMEOUT - STEP);
    with_leader.receive(2, append(1, (1, 1), &[], 1));
    assert_eq!(with_leader.reads(), [], "the entry may still arrive");
    with_leader.wait(STEP);
    with_leader.receive(2, append(1, (1, 1), &[], 1));
    assert_eq!(with_leader.reads(), [None]);
}

#[test]
fn reads_of_a_follower_wait_for_its_service_without_a_leader() {
    let mut server = follower(None);
    server.slow_service = true;
    let request = index_requests(&server.follower_read())[0].1;
    server.receive(2, read_at(1, request, 2));
    server.receive(2, append(1, (1, 1), &[1], 2));
    server.time_out();
    assert_eq!(server.reads(), []);
    server.apply();
    assert_eq!(server.reads(), [Some(2)]);
}

/// A follower may become the leader before its request is answered.
#[test]
fn new_leaders_determine_the_indexes_that_they_have_asked_for() {
    let mut server = one_of(3).log(&[1]).with(|config| config.noop_on_election = true).start(None);
    server.receive(2, append(1, (1, 1), &[], 1));
    server.follower_read();
    server.receive(2, Message::TimeoutNow(TimeoutNow { term: Term(1) }));
    server.receive(3, vote_reply(2));
    server.receive(3, accepted(2, 2));
    assert_eq!(server.reads(), [], "no majority has confirmed the new leader since the read");
    server.receive(3, confirmed(2, 1, 2));
    assert_eq!(server.reads(), [Some(2)]);
}

// --- stale reads

/// How long ago the state of the server was certainly current.
fn age(server: &TestServer) -> Duration {
    server.now().since(server.view().current_at)
}

/// After a partition, the first heartbeat arrives before the missing entries.
#[test]
fn the_state_of_a_follower_is_current_when_it_includes_what_its_leader_had_committed() {
    let mut server = follower(None);
    assert_eq!(age(&server), Duration::ZERO);
    server.wait(STEP);
    server.receive(2, append(1, (3, 1), &[], 3));
    assert_eq!(age(&server), STEP, "entries 2 and 3 are missing");
    server.wait(STEP);
    server.receive(2, append(1, (1, 1), &[1], 3));
    assert_eq!(age(&server), 2 * STEP, "entry 3 is missing");
    server.receive(2, append(1, (2, 1), &[1], 3));
    assert_eq!(age(&server), STEP, "the state includes what was committed at the first heartbeat");
    server.receive(2, append(1, (3, 1), &[], 3));
    assert_eq!(age(&server), Duration::ZERO);
}

/// Heartbeats during the transfer of a snapshot contain no commit index, and late messages an old
/// one.
#[test]
fn an_old_commit_index_does_not_make_a_state_current() {
    let mut server = follower(None);
    server.receive(2, append(1, (1, 1), &[1], 2));
    server.wait(STEP);
    server.receive(2, append(1, (0, 0), &[], 0));
    server.receive(2, append(1, (1, 1), &[1], 1));
    assert_eq!(age(&server), STEP);
}

/// §8: at the start of its term, a leader does not know which entries are committed.
#[test]
fn a_state_is_current_only_with_an_entry_of_the_leaders_term() {
    let mut server = follower(None);
    server.wait(STEP);
    server.receive(3, append(2, (1, 1), &[], 1));
    assert_eq!(age(&server), STEP, "entry 2 of term 1 may be committed");
    server.receive(3, append(2, (1, 1), &[1, 2], 3));
    assert_eq!(age(&server), Duration::ZERO);
}

/// A leader that hears from no majority may have been deposed.
#[test]
fn the_state_of_a_leader_is_as_old_as_its_contact_with_a_majority() {
    let mut server = leader(None);
    assert_eq!(age(&server), Duration::ZERO);
    server.wait(STEP);
    server.receive(2, accepted(2, 2));
    server.wait(STEP);
    server.wait(STEP);
    assert_eq!(age(&server), 2 * STEP);
}
