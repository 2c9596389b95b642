//! A ring of real processes, as the commands, `curl`, Prometheus and a browser use it.
//!
//! A write fails after one second, so these tests share the machine only with each other.

use crate::browser::Browser;
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text, wait_until};
use crate::stored::fixture::Fixture;
use serde_json::Value;
use std::path::Path;

/// Starts a ring in the directory `r`. Returns the number of the command, and the URL of a node.
pub fn start(sandbox: &mut Sandbox, options: &str) -> (usize, String) {
    let port = free_http_ports();
    let up =
        sandbox.start_cluster(&args(&format!("ring up --dir r --http {port} {options}")), "up");
    (up, format!("http://127.0.0.1:{}", port + 1))
}

pub fn ring(sandbox: &Sandbox, command: &str) -> String {
    sandbox.run_ok(&args(&format!("ring {command} --dir r")))
}

pub fn fails(sandbox: &Sandbox, command: &str, code: i32, expected: &str) {
    let (actual, line) = sandbox.run_err(&args(&format!("{command} --dir r")));
    assert!(actual == code && line.contains(expected), "{command}: {actual}, {line}");
}

/// Waits until the nodes store this many objects together.
pub fn await_copies(sandbox: &Sandbox, count: u64) {
    wait_until(&format!("there are {count} copies"), || {
        let status: Value = serde_json::from_str(&ring(sandbox, "status --json")).unwrap();
        let keys = status["ranges"].as_array().unwrap().iter().flat_map(|it| it["keys"].as_u64());
        (keys.sum::<u64>() == count).then_some(())
    });
}

#[test]
fn a_ring_keeps_siblings_and_serves_without_a_majority() {
    let mut sandbox = Sandbox::for_ring("ring-keys");
    fails(&sandbox, "ring get k", 2, "create a ring with `ring up`");
    fails(&sandbox, "ring up --nodes 2 --n 3", 2, "N is 3: use 1 to 2");
    let (up, _) = start(&mut sandbox, "--nodes 5 --zones 3 --n 3 --r 2 --w 2");
    ring(&sandbox, "put cart milk");
    let read: Value = serde_json::from_str(&ring(&sandbox, "get cart --json")).unwrap();
    let context = read["context"].as_str().unwrap();
    ring(&sandbox, &format!("put cart eggs --context {context}"));
    ring(&sandbox, &format!("put cart tea --context {context} --w 3"));
    let siblings = ring(&sandbox, "get cart");
    assert!(["eggs\ntea\n", "tea\neggs\n"].contains(&&*siblings), "{siblings}");
    fails(&sandbox, &format!("ring put other v --context {context}"), 2, "another key");
    fails(&sandbox, "ring get cart --r 4", 2, "at most N");
    fails(&sandbox, "ring kill S9", 2, "use S1, S2, S3, S4, S5");
    ring(&sandbox, "put cart bread");
    for node in ["S1", "S2", "S3"] {
        ring(&sandbox, &format!("kill {node}"));
    }
    // S3 is the only node of its zone, and so a home of each key.
    fails(&sandbox, "ring get cart --strict --r 3 --timeout 1s", 1, "too few replicas");
    fails(&sandbox, "ring join", 1, "S1 does not reply, but a move needs all members");
    fails(
        &sandbox,
        "ring replace S4",
        1,
        "first start S1, or give up these writes with --accept-loss",
    );
    ring(&sandbox, "put late v");
    assert!(sandbox.stop(up, "-TERM").success());
    fails(&sandbox, "ring up --n 2", 2, "has other settings");
    sandbox.start_cluster(&args("ring up --dir r --nodes 5"), "up");
    assert_eq!(ring(&sandbox, "get cart --strict"), "bread\n");
    await_copies(&sandbox, 6);
    assert_eq!(ring(&sandbox, "get late --strict --r 3"), "v\n");
    ring(&sandbox, "delete late");
    fails(&sandbox, "ring get late", 1, "there is no key `late`");
    await_copies(&sandbox, 3);
}

#[test]
fn keys_stay_when_all_nodes_are_exchanged() {
    let mut sandbox = Sandbox::for_ring("ring-members");
    let (up, _) = start(&mut sandbox, "--nodes 2 --n 2 --r 1 --w 2 --strict");
    sandbox.run_ok(&args("bench --dir r --keys 300 --clients 4 --warm-up 0s --for 200ms"));
    fails(&sandbox, "bench --prefix k", 2, "would add a sibling");
    ring(&sandbox, "put k v");
    fails(&sandbox, "ring leave S1", 1, "at least N nodes");
    assert_eq!(ring(&sandbox, "join"), "S3 has joined\n");
    ring(&sandbox, "leave S1");
    ring(&sandbox, "join --virtual-nodes 16");
    assert_eq!(
        ring(&sandbox, "spread --range 3 --to S4"),
        "S4 has 8 more virtual nodes in range 3\n"
    );
    ring(&sandbox, "leave S2");
    for node in ["S3", "S4"] {
        assert!(ring(&sandbox, &format!("replace {node}")).ends_with("has its keys again\n"));
    }
    assert!(sandbox.stop(up, "-INT").success());
    sandbox.start_cluster(&args("ring up --dir r"), "up");
    // Neither new node knows a member from the start, nor the other new node.
    sandbox.run_script("shardlab ring join --dir r & shardlab ring join --dir r; wait $!");
    assert_eq!(ring(&sandbox, "get k"), "v\n");
    await_copies(&sandbox, 2 * 301);
}

#[test]
fn curl_reads_siblings_and_replaces_them() {
    if !has_tool("curl", "curl") || !has_tool("promtool", "prometheus") {
        return;
    }
    let mut sandbox = Sandbox::for_ring("ring-http");
    let (_, url) = start(&mut sandbox, "--nodes 3");
    sandbox.run_script(&format!(
        r#"set -x; key={url}/v1/ring/a%20b
        code() {{ curl -s -o /dev/null -w '%{{http_code}}' "$@"; }}
        context() {{ curl -si $key | grep -i ^ring-context | tr -d '\r'; }}
        test $(code $key) = 404
        test $(code -X PUT -d one $key) = 204
        test $(code -X PUT -d two "$key?w=3&quorum=strict") = 204
        test $(curl -s $key) = '{{"values":["one","two"]}}'
        test $(code -X PUT -d three -H "$(context)" $key) = 204
        test $(shardlab ring get 'a b' --dir r) = three
        test $(code -X PUT -H "$(context)" $key-other) = 400
        test $(code "$key?r=4") = 400
        test $(code "$key?w=1") = 400
        test $(code -X DELETE $key) = 428
        test $(code -X DELETE -H 'Origin: http://elsewhere' -H "$(context)" $key) = 403
        test $(code -X DELETE -H "$(context)" $key) = 204
        test $(code $key) = 404
        curl -s {url}/metrics | tee metrics | promtool check metrics
        grep -F 'shardlab_ring_members{{node="S1",state="up"}} 3' metrics
        grep '^shardlab_disk_available_bytes' metrics
        shardlab ring kill S2 --dir r
        test $(code -X PUT "$key?w=3") = 504
        test $(code "$key?r=3") = 503"#
    ));
}

/// With `SHARDLAB_RING_PICTURE`, the test saves a picture of the page in that file.
#[test]
fn the_dashboard_draws_the_ring_its_hot_range_and_a_dead_node() {
    let Some(browser) = Browser::start() else { return };
    let mut sandbox = Sandbox::for_ring("ring-dashboard");
    let (_, url) = start(&mut sandbox, "--nodes 6 --zones 3 --virtual-nodes 16");
    sandbox.spawn(&args("bench --dir r --keys 500 --zipf --rate 300 --for 5m"), "bench");
    browser.resize(1200, 690);
    browser.open(&url);
    let text = |id: &str| format!("document.getElementById('{id}').textContent");
    browser.wait_for(&format!("{} == 'All 6 nodes are up'", text("summary")));
    browser.wait_for("document.querySelectorAll('#arcs path').length == 96");
    browser.wait_for(&format!("!{}.includes('–')", text("rows")));
    browser.wait_for(&format!("document.querySelector('#ranges .hot') && {}", text("hot")));
    assert!(ring(&sandbox, "status").contains(" of 32 is hot: it gets "));
    ring(&sandbox, "kill S6");
    browser.wait_for(&format!("{} == 'S6 is dead'", text("summary")));
    browser.wait_for("document.querySelectorAll('#arcs .dead').length == 16");
    assert_eq!(browser.errors(), [] as [Value; 0]);
    if let Some(file) = std::env::var_os("SHARDLAB_RING_PICTURE") {
        browser.save_picture(Path::new(&file));
    }
}

#[test]
fn the_ring_of_each_release_serves_its_values_and_siblings() {
    let rings: Vec<_> = Fixture::all(".tar.gz").into_iter().filter(Fixture::is_ring).collect();
    assert!(!rings.is_empty());
    for (fixture, engine) in rings.iter().flat_map(|it| [(it, "memory"), (it, "disk")]) {
        let mut sandbox = Sandbox::for_ring("stored-ring");
        fixture.unpack(&sandbox, "ring");
        sandbox.start_cluster(&args(&format!("ring up --dir ring --engine {engine}")), "up");
        assert_serves(&sandbox, fixture);
    }
}

#[test]
fn each_backup_of_a_ring_restores_its_values_and_siblings() {
    let backups = Fixture::all(".ring-backup");
    assert!(!backups.is_empty());
    for fixture in backups {
        let mut sandbox = Sandbox::for_ring("stored-ring-backup");
        sandbox.start_cluster(&args("ring up --nodes 3 --dir ring"), "up");
        let file = fixture.file("ring-backup");
        sandbox.run_ok(&["ring", "restore", file.to_str().unwrap(), "--dir", "ring"]);
        assert_serves(&sandbox, &fixture);
    }
}

fn assert_serves(sandbox: &Sandbox, fixture: &Fixture) {
    for (key, values) in fixture.expected().lines().map(|it| it.split_once('\t').unwrap()) {
        let output = sandbox.run(&["ring", "get", key, "--dir", "ring"]);
        assert_eq!(output.status.code(), Some(values.is_empty().into()), "{output:?}");
        let mut found: Vec<String> = text(&output.stdout).lines().map(String::from).collect();
        found.sort();
        assert_eq!(found.join("\t"), values, "{key} in {fixture:?}");
    }
}
