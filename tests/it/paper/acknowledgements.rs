//! Replies to AppendEntries that wait for a slow disk. A follower merges them, but only if the
//! leader loses no information.

use super::server::{Sent, append, append_reply, one_of, rejected};
use shardlab::raft::Index;
use shardlab::raft::message::{AppendOutcome, Message};

/// The index of the previous entry in a heartbeat, and the round of the heartbeat.
type Heartbeat = (u64, u64);

/// S1 has two entries. It receives these heartbeats while it writes their term to its disk.
fn replies(heartbeats: [Heartbeat; 2]) -> Sent {
    let mut server = one_of(3).log(&[1, 1]).start(None);
    server.slow_disk = true;
    for (prev, round) in heartbeats {
        let mut heartbeat = append(2, (prev, 1), &[], 0);
        if let Message::AppendEntries(request) = &mut heartbeat {
            request.round = round;
        }
        assert_eq!(server.receive(2, heartbeat), []);
    }
    server.sync()
}

fn acceptance((index, round): Heartbeat) -> (u32, Message) {
    (2, append_reply(2, round, AppendOutcome::Accepted { match_index: Index(index) }))
}

#[test]
fn an_acceptance_replaces_one_that_has_no_later_entry_and_no_later_round() {
    for later in [(1, 1), (2, 1), (1, 2), (2, 2)] {
        assert_eq!(replies([(1, 1), later]), [acceptance(later)]);
    }
}

#[test]
fn an_acceptance_does_not_replace_one_that_has_a_later_entry_or_a_later_round() {
    for heartbeats in [[(2, 1), (1, 1)], [(2, 1), (1, 2)], [(1, 2), (1, 1)], [(1, 2), (2, 1)]] {
        assert_eq!(replies(heartbeats), heartbeats.map(acceptance));
    }
}

#[test]
fn a_rejection_and_an_acceptance_do_not_replace_each_other() {
    assert_eq!(replies([(3, 0), (2, 0)]), [(2, rejected(2, 3, 2)), acceptance((2, 0))]);
    assert_eq!(replies([(2, 0), (3, 0)]), [acceptance((2, 0)), (2, rejected(2, 3, 2))]);
}
