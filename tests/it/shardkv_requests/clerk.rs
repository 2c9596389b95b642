//! How the client of the sharded store finds the owner of a key, and how long it waits.

use super::fake_servers::RequestKind::{
    Config, Get, LatestConfig, List, Pull, Register, Scan, Status, Write,
};
use super::fake_servers::{Arrival, Reaction, SHARDS, Transcript, ms, owned_by, run_against};
use crate::world::controller::masters;
use bytes::Bytes;
use labrpc::{Env, Event, Index, NodeId};
use shardlab::kvraft::KvAnswer;
use shardlab::rsm::{Response, SessionId, Staleness, StateMachine, TooLarge};
use shardlab::shardkv::{
    Clerk, Consistency, Failure, GroupAnswer, GroupSettings, ListPage, LogPosition, ReplicaRead,
    RetryPolicy, ShardKv,
};
use shardlab::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};

fn policy(deadline: u64) -> RetryPolicy {
    RetryPolicy { deadline: ms(deadline), attempt_timeout: ms(100), backoff: ms(10), bug: None }
}

fn clerk(env: Env, deadline: u64) -> Clerk {
    Clerk::new(env, masters(), policy(deadline))
}

fn get(
    deadline: u64,
    script: impl Fn(Arrival) -> Reaction + Send + Sync + 'static,
) -> Transcript<Result<Option<Bytes>, Failure>> {
    run_against(script, move |env| async move { clerk(env, deadline).get("k").await })
}

fn absent() -> Reaction {
    Reaction::answer(GroupAnswer::Found(KvAnswer::Value { value: None, version: 0 }))
}

fn not_ready() -> Reaction {
    Reaction::answer(GroupAnswer::NotReady { config: ConfigNum(1) })
}

fn wrong_group(config: u64) -> Reaction {
    Reaction::answer(GroupAnswer::WrongGroup { config: ConfigNum(config), shards: SHARDS })
}

fn without_shards(num: u64) -> ShardConfig {
    ShardConfig { shards: Vec::new(), ..owned_by(1, num) }
}

#[test]
fn a_rejected_client_doubles_its_pause_up_to_a_limit_and_then_tries_other_servers() {
    let mut run = get(300, |(_, _, kind)| match kind {
        Get => not_ready(),
        _ => Reaction::config(owned_by(1, 1)),
    });
    run.arrivals.retain(|(_, _, kind)| *kind == Get);
    let tries = [(0, 11), (10, 11), (30, 11), (70, 11), (150, 12), (230, 11)];
    assert_eq!(run.arrivals, tries.map(|(at, server)| (at, server, Get)));
    assert_eq!(run.outcome, Err(Failure::Unknown));
}

#[test]
fn a_client_tries_each_server_of_a_silent_group_once_before_it_looks_for_a_new_owner() {
    let run = get(1_000, |arrival| match arrival {
        (0, _, LatestConfig) => Reaction::config(owned_by(1, 1)),
        (_, _, LatestConfig) => Reaction::config(owned_by(2, 2)),
        (_, 21, _) => absent(),
        _ => Reaction::Silence,
    });
    let old_owner = [(0, 1, LatestConfig), (0, 11, Get), (100, 12, Get)];
    assert_eq!(run.arrivals, [&old_owner[..], &[(210, 1, LatestConfig), (210, 21, Get)]].concat());
    assert_eq!(run.outcome, Ok(None));
}

#[test]
fn a_client_reads_the_members_again_as_soon_as_it_hears_of_an_unknown_leader() {
    let run = get(1_000, |arrival| match arrival {
        (0, _, LatestConfig) => Reaction::config(owned_by(1, 1)),
        (_, _, LatestConfig) => {
            let mut config = owned_by(1, 2);
            config.groups.insert(GroupId(1), vec![NodeId(13), NodeId(12)]);
            Reaction::config(config)
        }
        (_, 13, _) => absent(),
        _ => Reaction::respond(Response::NotLeader(Some(NodeId(13)))).delayed(5),
    });
    assert_eq!(run.arrivals[1..], [(0, 11, Get), (5, 1, LatestConfig), (5, 13, Get)]);
    assert_eq!(run.outcome, Ok(None));
}

#[test]
fn a_client_tries_each_server_of_a_silent_controller_once_before_it_returns_to_the_group() {
    let script = |arrival: Arrival| match arrival {
        (0, _, LatestConfig) => Reaction::config(owned_by(1, 1)),
        (0, _, Get) => not_ready().delayed(5),
        (_, _, Get) => absent(),
        _ => Reaction::Silence,
    };
    let run = get(1_000, script);
    assert_eq!(
        run.arrivals[2..],
        [(5, 1, LatestConfig), (105, 2, LatestConfig), (205, 3, LatestConfig), (325, 11, Get)]
    );
    assert_eq!(run.outcome, Ok(None));
}

#[test]
fn after_a_timeout_a_client_spends_at_most_half_of_its_time_on_the_controller() {
    let script = |arrival: Arrival| match arrival {
        (..300, _, LatestConfig) => Reaction::config(owned_by(1, 1)),
        (300.., _, Get) => absent(),
        _ => Reaction::Silence,
    };
    let mut run = run_against(script, |env| async move {
        let mut clerk = clerk(env, 300);
        [clerk.get("k").await, clerk.get("k").await]
    });
    run.arrivals.retain(|(at, ..)| *at >= 300);
    assert_eq!(run.arrivals, [(300, 1, LatestConfig), (400, 2, LatestConfig), (450, 12, Get)]);
    assert_eq!(run.outcome, [Err(Failure::Unknown), Ok(None)]);
}

#[test]
fn a_client_without_time_fails_at_once_and_sends_nothing() {
    let run = run_against(
        |_| Reaction::Silence,
        |env| async move {
            let mut clerk = clerk(env, 1_000);
            clerk.set_retry_policy(policy(0));
            clerk.get("k").await
        },
    );
    assert_eq!((run.outcome, run.arrivals), (Err(Failure::Unavailable), vec![]));
}

/// Group 2 owns the key in configuration 3. At first, group 2 is in configuration `adopted`, and
/// group 1 is in configuration 0. Returns the requests after the first one to group 2.
fn requests_after_a_rejection(adopted: u64, older: ShardConfig) -> Vec<Arrival> {
    let run = get(1_000, move |arrival| match arrival {
        (_, _, LatestConfig) => Reaction::config(owned_by(2, 3)),
        (_, _, Config(_)) => Reaction::config(older.clone()),
        (0, 21, _) => wrong_group(adopted),
        (0, _, _) => wrong_group(0),
        _ => absent(),
    });
    assert_eq!(run.outcome, Ok(None));
    assert_eq!(run.arrivals[..2], [(0, 1, LatestConfig), (0, 21, Get)]);
    run.arrivals[2..].to_vec()
}

#[test]
fn a_client_tries_the_previous_owner_once_and_only_if_the_new_owner_is_behind() {
    let retry = [(0, 1, LatestConfig), (10, 21, Get)];
    let detour = |server: u32| [[(0, 1, Config(1)), (0, server, Get)], retry].concat();
    assert_eq!(requests_after_a_rejection(1, owned_by(1, 1)), detour(11));
    assert_eq!(requests_after_a_rejection(1, without_shards(1)), detour(21), "an invalid answer");
    assert_eq!(requests_after_a_rejection(3, owned_by(1, 1)), retry);
}

#[test]
fn a_client_ignores_an_invalid_configuration() {
    let script = |arrival: Arrival| match arrival {
        (0, _, LatestConfig) => Reaction::config(without_shards(1)),
        (_, _, LatestConfig) => Reaction::config(owned_by(1, 1)),
        _ => absent(),
    };
    let run = run_against(script, |env| async move {
        let mut clerk = clerk(env, 1_000);
        (clerk.get("k").await, clerk.config().cloned())
    });
    assert_eq!(run.arrivals, [(0, 1, LatestConfig), (10, 1, LatestConfig), (10, 11, Get)]);
    assert_eq!(run.outcome, (Ok(None), Some(owned_by(1, 1))));
}

/// A server of another version may have a lower limit than the client.
#[test]
fn a_client_reports_that_the_server_found_its_command_too_large() {
    let error = TooLarge { size: 2, limit: 1 };
    let run = run_against(
        move |(_, _, kind)| match kind {
            Register => Reaction::respond(Response::Registered(SessionId(7))),
            Write => Reaction::respond(Response::TooLarge(error)),
            _ => Reaction::config(owned_by(1, 1)),
        },
        |env| async move { clerk(env, 1_000).put("k", "xy").await },
    );
    assert_eq!(run.outcome, Err(Failure::TooLarge(error)));
}

#[test]
fn a_client_reports_an_expired_session_and_registers_a_new_one() {
    let run = run_against(
        |(_, _, kind)| match kind {
            Register => Reaction::respond(Response::Registered(SessionId(7))),
            Write => Reaction::respond(Response::Expired),
            _ => Reaction::config(owned_by(1, 1)),
        },
        |env| async move {
            let mut clerk = clerk(env, 1_000);
            [clerk.put("k", "x").await, clerk.put("k", "y").await]
        },
    );
    assert_eq!(run.outcome, [Err(Failure::Unknown), Err(Failure::Unknown)]);
    let kinds: Vec<_> = run.arrivals.iter().map(|(_, _, kind)| *kind).collect();
    assert_eq!(kinds, [Register, LatestConfig, Write, Register, Write]);
    let expired = Event::SessionExpired { session: 7, shard: Some(shard_of(b"k", SHARDS).0) };
    assert_eq!(run.events, [expired.clone(), expired]);
}

#[test]
fn a_scan_reports_more_keys_only_if_it_omits_some() {
    let script = |(_, _, kind): Arrival| match kind {
        Scan(shard) => {
            let items = vec![(Bytes::from(format!("k{shard}")), Bytes::new())];
            Reaction::answer(GroupAnswer::Found(KvAnswer::Entries { items, more: false }))
        }
        // The answer of a group that is not upgraded.
        Pull(..) => Reaction::answer(GroupAnswer::Gone),
        _ => Reaction::config(owned_by(1, 1)),
    };
    for (limit, expected) in [(5, (5, true)), (6, (6, false)), (7, (6, false))] {
        let run =
            run_against(script, move |env| async move { clerk(env, 1_000).scan("k", limit).await });
        let found = run.outcome.unwrap();
        assert_eq!((found.items.len(), found.more), expected, "limit {limit}");
    }
}

#[test]
fn a_scan_ends_at_the_last_key_of_a_shard_that_has_more() {
    let script = |(_, _, kind): Arrival| match kind {
        Scan(shard) => {
            let items = vec![(Bytes::from(format!("k{shard}")), Bytes::new())];
            Reaction::answer(GroupAnswer::Found(KvAnswer::Entries { items, more: shard == 1 }))
        }
        Pull(..) => Reaction::answer(GroupAnswer::Gone),
        _ => Reaction::config(owned_by(1, 1)),
    };
    let run = run_against(script, |env| async move { clerk(env, 1_000).scan("k", 9).await });
    let found = run.outcome.unwrap();
    let expected = ["k0", "k1"].map(|key| (Bytes::from(key), Bytes::new()));
    assert_eq!((found.items, found.more), (expected.to_vec(), true));
}

#[test]
fn a_scan_asks_each_group_for_its_share_and_again_only_if_that_is_too_small() {
    let key = |nth: u64| Bytes::from(format!("k{nth:03}"));
    let script = move |(_, server, kind): Arrival| match kind {
        List(limit) => {
            // Group 1 has the first shards and the first 100 keys.
            let (shards, first) = if server < 20 { (0..3, 0) } else { (3..SHARDS, 100) };
            Reaction::answer(GroupAnswer::Listed(ListPage {
                shards: shards.map(ShardId).collect(),
                items: (first..first + limit).map(|nth| (key(nth), Bytes::new())).collect(),
                next: Some(key(first + limit)),
            }))
        }
        Pull(..) => Reaction::answer(GroupAnswer::Upgraded),
        _ => {
            let mut config = owned_by(1, 1);
            config.shards[3..].fill(Some(GroupId(2)));
            Reaction::config(config)
        }
    };
    let run = run_against(script, |env| async move { clerk(env, 1_000).scan("k", 50).await });
    let found = run.outcome.unwrap();
    assert!(found.more && found.items.into_iter().map(|(key, _)| key).eq((0..50).map(key)));
    let lists = run.arrivals.iter().filter(|(_, _, kind)| matches!(kind, List(_)));
    let mut lists = Vec::from_iter(lists.map(|(_, server, kind)| (server / 10, *kind)));
    lists.sort();
    assert_eq!(lists, [(1, List(35)), (1, List(50)), (2, List(35))]);
}

#[test]
fn a_stale_read_returns_the_value_with_its_position_its_server_and_its_age() {
    let (server, index) = (NodeId(12), Index(9));
    let script = move |(_, _, kind): Arrival| match kind {
        Get => {
            let answer =
                GroupAnswer::Found(KvAnswer::Value { value: Some("x".into()), version: 4 });
            Reaction::respond(Response::StaleRead { server, index, age_millis: 25, answer })
        }
        _ => Reaction::config(owned_by(1, 1)),
    };
    let run = run_against(script, |env| async move {
        clerk(env, 1_000).read_replica("k", Consistency::Stale).await
    });
    let expected = ReplicaRead {
        position: LogPosition { group: GroupId(1), index },
        value: Some("x".into()),
        version: 4,
        staleness: Some(Staleness { server, age: ms(25) }),
    };
    assert_eq!(run.outcome, Ok(expected));
}

#[test]
fn a_client_reads_the_status_of_a_group_without_the_controller() {
    let status = || ShardKv::new(&GroupSettings::default()).status();
    let run = run_against(
        move |_| Reaction::answer(GroupAnswer::Status(status())),
        |env| async move { clerk(env, 1_000).status(vec![NodeId(22)]).await },
    );
    assert_eq!((run.outcome, run.arrivals), (Ok(status()), vec![(0, 22, Status)]));
}
