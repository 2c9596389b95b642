//! Slow disks, distant nodes and a log that nobody reads do not stop a store.

use crate::protocols::{addresses, connect};
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text, wait_until};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Delays each sync of a node. Returns false if this machine cannot.
fn delay_syncs(sandbox: &mut Sandbox, dir: &str, delay: &str) -> bool {
    let mut strace = Command::new("strace");
    let inject = format!("inject=fdatasync,fsync:delay_enter={delay}");
    strace.args(["-f", "-e", "trace=fdatasync,fsync", "-e", &inject, "-p"]);
    strace.arg(sandbox.read(&format!("{dir}/pid")).trim());
    let output = dir.replace('/', "-");
    sandbox.spawn_command(strace, &output);
    wait_until("strace has started", || Some(()).filter(|()| !sandbox.read(&output).is_empty()));
    let is_attached = sandbox.read(&output).contains(" attached");
    if !is_attached {
        testkit::tool::skip(&format!("cannot trace a node: {}", sandbox.read(&output)));
    }
    is_attached
}

fn write_and_read(sandbox: &Sandbox, value: &str) {
    sandbox.run_ok(&args(&format!("kv put key {value} --timeout 80s --dir data")));
    assert_eq!(sandbox.run_ok(&args("kv get key --timeout 80s --dir data")).trim(), value);
}

#[test]
fn a_group_whose_syncs_take_two_seconds_elects_a_leader_and_serves() {
    if !has_tool("strace", "strace") {
        return;
    }
    let mut sandbox = Sandbox::new("slow-syncs");
    sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    if !(1..=3).all(|nth| delay_syncs(&mut sandbox, &format!("data/g1-{nth}"), "2s")) {
        return;
    }
    write_and_read(&sandbox, "before");
    sandbox.run_ok(&args("cluster kill g1-leader --dir data"));
    write_and_read(&sandbox, "after");
    let warnings = text(&sandbox.run(&args("cluster status --dir data")).stderr);
    assert!(warnings.contains("has a slow disk") || warnings.contains("stalled"), "{warnings}");
}

#[test]
fn a_hung_disk_of_a_ring_is_named_by_the_status_and_the_log() {
    if !has_tool("strace", "strace") {
        return;
    }
    let mut sandbox = Sandbox::for_ring("hung-ring");
    crate::ring::start(&mut sandbox, "--nodes 3");
    if !delay_syncs(&mut sandbox, "r/S2", "600s") {
        return;
    }
    crate::ring::ring(&sandbox, "put key value --via S1");
    let expected = "S2 has a stalled disk";
    let warnings = || text(&sandbox.run(&args("ring status --dir r")).stderr);
    wait_until("the status warns", || warnings().contains(expected).then_some(()));
    wait_until("it is logged", || sandbox.read("r/S2/log").contains(expected).then_some(()));
}

/// Copies the bytes of one direction, each half a second late.
fn delay_bytes(mut from: TcpStream, mut to: TcpStream) {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = [0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes) {
            _ = sender.send((Instant::now() + Duration::from_millis(500), bytes[..count].to_vec()));
        }
    });
    thread::spawn(move || {
        for (due, bytes) in receiver {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            _ = to.write_all(&bytes);
        }
        _ = to.shutdown(Shutdown::Both);
    });
}

/// Returns a port that leads to this one with a round trip of a second.
fn distant(port: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(("127.0.0.1", port)) else { continue };
            delay_bytes(near.try_clone().unwrap(), far.try_clone().unwrap());
            delay_bytes(far, near);
        }
    });
    own
}

/// Writes the configuration of these nodes, each with the address that leads to its port.
fn configure(sandbox: &Sandbox, names: &[&str], address_of: fn(u16) -> u16, more: &str) {
    let node = |(name, port): (&&str, u16)| {
        let (address, listen) = (address_of(port), port);
        format!(
            "[[node]]\nname = '{name}'\naddress = '127.0.0.1:{address}'\nlisten = '127.0.0.1:{listen}'\n"
        )
    };
    let nodes: String = names.iter().zip(sandbox.ports()).map(node).collect();
    fs::create_dir(sandbox.root.join("data")).unwrap();
    fs::write(sandbox.root.join("data/cluster.toml"), format!("cluster = 7\n{nodes}{more}"))
        .unwrap();
}

/// Lets group 1 join as soon as its nodes have started.
fn join(sandbox: &Sandbox) {
    let status = || sandbox.run(&args("cluster status --dir data"));
    wait_until("both have leaders", || {
        (text(&status().stdout).matches(" leader ").count() == 2).then_some(())
    });
    sandbox.run_ok(&args("cluster join 1 --timeout 80s --dir data"));
}

fn start_node(name: &str) -> String {
    format!("node start --config data/cluster.toml --name {name}")
}

#[test]
fn a_group_with_round_trips_of_a_second_elects_a_leader_and_serves() {
    let mut sandbox = Sandbox::new("distant");
    let names = ["m1", "g1-1", "g1-2", "g1-3"];
    configure(&sandbox, &names, distant, "");
    for name in names {
        sandbox.spawn(&args(&start_node(name)), name);
    }
    join(&sandbox);
    write_and_read(&sandbox, "before");
    let rows = sandbox.status_rows("data");
    let leader = rows.iter().find(|row| row[1] == "group 1" && row[3] == "leader");
    sandbox.run_ok(&args(&format!("cluster kill {} --dir data", leader.expect("one leads")[0])));
    write_and_read(&sandbox, "after");
}

#[test]
fn a_node_whose_log_nobody_reads_serves_and_counts_the_lines_that_it_drops() {
    let (mut sandbox, http) = (Sandbox::new("unread-log"), free_http_ports());
    configure(&sandbox, &["m1", "g1-1"], |port| port, &format!("http = '127.0.0.1:{http}'\n"));
    sandbox.spawn(&args(&start_node("m1")), "m1");
    let node = format!("{} --log trace", start_node("g1-1"));
    let node = sandbox.spawn_with_limits("mkfifo pipe; exec 2<>pipe", &args(&node), "g1-1");
    join(&sandbox);
    wait_until("lines are dropped", || {
        sandbox.run_ok(&args("bench --for 1s --warm-up 0s --no-load --dir data"));
        let metrics = crate::http_client::get(http, "/metrics")?;
        let line = metrics.lines().find(|it| it.starts_with("shardlab_log_lines_dropped_total"))?;
        (!line.ends_with(" 0")).then_some(())
    });
    write_and_read(&sandbox, "value");
    assert!(sandbox.stop(node, "-TERM").success());
}

#[test]
fn redirects_lead_to_the_key_while_its_shard_moves() {
    let mut sandbox = Sandbox::new("no-circle");
    let up = "cluster up --groups 2 --replicas 1 --shards 2 --redis-redirects --dir data";
    sandbox.start_cluster(&args(up), "up");
    let ask = |address: &Option<String>| {
        BufReader::new(connect(address, "EXISTS b\r\n")).lines().next().unwrap().unwrap()
    };
    let nodes = ["g1-1", "g2-1"].map(|node| addresses(&sandbox, node).redis);
    // Most clients follow five redirects.
    let follow = |node: &Option<String>| {
        let mut at = node.clone();
        let is_reached = (0..=5).any(|_| {
            let reply = ask(&at);
            at = reply.rsplit(' ').next().map(String::from);
            !reply.starts_with("-MOVED")
        });
        assert!(is_reached, "the redirects go in a circle");
    };
    // The key is in slot 3300, and so in shard 0.
    for (old, new) in [(1, 2), (2, 1)] {
        // The two nodes must disagree. Both views of the owners grow too old to be used. Then the
        // new owner gets its next view just before the move, and the old owner just after it.
        thread::sleep(Duration::from_millis(1_300));
        ask(&nodes[new - 1]);
        sandbox.run_ok(&args(&format!("cluster move 0 {new} --no-wait --dir data")));
        wait_until("both nodes know the new owner", || {
            follow(&nodes[old - 1]);
            follow(&nodes[new - 1]);
            (ask(&nodes[old - 1]).starts_with("-MOVED") && ask(&nodes[new - 1]) == ":0")
                .then_some(())
        });
    }
}
