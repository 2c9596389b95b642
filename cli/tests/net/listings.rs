//! A listing costs traffic and memory in proportion to its result.

use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports};
use serde_json::{Value, json};
use server::ClusterConfig;
use server::client::{Client, ClientOptions};
use shardlab::shardkv::KINDS;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use tokio::runtime::Runtime;

/// A cluster with one server in each group and 16 shards, and a client of it.
struct FilledCluster {
    cluster: HttpCluster,
    config: ClusterConfig,
    client: Client,
    runtime: Runtime,
}

impl FilledCluster {
    fn start(test: &str, options: &str, keys: usize, value_bytes: usize) -> FilledCluster {
        let mut sandbox = Sandbox::new(test);
        let port = free_http_ports();
        let up = format!("cluster up --replicas 1 {options} --http {port} --dir data");
        sandbox.start_cluster(&args(&up), "up");
        let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
        let endpoints = [config.find("m1").unwrap().address.clone()];
        let options = ClientOptions { timeout: TIMEOUT, ..ClientOptions::default() };
        let runtime = Runtime::new().unwrap();
        let client = runtime.block_on(Client::connect(&endpoints, options)).unwrap();
        for nth in 0..keys {
            runtime.block_on(client.put(key(nth), vec![b'x'; value_bytes])).unwrap();
        }
        FilledCluster { cluster: HttpCluster { sandbox, port }, config, client, runtime }
    }

    /// The number of queries that a node has received, and the bytes that it has sent.
    fn traffic(&self, node: &str) -> (u64, u64) {
        let status = self.client.status(self.client.find(node).unwrap().id, TIMEOUT);
        let counters = self.runtime.block_on(status).unwrap().counters;
        let queries = counters.messages.get(KINDS.query.name()).map_or(0, |it| it.received);
        (queries, counters.messages.values().map(|it| it.sent_bytes).sum())
    }
}

fn key(nth: usize) -> String {
    format!("page{nth:02}")
}

/// All keys, from as many calls of Redis's `SCAN` as it takes.
fn scan_with_redis(address: &str) -> Vec<String> {
    let mut stream = TcpStream::connect(address).unwrap();
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
    let mut keys = Vec::new();
    let mut cursor = "0".to_string();
    loop {
        write!(stream, "SCAN {cursor}\r\n").unwrap();
        cursor = lines.nth(2).unwrap();
        let count = lines.next().unwrap()[1..].parse().unwrap();
        keys.extend((0..count).map(|_| lines.nth(1).unwrap()));
        if cursor == "0" {
            return keys;
        }
    }
}

#[test]
fn a_listing_of_names_fetches_no_value_and_asks_a_group_once_for_each_page() {
    if !has_curl() {
        return;
    }
    const VALUE_BYTES: usize = 50_000;
    let store = FilledCluster::start("listing-names", "--groups 1", 30, VALUE_BYTES);
    let keys = Vec::from_iter((0..30).map(key));
    let before = store.traffic("g1-1");
    assert_eq!(
        scan_with_redis(store.config.find("m1").unwrap().protocols.redis.as_ref().unwrap()),
        keys
    );
    let queries = store.traffic("g1-1").0 - before.0;
    assert!(queries < 16, "{queries} queries for three pages");
    let printed = store.cluster.sandbox.run_ok(&args("kv scan --keys-only --dir data"));
    assert_eq!(Vec::from_iter(printed.lines()), keys);
    let page: Value = store.cluster.curl(1, "/v1/kv?keys_only&limit=2", &[]).1.parse().unwrap();
    assert_eq!(page["items"], json!([{ "key": keys[0] }, { "key": keys[1] }]));
    let sent = store.traffic("g1-1").1 - before.1;
    assert!(sent < VALUE_BYTES as u64, "the group has sent {sent} bytes");
}

#[test]
fn all_groups_together_send_little_more_than_one_page_of_large_values() {
    if !has_curl() {
        return;
    }
    const VALUE_BYTES: u64 = 400_000;
    let options = "--groups 2 --memory 64MiB";
    let store = FilledCluster::start("listing-budget", options, 40, VALUE_BYTES as usize);
    let sent = || store.traffic("g1-1").1 + store.traffic("g2-1").1;
    let before = sent();
    let page: Value = store.cluster.curl(1, "/v1/kv", &[]).1.parse().unwrap();
    let sent = sent() - before;
    assert!(sent < (4 << 20) + 3 * VALUE_BYTES, "the groups have sent {sent} bytes");
    let items = page["items"].as_array().unwrap();
    assert!(items.len() >= 6 && page["cursor"].is_string(), "{} keys", items.len());
    assert!(items.iter().zip(0..).all(|(item, nth)| item["key"] == key(nth)));
    // Most keys are in the engine's file by now, and this one is deleted only in its buffer.
    store.runtime.block_on(store.client.delete(key(0))).unwrap();
    let listed = store.runtime.block_on(store.client.scan_keys("page", None, 38)).unwrap();
    assert_eq!(listed, ((1..39).map(|nth| key(nth).into()).collect(), true));
}
