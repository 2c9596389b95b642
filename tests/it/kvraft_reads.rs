//! Reads at a server that does not receive new entries. Clients send single requests and see the
//! response of that server, without the retries of a clerk.

use crate::world::{Cluster, Parts, Service, run};
use labrpc::sim::{MessageAction, NetConditions, NodeSet, Rule, SimCommand, SimHandle};
use labrpc::{Env, NodeId};
use shardlab::kvraft::{
    self, Clerk, Consistency, KINDS, KvAnswer, KvCommand, KvConfig, KvQuery, KvReply,
};
use shardlab::raft::Node;
use shardlab::rsm::{Observer, Request, Response, RetryPolicy};
use std::time::Duration;

/// The key/value service, with clients that have no clerk.
struct KvWithoutClerk;

impl Service for KvWithoutClerk {
    type Clerk = Env;
    type Bug = kvraft::Bug;

    async fn boot(env: Env, parts: Parts<kvraft::Bug>, observer: Observer) -> Node {
        let Parts { raft, options, service, .. } = parts;
        let config = KvConfig { raft, options, service };
        kvraft::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    fn clerk(env: Env, _: Vec<NodeId>, _: RetryPolicy) -> Env {
        env
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Sets the key `a`.
async fn put(cluster: &Cluster<KvWithoutClerk>, value: &'static str) {
    let servers = cluster.ids();
    let written = cluster.client_with_defaults(move |env| async move {
        let mut clerk = Clerk::new(env, servers, RetryPolicy::default());
        clerk.put("a", value).await.map(drop)
    });
    written.await.unwrap();
}

/// Reads the key `a` at one server. `None`: the server does not respond within two seconds.
async fn read(
    env: &Env,
    server: NodeId,
    consistency: Consistency,
) -> Option<Response<KvReply, KvAnswer>> {
    let query = KvQuery::Get { key: "a".into() };
    send(env, server, Request::ReplicaQuery { consistency, query }).await
}

async fn send(
    env: &Env,
    server: NodeId,
    request: Request<KvCommand, KvQuery>,
) -> Option<Response<KvReply, KvAnswer>> {
    let body = labgob::encode(&request).unwrap();
    let response = env.call(server, KINDS.query, body, env.now() + ms(2_000)).await.ok()?;
    labgob::decode(&response).ok()
}

/// Reads from the state of a server. Returns the value and its age.
async fn stale_read(cluster: &Cluster<KvWithoutClerk>, server: NodeId) -> (String, Duration) {
    let response = cluster.client_with_defaults(move |env| async move {
        read(&env, server, Consistency::Stale).await
    });
    match response.await {
        Some(Response::StaleRead {
            age_millis,
            answer: KvAnswer::Value { value: Some(value), .. },
            ..
        }) => (String::from_utf8(value.to_vec()).unwrap(), ms(age_millis)),
        other => panic!("{server} returns no value from its state: {other:?}"),
    }
}

fn follower(cluster: &Cluster<KvWithoutClerk>) -> NodeId {
    let leader = cluster.leader().expect("a leader has just replied");
    cluster.ids().into_iter().find(|&node| node != leader).expect("there are three servers")
}

fn drop_entries_for(lab: &SimHandle, node: NodeId) {
    lab.execute(SimCommand::AddRule(Rule {
        to: node.into(),
        kinds: vec!["append".into()],
        ..Rule::new("no entries", MessageAction::Drop)
    }));
}

/// After a partition, a follower receives heartbeats. Its own messages are still lost, so the
/// leader does not learn which entries to send.
#[test]
fn a_heartbeat_does_not_make_an_old_value_young() {
    run(1, NetConditions::default(), |lab| async move {
        let cluster = Cluster::<KvWithoutClerk>::of(&lab, 3);
        cluster.start();
        put(&cluster, "old").await;
        let node = follower(&cluster);
        let first = cluster.client_with_defaults(move |env| async move {
            read(&env, node, Consistency::Linearizable).await
        });
        let first = first.await;
        assert!(matches!(first, Some(Response::Read { .. })), "{first:?}");
        let others: NodeSet = cluster.ids().into_iter().filter(|&other| other != node).collect();
        lab.execute(SimCommand::Cut { from: node.into(), to: others });
        lab.execute(SimCommand::Cut { from: others, to: node.into() });
        put(&cluster, "new").await;
        lab.sleep(ms(2_000)).await;
        lab.execute(SimCommand::Heal { from: others, to: node.into() });
        lab.sleep(ms(1_000)).await;
        assert!(cluster.node(node).view().leader.is_some(), "{node} receives no heartbeats");
        let (value, age) = stale_read(&cluster, node).await;
        assert!(value == "old" && age >= ms(3_000), "`{value}` is {age:?} old");
        lab.execute(SimCommand::Heal { from: node.into(), to: others });
        lab.sleep(ms(1_000)).await;
        let (value, age) = stale_read(&cluster, node).await;
        assert!(value == "new" && age < ms(300), "`{value}` is {age:?} old");
    });
}

/// The leader tells a follower the index of a read, but the entry at this index does not arrive.
#[test]
fn reads_do_not_wait_forever_for_an_entry_and_their_number_is_limited() {
    run(2, NetConditions::default(), |lab| async move {
        let mut cluster = Cluster::<KvWithoutClerk>::of(&lab, 3);
        cluster.service.max_waiting_reads = 4;
        cluster.start();
        put(&cluster, "old").await;
        let node = follower(&cluster);
        drop_entries_for(&lab, node);
        put(&cluster, "new").await;
        let responses = cluster.client_with_defaults(move |env| async move {
            let reads = (0..9).map(|_| read(&env, node, Consistency::Linearizable));
            futures::future::join_all(reads).await
        });
        let responses = responses.await;
        let count = |expected: &Response<KvReply, KvAnswer>| {
            responses.iter().flatten().filter(|response| *response == expected).count()
        };
        let counts = (count(&Response::NotLeader(None)), count(&Response::Busy));
        assert_eq!(counts, (4, 5), "{responses:?}");
    });
}

/// A client that hears `Busy` stays with its server.
#[test]
fn a_follower_with_too_many_reads_sends_a_read_for_the_leader_to_the_leader() {
    run(2, NetConditions::default(), |lab| async move {
        let mut cluster = Cluster::<KvWithoutClerk>::of(&lab, 3);
        cluster.service.max_waiting_reads = 1;
        cluster.start();
        put(&cluster, "old").await;
        let node = follower(&cluster);
        drop_entries_for(&lab, node);
        put(&cluster, "new").await;
        let responses = cluster.client_with_defaults(move |env| async move {
            let later = async {
                env.sleep(ms(50)).await;
                send(&env, node, Request::Query(KvQuery::Get { key: "a".into() })).await
            };
            futures::join!(read(&env, node, Consistency::Linearizable), later)
        });
        let leader = cluster.leader();
        assert_eq!(responses.await.1, Some(Response::NotLeader(leader)));
    });
}
