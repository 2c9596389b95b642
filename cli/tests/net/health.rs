//! What commands and ports say while nodes are killed or frozen.

use crate::http_client::get;
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports, text, wait_until};
use labrpc::NodeId;
use labrpc::net::{FIRST_CLIENT, Host, HostConfig};
use rustix::process::Signal;
use serde_json::Value;
use server::client::{Client, ClientOptions};
use server::{ClusterConfig, NodeInfo, processes};
use shardlab::ring::{Member, Quorums, RingClerk, RingConfig, RingServer, WriteRequest};
use shardlab::rsm::RetryPolicy;
use shardlab::shardkv::Clerk;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Runtime;

/// A controller and a group. g1-3 always runs, and answers the questions.
struct AilingCluster {
    sandbox: Sandbox,
    config: ClusterConfig,
}

impl AilingCluster {
    fn node(&self, name: &str) -> NodeInfo {
        NodeInfo::from_config(&self.config, self.config.find(name).unwrap())
    }

    fn signal(&self, name: &str, signal: Signal) {
        assert!(processes::signal_in(&self.config.find(name).unwrap().dir, signal).unwrap());
    }

    fn redis(&self, command: &str) -> String {
        converse(self.node("g1-3").protocols.redis, command)
    }

    fn http(&self, path: &str) -> Option<String> {
        get(self.node("g1-3").http.rsplit_once(':').unwrap().1.parse().unwrap(), path)
    }

    fn command(&self, command: &str) -> String {
        let output = self.sandbox.run(&args(&format!("cluster {command} --dir data")));
        text(&[output.stdout, output.stderr].concat())
    }
}

fn converse(address: Option<String>, command: &str) -> String {
    let (mut stream, mut reply) = (TcpStream::connect(address.unwrap()).unwrap(), String::new());
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(format!("{command}\r\nquit\r\n").as_bytes()).unwrap();
    stream.read_to_string(&mut reply).unwrap();
    reply
}

/// Waits until a text contains each part this many times.
fn await_parts(read: impl Fn() -> String, parts: &[(&str, usize)]) {
    wait_until(&format!("the reply has {parts:?}"), || {
        let text = read();
        parts.iter().all(|(part, count)| text.matches(part).count() == *count).then_some(())
    });
}

#[test]
fn all_reports_name_what_is_down_and_do_not_wait_for_it() {
    let (mut sandbox, port) = (Sandbox::new("health"), free_http_ports());
    let up = format!("cluster up --groups 1 --redis-redirects --http {port} --dir data");
    sandbox.start_cluster(&args(&up), "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let cluster = AilingCluster { sandbox, config };
    cluster.signal("m1", Signal::STOP);
    cluster.signal("g1-1", Signal::KILL);
    check_the_loss_of_minorities(&cluster);
    check_that_no_survey_needs_its_timeout(&cluster);
    check_that_a_clerk_avoids_silent_servers(&cluster);

    cluster.signal("m2", Signal::KILL);
    cluster.signal("m3", Signal::KILL);
    let info = [("cluster_state:ok", 1), ("shardlab_controller_state:fail", 1)];
    await_parts(|| cluster.redis("cluster info"), &info);
    let other = cluster.node("g1-2").protocols.redis;
    await_parts(|| converse(other.clone(), "cluster slots"), &[(":0\r\n:16383\r\n", 1)]);
    let overview = [("The controller has no majority", 1), ("\"served\"", 16)];
    await_parts(|| cluster.command("top --json"), &overview);
    assert_eq!(cluster.http("/readyz"), None, "the node has never routed a request");

    cluster.signal("g1-2", Signal::KILL);
    let info = [("cluster_state:fail", 1), ("slots_ok:0", 1), ("slots_fail:16384", 1)];
    await_parts(|| cluster.redis("cluster info"), &info);
    await_parts(|| cluster.redis("cluster nodes"), &[("master,fail ", 1), ("slave,fail ", 2)]);
    await_parts(|| cluster.redis("get k"), &[("-CLUSTERDOWN ", 1)]);
    let outage = [("group 1 has no majority: 1 of 3 servers reply", 1)];
    await_parts(|| cluster.command("status"), &outage);
    await_parts(|| cluster.command("members 1"), &outage);
    await_parts(|| cluster.command("top --json"), &[("\"unavailable\"", 16)]);

    cluster.command("restart g1-1");
    await_parts(|| cluster.redis("cluster nodes"), &[("master - ", 1), ("fail", 1)]);
}

/// The replies of Redis Cluster 7.0 without a replica have the same words.
fn check_the_loss_of_minorities(cluster: &AilingCluster) {
    let nodes = [("master - ", 1), ("slave,fail ", 1), (" disconnected", 1)];
    await_parts(|| cluster.redis("cluster nodes"), &nodes);
    await_parts(|| cluster.redis("cluster shards"), &[("online", 2), ("fail", 1)]);
    let killed = format!("{:040x}", cluster.node("g1-1").id.0);
    await_parts(|| cluster.redis("cluster slots"), &[("127.0.0.1", 2), (&killed, 0)]);
    await_parts(|| cluster.redis("cluster info"), &[("cluster_slots_ok:16384", 1)]);
    await_parts(|| cluster.command("members 1"), &[("warning: g1-1 does not reply", 1)]);
    await_parts(|| cluster.http("/v1/nodes").unwrap(), &[("\"name\"", 4)]);
    wait_until("the node is ready", || cluster.http("/readyz"));
    let [frozen, live] = ["m1", "m2"].map(|it| cluster.node(it).protocols.memcached.unwrap());
    let (discovery, all) = (cluster.node("g1-3").protocols.discovery, ["get-servers"; 4]);
    await_parts(|| converse(discovery.clone(), &all.join("\r\n")), &[(&frozen, 0), (&live, 3)]);
}

fn check_that_no_survey_needs_its_timeout(cluster: &AilingCluster) {
    let endpoints = ["m1", "g1-1", "g1-3"].map(|name| cluster.node(name).address);
    let options = ClientOptions { secret: cluster.config.secret().unwrap(), ..Default::default() };
    let runtime = Runtime::new().unwrap();
    let client = runtime.block_on(Client::connect(&endpoints, options)).unwrap();
    wait_until("a survey ends before its timeout", || {
        // Until the peers have missed the frozen node, a survey does wait.
        let timeout = Duration::from_secs(1);
        let survey = client.statuses(timeout);
        let attempt = async { tokio::time::timeout(timeout * 9 / 10, survey).await };
        let down = runtime.block_on(attempt).ok()?.into_iter().filter(|(_, it)| it.is_none());
        down.map(|(node, _)| node.name).eq(["m1", "g1-1"]).then_some(())
    });
}

/// Both silent servers are the first of their lists, and no attempt ends before the deadline.
fn check_that_a_clerk_avoids_silent_servers(cluster: &AilingCluster) {
    let (config, runtime) = (&cluster.config, Runtime::new().unwrap());
    let _entered = runtime.enter();
    let mut host = HostConfig::new(NodeId(FIRST_CLIENT), config.cluster);
    host.peers = config.nodes.values().map(|node| (node.id, node.address.clone())).collect();
    host.secret = config.secret().unwrap();
    let (host, deadline) = (Host::start(host).unwrap(), Duration::from_secs(3));
    let policy = RetryPolicy { deadline, attempt_timeout: TIMEOUT, ..Default::default() };
    let id = |name| cluster.node(name).id;
    wait_until("a new clerk writes", || {
        let mut clerk = Clerk::new(host.env(), ["m1", "m2", "m3"].map(id).to_vec(), policy);
        clerk.avoid(&["m1", "g1-1"].map(id));
        runtime.block_on(clerk.put("k", "v")).ok()
    });
}

#[test]
fn a_ring_reports_a_killed_node_before_gossip_does() {
    let (mut sandbox, port) = (Sandbox::for_ring("ring-health"), free_http_ports());
    let up = format!("ring up --nodes 2 --n 2 --r 1 --w 2 --http {port} --dir r");
    sandbox.start_cluster(&args(&up), "up");
    wait_until("the node is ready", || get(port + 1, "/readyz"));
    sandbox.run_ok(&args("ring kill S2 --dir r"));
    let status = sandbox.run_ok(&args("ring status --json --dir r"));
    let state = &serde_json::from_str::<Value>(&status).unwrap()["members"][1]["state"];
    assert!(state == "silent" || state == "dead", "{state}");
    wait_until("the node is not ready", || get(port + 1, "/readyz").is_none().then_some(()));
}

#[test]
fn the_timestamps_of_a_ring_follow_the_wall_clock_in_both_directions() {
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    let (sandbox, id) = (Sandbox::for_ring("ring-clock"), NodeId(1));
    Runtime::new().unwrap().block_on(async {
        let dir = Some(sandbox.root.join("disk"));
        let host = Host::start(HostConfig { dir, ..HostConfig::new(id, 7) }).unwrap();
        let mut config = RingConfig::new(id, [(id, Member::seed(0, 1))].into());
        (config.n, config.quorums) = (1, Quorums { r: 1, w: 1, sloppy: false });
        config.lww_prefixes = vec!["".into()];
        let server = RingServer::start(host.env(), "ring", config, Box::new(drop)).await.unwrap();
        server.follow_wall_clock(|| Duration::from_secs(SECONDS.load(Ordering::SeqCst)));
        let (mut clerk, end) = (RingClerk::new(host.env(), vec![id]), host.env().now() + TIMEOUT);
        // The last write must still replace the value from the future.
        for (key, now, expected) in [("a", 11, 11), ("b", 99, 99), ("c", 22, 22), ("b", 33, 99)] {
            SECONDS.store(now, Ordering::SeqCst);
            let (value, context) = (Some(now.to_string().into()), Default::default());
            let write = WriteRequest { key: key.into(), value, context, quorums: None };
            clerk.write(write, end).await.unwrap();
            let read = clerk.get(key.into(), None, end).await.unwrap();
            assert_eq!(read.values, [now.to_string()]);
            let context = format!("{:?}", read.context);
            assert!(context.contains(&format!("timestamp: {expected}00000000")), "{context}");
        }
    });
}
