//! Watches on real nodes: through the client, the command and HTTP.

use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{TIMEOUT, args, wait_until};
use serde_json::Value;
use server::ClusterConfig;
use server::client::{Client, ClientOptions, WatchCursor};
use shardlab::shardmaster::{GroupId, shard_of};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use tokio::time::timeout;

const KEYS: [&str; 4] = ["w/a", "w/b", "w/{c}1", "w/{c}2"];
/// Each key gets this many appends.
const ROUNDS: usize = 40;
const WRITES: usize = KEYS.len() * ROUNDS;

/// The key and the value of each change.
type Changes = Vec<(String, String)>;

fn parse<'a>(objects: impl Iterator<Item = &'a str>) -> Changes {
    let field = |object: &Value, name| object[name].as_str().unwrap().to_string();
    let decoded = |key: String| key.replace("%7B", "{").replace("%7D", "}");
    let objects = objects.map(|object| object.parse::<Value>().unwrap());
    objects.map(|object| (decoded(field(&object, "key")), field(&object, "value"))).collect()
}

fn printed_changes(output: &str) -> Changes {
    parse(output.lines().filter(|line| line.starts_with('{')))
}

fn sent_changes(stream: &str) -> Changes {
    parse(stream.split("event: change\ndata: ").skip(1).map(|rest| rest.lines().next().unwrap()))
}

#[track_caller]
fn assert_exactly_the_writes(changes: Changes, keys: &[&str]) {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    changes.into_iter().for_each(|(key, value)| found.entry(key).or_default().push(value));
    let values: Vec<String> = (0..ROUNDS).map(|round| round.to_string()).collect();
    assert_eq!(found, keys.iter().map(|key| (key.to_string(), values.clone())).collect());
}

/// Appends to the keys. Meanwhile, a shard moves, and the leaders of both groups are killed.
async fn write_during_faults(cluster: &HttpCluster, client: &Client) {
    let mut faults = Vec::new();
    for round in 0..ROUNDS {
        let fault = match round {
            10 => Some("kill g1-leader".into()),
            20 => {
                let config = client.configuration().await.unwrap();
                let shard = shard_of(b"{c}", config.shards.len() as u32);
                let to = if config.owner(shard) == Some(GroupId(1)) { 2 } else { 1 };
                Some(format!("move {} {to}", shard.0))
            }
            30 => Some("kill g2-leader".into()),
            _ => None,
        };
        if let Some(fault) = fault {
            let command = format!("cluster {fault} --timeout 60s --dir data");
            let mut command = cluster.sandbox.command(&args(&command));
            faults.push(std::thread::spawn(move || command.output().unwrap()));
        }
        for key in KEYS.into_iter().chain(["unwatched"]) {
            client.append(key, round.to_string()).await.unwrap();
        }
        // Each fault has taken effect before the last writes of its ten rounds.
        if round % 10 == 5 {
            for output in faults.drain(..).map(|fault| fault.join().unwrap()) {
                assert!(output.status.success(), "{output:?}");
            }
        }
    }
}

/// Cancels most calls of `next`, and continues with a new watch after every seventh change.
async fn watch_with_interruptions(client: &Client, from: WatchCursor) -> Changes {
    let text = |bytes: &[u8]| String::from_utf8(bytes.into()).unwrap();
    let (mut watch, mut changes) = (client.watch("w/", Some(from)).await.unwrap(), Vec::new());
    while changes.len() < WRITES {
        let Ok(event) = timeout(Duration::from_millis(1), watch.next()).await else { continue };
        let event = event.unwrap();
        changes.push((text(&event.change.key), text(event.kind_and_value().1.unwrap())));
        if changes.len() % 7 == 0 {
            watch = client.watch("w/", Some(event.cursor)).await.unwrap();
        }
    }
    changes
}

#[test]
fn a_watch_reports_exactly_the_writes_of_each_key_or_says_that_it_cannot() {
    if !has_curl() {
        return;
    }
    let mut cluster = HttpCluster::with_groups("watch", 2);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let config = ClusterConfig::load(&cluster.sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoints: Vec<String> = config.nodes.values().map(|node| node.address.clone()).collect();
    let options = ClientOptions { timeout: TIMEOUT, ..ClientOptions::default() };
    let client = runtime.block_on(Client::connect(&endpoints, options)).unwrap();
    runtime.block_on(client.put("w/before", "no watch reports this")).unwrap();

    let start = runtime.block_on(client.watch("w/", None)).unwrap().cursor();
    let command = format!("kv watch w/ --json --limit {WRITES} --timeout 60s --dir data");
    let printer = cluster.sandbox.spawn(&args(&command), "printed");
    let mut curl = Command::new("curl");
    curl.args(["-sSN", &format!("http://127.0.0.1:{}/v1/watch/w/", cluster.port + 1)]);
    let curl = cluster.sandbox.spawn_command(curl, "sent");
    wait_until("both watches have started at the same cursor", || {
        let (printed, sent) = (cluster.sandbox.read("printed"), cluster.sandbox.read("sent"));
        let is_started = printed.starts_with(&format!("watching from {start}\n"))
            && sent.starts_with(&format!("id: {start}\nevent: progress\n"));
        is_started.then_some(())
    });
    let interrupted = runtime.block_on(async {
        // The time includes all writes and three faults.
        let watching = timeout(4 * TIMEOUT, watch_with_interruptions(&client, start.clone()));
        futures::join!(write_during_faults(&cluster, &client), watching).1
    });
    assert_exactly_the_writes(interrupted.unwrap(), &KEYS);
    assert!(cluster.sandbox.wait(printer).success());
    assert_exactly_the_writes(printed_changes(&cluster.sandbox.read("printed")), &KEYS);
    wait_until("curl has all changes", || {
        (cluster.sandbox.read("sent").matches("\"}\n\n").count() >= WRITES).then_some(())
    });
    cluster.sandbox.run_ok(&args("cluster restart m1 --timeout 60s --dir data"));
    assert!(cluster.sandbox.wait(curl).success(), "a node that stops completes the stream");
    assert_exactly_the_writes(sent_changes(&cluster.sandbox.read("sent")), &KEYS);

    check_resuming(&cluster, &start);
    check_compaction(&mut cluster, &start, |key| {
        runtime.block_on(client.put(key, vec![b'x'; 1 << 20])).unwrap();
    });
}

/// The command reads the first changes of one shard, and HTTP reads the others.
fn check_resuming(cluster: &HttpCluster, start: &WatchCursor) {
    let command = format!("kv watch w/{{c}} --json --from {start} --limit 5 --dir data");
    let first = cluster.sandbox.run_ok(&args(&command));
    let last: Value = first.lines().last().unwrap().parse().unwrap();
    let header = format!("Last-Event-ID: {}", last["cursor"].as_str().unwrap());
    let path = format!("/v1/watch/w/%7Bc%7D?from=0&limit={}", 2 * ROUNDS - 5);
    let (_, rest) = cluster.curl(2, &path, &["-m", "60", "-H", &header]);
    assert_exactly_the_writes([printed_changes(&first), sent_changes(&rest)].concat(), &KEYS[2..]);
    let text = cluster.sandbox.run_ok(&args("kv watch w/a --from 0 --limit 2 --dir data"));
    assert_eq!(text, "append\tw/a\t0\nappend\tw/a\t1\n");
    for path in ["/v1/watch?limit=0", "/v1/watch/?limit=0"] {
        cluster.check(2, path, &[], 200, "id: ");
    }
    let start = start.to_string();
    let future = format!("{}-{}", start.split_once('-').unwrap().0, ["999999"; 16].join("."));
    for cursor in ["", "x", "00", "1", "1.", "0.0", &future] {
        cluster.check(2, &format!("/v1/watch?from={cursor}&limit=0"), &[], 400, "{\"title\"");
    }
}

/// `fill` writes a value that is as large as all changes that a shard keeps.
fn check_compaction(cluster: &mut HttpCluster, start: &WatchCursor, fill: impl Fn(&'static str)) {
    let mut curl = Command::new("curl");
    curl.args(["-sSN", &format!("http://127.0.0.1:{}/v1/watch/%7Bc%7D", cluster.port + 2)]);
    let curl = cluster.sandbox.spawn_command(curl, "slow");
    wait_until("the watch has started", || {
        cluster.sandbox.read("slow").contains("id").then_some(())
    });
    // The node cannot follow the shard while it is stopped.
    let config = ClusterConfig::load(&cluster.sandbox.root.join("data/cluster.toml")).unwrap();
    let node = config.nodes.values().find(|node| node.name == "m2").unwrap();
    let pid = server::processes::running_pid(node).unwrap().unwrap().to_string();
    let signal =
        |name: &str| assert!(Command::new("kill").args([name, &pid]).status().unwrap().success());
    signal("-STOP");
    ["{c}1", "{c}2", "{c}3"].into_iter().for_each(fill);
    signal("-CONT");
    assert!(cluster.sandbox.wait(curl).success());
    let stream = cluster.sandbox.read("slow");
    assert!(stream.lines().nth_back(2) == Some("event: compacted"), "{}", stream.len());
    cluster.check(3, &format!("/v1/watch/w/?from={start}"), &[], 410, "{\"title\":\"Gone\"");
    let command = format!("kv watch w/ --from {start} --dir data");
    let (code, error) = cluster.sandbox.run_err(&args(&command));
    assert!(code == 1 && error.starts_with("error: compacted: shard "), "{error}");
}
