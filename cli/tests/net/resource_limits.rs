//! Tests how a node behaves when its disk is full, its log is damaged, its process is suspended, or
//! it has few file descriptors. In each case, the node must log the problem without flooding its
//! output, and must lose no acknowledged write.

use crate::sandbox::{Sandbox, wait_until};
use server::{ClusterConfig, NodeConfig, processes};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Starts a controller and one group, each with this number of servers.
fn cluster(test: &str, replicas: &str) -> (Sandbox, ClusterConfig) {
    let mut sandbox = Sandbox::new(test);
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", replicas, "--dir", "data"],
        "up",
    );
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    (sandbox, config)
}

/// The arguments that run the group's first server in the foreground.
fn start_args() -> [&'static str; 6] {
    ["node", "start", "--config", "data/cluster.toml", "--name", "g1-1"]
}

fn stop_node(sandbox: &Sandbox) {
    sandbox.run_ok(&["cluster", "stop", "g1-1", "--dir", "data"]);
}

/// Returns a unique value of 32 KiB or more. In the full-disk test, the log reaches the file size
/// limit after about 14 such values.
fn value(nth: usize) -> String {
    format!("{nth} ").repeat(16 << 10)
}

/// Writes a value. Returns whether the cluster acknowledged the write.
fn put(sandbox: &Sandbox, nth: usize, timeout: &str) -> bool {
    let args =
        ["kv", "put", &format!("k{nth}"), &value(nth), "--timeout", timeout, "--dir", "data"];
    sandbox.run(&args).status.success()
}

fn assert_value(sandbox: &Sandbox, nth: usize) {
    let found =
        sandbox.run_ok(&["kv", "get", &format!("k{nth}"), "--timeout", "60s", "--dir", "data"]);
    assert!(
        found.trim_end() == value(nth).trim_end(),
        "k{nth} has {} bytes: {found:.40}",
        found.len()
    );
}

fn lines<'a>(log: &'a str, needle: &str) -> Vec<&'a str> {
    log.lines().filter(|line| line.contains(needle)).collect()
}

/// A limit on the file size has the same effect as a full disk.
#[test]
fn a_node_with_a_full_disk_stops_and_recovers_when_there_is_space() {
    let (mut sandbox, _) = cluster("full", "1");
    stop_node(&sandbox);
    let node =
        sandbox.spawn_with_limits("trap '' XFSZ; ulimit -f 1024", &start_args(), "limited.log");
    let mut acknowledged = Vec::new();
    for nth in 0..60 {
        if put(&sandbox, nth, "10s") {
            acknowledged.push(nth);
        } else if sandbox.has_exited(node) {
            break;
        }
    }
    assert!(
        (1..60).contains(&acknowledged.len()),
        "{acknowledged:?} were written: {}",
        sandbox.read("limited.log")
    );
    assert_eq!(sandbox.wait(node).code(), Some(1));
    let log = sandbox.read("limited.log");
    assert_eq!(lines(&log, "shardlab::disk").len(), 1, "{log}");
    assert_eq!(lines(&log, "STOPS: ").len(), 1, "{log}");
    assert_eq!(lines(&log, "error: the node has stopped: ").len(), 1, "{log}");
    sandbox.run_ok(&["cluster", "restart", "g1-1", "--dir", "data"]);
    acknowledged.into_iter().for_each(|nth| assert_value(&sandbox, nth));
    assert!(put(&sandbox, 99, "60s"), "the node should accept writes again");
}

fn log_of(node: &NodeConfig) -> PathBuf {
    let files = fs::read_dir(node.dir.join("disk")).unwrap();
    let logs = files.map(|file| file.unwrap().path());
    let is_log = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with("log-");
    logs.filter(is_log).max().expect("a server has a log")
}

#[test]
fn a_lone_node_refuses_a_damaged_log_without_changing_it_but_accepts_a_torn_tail() {
    let (mut sandbox, config) = cluster("damage", "1");
    (0..3).for_each(|nth| assert!(put(&sandbox, nth, "60s")));
    stop_node(&sandbox);
    let file = log_of(config.find("g1-1").unwrap());
    let intact = fs::read(&file).unwrap();
    let mut damaged = intact.clone();
    // Damage the first value, which was durable before the node wrote the later values.
    let at = intact
        .windows(64)
        .position(|bytes| bytes == "0 ".repeat(32).as_bytes())
        .expect("k0 is in the log");
    damaged[at] ^= 1;
    fs::write(&file, &damaged).unwrap();
    let (code, error) = sandbox.run_err(&start_args());
    let name = file.file_name().unwrap().to_str().unwrap();
    assert!(
        code == 1 && error.contains(&format!("`{name}` is damaged at offset ")),
        "{code} {error}"
    );
    assert!(error.contains("A repair needs a majority of the group"), "{error}");
    assert_eq!(
        fs::read(&file).unwrap(),
        damaged,
        "the node should leave the damaged file unchanged"
    );
    // Undo the damage and append a torn tail. The node may drop this incomplete record, because the
    // node never acknowledged it.
    fs::write(&file, [&intact[..], b"SL\x01\x00 half of a frame"].concat()).unwrap();
    let node = sandbox.spawn(&start_args(), "restored.log");
    (0..3).for_each(|nth| assert_value(&sandbox, nth));
    assert!(put(&sandbox, 3, "60s"));
    assert!(sandbox.stop(node, "-TERM").success());
}

/// The test cuts one byte off an acknowledged record in a follower's log. The follower mistakes
/// this record for a torn tail, and drops it. Only the leader knows that an entry is missing.
#[test]
fn a_leader_repairs_a_follower_whose_log_lost_its_last_byte() {
    let (sandbox, config) = cluster("cut", "3");
    let with_role = |role: &str| -> Vec<String> {
        let rows = sandbox.status_rows("data").into_iter();
        rows.filter(|row| row[1] == "group 1" && row[3] == role).map(|row| row[0].clone()).collect()
    };
    let cluster =
        |verb: &str, name: &str| sandbox.run_ok(&["cluster", verb, name, "--dir", "data"]);
    let logged =
        |name: &str, text: &str| sandbox.read(&format!("data/{name}/log")).matches(text).count();
    // A leader that has not dialed a restarted follower yet would step down without the other one.
    let restart = |name: &str| {
        let leaders = with_role("leader");
        let connected = format!("connected to {name} ");
        let connections = || leaders.iter().map(|it| logged(it, &connected)).sum::<usize>();
        let before = connections();
        cluster("restart", name);
        wait_until("the leader has reconnected or changed", || {
            let has_changed = || leaders.is_empty() || with_role("leader") != leaders;
            (connections() > before || has_changed()).then_some(())
        });
    };
    let has_logged = |name: &str| logged(name, "has LOST") > 0;
    // On a busy machine, the leader may change before the follower has reported its loss.
    let is_reported = (0..5).any(|nth| {
        let [truncated, other]: [String; 2] =
            wait_until("there are two followers", || with_role("follower").try_into().ok());
        // While `other` is down, a write succeeds only if `truncated` acknowledges the entry.
        cluster("kill", &other);
        assert!(put(&sandbox, nth, "60s"));
        restart(&other);
        cluster("kill", &truncated);
        assert!(put(&sandbox, 10 + nth, "60s"));
        let log = log_of(config.find(&truncated).unwrap());
        let log = fs::File::options().write(true).open(log).unwrap();
        log.set_len(log.metadata().unwrap().len() - 1).unwrap();
        restart(&truncated);
        cluster("kill", &other);
        assert!(put(&sandbox, 20 + nth, "60s"), "two of three servers should accept writes");
        assert_value(&sandbox, nth);
        cluster("restart", &other);
        ["g1-1", "g1-2", "g1-3"].into_iter().filter(|name| *name != other).all(has_logged)
    });
    assert!(is_reported, "the leader and the follower should log the loss");
}

fn signal(pid: i32, signal: &str) {
    assert!(Command::new("kill").args([signal, &pid.to_string()]).status().unwrap().success());
}

/// When a suspended process continues, it finds that its clocks have jumped forward.
#[test]
fn a_suspended_leader_reports_the_pause_and_reverts_no_write() {
    let (sandbox, config) = cluster("suspended", "3");
    assert!(put(&sandbox, 0, "60s"));
    let leader = || {
        let rows = sandbox.status_rows("data");
        rows.into_iter()
            .find(|row| row[1] == "group 1" && row[3] == "leader")
            .map(|row| row[0].clone())
    };
    let before = wait_until("there is a leader", leader);
    let pid = processes::running_pid(config.find(&before).unwrap())
        .unwrap()
        .expect("the leader is running");
    signal(pid, "-STOP");
    wait_until("there is another leader", || leader().filter(|now| *now != before));
    assert!(put(&sandbox, 1, "60s"), "the other servers should accept writes");
    // Nodes report pauses of more than 2 s.
    std::thread::sleep(Duration::from_secs(4));
    signal(pid, "-CONT");
    let log = || sandbox.read(&format!("data/{before}/log"));
    wait_until("the node reports the pause", || {
        log().contains("this process was paused for").then_some(())
    });
    let text = log();
    let line = lines(&text, "this process was paused for");
    assert!(
        line.len() == 1 && line[0].contains("its peers may have elected another leader"),
        "{line:?}"
    );
    (0..2).for_each(|nth| assert_value(&sandbox, nth));
    assert!(put(&sandbox, 2, "60s"));
}

/// Connections may use at most half of the file descriptors. The rest is for files.
#[test]
fn idle_connections_leave_file_descriptors_for_the_disk() {
    let (mut sandbox, config) = cluster("connections", "1");
    stop_node(&sandbox);
    let node = sandbox.spawn_with_limits("ulimit -n 64", &start_args(), "limited.log");
    wait_until("the node is the leader", || {
        sandbox.read("limited.log").contains("LEADER").then_some(())
    });
    let address = &config.find("g1-1").unwrap().address;
    let mut connections: Vec<TcpStream> =
        (0..100).map(|_| TcpStream::connect(address).unwrap()).collect();
    // The node closes connections that send nothing for 5 s. Then the write succeeds.
    assert!(put(&sandbox, 0, "90s"), "{}", sandbox.read("limited.log"));
    connections.iter_mut().for_each(|stream| _ = stream.write_all(b"."));
    assert_value(&sandbox, 0);
    let log = sandbox.read("limited.log");
    assert!(log.contains("was rejected: the limit of 32 connections is reached"), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
    assert!(lines(&log, "shardlab::net").len() < 100, "{log}");
    assert!(sandbox.stop(node, "-TERM").success(), "{log}");
}

#[test]
fn a_node_raises_its_soft_limit_on_file_descriptors() {
    let (mut sandbox, _) = cluster("descriptors", "1");
    stop_node(&sandbox);
    sandbox.spawn_with_limits("ulimit -n 512; ulimit -S -n 64", &start_args(), "raised.log");
    wait_until("the node is the leader", || sandbox.read("raised.log").find("LEADER"));
    let pid = sandbox.read("data/g1-1/pid");
    let limits = fs::read_to_string(format!("/proc/{}/limits", pid.trim())).unwrap();
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(Vec::from_iter(line.split_whitespace()), ["512", "512", "files"]);
}

#[test]
fn a_node_under_nohup_keeps_ignoring_the_hangup() {
    let (mut sandbox, _) = cluster("nohup", "1");
    stop_node(&sandbox);
    sandbox.spawn_with_limits("trap '' HUP", &start_args(), "nohup.log");
    wait_until("the node is the leader", || sandbox.read("nohup.log").find("LEADER"));
    let pid = sandbox.read("data/g1-1/pid");
    let status = fs::read_to_string(format!("/proc/{}/status", pid.trim())).unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    // The lowest bit stands for signal 1, which is SIGHUP.
    assert_eq!(u64::from_str_radix(ignored.trim(), 16).unwrap() & 1, 1);
}
