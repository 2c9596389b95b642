//! Situations in which a store must report an error instead of a wrong result.

use crate::http::{HttpCluster, has_curl};
use crate::protocols::{addresses, connect, redis};
use crate::ring::{ring, start};
use crate::sandbox::{Sandbox, args, has_tool, text, wait_until};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Command;
use std::time::{Duration, SystemTime};

fn small_cluster(test: &str, groups: u32) -> (Sandbox, usize) {
    let mut sandbox = Sandbox::new(test);
    let up = format!("cluster up --groups {groups} --replicas 1 --dir data");
    let up = sandbox.start_cluster(&args(&up), "up");
    (sandbox, up)
}

#[test]
fn a_ring_with_two_nodes_down_calls_no_stored_key_absent() {
    if !has_curl() {
        return;
    }
    let mut sandbox = Sandbox::for_ring("absent");
    let (_, url) = start(&mut sandbox, "--nodes 5");
    let statuses = |options: &str, query: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "-Z", "-o", "/dev/null", "-w", "%{http_code} "]).args(args(options));
        text(&curl.arg(format!("{url}/v1/ring/key[1-100]{query}")).output().unwrap().stdout)
    };
    let write = || statuses("-X PUT -d value", "?w=3&quorum=strict");
    wait_until("all homes have all keys", || (write() == "204 ".repeat(100)).then_some(()));
    for node in ["S4", "S5"] {
        ring(&sandbox, &format!("kill {node}"));
    }
    let dead = || ring(&sandbox, "status").matches("dead").count();
    wait_until("both count as dead", || (dead() >= 2).then_some(()));
    for _ in 0..3 {
        let found = statuses("", "");
        assert!(!found.contains("404") && found.contains("200"), "{found}");
    }
}

#[test]
fn a_retry_whose_receipt_is_gone_is_not_executed_again() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::small("forgotten", 1);
    let append = ["-X", "POST", "-d", "x", "-H", "Idempotency-Key: first"];
    cluster.check(1, "/v1/kv/%7Bt%7Dlog?append", &append, 201, "");
    let url = format!("127.0.0.1:{}/v1/kv/%7Bt%7Dother", cluster.port + 2);
    let write =
        |nth| format!("url {url}\nrequest PUT\ndata v\nheader \"Idempotency-Key: {nth}\"\n");
    let writes = Vec::from_iter((0..8_200).map(write)).join("next\n");
    fs::write(cluster.sandbox.root.join("writes"), writes).unwrap();
    cluster.sandbox.run_script("curl -s -Z --config writes");
    cluster.check(1, "/v1/kv/%7Bt%7Dlog?append", &append, 504, "");
    assert_eq!(cluster.curl(1, "/v1/kv/%7Bt%7Dlog", &[]), (200, "x".into()));
}

#[test]
fn a_stalled_group_is_reported_before_a_redis_client_would_resend() {
    let (sandbox, _) = small_cluster("stalled-group", 1);
    let address = addresses(&sandbox, "m1").redis;
    let reply = |timeout| {
        let stream = connect(&address, "INCR count\r\n");
        stream.set_read_timeout(Some(timeout)).unwrap();
        BufReader::new(stream).lines().next().unwrap().unwrap()
    };
    assert_eq!(reply(crate::sandbox::TIMEOUT), ":1");
    sandbox.run_script("kill -STOP $(cat data/g1-1/pid)");
    // After this time, redis-py sends the command again.
    let error = reply(Duration::from_secs(5));
    assert!(error.starts_with("-ERR outcome unknown") || error.starts_with("-TRYAGAIN"), "{error}");
}

#[test]
fn new_servers_cannot_take_the_number_of_a_group_that_has_left() {
    let (mut sandbox, up) = small_cluster("reused-number", 2);
    sandbox.run_ok(&args("kv put key value --dir data"));
    sandbox.run_ok(&args("cluster leave 2 --dir data"));
    sandbox.run_ok(&args("cluster stop g2-1 --dir data"));
    let (_, line) = sandbox.run_err(&args("cluster recover rescued --dir data"));
    assert!(line.contains("nothing to recover"), "{line}");
    sandbox.stop(up, "-TERM");
    sandbox.run_script("sed -i 's/\"g2-1\"/\"g2-5\"/' data/cluster.toml; rm -r data/g2-1");
    sandbox.start_cluster(&args("cluster up --dir data"), "up");
    for join in ["cluster join 2 --dir data", "cluster join 2 --force --dir data"] {
        let output = sandbox.run(&args(join));
        let error = text(&output.stderr);
        assert!(!output.status.success() && error.contains("had this number"), "{error}");
    }
    sandbox.run_ok(&args("cluster backup saved --dir data"));
}

#[test]
fn a_scan_prints_all_keys_and_a_tag_does_not_match_a_recreated_key() {
    if !has_tool("redis-cli", "redis-tools") {
        return;
    }
    let (sandbox, _) = small_cluster("whole-scan", 1);
    let pairs: String = (0..2_500).map(|nth| format!(" k{nth} v")).collect();
    assert_eq!(redis(&sandbox, "m1", "", &format!("mset{pairs}")), "OK");
    assert_eq!(sandbox.run_ok(&args("kv scan --dir data")).lines().count(), 2_500);
    assert!(!redis(&sandbox, "m1", "", "select 1;set k0 other").ends_with("OK"));

    let tag = || {
        let found = sandbox.run_ok(&args("kv get k0 --json --dir data"));
        serde_json::from_str::<Value>(&found).unwrap()["tag"].to_string()
    };
    let old = tag();
    sandbox.run_ok(&args("kv delete k0 --dir data"));
    sandbox.run_ok(&args("kv put k0 new --dir data"));
    assert_eq!(sandbox.run_err(&args(&format!("kv cas k0 x --tag {old} --dir data"))).0, 1);
    sandbox.run_ok(&args(&format!("kv cas k0 x --tag {} --dir data", tag())));
    let (_, line) = sandbox.run_err(&["kv", "put", &"k".repeat(1_025), "v", "--dir", "data"]);
    assert!(line.contains("the key is too large"), "{line}");
}

#[test]
fn a_key_stays_expired_after_a_downtime_and_after_a_restore() {
    if !has_tool("redis-cli", "redis-tools") {
        return;
    }
    let mut sandbox = Sandbox::new("stays-expired");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let sets = format!("set absolute v exat {};set relative v ex 6;set long v ex 900", now() + 6);
    assert_eq!(redis(&sandbox, "m1", "", &sets), "OK OK OK");
    let end = now() + 8;
    sandbox.run_ok(&args("cluster backup saved --dir data"));
    sandbox.stop(up, "-TERM");
    wait_until("both keys are due", || (now() > end).then_some(()));
    sandbox.run_ok(&args("cluster restore saved --groups 1 --replicas 1 --dir restored"));
    for dir in ["restored", "data"] {
        let up = sandbox.start_cluster(&args(&format!("cluster up --dir {dir}")), "up");
        assert_eq!(sandbox.run_ok(&args(&format!("kv scan --dir {dir}"))), "long\tv\n", "{dir}");
        if dir == "restored" {
            sandbox.stop(up, "-TERM");
        }
    }
    let left: u64 = redis(&sandbox, "m1", "", "ttl long").parse().unwrap();
    assert!((700..=893).contains(&left), "{left}");
}

#[test]
fn a_node_whose_files_were_deleted_acknowledges_no_write() {
    let (sandbox, _) = small_cluster("deleted-files", 1);
    sandbox.run_ok(&args("kv put key value --dir data"));
    fs::remove_dir_all(sandbox.root.join("data/g1-1/disk")).unwrap();
    assert!(!sandbox.run(&args("kv put key lost --timeout 2s --dir data")).status.success());
    let log = sandbox.read("data/g1-1/log");
    assert!(log.contains("another program has deleted this file"), "{log}");
}

#[test]
fn endless_input_is_no_backup() {
    let sandbox = Sandbox::new("endless-backup");
    // The limit on the size of files would end a command that stages it all.
    sandbox.run_script(
        "ulimit -f 10000; ! shardlab cluster restore - --dir data < <(yes) 2>error
         grep -q 'not a frame' error",
    );
}
