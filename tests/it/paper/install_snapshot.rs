//! Figure 13, InstallSnapshot RPC, and log compaction (§7).

use super::rule;
use super::server::{
    Id, Sent, TestServer, accepted, append, appends_to, install, next_offsets, one_of, outcomes,
    receivers, rejected, request_vote,
};
use shardlab::raft::message::{AppendOutcome, InstallSnapshotReply, Message};
use shardlab::raft::{Bug, EntryId, Index, Input, SnapshotSource, Term};
use std::time::Duration;

// --- receiver implementation

/// Rule 1: reply immediately if the leader's term is older.
#[test]
fn rule_1_a_snapshot_of_an_older_term_is_rejected() {
    let installed = (vec![None], EntryId::new(Term(2), Index(9)), vec![9]);
    let breach = (Bug::StaleChunkAccepted, installed);
    rule((vec![Some(0)], EntryId::ZERO, vec![]), &[breach], |bug| {
        let mut server = one_of(3).term(3).start(bug);
        let sent = server.receive(2, install(2, (9, 2), 0, true));
        (next_offsets(&sent), server.view().last, server.delivered().1)
    });
}

/// Rules 2 to 4: the first chunk creates the snapshot, each chunk is written at its offset, and the
/// server waits for more chunks until it has the last one. It rejects a chunk that arrives too
/// early.
#[test]
fn rules_2_to_4_chunks_are_accepted_in_order() {
    let mut server = one_of(3).start(None);
    let mut chunk =
        |offset, done| next_offsets(&server.receive(2, install(1, (5, 1), offset, done)));
    assert_eq!(chunk(4, false), [Some(0)], "the transfer has not started");
    assert_eq!(chunk(0, false), [Some(4)]);
    assert_eq!(chunk(8, true), [Some(4)], "the chunk at 4 is missing");
    assert_eq!(chunk(4, false), [Some(8)]);
    assert_eq!(chunk(0, false), [Some(4)], "the transfer restarts");
    assert_eq!(chunk(4, true), [None]);
    assert_eq!(server.view().last, EntryId::new(Term(1), Index(5)));
}

/// Rules 2 to 4, if a late chunk of another snapshot has the offset that the server waits for.
#[test]
fn rules_2_to_4_a_chunk_of_another_snapshot_is_rejected() {
    rule(vec![Some(0)], &[(Bug::ChunksMixed, vec![Some(8)])], |bug| {
        let mut server = one_of(3).start(bug);
        server.receive(2, install(1, (5, 1), 0, false));
        next_offsets(&server.receive(2, install(1, (9, 1), 4, false)))
    });
}

/// Rule 5: save the snapshot before replying. The leader counts on the entries that the snapshot
/// covers.
#[test]
fn rule_5_a_snapshot_is_durable_before_it_is_acknowledged() {
    let breach = (Bug::InstallAckedFromMemory, [vec![None], vec![]]);
    rule([vec![], vec![None]], &[breach], |bug| {
        let mut server = one_of(3).term(1).start(bug);
        server.slow_disk = true;
        let before = next_offsets(&server.receive(2, install(1, (5, 1), 0, true)));
        [before, next_offsets(&server.sync())]
    });
}

/// Rule 5: discard a snapshot with a smaller index. A service never goes back.
#[test]
fn rule_5_an_older_snapshot_is_not_installed() {
    let breach = (Bug::StaleInstallRollsBack, (vec![1, 2, 3, 3], vec![2]));
    rule((vec![1, 2, 3], vec![]), &[breach], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
        server.receive(2, append(1, (3, 1), &[], 3));
        let sent = server.receive(2, install(1, (2, 1), 0, true));
        assert_eq!(next_offsets(&sent), [None], "the server has what the snapshot covers");
        server.delivered()
    });
}

#[test]
fn rule_5_a_snapshot_that_ends_at_the_commit_index_is_not_installed() {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    server.receive(2, append(1, (2, 1), &[], 2));
    assert_eq!(next_offsets(&server.receive(2, install(1, (2, 1), 0, true))), [None]);
    assert_eq!(server.snapshots_written(), []);
}

/// Rule 5, for a snapshot from the server's own service: a leader's newer snapshot was installed in
/// the meantime.
#[test]
fn rule_5_an_older_snapshot_of_the_service_does_not_replace_an_installed_one() {
    let installed = SnapshotSource::Leader(EntryId::new(Term(1), Index(5)));
    let older = SnapshotSource::Service(Index(2));
    rule(vec![installed], &[(Bug::OlderLocalSnapshotWins, vec![installed, older])], |bug| {
        let mut server = one_of(3).log(&[1, 1]).start(bug);
        server.receive(2, append(1, (2, 1), &[], 2));
        server.receive(2, install(1, (5, 1), 0, true));
        server.step(Input::Compact { index: Index(2) });
        server.snapshots_written().to_vec()
    });
}

/// Rule 6: if the log has the snapshot's last entry, the entries after it stay. These entries are
/// acknowledged and may be committed.
#[test]
fn rule_6_entries_after_a_matching_snapshot_stay() {
    let mut server = one_of(3).log(&[1, 1, 1]).start(None);
    server.receive(2, install(1, (2, 1), 0, true));
    assert_eq!((server.log(), server.commit()), (vec![1], 2));
    // The entry after the snapshot still matches the leader's log.
    let sent = server.receive(2, append(1, (3, 1), &[], 3));
    assert_eq!(outcomes(&sent), [AppendOutcome::Accepted { match_index: Index(3) }]);
    assert_eq!(server.delivered(), (vec![3], vec![2]));
}

/// Rule 7: if the log lacks the snapshot's last entry, the whole log is removed, including the
/// entries after the snapshot.
#[test]
fn rule_7_entries_after_a_conflicting_snapshot_are_removed() {
    rule(vec![], &[(Bug::InstallKeepsConflict, vec![1])], |bug| {
        let mut server = one_of(3).log(&[1, 1, 1]).start(bug);
        server.receive(2, install(2, (2, 2), 0, true));
        server.log()
    });
}

/// Rule 8: the service restores the state of the snapshot. The snapshot must be durable before the
/// service receives it and before the leader receives the last reply.
#[test]
fn rule_8_the_service_restores_the_snapshot_when_it_is_durable() {
    let mut server = one_of(3).term(1).start(None);
    server.slow_disk = true;
    assert_eq!(next_offsets(&server.receive(2, install(1, (5, 1), 0, true))), []);
    assert!(server.delivered().1.is_empty());
    assert_eq!(next_offsets(&server.sync()), [None]);
    assert_eq!(server.delivered(), (vec![], vec![5]));
    server.restart();
    assert_eq!(
        server.delivered(),
        (vec![], vec![5]),
        "a restarted service begins with the snapshot"
    );
}

// --- the leader

/// S1 leads term 1 and has compacted its only entry. S2 has that entry, but S3 does not.
fn compacted(bug: Option<Bug>) -> TestServer {
    let mut server = one_of(3).start(bug);
    server.lead();
    server.propose();
    server.receive(2, accepted(1, 1));
    server.step(Input::Compact { index: Index(1) });
    assert_eq!((server.log(), server.view().snapshot), (vec![], EntryId::new(Term(1), Index(1))));
    server
}

/// §7: a leader that has discarded a follower's next entry sends its snapshot, even if the leader's
/// log has no entries left.
#[test]
fn leaders_send_a_snapshot_in_place_of_discarded_entries() {
    rule(vec![3], &[(Bug::SnapshotNeverSentWhenIdle, vec![])], |bug| {
        receivers("install", &compacted(bug).wait(Duration::from_millis(100)))
    });
}

/// §7: if a follower restarts during a transfer, the leader sends the snapshot from its start.
#[test]
fn leaders_continue_a_snapshot_at_the_offset_that_the_follower_names() {
    fn offsets(sent: &Sent) -> Vec<u64> {
        let offset = |(_, message): &(u32, Message)| match message {
            Message::InstallSnapshot(chunk) => Some(chunk.offset),
            _ => None,
        };
        sent.iter().filter_map(offset).collect()
    }
    let answer = |offset, next| {
        let (term, snapshot) = (Term(1), EntryId::new(Term(1), Index(1)));
        Message::InstallSnapshotReply(InstallSnapshotReply {
            term,
            snapshot,
            offset,
            next,
            done: false,
        })
    };
    // With the bug, the leader skips 64 KiB, and then ignores the answer to an earlier chunk.
    let breach = (Bug::FollowerOffsetIgnored, [vec![64 << 10], vec![]]);
    rule([vec![4], vec![0]], &[breach], |bug| {
        let mut server = compacted(bug);
        server.wait(Duration::from_millis(100));
        let second = offsets(&server.receive(3, answer(0, 4)));
        [second, offsets(&server.receive(3, answer(4, 0)))]
    });
}

/// A leader keeps the entries after a snapshot that a follower receives. Otherwise the follower
/// would need the next snapshot too. If one follower is too far behind, the leader still keeps the
/// entries that other followers need.
#[test]
fn leaders_keep_the_entries_that_follow_a_snapshot_in_transfer() {
    fn commit(server: &mut TestServer, index: u64) {
        server.propose();
        for follower in [2, 3] {
            server.receive(follower, accepted(1, index));
        }
    }
    let mut server = one_of(5).with(|config| config.max_uncommitted = 3).start(None);
    server.lead();
    // S4 needs the snapshot up to entry 1, and S5 the one up to entry 4.
    commit(&mut server, 1);
    server.receive(5, accepted(1, 1));
    server.step(Input::Compact { index: Index(1) });
    assert_eq!(receivers("install", &server.wait(Duration::from_millis(100))), [4]);
    (2..=4).for_each(|index| commit(&mut server, index));
    server.step(Input::Compact { index: Index(4) });
    assert_eq!(receivers("install", &server.receive(5, rejected(1, 4, 1))), [5]);
    // The leader keeps at most two entries: too few for S4, and enough for S5.
    (5..=6).for_each(|index| commit(&mut server, index));
    server.step(Input::Compact { index: Index(6) });
    let (term, snapshot) = (Term(1), EntryId::new(Term(1), Index(4)));
    let installed = InstallSnapshotReply { term, snapshot, offset: 0, next: 0, done: true };
    let sent = server.receive(5, Message::InstallSnapshotReply(installed));
    assert_eq!(appends_to(5, &sent), [((4, 1), 2)]);
}

#[test]
fn leaders_send_their_latest_snapshot_while_they_keep_entries_for_another_follower() {
    let mut server = one_of(5).start(None);
    server.lead();
    server.receive(5, accepted(1, 0));
    for index in 1..=2 {
        server.propose();
        server.receive(2, accepted(1, index));
        server.receive(3, accepted(1, index));
        server.step(Input::Compact { index: Index(index) });
        assert_eq!(receivers("install", &server.wait(Duration::from_millis(100))), [4]);
    }
    // The leader keeps entry 2 for S4. S5 has received neither entry.
    let sent = server.receive(5, rejected(1, 2, 0));
    let [(5, Message::InstallSnapshot(chunk))] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!(chunk.snapshot.last.index, Index(2));
}

/// S1 has a snapshot up to entry 2, but is still sending the one up to entry 1 to S3.
fn sending_an_older_snapshot() -> TestServer {
    let mut server = compacted(None);
    server.wait(Duration::from_millis(100));
    server.propose();
    server.receive(2, accepted(1, 2));
    server.step(Input::Compact { index: Index(2) });
    server
}

/// If each new snapshot restarted the transfer, a slow follower would never finish one.
#[test]
fn leaders_switch_to_a_newer_snapshot_only_after_many_unanswered_heartbeats() {
    let mut server = sending_an_older_snapshot();
    let sent = (0..25).flat_map(|_| server.wait(Duration::from_millis(100)));
    let snapshot = |(_, message)| match message {
        Message::InstallSnapshot(chunk) => Some(chunk.snapshot.last.index.0),
        _ => None,
    };
    let snapshots: Vec<u64> = sent.filter_map(snapshot).collect();
    assert_eq!(snapshots, [vec![1; 19], vec![2; 6]].concat());
}

/// Returns the reply to the first chunk of the snapshot up to entry 1.
fn first_chunk_received(term: u64, done: bool) -> Message {
    let (term, snapshot) = (Term(term), EntryId::new(Term(1), Index(1)));
    Message::InstallSnapshotReply(InstallSnapshotReply { term, snapshot, offset: 0, next: 4, done })
}

/// A follower that is down or slow must not make the log of its leader grow without a limit.
#[test]
fn leaders_keep_entries_for_a_follower_until_it_is_silent_or_far_behind() {
    let heartbeat = Duration::from_millis(100);
    for (silence, last, next_message) in [
        (20 * heartbeat - Duration::from_nanos(1), 2, "append"),
        (20 * heartbeat, 2, "install"),
        (heartbeat, 3, "append"),
        (heartbeat, 4, "install"),
    ] {
        let mut server = one_of(3).with(|config| config.max_uncommitted = 3).start(None);
        server.lead();
        for index in 1..=last {
            server.propose();
            server.receive(2, accepted(1, index));
            server.step(Input::Compact { index: Index(index) });
            if index == 1 {
                assert_eq!(receivers("install", &server.wait(silence)), [3]);
            }
        }
        let sent = server.receive(3, first_chunk_received(1, true));
        assert_eq!(receivers(next_message, &sent), [3], "{silence:?}, {last} entries: {sent:?}");
    }
}

#[test]
fn only_the_leader_of_its_term_answers_the_reply_to_a_chunk() {
    let mut server = sending_an_older_snapshot();
    assert_eq!(server.receive(3, first_chunk_received(0, false)), [], "an older term");
    assert_eq!(server.receive(3, first_chunk_received(2, false)), [], "S1 is deposed");
}

#[test]
fn a_second_snapshot_at_the_same_index_is_not_written() {
    let mut server = compacted(None);
    server.step(Input::Compact { index: Index(1) });
    assert_eq!(server.snapshots_written().len(), 1);
}

/// §7: a snapshot keeps the index and the term of its last entry, for the consistency check of the
/// next append and for elections.
#[test]
fn a_snapshot_keeps_the_id_of_its_last_entry() {
    fn last_log(sent: &Sent) -> Vec<Id> {
        let last_log = |(_, message): &(u32, Message)| match message {
            Message::RequestVote(request) => {
                Some((request.last_log.index.0, request.last_log.term.0))
            }
            _ => None,
        };
        sent.iter().filter_map(last_log).collect()
    }
    rule(vec![(1, 1), (1, 1)], &[(Bug::BoundaryTermWrong, vec![(1, 0), (1, 0)])], |bug| {
        let mut server = compacted(bug);
        server.receive(3, request_vote(5, (0, 0)));
        last_log(&server.time_out())
    });
}
