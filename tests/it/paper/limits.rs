//! Resource limits. They are not in the figures, but a server that runs out of memory cannot follow
//! the rules.

use super::server::{TestServer, accepted, append, appends_to, one_of};
use bytes::Bytes;
use shardlab::raft::{Config, MAX_COMMAND, ProposeError};

/// A command above the limit might not fit into a message or record. The leader rejects it at once,
/// and its log does not change.
#[test]
fn a_command_above_the_limit_is_rejected_and_one_at_the_limit_is_sent() {
    let mut server = one_of(3).start(None);
    server.lead();
    server.receive(2, accepted(1, 0));
    let sent = server.propose_command(Bytes::from(vec![0; MAX_COMMAND + 1]));
    let too_large = Err(ProposeError::TooLarge(MAX_COMMAND + 1));
    assert_eq!((server.proposals(), sent), (&[too_large][..], vec![]));
    let sent = server.propose_command(Bytes::from(vec![0; MAX_COMMAND]));
    assert_eq!(appends_to(2, &sent), [((0, 0), 1)]);
    assert!(sent.iter().all(|(_, message)| labgob::encode(message).is_ok()));
    assert_eq!(server.proposals()[1..], [Ok(1)]);
}

#[test]
fn an_append_always_fits_into_a_message() {
    let unlimited = |config: &mut Config| (config.max_bytes, config.max_entries) = (usize::MAX, 0);
    let mut server = one_of(3).with(unlimited).start(None);
    server.lead();
    for _ in 0..3 {
        server.propose_command(Bytes::from(vec![0; MAX_COMMAND]));
    }
    for match_index in 0..3 {
        let sent = server.receive(2, accepted(1, match_index));
        assert!(sent.iter().all(|(_, message)| labgob::encode(message).is_ok()));
    }
    assert_eq!(server.commit(), 2);
}

#[test]
fn servers_make_progress_with_every_limit_set_to_0() {
    let zero = |config: &mut Config| {
        (config.max_entries, config.max_bytes, config.max_inflight) = (0, 0, 0);
        (config.max_unapplied, config.max_uncommitted, config.chunk) = (0, 0, 0);
    };
    let mut server = one_of(3).with(zero).start(None);
    server.lead();
    server.receive(2, accepted(1, 0));
    assert_eq!(appends_to(2, &server.propose()), [((0, 0), 1)]);
    server.receive(2, accepted(1, 1));
    assert_eq!((server.commit(), server.delivered().0), (1, vec![1]));
    let mut follower = one_of(3).with(zero).start(None);
    follower.receive(2, append(1, (0, 0), &[1, 1], 2));
    assert_eq!(follower.delivered().0, [1, 2]);
}

#[test]
fn a_slow_service_receives_at_most_max_unapplied_entries() {
    let mut server = one_of(3).with(|config| config.max_unapplied = 1).start(None);
    server.slow_service = true;
    server.receive(2, append(1, (0, 0), &[1, 1, 1], 3));
    let mut delivered = vec![server.delivered().0];
    for _ in 0..2 {
        server.apply();
        delivered.push(server.delivered().0);
    }
    assert_eq!(delivered, [vec![1], vec![1, 2], vec![1, 2, 3]]);
}

/// A leader that has lost its followers does not keep filling its log.
#[test]
fn a_leader_accepts_at_most_max_uncommitted_commands() {
    let mut server = one_of(3).with(|config| config.max_uncommitted = 1).start(None);
    server.lead();
    server.propose();
    assert!(server.propose().is_empty());
    server.receive(2, accepted(1, 1));
    server.propose();
    assert_eq!(server.proposals(), [Ok(1), Err(ProposeError::Busy), Ok(2)]);
}

/// Without a no-op, only that command can commit the entries of earlier terms (§5.4.2).
#[test]
fn a_leader_with_a_full_log_accepts_the_first_command_of_its_term() {
    let mut server = one_of(3).log(&[1, 1]).with(|config| config.max_uncommitted = 2).start(None);
    server.lead();
    server.propose();
    server.propose();
    assert_eq!(server.proposals(), [Ok(3), Err(ProposeError::Busy)]);
}

/// Committed entries count too: the log must keep them until the service has applied them.
#[test]
fn a_leader_accepts_no_command_while_its_backlog_exceeds_max_backlog_bytes() {
    let mut server = one_of(1).with(|config| config.max_backlog_bytes = 15_000).start(None);
    server.slow_service = true;
    server.lead();
    let propose = |server: &mut TestServer| server.propose_command(Bytes::from(vec![0; 10_000]));
    for _ in 0..3 {
        propose(&mut server);
    }
    assert_eq!(server.commit(), 2);
    server.apply();
    propose(&mut server);
    assert_eq!(server.proposals(), [Ok(1), Ok(2), Err(ProposeError::Busy), Ok(3)]);
}

/// Otherwise the service would wake the driver after every entry.
#[test]
fn a_server_waits_for_its_service_only_if_the_service_is_full_or_a_read_needs_it() {
    let mut server = one_of(1).with(|config| config.max_unapplied = 2).start(None);
    server.slow_service = true;
    server.lead();
    let mut waits = Vec::new();
    for step in [
        TestServer::propose,
        TestServer::propose,
        TestServer::apply,
        TestServer::propose,
        TestServer::read,
        TestServer::apply,
    ] {
        step(&mut server);
        waits.push(server.core().waits_for_service());
    }
    assert_eq!(waits, [false, true, false, false, true, false]);
}
