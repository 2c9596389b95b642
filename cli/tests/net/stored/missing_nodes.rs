//! A node offers all commands as soon as it serves, although other nodes have never started.

use super::fixture::{Fixture, SECOND};
use crate::sandbox::{Sandbox, TIMEOUT, args, wait_until};
use server::ClusterConfig;
use std::io::{Read, Write};
use std::net::TcpStream;

const TOKEN: &str = "0123456789abcdef";

/// Sends commands, which `;` separates, and returns the lines of their replies.
fn redis(address: &str, commands: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    let mut replies = String::new();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
        .write_all(format!("AUTH {TOKEN};{commands};QUIT;").replace(';', "\r\n").as_bytes())
        .ok()?;
    stream.read_to_string(&mut replies).ok()?;
    Some(replies.strip_prefix("+OK\r\n")?.strip_suffix("\r\n+OK\r\n")?.replace("\r\n", " "))
}

#[test]
fn an_upgraded_node_accepts_rename_and_has_the_format_for_it() {
    let mut sandbox = Sandbox::new("missing-nodes");
    let dir = Fixture::of(SECOND, "memory").unpack(&sandbox, "data");
    let port = sandbox.ports().end().to_owned();
    let mut config = ClusterConfig::load(&dir.join("cluster.toml")).unwrap();
    let address = format!("127.0.0.1:{port}");
    let gateway = config.nodes.values_mut().find(|node| node.name == "g1-2").unwrap();
    gateway.protocols.redis = Some(address.clone());
    std::fs::write(config.http.token_file.insert(dir.join("token")), TOKEN).unwrap();
    config.save(&dir.join("cluster.toml")).unwrap();
    for name in ["m1", "m2", "g1-2", "g1-3", "g2-1", "g2-3", "g2-4"] {
        sandbox.spawn(&args(&format!("node start --config data/cluster.toml --name {name}")), name);
    }
    wait_until("the cluster serves", || redis(&address, "SET {a}1 v").filter(|it| it == "+OK"));
    assert_eq!(redis(&address, "RENAME {a}1 {a}2;GET {a}2").unwrap(), "+OK $1 v");
    assert!(sandbox.read("data/g1-2/owner").contains("format = 4"));
    assert!(sandbox.read("data/g1-1/owner").contains("format = 2"));
}
