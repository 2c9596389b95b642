//! Partial backups, and what becomes of the tokens of clients when a cluster is restored.

use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{Sandbox, TIMEOUT, args, wait_until};
use serde_json::Value;
use server::{ClusterConfig, ProtocolAddresses};
use std::io::{Read, Write};
use std::net::TcpStream;

fn run(sandbox: &Sandbox, command: &str) -> String {
    sandbox.run_ok(&args(command))
}

fn fails(sandbox: &Sandbox, command: &str, code: i32, expected: &str) {
    let (actual, line) = sandbox.run_err(&args(command));
    assert!(actual == code && line.contains(expected), "{command}: {actual}, {line}");
}

fn addresses(sandbox: &Sandbox) -> (String, ProtocolAddresses) {
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let node = config.find("m1").unwrap();
    (node.address.clone(), config.protocols_advertised(node))
}

/// The words of the reply to a command of Redis or memcached.
fn ask(address: &Option<String>, command: &str) -> Vec<String> {
    let mut stream = TcpStream::connect(address.as_ref().unwrap()).unwrap();
    let mut reply = String::new();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(format!("{command}\r\nquit\r\n").as_bytes()).unwrap();
    stream.read_to_string(&mut reply).unwrap();
    reply.split_whitespace().map(String::from).collect()
}

/// Replaces the cluster with an empty one that has the same id and configuration.
fn recreate(sandbox: &mut Sandbox, up: usize) -> usize {
    sandbox.stop(up, "-INT");
    sandbox
        .run_script("rm -rf old; mv data old; mkdir data; cp old/{cluster.toml,http-token} data");
    sandbox.start_cluster(&args("cluster up --dir data"), &format!("up-{up}"))
}

/// What the clients of each interface keep for a later request.
#[derive(PartialEq, Debug)]
struct KeptTokens {
    watch: String,
    listing: String,
    tag: String,
    scan: String,
    unique: String,
}

impl KeptTokens {
    fn of(cluster: &HttpCluster) -> KeptTokens {
        let (_, ports) = addresses(&cluster.sandbox);
        let page: Value = cluster.curl(1, "/v1/kv?limit=1", &[]).1.parse().unwrap();
        KeptTokens {
            watch: args(&cluster.curl(1, "/v1/watch?limit=0", &[]).1)[1].into(),
            listing: page["cursor"].as_str().unwrap().into(),
            tag: cluster.header("/v1/kv/a", &[], "etag"),
            scan: ask(&ports.redis, "SCAN 0 COUNT 1").remove(2),
            unique: ask(&ports.memcached, "gets b").remove(4),
        }
    }

    fn check(&self, cluster: &HttpCluster, are_current: bool) {
        let KeptTokens { watch, listing, tag, scan, unique } = self;
        let (read, write, scanned, stored) =
            if are_current { (200, 204, "*2", "STORED") } else { (400, 412, "-ERR", "EXISTS") };
        cluster.check(2, &format!("/v1/watch?limit=0&from={watch}"), &[], read, "");
        let command = format!("kv watch --limit 0 --from {watch} --dir data");
        assert_eq!(cluster.sandbox.run(&args(&command)).status.success(), are_current);
        cluster.check(2, &format!("/v1/kv?cursor={listing}"), &[], read, "");
        cluster.check_condition(2, "/v1/kv/a", &format!("If-Match: {tag}"), write);
        let (_, ports) = addresses(&cluster.sandbox);
        assert_eq!(ask(&ports.redis, &format!("SCAN {scan}"))[0], scanned);
        assert_eq!(ask(&ports.memcached, &format!("cas b 0 0 1 {unique}\r\nx")), [stored]);
    }
}

fn write_keys(sandbox: &Sandbox, value: &str) {
    // One key in each of the four shards.
    let writes = ["a", "b", "c", "d"].map(|key| format!("put {key} {value}\n")).concat();
    assert!(sandbox.run_with_input(&args("kv shell --dir data"), &writes).status.success());
}

#[test]
fn tokens_outlast_a_restart_but_match_in_no_successor_of_the_cluster() {
    if !has_curl() {
        return;
    }
    let mut cluster = HttpCluster::small("restore-tokens", 1);
    let mut up = 0;
    write_keys(&cluster.sandbox, "1");
    run(&cluster.sandbox, "cluster backup backup --dir data");
    let restore = format!("cluster restore backup --endpoint {}", addresses(&cluster.sandbox).0);
    let mut kept = vec![KeptTokens::of(&cluster)];
    let watcher = cluster.sandbox.spawn(&args("kv watch --timeout 4s --dir data"), "watch");
    wait_until("the watch runs", || cluster.sandbox.read("watch").contains("from").then_some(()));
    for is_restored in [false, true, true] {
        up = recreate(&mut cluster.sandbox, up);
        match is_restored {
            true => assert!(run(&cluster.sandbox, &restore).starts_with("restored 4 keys")),
            false => write_keys(&cluster.sandbox, "1"),
        }
        let current = KeptTokens::of(&cluster);
        kept.iter().for_each(|old| old.check(&cluster, false));
        kept.push(current);
    }
    assert_eq!(cluster.sandbox.wait(watcher).code(), Some(2), "{}", cluster.sandbox.read("watch"));
    fails(&cluster.sandbox, &restore, 1, "already has 4 keys");
    run(&cluster.sandbox, "cluster restart m1 --timeout 60s --dir data");
    assert_eq!(KeptTokens::of(&cluster), kept[3]);
    kept[3].check(&cluster, true);
    run(&cluster.sandbox, &format!("{restore} --force"));
    assert_eq!(run(&cluster.sandbox, "kv get a --dir data"), "1\n");
}

#[test]
fn a_partial_backup_has_the_healthy_groups_and_never_passes_for_a_complete_one() {
    let mut sandbox = HttpCluster::small("restore-partial", 2).sandbox;
    write_keys(&sandbox, "old");
    assert!(!run(&sandbox, "cluster backup full --partial --dir data").contains("partial"));
    assert!(run(&sandbox, "cluster backup --verify full").starts_with("`full` is intact: 4 keys"));
    write_keys(&sandbox, "new");
    run(&sandbox, "cluster kill g2-1 --dir data");
    let gap = "the backup is partial: it lacks 2 of 4 shards";
    // Each command waits for the group, so they run together.
    let backup = |options| format!("cluster backup {options} --timeout 4s --dir data");
    std::thread::scope(|scope| {
        scope.spawn(|| fails(&sandbox, &backup("none"), 3, "with --partial"));
        scope.spawn(|| fails(&sandbox, &backup("full --partial"), 1, "does not replace"));
        assert!(run(&sandbox, &backup("half --partial")).contains(gap));
    });
    fails(&sandbox, "cluster backup --verify half", 1, gap);
    assert!(run(&sandbox, "cluster backup --verify half --partial").contains(gap));
    sandbox.run_script("test ! -e none; head -c -1 half > cut; grep -q 'backup 4' half");
    fails(&sandbox, "cluster backup --verify cut", 1, "is corrupt");
    fails(&sandbox, "cluster restore half --dir new", 1, gap);
    fails(&sandbox, "cluster restore half --rest-from half --dir new", 1, "it is a partial backup");
    run(
        &sandbox,
        "cluster restore half --rest-from full --groups 1 --replicas 1 --shards 3 --dir new",
    );
    sandbox.start_cluster(&args("cluster up --dir new"), "new-up");
    let scanned = run(&sandbox, "kv scan --dir new");
    assert_eq!(["old", "new"].map(|value| scanned.matches(value).count()), [2, 2], "{scanned}");
    run(&sandbox, "cluster backup other --dir new");
    fails(&sandbox, "cluster restore half --rest-from other --dir mix", 1, "of the same cluster");
}
