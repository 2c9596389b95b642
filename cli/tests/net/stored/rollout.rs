//! The commands that the second release would misread wait until all nodes run this one.

use super::fixture::{Fixture, SECOND, served};
use crate::sandbox::{Sandbox, TIMEOUT, args, wait_until};
use labrpc::NodeId;
use labrpc::net::FIRST_CLIENT;
use labrpc::net::handshake::{Identity, dial};
use server::ClusterConfig;
use std::io::{Read, Write};
use std::net::TcpStream;

const LIMITER: &str = "MULTI;INCR hits;EXPIRE hits 6000 NX;EXEC";

/// Sends commands, which `;` separates, and returns the lines of their replies.
fn redis(config: &ClusterConfig, node: &str, commands: &str) -> Option<String> {
    let address = config.protocols_advertised(config.find(node).unwrap()).redis.unwrap();
    let (mut stream, mut replies) = (TcpStream::connect(address).ok()?, String::new());
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(format!("{commands};QUIT;").replace(';', "\r\n").as_bytes()).ok()?;
    stream.read_to_string(&mut replies).ok()?;
    Some(replies.strip_suffix("\r\n+OK\r\n")?.replace("\r\n", " "))
}

/// Connects to g1-1 as the second release does: its nonce has no mark.
fn connect_as_earlier(config: &ClusterConfig, id: u32) -> Option<TcpStream> {
    let (target, secret) = (config.find("g1-1").unwrap(), config.secret().unwrap());
    let (boots, peers) = Default::default();
    let identity = Identity { cluster: config.cluster, node: NodeId(id), boots, secret, peers };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut stream = tokio::net::TcpStream::connect(&target.address).await.unwrap();
        dial(&mut stream, &identity, target.id, None, [7; 32]).await.ok()?;
        stream.into_std().ok()
    })
}

#[test]
fn new_commands_wait_for_the_last_node_and_then_earlier_nodes_are_refused() {
    let (mut sandbox, fixture) = (Sandbox::new("rollout"), Fixture::of(SECOND, "moving"));
    let config = ClusterConfig::load(&fixture.unpack(&sandbox, "data").join("cluster.toml"));
    let config = &config.unwrap();
    let start = |sandbox: &mut Sandbox, name: &str| {
        sandbox.spawn(&args(&format!("node start --config data/cluster.toml --name {name}")), name)
    };
    let names = || config.nodes.values().map(|node| node.name.as_str());
    let all_have = |sandbox: &Sandbox, line: &str| {
        names().all(|name| sandbox.read(&format!("data/{name}/owner")).contains(line))
    };
    let early = || names().filter(|name| *name != "g3-1");
    let mut nodes: Vec<usize> = early().map(|name| start(&mut sandbox, name)).collect();
    let refusal = wait_until("the refusal names the missing node", || {
        redis(config, "g1-1", LIMITER).filter(|reply| reply.contains("upgrade g3-1 ("))
    });
    assert!(refusal.contains("-EXECABORT"), "{refusal}");
    assert!(redis(config, "g1-1", "FLUSHALL").unwrap().contains("is not available"));
    assert!(all_have(&sandbox, "format = 2"), "the earlier release can still return");
    let mut earlier = connect_as_earlier(config, 900).expect("the cluster is mixed");

    nodes.push(start(&mut sandbox, "g3-1"));
    wait_until("the rollout is complete", || all_have(&sandbox, "complete").then_some(()));
    assert!(all_have(&sandbox, "format = 3"));
    wait_until("the connection ends", || matches!(earlier.read(&mut [0]), Ok(0)).then_some(()));

    nodes.into_iter().for_each(|node| _ = sandbox.stop(node, "-KILL"));
    early().for_each(|name| _ = start(&mut sandbox, name));
    let queued = wait_until("g1-1 serves", || redis(config, "g1-1", "MULTI;EXPIRE k 1 NX;DISCARD"));
    assert_eq!(queued, "+OK +QUEUED +OK", "the node remembers the rollout");
    start(&mut sandbox, "g3-1");
    wait_until("all groups serve", || {
        redis(config, "g1-1", "DBSIZE").filter(|it| it.starts_with(':'))
    });
    assert!(connect_as_earlier(config, 900).is_none());
    assert!(connect_as_earlier(config, FIRST_CLIENT + 1).is_some(), "earlier clients still work");
    assert_eq!(served(&sandbox, "data"), fixture.expected());
    let replies = redis(config, "g1-1", &format!("{LIMITER};PERSIST hits;FLUSHDB;DBSIZE"));
    assert_eq!(replies.unwrap(), "+OK +QUEUED +QUEUED *2 :1 :1 :1 +OK :0");
}
