//! What the figures leave open about replication: when a leader sends which message, which entries
//! it keeps, and what observers see.

use super::server::{
    HEARTBEAT, NANOSECOND, TIMEOUT, TestServer, accepted, append, append_reply, appends_to, one_of,
    receivers, rejected,
};
use bytes::Bytes;
use labrpc::{Event, NodeId};
use shardlab::raft::message::{AppendOutcome, InstallSnapshotReply, Message};
use shardlab::raft::{EntryId, Index, Input, Role, Term};

#[test]
fn a_leader_sends_heartbeats_exactly_at_their_interval() {
    for noop in [false, true] {
        let mut server = one_of(3).with(|config| config.noop_on_election = noop).start(None);
        server.lead();
        for _ in 0..5 {
            assert_eq!(server.deadline(), server.now() + HEARTBEAT);
            assert_eq!(server.wait(HEARTBEAT - NANOSECOND), []);
            assert_eq!(receivers("append", &server.wait(NANOSECOND)), [2, 3]);
        }
    }
}

#[test]
fn a_leader_that_steps_down_for_lack_of_a_majority_sends_no_last_heartbeat() {
    let mut server = one_of(3).with(|config| config.check_quorum = true).start(None);
    server.lead();
    assert_eq!(server.wait(TIMEOUT), []);
    assert_eq!(server.view().role, Role::Follower);
}

#[test]
fn a_heartbeat_carries_entries_only_if_the_settings_and_the_window_allow_it() {
    for (is_empty, expected) in [(true, vec![((1, 1), 0), ((1, 1), 1)]), (false, vec![((1, 1), 1)])]
    {
        let mut server = one_of(3).with(|config| config.empty_heartbeats = is_empty).start(None);
        server.lead();
        server.propose();
        server.receive(2, accepted(1, 1));
        // The read starts a round of heartbeats.
        let propose = Input::Propose { id: 0, command: Bytes::new() };
        let sent = server.step_all([propose, Input::Read { id: 1 }]);
        assert_eq!(appends_to(2, &sent), expected);
        assert_eq!(appends_to(3, &sent), [((0, 0), 0)], "S3 has not answered the first entry");
    }
}

/// §5.3: a rejection names the conflicting term, and the follower's first entry of that term.
#[test]
fn a_leader_skips_a_conflicting_term_except_for_the_entries_that_it_shares() {
    for (first, term, prev) in [(3, 2, (4, 2)), (3, 3, (2, 1)), (1, 1, (2, 1)), (4, 2, (4, 2))] {
        let mut server = one_of(3).log(&[1, 1, 2, 2, 4]).start(None);
        server.lead();
        let (conflict, conflict_term) = (Index(first), Some(Term(term)));
        let rejection = AppendOutcome::Rejected { prev: Index(5), conflict, conflict_term };
        let sent = server.receive(2, append_reply(5, 0, rejection));
        assert_eq!(appends_to(2, &sent)[0].0, prev, "term {term} starts at {first}");
    }
}

/// The leader commits the next entry with S2, and takes a snapshot up to that entry.
fn commit_and_compact(server: &mut TestServer) {
    server.propose();
    let index = server.view().last.index;
    server.receive(2, accepted(1, index.0));
    server.step(Input::Compact { index });
}

#[test]
fn a_leader_keeps_an_old_snapshot_and_later_entries_only_until_the_follower_has_them() {
    let snapshot = EntryId::new(Term(1), Index(1));
    let is_needed = |server: &TestServer| server.core().needed_snapshots().any(|id| id == snapshot);
    let mut server = one_of(3).start(None);
    server.lead();
    commit_and_compact(&mut server);
    assert_eq!(receivers("install", &server.wait(HEARTBEAT)), [3]);
    commit_and_compact(&mut server);
    assert!(is_needed(&server));
    let done = InstallSnapshotReply { term: Term(1), snapshot, offset: 0, next: 0, done: true };
    let sent = server.receive(3, Message::InstallSnapshotReply(done));
    assert_eq!(appends_to(3, &sent), [((1, 1), 1)]);
    assert!(!is_needed(&server));
    server.receive(3, accepted(1, 2));
    commit_and_compact(&mut server);
    let sent = server.receive(3, rejected(1, 3, 2));
    assert_eq!(receivers("install", &sent), [3], "the leader has not kept entry 3 for S3");
}

#[test]
fn a_leader_reports_each_change_of_a_followers_progress_once() {
    let progress = |match_index, next_index| Event::Progress {
        peer: NodeId(2),
        match_index: Index(match_index),
        next_index: Index(next_index),
    };
    let mut server = one_of(3).log(&[1, 1, 1]).start(None);
    server.lead();
    server.take_events();
    for (reply, event) in [(rejected(2, 3, 1), progress(0, 2)), (accepted(2, 3), progress(3, 4))] {
        server.receive(2, reply.clone());
        server.receive(2, reply);
        assert_eq!(server.take_events(), [event]);
    }
}

#[test]
fn a_follower_reports_each_commit_index_once() {
    let mut server = one_of(3).start(None);
    server.receive(2, append(1, (0, 0), &[1], 1));
    assert!(server.take_events().contains(&Event::Committed { index: Index(1) }));
    server.receive(2, append(1, (1, 1), &[], 1));
    assert_eq!(server.take_events(), []);
}

#[test]
fn a_heartbeat_shows_that_a_follower_is_current_unless_its_commit_index_is_old() {
    let mut server = one_of(3).start(None);
    server.receive(2, append(1, (0, 0), &[1, 1], 2));
    for (commit, is_current) in [(1, false), (2, true)] {
        server.wait(HEARTBEAT);
        server.receive(2, append(1, (2, 1), &[], commit));
        assert_eq!(server.view().current_at == server.now(), is_current);
    }
}

/// A driver may replace its log file with this state.
#[test]
fn the_persistent_state_names_a_snapshot_only_if_there_is_one() {
    let snapshot = |server: &TestServer| server.core().persistent_state().snapshot;
    let mut server = one_of(3).start(None);
    server.lead();
    assert_eq!(snapshot(&server), None);
    commit_and_compact(&mut server);
    assert_eq!(snapshot(&server).map(|meta| meta.last), Some(EntryId::new(Term(1), Index(1))));
}
