//! How the leader of group 2 reads configurations, fetches shards from group 1, and has group 1
//! delete its copies. The tests take the place of Raft: they decide when commands are applied.

use super::fake_servers::RequestKind::{Config, Delete, LatestConfig, Pull};
use super::fake_servers::{
    Arrival, Reaction, SHARDS, Transcript, millis_since, ms, owned_by, run_against,
};
use crate::world::controller::masters;
use labrpc::{Env, Event, Index, NodeId, Term, Time};
use shardlab::raft::{self, DriverOptions};
use shardlab::rsm::{Reconciler, Response, ServerConfig, ServiceConfig, StateMachine};
use shardlab::shardkv::{
    GroupAnswer, GroupCommand, GroupConfig, GroupReply, GroupSettings, MAX_PIECE, RetryPolicy,
    Shard, ShardKv, Timing,
};
use shardlab::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use std::future::poll_fn;
use std::pin::Pin;

const PIECE: u64 = 4;

fn group_config() -> GroupConfig {
    let retry_policy =
        RetryPolicy { deadline: ms(1_000), attempt_timeout: ms(200), backoff: ms(10), bug: None };
    GroupConfig {
        raft: raft::Config::new(NodeId(21), [NodeId(21)]),
        options: DriverOptions::new(""),
        service: ServiceConfig::default(),
        settings: GroupSettings {
            group: GroupId(2),
            shards: SHARDS,
            piece: PIECE,
            ..GroupSettings::default()
        },
        masters: masters().into(),
        timing: Timing { poll_interval: ms(100), window: 3, backoff: ms(10), retry_policy },
    }
}

struct MigratingLeader {
    env: Env,
    start: Time,
    state: ShardKv,
    migration: Box<dyn Reconciler<ShardKv>>,
    term: Option<Term>,
    /// Whether commands are applied at once. If not, they stay in `log`.
    commits: bool,
    log: Vec<GroupCommand>,
    /// All commands so far, with their times.
    proposed: Vec<(u64, GroupCommand)>,
}

impl MigratingLeader {
    /// The group has adopted configuration 2, in which it gains the first `gained` shards.
    fn new(env: Env, gained: usize) -> MigratingLeader {
        let parts = group_config().into_parts(&env);
        let mut state = ShardKv::new(&parts.settings);
        let mut next = owned_by(1, 2);
        next.shards[..gained].fill(Some(GroupId(2)));
        for config in [owned_by(1, 1), next] {
            state.apply(Index(1), &GroupCommand::AdoptConfig(config));
        }
        MigratingLeader {
            start: env.now(),
            env,
            state,
            migration: parts.reconciler.expect("a group has a reconciler"),
            term: Some(Term(1)),
            commits: true,
            log: Vec::new(),
            proposed: Vec::new(),
        }
    }

    async fn work_until(&mut self, end: u64) {
        let mut end = self.env.sleep_until(self.start + ms(end));
        poll_fn(|context| {
            loop {
                let now = millis_since(self.start, &self.env);
                for command in self.migration.poll(context, &self.state, self.term, self.log.len())
                {
                    self.proposed.push((now, command.clone()));
                    self.log.push(command);
                }
                if !self.commits || self.log.is_empty() {
                    return Pin::new(&mut end).poll(context);
                }
                for command in self.log.drain(..) {
                    self.state.apply(Index(1), &command);
                }
            }
        })
        .await;
    }
}

/// A leader that gains shards works until `end`. The outcome is what it proposed.
fn migrate(
    gained: usize,
    end: u64,
    script: impl Fn(Arrival) -> Reaction + Send + Sync + 'static,
) -> Transcript<Vec<(u64, GroupCommand)>> {
    run_against(script, move |env| async move {
        let mut leader = MigratingLeader::new(env, gained);
        leader.work_until(end).await;
        leader.proposed
    })
}

/// A piece of a shard that cannot be decoded.
fn chunk(size: u64, total: u64) -> Reaction {
    Reaction::answer(GroupAnswer::Chunk { total, piece: vec![0xff; size as usize].into() })
}

/// The time, shard and offset of each request for a piece, sorted.
fn pulls(arrivals: &[Arrival]) -> Vec<(u64, u32, u64)> {
    let pull = |arrival: &Arrival| match *arrival {
        (at, _, Pull(shard, offset)) => Some((at, shard, offset)),
        _ => None,
    };
    let mut pulls: Vec<_> = arrivals.iter().filter_map(pull).collect();
    pulls.sort_unstable();
    pulls
}

/// The time, shard and offset of each proposed piece.
fn pieces(proposed: &[(u64, GroupCommand)]) -> Vec<(u64, u32, u64)> {
    let piece = |(at, command): &(u64, GroupCommand)| match command {
        GroupCommand::InstallPiece { shard, offset, .. } => (*at, shard.0, *offset),
        other => panic!("{other:?} is not a piece"),
    };
    proposed.iter().map(piece).collect()
}

#[test]
fn a_leader_fills_its_window_after_the_first_piece_and_backs_off_from_an_unreadable_shard() {
    let run = migrate(1, 1_000, |_| chunk(PIECE, 5 * PIECE).delayed(10));
    let fetch = |start: u64| {
        [(0, 0), (10, 4), (10, 8), (10, 12), (20, 16)].map(|(at, offset)| (start + at, 0, offset))
    };
    // A fetch takes 30 ms. The pauses are 200 and 400 ms.
    assert_eq!(pulls(&run.arrivals), [0, 230, 660].map(fetch).concat());
}

#[test]
fn progress_of_another_shard_does_not_end_the_backoff() {
    let run = migrate(2, 150, |(_, _, kind)| match kind {
        Pull(0, _) => chunk(PIECE, 2 * PIECE),
        _ => chunk(PIECE, 2 * PIECE).delayed(100),
    });
    assert_eq!(pulls(&run.arrivals), [(0, 0, 0), (0, 0, 4), (0, 1, 0), (100, 1, 4)]);
}

#[test]
fn a_piece_waits_for_the_earlier_pieces_of_its_shard() {
    let run = migrate(1, 100, |(_, _, kind)| {
        chunk(PIECE, 3 * PIECE).delayed(if kind == Pull(0, 4) { 50 } else { 0 })
    });
    assert_eq!(pieces(&run.outcome), [(0, 0, 0), (50, 0, 4), (50, 0, 8)]);
}

#[test]
fn a_shard_with_pieces_in_the_log_keeps_the_window() {
    let run = run_against(
        |(_, _, kind)| chunk(PIECE, 9 * PIECE).delayed(if kind == Pull(0, 0) { 15 } else { 10 }),
        |env| async move {
            let mut leader = MigratingLeader { commits: false, ..MigratingLeader::new(env, 2) };
            leader.work_until(100).await;
            leader.proposed
        },
    );
    assert_eq!(pieces(&run.outcome), [(10, 1, 0), (20, 1, 4), (20, 1, 8)]);
}

#[test]
fn a_leader_fetches_pieces_again_as_soon_as_the_log_has_lost_them() {
    let run = run_against(
        |_| chunk(PIECE, 9 * PIECE),
        |env| async move {
            let mut leader = MigratingLeader { commits: false, ..MigratingLeader::new(env, 1) };
            leader.work_until(50).await;
            leader.log.clear();
            leader.work_until(100).await;
        },
    );
    let window = |at: u64| [0, 4, 8].map(|offset| (at, 0, offset));
    assert_eq!(pulls(&run.arrivals), [0, 50].map(window).concat());
}

#[test]
fn a_leader_of_a_new_term_drops_the_work_of_its_previous_term() {
    let run = run_against(
        |_| chunk(PIECE, PIECE).delayed(80),
        |env| async move {
            let mut leader = MigratingLeader::new(env, 1);
            for (term, end) in [(Some(Term(1)), 20), (None, 50), (Some(Term(3)), 150)] {
                leader.term = term;
                leader.work_until(end).await;
            }
            leader.proposed
        },
    );
    assert_eq!(pulls(&run.arrivals), [(0, 0, 0), (50, 0, 0)]);
    assert_eq!(pieces(&run.outcome), [(130, 0, 0)]);
}

#[test]
fn a_leader_never_proposes_an_invalid_piece_but_backs_off_and_reports_the_shard_once() {
    for (size, total) in [(0, PIECE), (PIECE, PIECE - 1), (MAX_PIECE + 1, 2 * MAX_PIECE)] {
        let run = migrate(1, 1_300, move |arrival| match arrival {
            (_, _, LatestConfig) => Reaction::config(owned_by(1, 2)),
            (0, ..) => chunk(size, total),
            _ => Reaction::answer(GroupAnswer::Gone),
        });
        assert!(run.outcome.is_empty(), "{size} of {total} bytes");
        assert_eq!(pulls(&run.arrivals), [0, 20, 60, 140, 300, 620, 1_260].map(|at| (at, 0, 0)));
        assert_eq!(run.events, [Event::ShardMissing { group: 2, shard: 0, from: 1, frozen: 2 }]);
    }
}

#[test]
fn after_a_missed_deadline_a_leader_tries_new_servers_first_and_waits_twice_as_long() {
    let run = migrate(1, 1_500, |(_, _, kind)| match kind {
        LatestConfig => {
            let mut config = owned_by(1, 3);
            config.groups.insert(GroupId(1), vec![NodeId(12), NodeId(13)]);
            Reaction::config(config)
        }
        _ => Reaction::Silence,
    });
    let tries: Vec<_> = run.arrivals.iter().map(|(at, server, _)| (*at, *server)).collect();
    assert_eq!(tries[..5], [(0, 11), (200, 12), (410, 11), (610, 12), (830, 11)]);
    assert_eq!(tries[5..], [(1_000, 1), (1_010, 13), (1_410, 11)]);
}

#[test]
fn a_leader_polls_until_the_next_configuration_exists_and_is_valid() {
    let run = migrate(0, 550, |(at, ..)| {
        Reaction::config(match at {
            ..150 => owned_by(1, 2),
            150..450 => ShardConfig { groups: [].into(), ..owned_by(1, 3) },
            _ => owned_by(1, 3),
        })
    });
    assert_eq!(run.arrivals[..6], [0, 100, 200, 300, 400, 500].map(|at| (at, 1, Config(3))));
    assert_eq!(run.outcome, [(500, GroupCommand::AdoptConfig(owned_by(1, 3)))]);
    let why = "it assigns shards to an unknown group, or it has a group without servers".into();
    assert_eq!(run.events, [Event::ShardConfigRefused { group: 2, config: 3, why }]);
}

#[test]
fn a_leader_asks_a_group_for_at_most_four_deletions_at_once() {
    let script = |(_, _, kind): Arrival| match kind {
        Delete(_) => {
            let reply = GroupReply::Changed(true);
            Reaction::respond(Response::Done { index: Index(1), reply }).delayed(50)
        }
        _ => Reaction::Silence,
    };
    let mut run = run_against(script, |env| async move {
        let mut leader = MigratingLeader::new(env, SHARDS as usize);
        for shard in (0..SHARDS).map(ShardId) {
            let (config, piece) = (ConfigNum(2), Shard::empty().save());
            let (total, piece) = (piece.len() as u64, piece.into());
            let install = GroupCommand::InstallPiece { shard, config, offset: 0, total, piece };
            leader.state.apply(Index(1), &install);
        }
        leader.work_until(150).await;
        leader.state.status()
    });
    run.arrivals.retain(|(_, _, kind)| matches!(kind, Delete(_)));
    run.arrivals.sort_unstable();
    let deletions = [(0, 0), (0, 1), (0, 2), (0, 3), (50, 4), (50, 5)];
    assert_eq!(run.arrivals, deletions.map(|(at, shard)| (at, 11, Delete(shard))));
    assert!(run.outcome.is_idle());
}
