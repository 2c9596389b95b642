//! What groups and clients do if a shard count or an address is wrong, or if the data of a shard is
//! unreadable.

use crate::world::controller::{Master, masters, servers_of};
use crate::world::{Cluster, Parts, Service, delay_replies_and_drop_appends};
use labrpc::sim::{
    DiskConditions, EventTime, Finished, NetConditions, Observed, Observer, RunLimits, Setup,
    SimCommand, SimDuration, SimHandle, View, run as simulate,
};
use labrpc::{Env, Event, Index, NodeId, ShardChange};
use shardlab::kvraft::KvReply;
use shardlab::raft::Node;
use shardlab::rsm::{self, Request, Response};
use shardlab::shardkv::{
    self, Clerk, Failure, GroupAnswer, GroupCommand, GroupConfig, GroupQuery,
    GroupReply as ShardReply, GroupSettings, MIGRATION_KINDS, RetryPolicy, ShardKv, Timing,
};
use shardlab::shardmaster::{ConfigNum, GroupId, MasterReply, ShardId, shard_of};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SHARDS: u32 = 8;

/// A group that was created for `SHARD_COUNT` shards. Group 1 has servers 11 to 13, and so on.
struct Group<const SHARD_COUNT: u32>;

/// A group without check-quorum: its leader does not step down when it loses contact with its
/// followers.
#[derive(Clone, Copy)]
struct NoCheckQuorum;

impl<const SHARD_COUNT: u32> Service for Group<SHARD_COUNT> {
    type Clerk = Env;
    type Bug = NoCheckQuorum;

    async fn boot(env: Env, parts: Parts<NoCheckQuorum>, observer: rsm::Observer) -> Node {
        let Parts { mut raft, options, service, bug } = parts;
        raft.check_quorum = bug.is_none();
        let group = GroupId(u64::from(env.id().0 / 10));
        let settings = GroupSettings { group, shards: SHARD_COUNT, ..GroupSettings::default() };
        let timing = Timing { poll_interval: ms(40), ..Timing::default() };
        let config =
            GroupConfig { raft, options, service, settings, masters: masters().into(), timing };
        shardkv::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    /// Each test builds its own clients on this environment.
    fn clerk(env: Env, _: Vec<NodeId>, _: RetryPolicy) -> Env {
        env
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn controller(lab: &SimHandle) -> Cluster<Master<SHARDS>> {
    let mut master = Cluster::from(lab, 1, 3);
    master.before_clients = 100;
    master.start();
    master
}

fn group<const SHARD_COUNT: u32>(lab: &SimHandle, number: u32) -> Cluster<Group<SHARD_COUNT>> {
    group_with(None, lab, number)
}

fn group_with<const SHARD_COUNT: u32>(
    bug: Option<NoCheckQuorum>,
    lab: &SimHandle,
    number: u32,
) -> Cluster<Group<SHARD_COUNT>> {
    let mut group = Cluster::from(lab, number * 10 + 1, 3);
    group.bug = bug;
    group.before_clients = 100 * number + 100;
    group.start();
    group
}

async fn join(master: &Cluster<Master<SHARDS>>, group: u64, servers: Vec<NodeId>) {
    let reply = master.client_with_defaults(move |mut clerk| async move {
        clerk.join([(GroupId(group), servers)]).await
    });
    assert!(matches!(reply.await, Ok(MasterReply::Configured(_))));
}

async fn leave(master: &Cluster<Master<SHARDS>>, group: u64) {
    let reply = master
        .client_with_defaults(move |mut clerk| async move { clerk.leave([GroupId(group)]).await });
    assert!(matches!(reply.await, Ok(MasterReply::Configured(_))));
}

/// Starts a client of the store and returns the result of its work.
async fn client<const N: u32, T, F>(
    group: &Cluster<Group<N>>,
    work: impl FnOnce(Clerk) -> F + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    group.client_with_defaults(|env| work(Clerk::new(env, masters(), RetryPolicy::default()))).await
}

/// Problems that servers reported.
type Problems = Arc<Mutex<Vec<Event>>>;

struct ProblemRecorder(Problems);

impl Observer for ProblemRecorder {
    fn observe(
        &mut self,
        _: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        if let Observed::Emitted { event, .. } = seen
            && matches!(
                event,
                Event::ShardConfigRefused { .. }
                    | Event::ShardMissing { .. }
                    | Event::Shard { change: ShardChange::Unreadable { .. }, .. }
            )
        {
            self.0.lock().unwrap().push((*event).clone());
        }
    }
}

/// Executes a simulation. Returns its result and the problems that servers reported.
fn run_and_record<T, F>(main: impl FnOnce(SimHandle) -> F + Send + 'static) -> (T, Vec<Event>)
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    let problems = Problems::default();
    let observer = Box::new(ProblemRecorder(problems.clone()));
    let thread = std::thread::spawn(move || {
        let setup = Setup {
            seed: 1,
            schedule: 1,
            net: NetConditions::default(),
            limits: RunLimits::default(),
            observer,
        };
        let Finished { outcome, .. } = simulate(setup, main);
        outcome.unwrap_or_else(|ending| panic!("{ending:?}"))
    });
    let outcome = thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload));
    let problems = problems.lock().unwrap().clone();
    (outcome, problems)
}

#[test]
fn a_wrong_shard_count_is_reported_by_the_group_and_to_its_clients() {
    let (failures, problems) = run_and_record(|lab| async move {
        let master = controller(&lab);
        let group = group::<4>(&lab, 1);
        join(&master, 1, servers_of(1)).await;
        let written = client(&group, |mut clerk| async move { clerk.put("a", "1").await }).await;
        let read = client(&group, |mut clerk| async move { clerk.get("a").await }).await;
        lab.sleep(ms(2_000)).await;
        [written.unwrap_err(), read.unwrap_err()]
    });
    assert_eq!(failures, [Failure::ShardCountMismatch { group: 1, has: 4, controller: 8 }; 2]);
    assert_eq!(
        failures[0].to_string(),
        "outcome unknown: group 1 is configured for 4 shards and its controller for 8; use the same number for both"
    );
    // A leader reports the problem once, so that it neither goes unnoticed nor floods the log.
    let why = "it has 8 shards, but the group is configured for 4".to_string();
    assert_eq!(problems, [Event::ShardConfigRefused { group: 1, config: 1, why }]);
}

/// A server without a quorum cannot answer a query for its group. It still reports its own state.
#[test]
fn a_local_read_returns_the_state_of_one_server_and_writes_nothing() {
    run_and_record(|lab| async move {
        let master = controller(&lab);
        let group = group::<SHARDS>(&lab, 1);
        join(&master, 1, servers_of(1)).await;
        client(&group, |mut clerk| async move { clerk.put("a", "1").await.unwrap() }).await;
        lab.sleep(ms(1_000)).await;
        for node in [12, 13] {
            lab.execute(SimCommand::Crash { node: NodeId(node), power: true });
        }
        let before = group.seen(|seen| seen[0].index);
        let send = |request: Request<GroupCommand, GroupQuery>| {
            group.client_with_defaults(move |env: Env| async move {
                let body = labgob::encode(&request).unwrap();
                let answer = env
                    .call(NodeId(11), shardkv::KINDS.query, body, env.now() + ms(1_000))
                    .await
                    .ok()?;
                labgob::decode::<Response<ShardReply, GroupAnswer>>(&answer).ok()
            })
        };
        let Some(Response::Read { index, answer: GroupAnswer::Status(status) }) =
            send(Request::LocalRead(GroupQuery::Status)).await
        else {
            panic!("a local read must return the server's status");
        };
        assert_eq!(
            (index, status.config, status.owned.len()),
            (before, ConfigNum(1), SHARDS as usize)
        );
        assert!(!matches!(
            send(Request::Query(GroupQuery::Status)).await,
            Some(Response::Read { .. })
        ));
        assert_eq!(group.seen(|seen| seen[0].index), before);
    });
}

/// Group 2 joins with wrong addresses, and receives shards nevertheless. After it leaves, the other
/// groups cannot reach it. It then joins again with its real addresses. Returns the number of keys
/// found in the end, and the reported problems.
fn join_with_wrong_servers(wrong_group: u64) -> (Result<usize, Failure>, Vec<Event>) {
    run_and_record(move |lab| async move {
        let master = controller(&lab);
        let (one, _two) = (group::<SHARDS>(&lab, 1), group::<SHARDS>(&lab, 2));
        let _three = group::<SHARDS>(&lab, 3);
        join(&master, 1, servers_of(1)).await;
        client(&one, |mut clerk| async move {
            for key in 0..30 {
                assert_eq!(
                    clerk.put(format!("k{key}"), "x").await,
                    Ok(KvReply::Written { version: 1 })
                );
            }
        })
        .await;
        join(&master, 2, servers_of(wrong_group)).await;
        lab.sleep(ms(3_000)).await;
        leave(&master, 2).await;
        lab.sleep(ms(3_000)).await;
        join(&master, 2, servers_of(2)).await;
        lab.sleep(ms(10_000)).await;
        client(&one, |mut clerk| async move {
            clerk.scan("k", 100).await.map(|found| found.items.len())
        })
        .await
    })
}

#[test]
fn shards_are_recovered_after_their_group_joins_with_its_real_servers() {
    let no_such_group = 9;
    assert_eq!(join_with_wrong_servers(no_such_group), (Ok(30), vec![]));
    let (found, problems) = join_with_wrong_servers(3);
    assert_eq!(found, Ok(30), "group 1 must also try the current servers of group 2");
    let missing =
        |event: &Event| matches!(event, Event::ShardMissing { group: 1, from: 2, frozen: 3, .. });
    assert!(!problems.is_empty() && problems.iter().all(missing), "{problems:?}");
}

#[test]
fn a_clerk_reaches_a_leader_that_the_configuration_lacks() {
    let (written, _) = run_and_record(|lab| async move {
        let master = controller(&lab);
        let group = group::<SHARDS>(&lab, 1);
        lab.sleep(ms(3_000)).await;
        let leader = group.leader().expect("the group has had time for an election");
        let mut followers = servers_of(1);
        followers.retain(|server| *server != leader);
        join(&master, 1, followers).await;
        client(&group, |mut clerk| async move { clerk.put("a", "1").await }).await
    });
    assert_eq!(written, Ok(KvReply::Written { version: 1 }));
}

/// How many times the first chunk of each shard was requested.
type RequestCounts = Arc<Mutex<[u32; SHARDS as usize]>>;

/// Starts a server that claims to have every shard, each in `chunks` chunks. The data is
/// unreadable, except for one shard.
fn start_corrupt_source(
    lab: &SimHandle,
    node: NodeId,
    chunks: u64,
    readable: ShardId,
    requests: RequestCounts,
) {
    let booter: labrpc::sim::BootFn = Arc::new(move |env: Env| {
        let requests = requests.clone();
        Box::pin(async move {
            env.clone().spawn(async move {
                loop {
                    let request = env.accept().await;
                    let response =
                        match labgob::decode::<Request<GroupCommand, GroupQuery>>(&request.body) {
                            Ok(Request::Query(GroupQuery::Pull {
                                shard,
                                offset,
                                max_bytes,
                                ..
                            })) => {
                                requests.lock().unwrap()[shard.slot()] += u32::from(offset == 0);
                                let (total, piece) = if shard == readable {
                                    let empty = shardkv::Shard::empty().save();
                                    (empty.len() as u64, empty)
                                } else {
                                    (chunks * max_bytes, vec![7; max_bytes as usize])
                                };
                                Response::Read {
                                    index: Index(1),
                                    answer: GroupAnswer::Chunk { total, piece: piece.into() },
                                }
                            }
                            Ok(Request::ApplyIdempotent(_)) => {
                                Response::Done { index: Index(1), reply: ShardReply::Changed(true) }
                            }
                            _ => Response::Busy,
                        };
                    env.reply(
                        &request,
                        labgob::encode::<Response<ShardReply, GroupAnswer>>(&response).unwrap(),
                    );
                }
            });
        })
    });
    lab.add_node(node, DiskConditions::default(), booter);
    lab.execute(SimCommand::Boot { node });
}

/// A group takes over all shards from the corrupt source.
fn take_over_from_corrupt_source(chunks: u64) {
    let (requests, problems) = run_and_record(move |lab| async move {
        let requests = RequestCounts::default();
        let last = ShardId(SHARDS - 1);
        start_corrupt_source(&lab, NodeId(91), chunks, last, requests.clone());
        let master = controller(&lab);
        let one = group::<SHARDS>(&lab, 1);
        join(&master, 9, vec![NodeId(91)]).await;
        leave(&master, 9).await;
        join(&master, 1, servers_of(1)).await;
        lab.sleep(ms(5_000)).await;
        let key = (0..)
            .map(|key| format!("k{key}"))
            .find(|key| shard_of(key.as_bytes(), SHARDS) == last)
            .unwrap();
        let written = client(&one, |mut clerk| async move { clerk.put(key, "x").await }).await;
        assert_eq!(
            written,
            Ok(KvReply::Written { version: 1 }),
            "unreadable shards must not block a readable one"
        );
        lab.sleep(ms(60_000)).await;
        *requests.lock().unwrap()
    });
    assert!(requests.iter().all(|times| *times > 0), "{requests:?}");
    assert!(requests.iter().all(|times| *times < 30), "{requests:?}");
    let unreadable = |event: &Event| {
        matches!(
            event,
            Event::Shard { group: 1, change: ShardChange::Unreadable { from: 9, .. }, .. }
        )
    };
    assert!(problems.len() > 10 && problems.iter().all(unreadable), "{problems:?}");
}

#[test]
fn unreadable_shards_are_reported_retried_with_backoff_and_block_no_others() {
    take_over_from_corrupt_source(1);
}

/// A single one of these shards would fill the transfer window.
#[test]
fn unreadable_shards_with_many_chunks_block_no_others() {
    take_over_from_corrupt_source(2 * Timing::default().window as u64);
}

/// The followers of a group reply late, and a client sends the same delete request repeatedly. The
/// leader must add this request to the log only once.
#[test]
fn a_repeated_idempotent_command_is_logged_once_while_it_is_pending() {
    let (entries, _) = run_and_record(|lab| async move {
        let _master = controller(&lab);
        let one = group::<SHARDS>(&lab, 1);
        lab.sleep(ms(2_000)).await;
        let leader = one.leader().expect("no fault has occurred");
        let before = one.seen(|seen| seen.iter().map(|seen| seen.index).max()).unwrap();
        let [delay, _] = delay_replies_and_drop_appends(leader, SimDuration::millis(150));
        lab.execute(SimCommand::AddRule(delay));
        let patience =
            RetryPolicy { attempt_timeout: ms(50), backoff: ms(10), ..RetryPolicy::default() };
        let reply = one.client_with_defaults(move |env| async move {
            let mut clerk =
                rsm::ServiceClerk::<ShardKv>::new(env, vec![leader], MIGRATION_KINDS, patience);
            clerk
                .apply_idempotent(GroupCommand::DeleteFrozenCopy {
                    shard: ShardId(1),
                    config: ConfigNum(0),
                })
                .await
        });
        assert!(matches!(reply.await, Ok((_, ShardReply::Changed(false)))));
        lab.sleep(ms(4_000)).await;
        one.seen(|seen| seen.iter().map(|seen| seen.index).max()).unwrap().0 - before.0
    });
    assert_eq!(entries, 1);
}

/// An isolated leader does not step down. It never learned that its group owns shards, and tells
/// every client that the group owns none.
#[test]
fn a_client_does_not_trust_an_isolated_leader_indefinitely() {
    let (written, _) = run_and_record(|lab| async move {
        let master = controller(&lab);
        let two = group_with::<SHARDS>(Some(NoCheckQuorum), &lab, 2);
        lab.sleep(ms(2_000)).await;
        let stale = two.leader().expect("no fault has occurred");
        let others: Vec<NodeId> =
            servers_of(2).into_iter().filter(|server| *server != stale).collect();
        for &other in others.iter().chain(&masters()) {
            lab.execute(SimCommand::Cut { from: stale.into(), to: other.into() });
            lab.execute(SimCommand::Cut { from: other.into(), to: stale.into() });
        }
        join(&master, 2, [stale].into_iter().chain(others).collect()).await;
        lab.sleep(ms(3_000)).await;
        client(&two, |mut clerk| async move { clerk.put("a", "1").await }).await
    });
    assert_eq!(written, Ok(KvReply::Written { version: 1 }));
}
