//! What the thesis adds to elections: repeated requests, pre-vote (9.6), and voters that protect
//! their leader (4.2.3, 6.4.1).

use super::server::{
    HEARTBEAT, NANOSECOND, Setup, TIMEOUT, append, one_of, outcomes, receivers, request_vote,
    vote_reply, votes,
};
use shardlab::raft::message::{Message, PreVote, PreVoteReply, RequestVote, RequestVoteReply};
use shardlab::raft::{EntryId, Index, Role, Term};
use std::time::Duration;

fn pre_vote_reply(term: u64, granted: bool) -> Message {
    Message::PreVoteReply(PreVoteReply { term: Term(term), granted })
}

#[test]
fn a_candidate_repeats_its_request_to_silent_servers_until_it_finds_a_leader() {
    let mut server = one_of(5).with(|config| config.retransmit_votes = true).start(None);
    server.time_out();
    let denial = RequestVoteReply { term: Term(1), granted: false };
    server.receive(2, vote_reply(1));
    server.receive(3, Message::RequestVoteReply(denial));
    for _ in 0..2 {
        assert_eq!(server.deadline(), server.now() + HEARTBEAT);
        assert_eq!(server.wait(HEARTBEAT - NANOSECOND), []);
        assert_eq!(receivers("vote", &server.wait(NANOSECOND)), [4, 5]);
    }
    server.receive(3, append(1, (0, 0), &[], 0));
    assert_eq!(server.wait(HEARTBEAT), []);
}

/// The replies to a request that arrives `silence` after the last heartbeat of term 1.
fn votes_after(setup: Setup, silence: Duration, request: Message) -> Vec<bool> {
    // The server's own election comes much later than the shortest timeout.
    let mut server = setup.with(|config| config.election_timeout.1 = TIMEOUT * 1_000).start(None);
    server.receive(2, append(1, (0, 0), &[], 0));
    assert_eq!(server.wait(silence), []);
    votes(&server.receive(3, request))
}

fn checks_quorum() -> Setup {
    one_of(3).with(|config| config.check_quorum = true)
}

#[test]
fn a_follower_ignores_candidates_for_the_shortest_election_timeout_after_a_heartbeat() {
    let setups: [fn() -> Setup; 2] = [checks_quorum, || one_of(3).leases()];
    for setup in setups {
        assert!(votes_after(setup(), TIMEOUT - NANOSECOND, request_vote(2, (0, 0))).is_empty());
        assert_eq!(votes_after(setup(), TIMEOUT, request_vote(2, (0, 0))), [true]);
        let successor = RequestVote { term: Term(2), last_log: EntryId::ZERO, transfer: true };
        assert_eq!(votes_after(setup(), Duration::ZERO, Message::RequestVote(successor)), [true]);
    }
    assert_eq!(votes_after(one_of(3), Duration::ZERO, request_vote(2, (0, 0))), [true]);
}

/// Only a later term can depose a leader.
#[test]
fn a_follower_of_a_live_leader_answers_candidates_without_a_later_term() {
    let ask = |term| votes_after(checks_quorum(), Duration::ZERO, request_vote(term, (0, 0)));
    assert_eq!([ask(0), ask(1)], [[false], [true]]);
}

#[test]
fn a_leader_that_checks_its_quorum_ignores_candidates() {
    let mut server = checks_quorum().start(None);
    server.lead();
    assert_eq!(server.receive(3, request_vote(2, (0, 0))), []);
    assert_eq!((server.view().role, server.view().term), (Role::Leader, Term(1)));
}

#[test]
fn a_pre_vote_is_granted_only_for_a_later_term_and_an_up_to_date_log() {
    let last = EntryId::new(Term(1), Index(1));
    for (setup, term, last_log, reply) in [
        (one_of(3), 2, last, pre_vote_reply(2, true)),
        (one_of(3), 1, last, pre_vote_reply(1, false)),
        (one_of(3), 2, EntryId::ZERO, pre_vote_reply(1, false)),
        // A lease may depend on a reply that this server sent before it started.
        (one_of(3).leases(), 2, last, pre_vote_reply(1, false)),
    ] {
        let request = Message::PreVote(PreVote { term: Term(term), last_log });
        assert_eq!(setup.log(&[1]).start(None).receive(2, request), [(2, reply)]);
    }
}

#[test]
fn only_a_pre_candidate_counts_pre_votes_and_only_those_for_its_next_term() {
    let mut server = one_of(3).term(1).with(|config| config.pre_vote = true).start(None);
    assert_eq!(receivers("pre-vote", &server.time_out()), [2, 3]);
    for reply in [pre_vote_reply(1, false), pre_vote_reply(1, true)] {
        assert_eq!(server.receive(2, reply), []);
    }
    server.receive(3, append(1, (0, 0), &[], 0));
    assert_eq!(server.receive(2, pre_vote_reply(2, true)), [], "the server has found a leader");
    server.time_out();
    assert_eq!(receivers("vote", &server.receive(2, pre_vote_reply(2, true))), [2, 3]);
}

#[test]
fn replies_that_wait_for_the_disk_are_dropped_by_a_new_term_but_not_by_a_vote() {
    for (term, replies) in [(1, 1), (2, 0)] {
        let mut server = one_of(3).term(1).start(None);
        server.slow_disk = true;
        server.receive(2, append(1, (0, 0), &[1], 0));
        server.receive(3, request_vote(term, (1, 1)));
        assert_eq!(outcomes(&server.sync()).len(), replies, "after a vote in term {term}");
        assert_eq!(votes(&server.sync()), [true]);
    }
}
