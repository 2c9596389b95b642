//! Figure 2, rules for servers: leaders, and their volatile state (§5.3, §5.4.2).

use super::rule;
use super::server::{
    TIMEOUT, accepted, append, append_reply, appends_to, one_of, receivers, rejected, request_vote,
};
use labrpc::NodeId;
use shardlab::raft::message::{AppendOutcome, Message};
use shardlab::raft::{Bug, Index, Input, ProposeError, Role, Term};
use std::time::Duration;

/// First rule (§5.2): upon election, send heartbeats to each server, and repeat them to prevent
/// election timeouts.
#[test]
fn leaders_send_heartbeats_at_once_and_regularly() {
    let mut server = one_of(3).log(&[1]).start(None);
    let sent = server.lead();
    assert_eq!(server.view().role, Role::Leader);
    let heartbeat = vec![((1, 1), 0)];
    assert_eq!((appends_to(2, &sent), appends_to(3, &sent)), (heartbeat.clone(), heartbeat));
    let mut waited = Duration::ZERO;
    while waited < TIMEOUT / 2 {
        waited += Duration::from_millis(10);
        if receivers("append", &server.wait(Duration::from_millis(10))) == [2, 3] {
            return;
        }
    }
    panic!("a follower that misses one heartbeat would start an election");
}

/// Second rule (§5.3): append a client's command to the log, and respond after the command is
/// applied. A leader applies a command only when a majority has it.
#[test]
fn leaders_apply_a_command_when_a_majority_has_it() {
    // The applied entries when the leader alone has the command, when two of five servers have it,
    // and when three have it.
    rule(
        [vec![], vec![], vec![1]],
        &[
            (Bug::ApplyUncommitted, [vec![1], vec![1], vec![1]]),
            (Bug::CommitQuorumShort, [vec![], vec![1], vec![1]]),
        ],
        |bug| {
            let mut server = one_of(5).start(bug);
            server.lead();
            server.propose();
            let one = server.delivered().0;
            server.receive(2, accepted(1, 1));
            let two = server.delivered().0;
            server.receive(3, accepted(1, 1));
            [one, two, server.delivered().0]
        },
    );
}

/// Volatile state on leaders: nextIndex starts after the leader's last entry, as a guess;
/// matchIndex starts at 0. If the guess is wrong, the leader decrements nextIndex.
#[test]
fn leaders_guess_next_index_and_start_match_index_at_0() {
    let guess = vec![((3, 1), 0)];
    let breach = (Bug::MatchGuessOnElection, (guess.clone(), vec![]));
    rule((guess, vec![((1, 1), 2)]), &[breach], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
        let heartbeat = appends_to(2, &server.lead());
        (heartbeat, appends_to(2, &server.receive(2, rejected(2, 3, 1))))
    });
}

/// Volatile state on leaders: *reinitialized after election*. Since this server last led, another
/// leader may have truncated a follower's log.
#[test]
fn leaders_forget_the_match_indexes_of_an_earlier_leadership() {
    rule(vec![((1, 1), 2)], &[(Bug::LeaderStateNotReset, vec![])], |bug| {
        let mut server = one_of(5).log(&[1, 1, 1]).start(bug);
        server.lead();
        server.receive(2, accepted(2, 3));
        // S3 led term 3 and truncated the log of S2 after entry 1.
        server.receive(3, request_vote(3, (1, 1)));
        server.lead();
        appends_to(2, &server.receive(2, rejected(4, 3, 1)))
    });
}

/// Third rule (§5.3): if the last log index >= nextIndex, send the entries starting at nextIndex.
/// On success, update nextIndex and matchIndex.
#[test]
fn leaders_send_each_follower_the_entries_that_it_lacks() {
    let mut server = one_of(3).log(&[1]).start(None);
    server.lead();
    server.receive(2, accepted(2, 1));
    assert_eq!(appends_to(2, &server.propose()), [((1, 1), 1)]);
    server.receive(2, accepted(2, 2));
    assert_eq!(server.commit(), 2);
    assert_eq!(appends_to(2, &server.propose()), [((2, 2), 1)]);
}

/// Third rule, success: matchIndex becomes the last index of *that append*, not of the leader's
/// current log.
#[test]
fn leaders_move_match_index_to_what_the_append_carried() {
    rule(1, &[(Bug::MatchFromCurrentLog, 2)], |bug| {
        let mut server = one_of(3).start(bug);
        server.lead();
        server.propose();
        server.propose();
        server.receive(2, accepted(1, 1));
        server.commit()
    });
}

/// Third rule, success *in this term*: the reply to an append of an earlier term may refer to
/// entries that have since been replaced.
#[test]
fn leaders_ignore_replies_of_an_earlier_term() {
    rule(0, &[(Bug::StaleAppendReplyAccepted, 3)], |bug| {
        let mut server = one_of(3).log(&[1, 1]).start(bug);
        server.lead();
        server.propose();
        server.receive(2, accepted(1, 3));
        server.commit()
    });
}

/// Third rule, failure because of log inconsistency: decrement nextIndex and retry.
#[test]
fn leaders_decrement_next_index_until_the_logs_match() {
    let mut server = one_of(3).log(&[1, 1, 1, 1]).start(None);
    server.lead();
    assert_eq!(appends_to(2, &server.receive(2, rejected(2, 4, 3))), [((3, 1), 1)]);
    let duplicate = server.receive(2, rejected(2, 4, 3));
    assert_eq!(appends_to(2, &duplicate), [], "a duplicate is not the reply to the retry");
    assert_eq!(appends_to(2, &server.receive(2, rejected(2, 3, 1))), [((1, 1), 3)]);
    server.receive(2, accepted(2, 4));
    assert_eq!(appends_to(2, &server.propose()), [((4, 1), 1)]);
}

/// Third rule, if the follower's disk has lost entries that the follower acknowledged (thesis 3.8):
/// matchIndex is what is *known to be replicated*, so the leader lowers it and sends the entries
/// again.
#[test]
fn leaders_send_entries_again_that_a_follower_has_lost() {
    rule(vec![((1, 1), 2)], &[(Bug::LostEntriesStillCounted, vec![])], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
        server.lead();
        server.receive(2, accepted(2, 3));
        let lost = AppendOutcome::EntriesLost { last: Index(1) };
        appends_to(2, &server.receive(2, append_reply(2, 0, lost)))
    });
}

/// Each append names the last entry that the follower has acknowledged, so that the follower
/// notices if its disk has lost this entry.
#[test]
fn leaders_tell_each_follower_what_it_has_acknowledged() {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    server.lead();
    server.receive(2, accepted(2, 2));
    let sent = server.propose();
    let acknowledged = sent.iter().filter_map(|(to, message)| match message {
        Message::AppendEntries(append) if *to == 2 => Some((append.match_index, append.match_term)),
        _ => None,
    });
    assert_eq!(acknowledged.collect::<Vec<_>>(), [(Index(2), Term(1))]);
}

/// Fourth rule (§5.3): commit the highest entry that a majority of match indexes has reached. The
/// leader itself is part of the majority.
#[test]
fn leaders_commit_what_a_majority_has() {
    rule([0, 1, 2], &[(Bug::CommitQuorumShort, [2, 2, 2])], |bug| {
        let mut server = one_of(5).start(bug);
        server.lead();
        server.propose();
        server.propose();
        server.receive(2, accepted(1, 2));
        let two = server.commit();
        server.receive(3, accepted(1, 1));
        let three = server.commit();
        server.receive(4, accepted(1, 2));
        [two, three, server.commit()]
    });
}

/// Fourth rule, `log[N].term == currentTerm` (§5.4.2, Figure 8): an entry of an older term commits
/// only together with a later entry of the current term.
#[test]
fn leaders_commit_older_entries_only_with_an_entry_of_their_own_term() {
    rule([0, 3], &[(Bug::CommitOldTerm, [2, 3])], |bug| {
        let mut server = one_of(3).log(&[1, 1]).start(bug);
        server.lead();
        server.receive(2, accepted(2, 2));
        let replicated = server.commit();
        server.propose();
        server.receive(2, accepted(2, 3));
        [replicated, server.commit()]
    });
}

/// Thesis 6.2, check quorum: a leader steps down if no majority has answered it for an election
/// timeout.
#[test]
fn leaders_step_down_without_a_majority() {
    let breach = (Bug::LeaderStaysWithoutQuorum, [Role::Leader, Role::Leader]);
    rule([Role::Leader, Role::Follower], &[breach], |bug| {
        let mut server = one_of(3).with(|config| config.check_quorum = true).start(bug);
        server.lead();
        server.wait(TIMEOUT / 3);
        server.receive(2, accepted(1, 0));
        server.wait(TIMEOUT - TIMEOUT / 3);
        let after_an_answer = server.view().role;
        server.time_out();
        [after_an_answer, server.view().role]
    });
}

/// Thesis 3.10: a leader that transfers its leadership accepts no commands. If the transfer does
/// not complete within an election timeout, the leader accepts them again.
#[test]
fn leaders_give_up_a_transfer_after_an_election_timeout() {
    let (busy, nanosecond) = (Err(ProposeError::Busy), Duration::from_nanos(1));
    rule([busy, Ok(1)], &[(Bug::TransferNeverGivenUp, [busy, busy])], |bug| {
        let mut server = one_of(3).start(bug);
        server.lead();
        server.step(Input::Transfer { to: NodeId(2) });
        server.wait(TIMEOUT - nanosecond);
        server.propose();
        server.wait(nanosecond);
        server.propose();
        [server.proposals()[0], server.proposals()[1]]
    });
}

/// Election Safety (§5.2). A leader that stepped down instead would hide the violation.
#[test]
#[should_panic(expected = "Election Safety is violated")]
fn leaders_stop_if_another_server_leads_their_term() {
    let mut server = one_of(3).start(None);
    server.lead();
    server.receive(2, append(1, (0, 0), &[], 0));
}
