//! What a server responds and when, and what it appends to the log for that.

use super::sum::{
    FINISHED_SESSION, INTERNAL, LIMIT, REFUSED_SESSION, Sum, SumQuery, SumRequest, SumResponse,
};
use super::sum_server::{MAX_UNCOMMITTED, PEER, SumServer};
use super::{ms, simulate};
use labrpc::{Event, Index};
use shardlab::rsm::reconciler::ERROR_BACKOFF;
use shardlab::rsm::{
    ApplyOutcome, Consistency, LogCommand, Reads, Replica, Request, Response, ServiceConfig,
    SessionId, TooLarge,
};

const QUERY: SumRequest = Request::Query(SumQuery::Total);
const REPLICA_QUERY: SumRequest =
    Request::ReplicaQuery { consistency: Consistency::Linearizable, query: SumQuery::Total };
const STALE_QUERY: SumRequest =
    Request::ReplicaQuery { consistency: Consistency::Stale, query: SumQuery::Total };

fn read(index: u64, answer: u64) -> Option<SumResponse> {
    Some(Response::Read { index: Index(index), answer: Some(answer) })
}

fn done(index: u64, reply: u64) -> Option<SumResponse> {
    Some(Response::Done { index: Index(index), reply })
}

// --- commands

#[test]
fn a_retry_needs_no_log_entry_of_its_own() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        let session = SessionId(2);
        let registered = server.acknowledged_response(Request::Register { nonce: 1 }).await;
        assert_eq!(registered, Some(Response::Registered(session)));
        let add = || Request::Operate { session, seq: 1, command: 5 };
        let tries = [server.request(add()).await, server.request(add()).await];
        server.acknowledge().await;
        assert_eq!(tries.map(|sent| sent.response()), [done(3, 5), done(3, 5)]);
        assert_eq!(server.immediate_response(add()).await, done(3, 5));
        assert_eq!(server.last_index(), Index(3));
    });
}

#[test]
fn a_leader_refuses_an_invalid_command_without_a_log_entry() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        let response = server.immediate_response(Request::ApplyIdempotent(1)).await;
        assert_eq!(response, Some(Response::Malformed), "adding 1 is not idempotent");
        let internal = Request::Operate { session: SessionId(1), seq: 1, command: INTERNAL };
        assert_eq!(server.immediate_response(internal).await, Some(Response::Malformed));
        let large = Request::Operate { session: SessionId(1), seq: 1, command: LIMIT + 1 };
        let error = TooLarge { size: LIMIT + 1, limit: LIMIT };
        assert_eq!(server.immediate_response(large).await, Some(Response::TooLarge(error)));
        assert_eq!(server.last_index(), Index(1));
    });
}

#[test]
fn a_deposed_leader_at_once_refers_its_waiting_clients_to_the_new_one() {
    // The client must not get the outcome of the command that replaces its own.
    for replacement in [None, Some(LogCommand::Sessionless(7))] {
        simulate(move |lab| async move {
            let config = ServiceConfig { reads: Reads::ThroughLog, ..ServiceConfig::default() };
            let server = SumServer::leader(&lab, config).await;
            let command = server.request(Request::ApplyIdempotent(0)).await;
            let query = server.request(QUERY).await;
            let state = if replacement.is_some() { read(2, 7) } else { read(1, 0) };
            server.depose(replacement).await;
            assert_eq!(command.response(), Some(Response::Unknown(Some(PEER))));
            assert_eq!(query.response(), Some(Response::NotLeader(Some(PEER))));
            assert_eq!(server.immediate_response(Request::LocalRead(SumQuery::Total)).await, state);
        });
    }
}

#[test]
fn a_server_takes_a_snapshot_only_when_the_log_exceeds_the_threshold() {
    simulate(|lab| async move {
        // An entry counts as 24 bytes plus its command. The threshold is the no-op and two others.
        let command = labgob::encode(&LogCommand::Sessionless(0u64)).unwrap().len() as u64;
        let snapshot_after = Some(3 * 24 + 2 * command);
        let config = ServiceConfig { snapshot_after, ..ServiceConfig::default() };
        let server = SumServer::leader(&lab, config).await;
        for index in 2..=8 {
            let response = server.acknowledged_response(Request::ApplyIdempotent(0)).await;
            assert_eq!(response, done(index, 0));
        }
        assert_eq!(server.probe().snapshots, [Index(4), Index(7)]);
    });
}

#[test]
fn a_replica_refuses_an_unknown_operation_and_ignores_other_bytes() {
    let mut replica = Replica::<Sum<false>>::new(ServiceConfig::default(), ());
    let of_client = LogCommand::Operate { session: SessionId(1), seq: 1, command: "multiply" };
    for entry in [of_client, LogCommand::Sessionless("multiply")] {
        let error = replica.try_apply(Index(1), &labgob::encode(&entry).unwrap()).unwrap_err();
        assert_eq!(error.index, Index(1));
        assert_eq!(replica.applied(), Index(0));
    }
    for client in 0..10_u64 {
        let filler = [client.to_le_bytes(), 1_u64.to_le_bytes()].concat();
        assert_eq!(replica.try_apply(Index(client + 1), &filler), Ok(ApplyOutcome::Nothing));
    }
}

#[test]
fn a_server_stops_at_an_unknown_operation() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        let local_read = || server.immediate_response(Request::LocalRead(SumQuery::Total));
        assert_eq!(local_read().await, read(1, 0));
        server.depose_with_bytes(labgob::encode(&LogCommand::Sessionless("multiply")).ok()).await;
        assert_eq!(local_read().await, None);
    });
}

// --- sessions

#[test]
fn a_service_with_its_own_sessions_registers_none() {
    simulate(|lab| async move {
        let server = SumServer::follower::<true>(&lab, ServiceConfig::default()).await;
        let response = server.immediate_response(Request::Register { nonce: 1 }).await;
        assert_eq!(response, Some(Response::Malformed));
    });
    let mut replica = Replica::<Sum<true>>::new(ServiceConfig::default(), ());
    let register = labgob::encode(&LogCommand::<u64>::Register { capacity: 1 }).unwrap();
    assert_eq!(replica.apply(Index(1), &register), ApplyOutcome::Nothing);
}

#[test]
fn a_replica_reports_each_evicted_session_once() {
    let mut replica = Replica::<Sum<false>>::new(ServiceConfig::default(), ());
    let register = labgob::encode(&LogCommand::<u64>::Register { capacity: 1 }).unwrap();
    replica.apply(Index(1), &register);
    replica.apply(Index(2), &register);
    assert_eq!(replica.take_events(), [(Event::SessionEvicted { session: 1, shard: None }, None)]);
    assert!(replica.take_events().is_empty());
}

#[test]
fn the_digest_of_a_replica_covers_its_state_and_its_sessions_but_not_its_index() {
    let digest_after = |command: LogCommand<u64>| {
        let mut replica = Replica::<Sum<false>>::new(ServiceConfig::default(), ());
        replica.apply(Index(1), &labgob::encode(&command).unwrap());
        replica.digest()
    };
    let initial = Replica::<Sum<false>>::new(ServiceConfig::default(), ()).digest();
    assert_ne!(digest_after(LogCommand::Sessionless(5)), initial);
    assert_ne!(digest_after(LogCommand::Register { capacity: 1 }), initial);
    assert_eq!(digest_after(LogCommand::ReadBarrier), initial);
}

#[test]
fn the_observer_sees_a_refusal_without_a_log_entry_but_no_repeated_reply() {
    simulate(|lab| async move {
        let server = SumServer::follower::<true>(&lab, ServiceConfig::default()).await;
        let add = |session| Request::Operate { session, seq: 1, command: 5 };
        assert_eq!(server.immediate_response(add(FINISHED_SESSION)).await, done(9, 0));
        assert_eq!(server.probe().refusals, 0);
        let response = server.immediate_response(add(REFUSED_SESSION)).await;
        assert_eq!(response, Some(Response::RefusedByState(0)));
        assert_eq!(server.probe().refusals, 1);
    });
}

// --- queries

#[test]
fn a_follower_answers_a_query_for_the_leader_only_if_the_answer_cannot_change() {
    simulate(|lab| async move {
        let server = SumServer::follower::<false>(&lab, ServiceConfig::default()).await;
        assert_eq!(server.immediate_response(QUERY).await, Some(Response::NotLeader(None)));
        let response = server.immediate_response(Request::Query(SumQuery::Limit)).await;
        assert_eq!(response, read(0, LIMIT));
    });
}

#[test]
fn queries_that_arrive_during_a_round_trip_share_the_next_one() {
    // The index that the first query reads, and the index that the others read.
    for (reads, first, next) in [(Reads::ReadIndex, 1, 1), (Reads::ThroughLog, 2, 3)] {
        for query in [QUERY, REPLICA_QUERY] {
            simulate(move |lab| async move {
                let config = ServiceConfig { reads, ..ServiceConfig::default() };
                let server = SumServer::leader(&lab, config).await;
                let mut sent = Vec::new();
                for _ in 0..3 {
                    sent.push(server.request(query.clone()).await);
                }
                let responses = || sent.iter().map(|sent| sent.response()).collect::<Vec<_>>();
                server.acknowledge().await;
                assert_eq!(responses(), [read(first, 0), None, None], "{reads:?} {query:?}");
                server.acknowledge().await;
                assert_eq!(responses()[1..], [read(next, 0), read(next, 0)], "{reads:?} {query:?}");
                assert_eq!(server.last_index(), Index(next));
            });
        }
    }
}

#[test]
fn waiting_queries_of_all_kinds_count_towards_one_limit() {
    simulate(|lab| async move {
        let config = ServiceConfig { max_waiting_reads: 2, ..ServiceConfig::default() };
        let server = SumServer::leader(&lab, config).await;
        // Answered queries no longer count, so the second time is like the first.
        for _ in 0..2 {
            let waiting = [server.request(QUERY).await, server.request(REPLICA_QUERY).await];
            for query in [QUERY, REPLICA_QUERY] {
                assert_eq!(server.immediate_response(query).await, Some(Response::Busy));
            }
            server.acknowledge().await;
            assert_eq!(waiting.map(|sent| sent.response()), [read(1, 0), read(1, 0)]);
        }
    });
}

#[test]
fn only_the_first_stale_query_after_a_start_waits_for_the_cluster() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        let first = server.request(STALE_QUERY).await;
        assert_eq!(first.response(), None);
        server.acknowledge().await;
        assert_eq!(first.response(), read(1, 0));
        let second = server.immediate_response(STALE_QUERY).await;
        assert!(matches!(second, Some(Response::StaleRead { .. })), "{second:?}");
    });
}

// --- the reconciler

#[test]
fn a_command_of_the_reconciler_counts_until_it_is_applied_or_lost() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        server.add_reconciler_command(5).await;
        assert_eq!(server.probe().in_log, 1);
        server.acknowledge().await;
        assert_eq!(server.probe().in_log, 0);
        assert_eq!(server.acknowledged_response(QUERY).await, read(2, 5));
        server.add_reconciler_command(6).await;
        server.add_reconciler_command(7).await;
        assert_eq!(server.probe().in_log, 2);
        server.depose(None).await;
        assert_eq!(server.probe().in_log, 0);
    });
}

/// A leader whose log is full, and whose reconciler has two more commands.
async fn leader_with_full_log(lab: &labrpc::sim::SimHandle) -> (SumServer, u64) {
    let server = SumServer::leader(lab, ServiceConfig::default()).await;
    server.probe().reconciler_commands = vec![0; MAX_UNCOMMITTED];
    server.add_reconciler_command(5).await;
    server.add_reconciler_command(6).await;
    let last = 1 + MAX_UNCOMMITTED as u64;
    assert_eq!((server.last_index(), server.probe().in_log), (Index(last), MAX_UNCOMMITTED + 2));
    (server, last)
}

#[test]
fn a_command_of_the_reconciler_gets_the_next_free_place_of_a_full_log() {
    simulate(|lab| async move {
        let (server, last) = leader_with_full_log(&lab).await;
        server.acknowledge().await;
        assert_eq!((server.last_index(), server.probe().in_log), (Index(last + 2), 2));
    });
}

#[test]
fn a_command_of_the_reconciler_stops_waiting_when_its_term_ends() {
    simulate(|lab| async move {
        let (server, last) = leader_with_full_log(&lab).await;
        server.depose(None).await;
        assert_ne!(server.probe().in_log, 2, "the commands still wait");
        lab.sleep(ERROR_BACKOFF).await;
        assert_eq!((server.last_index(), server.probe().in_log), (Index(last), 0));
    });
}

#[test]
fn the_reconciler_pauses_after_raft_has_rejected_its_command() {
    simulate(|lab| async move {
        let server = SumServer::follower::<false>(&lab, ServiceConfig::default()).await;
        server.add_reconciler_command(5).await;
        server.add_reconciler_command(6).await;
        lab.sleep(ERROR_BACKOFF - ms(3)).await;
        assert_eq!(server.probe().reconciler_commands, [6]);
        lab.sleep(ms(2)).await;
        assert!(server.probe().reconciler_commands.is_empty());
        lab.sleep(ERROR_BACKOFF).await;
        assert_eq!(server.probe().in_log, 0, "rejected commands are not in the log");
    });
}

#[test]
fn abandoned_exports_give_way_to_a_new_download_after_five_seconds() {
    simulate(|lab| async move {
        let server = SumServer::leader(&lab, ServiceConfig::default()).await;
        let is_exported = async |index, offset| {
            let response = server.immediate_response(Request::Export { index, offset }).await;
            matches!(response, Some(Response::Exported(_)))
        };
        let mut outcomes = Vec::new();
        let mut checkpoints = Vec::new();
        for _ in 0..5 {
            server.acknowledged_response(Request::Barrier).await;
            let index = server.last_index();
            checkpoints.push(index);
            // The first request only causes the checkpoint.
            is_exported(index, 0).await;
            lab.sleep(ms(10)).await;
            outcomes.push(is_exported(index, 0).await);
        }
        assert_eq!(outcomes, [true, true, true, true, false]);
        lab.sleep(ms(5_000)).await;
        assert!(is_exported(checkpoints[4], 0).await);
        assert!(!is_exported(checkpoints[0], 1).await, "the oldest one has gone");
        assert!(is_exported(checkpoints[1], 1).await, "the others stay");
    });
}
