//! What an operator sees when nodes cannot start, when `cluster up` ends in an unusual way, and
//! when a command cannot have the desired effect.

use crate::sandbox::{Sandbox, args, text, wait_until};
use server::{ClusterConfig, processes};
use std::fs;
use std::process::{Command, Stdio};

/// A server that comes back without its vote and its log can lose acknowledged writes.
#[test]
fn a_node_with_damaged_or_lost_files_does_not_start_and_can_be_replaced() {
    let mut sandbox = Sandbox::new("lost-files");
    let dir = sandbox.root.join("data").to_str().unwrap().to_string();
    let up = sandbox.start_cluster(&["cluster", "up", "--groups", "1", "--dir", &dir], "up");
    let cluster = |command: &'static str| [&args(command)[..], &["--dir", &dir]].concat();
    sandbox.run_ok(&cluster("cluster stop g1-3"));
    let node = sandbox.root.join("data/g1-3");
    let disk = node.join("disk");
    let assert_refused = |sandbox: &Sandbox, expected: &str| {
        let (code, error) = sandbox.run_err(&cluster("cluster restart g1-3"));
        assert!(code == 1 && error.contains(expected), "{code} {error}");
        assert_eq!(error.matches(&*dir).count(), 1, "one path suffices: {error}");
    };
    let boots = fs::read(disk.join("BOOTS")).unwrap();
    fs::write(disk.join("BOOTS"), "").unwrap();
    assert_refused(&sandbox, "g1-3 did not start: cannot use the directory `disk`: `BOOTS` ");
    fs::write(disk.join("BOOTS"), boots).unwrap();
    let identity = disk.join("identity");
    let intact = fs::read(&identity).unwrap();
    let mut damaged = intact.clone();
    damaged[0] ^= 1;
    fs::write(&identity, damaged).unwrap();
    assert_refused(&sandbox, " is damaged at offset ");
    fs::write(&identity, intact).unwrap();
    assert_eq!(sandbox.run_ok(&cluster("cluster restart g1-3")), "g1-3 is running\n");
    sandbox.run_ok(&cluster("cluster stop g1-3"));
    fs::remove_dir_all(&disk).unwrap();
    assert_refused(&sandbox, "the node has run before, but its files in `disk` are gone");
    fs::remove_dir_all(&node).unwrap();
    assert_refused(&sandbox, "g1-3 has run before, but its data directory ");
    let start = args("node start --config data/cluster.toml --name g1-3");
    let (code, error) = sandbox.run_err(&start);
    assert!(code == 1 && error.contains("g1-3 has run before"), "{code} {error}");
    // The other servers of the group start, because the replacement needs them.
    assert!(sandbox.stop(up, "-INT").success());
    let up = sandbox.start_cluster(&cluster("cluster up"), "up-again");
    wait_until("the command explains why a node is down", || {
        sandbox.read("up-again").contains("g1-3 has run before, but its data ").then_some(())
    });
    let printed = sandbox.run_ok(&cluster("cluster replace g1-3 --timeout 60s"));
    assert_eq!(printed, "g1-4 is running\ng1-4 has replaced g1-3\n");
    assert!(sandbox.stop(up, "-TERM").success());
}

/// The other servers remember the latest boot of a node, which is missing in an old copy of its
/// files.
#[test]
fn a_node_with_an_old_copy_of_its_files_stops_and_can_be_replaced() {
    let mut sandbox = Sandbox::new("old-copy");
    sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
    let (node, copy) = (sandbox.root.join("data/g1-3"), sandbox.root.join("copy"));
    run("cluster stop g1-3");
    assert!(Command::new("cp").arg("-R").args([&node, &copy]).status().unwrap().success());
    run("cluster restart g1-3");
    // While g1-2 is down, g1-1 needs g1-3 to commit an entry.
    run("cluster stop g1-2");
    run("kv put key value --timeout 60s");
    run("cluster restart g1-2");
    run("cluster stop g1-3");
    fs::remove_dir_all(&node).unwrap();
    fs::rename(&copy, &node).unwrap();
    let restart = args("cluster restart g1-3 --dir data");
    let (code, error) = sandbox.run_err(&restart);
    assert!(code == 1 && error.contains("g1-3 did not start: "), "{code} {error}");
    assert!(error.contains("refuses this node in boot 2"), "{error}");
    assert!(error.contains("see `cluster replace`"), "{error}");
    let (code, error) = sandbox.run_err(&restart);
    assert!(code == 1 && error.contains("a peer has refused this node"), "{code} {error}");
    assert!(run("cluster replace g1-3 --timeout 60s").ends_with("g1-4 has replaced g1-3\n"));
}

#[test]
fn the_nodes_of_an_earlier_cluster_in_the_same_directory_are_remembered() {
    let mut sandbox = Sandbox::new("two-clusters");
    let data = sandbox.root.join("data");
    let mut run_cluster = |output: &str| {
        let create = args("cluster up --groups 1 --replicas 1 --dir data");
        let up = sandbox.start_cluster(&create, output);
        assert!(sandbox.stop(up, "-INT").success(), "{}", sandbox.read(output));
        ["m1", "g1-1"].iter().for_each(|node| fs::remove_dir_all(data.join(node)).unwrap());
    };
    run_cluster("first");
    fs::rename(data.join("cluster.toml"), data.join("first.toml")).unwrap();
    run_cluster("second");
    fs::rename(data.join("first.toml"), data.join("cluster.toml")).unwrap();
    let start = args("node start --config data/cluster.toml --name m1");
    let (code, error) = sandbox.run_err(&start);
    assert!(code == 1 && error.contains("m1 has run before"), "{code} {error}");
    fs::write(data.join("started"), "7 g1-1\nm1\n").unwrap();
    let (code, error) = sandbox.run_err(&start);
    assert!(code == 1 && error.contains("started`: line 2 is `m1`, but must"), "{code} {error}");
}

/// Without the directory of the cluster, the command cannot start the servers of the group.
#[test]
fn a_group_joins_only_if_a_majority_of_its_servers_runs() {
    let mut sandbox = Sandbox::new("join-down");
    sandbox.start_cluster(&args("cluster up --groups 2 --replicas 1 --dir data"), "up");
    sandbox.run_ok(&args("cluster leave 2 --dir data"));
    sandbox.run_ok(&args("cluster stop g2-1 --dir data"));
    let [file, hidden] = ["data/cluster.toml", "hidden.toml"].map(|name| sandbox.root.join(name));
    let endpoint = ClusterConfig::load(&file).unwrap().find("m1").unwrap().address.clone();
    fs::rename(&file, &hidden).unwrap();
    let (code, error) = sandbox.run_err(&["cluster", "join", "2", "--endpoint", &endpoint]);
    assert!(code == 1 && error.contains("only 0 of its 1 servers reply"), "{code} {error}");
    fs::rename(&hidden, &file).unwrap();
    let printed = sandbox.run_ok(&args("cluster join 2 --dir data"));
    assert!(printed.starts_with("group 2 has joined"), "{printed}");
}

#[test]
fn nodes_start_although_the_list_of_such_nodes_cannot_be_written() {
    let mut sandbox = Sandbox::new("no-list");
    let data = sandbox.root.join("data");
    fs::create_dir(&data).unwrap();
    // A link into a missing directory: even root cannot write to this file.
    std::os::unix::fs::symlink("missing/started", data.join("started")).unwrap();
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let restart = sandbox.run(&args("cluster restart g1-1 --dir data"));
    let (out, error) = (text(&restart.stdout), text(&restart.stderr));
    assert_eq!(out, "g1-1 is running\n", "{error}");
    assert_eq!(error.matches("warning: cannot update `").count(), 1, "{error}");
    assert!(sandbox.stop(up, "-INT").success(), "{}", sandbox.read("up"));
}

/// Starts a background command. SIGHUP ends it even if the tests run under `nohup`.
fn spawn_with_hangup(sandbox: &mut Sandbox, args: &[&str], output: &str) -> usize {
    let program = env!("CARGO_BIN_EXE_shardlab");
    let mut command = if cfg!(target_os = "linux") {
        let mut command = Command::new("env");
        command.args(["--default-signal=HUP", program]);
        command
    } else {
        Command::new(program)
    };
    command.args(args).current_dir(&sandbox.root).stdin(Stdio::null());
    sandbox.spawn_command(command, output)
}

#[test]
fn a_closed_terminal_stops_all_nodes_and_so_does_cluster_down() {
    let mut sandbox = Sandbox::new("hangup");
    fs::write(sandbox.root.join("secret"), "a secret of sixteen bytes or more\n").unwrap();
    fs::write(sandbox.root.join("other"), "another secret of sixteen bytes or more\n").unwrap();
    let create = args("cluster up --groups 1 --replicas 1 --dir data --secret-file secret");
    let up = spawn_with_hangup(&mut sandbox, &create, "up");
    sandbox.wait_until_up(up, "up");
    let printed = sandbox.read("up");
    assert!(printed.contains(" with --secret-file "), "{printed}");
    assert!(sandbox.stop(up, "-HUP").success(), "{}", sandbox.read("up"));
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    for node in config.nodes.values() {
        assert_eq!(processes::running_pid(node).unwrap(), None, "{}", node.name);
    }
    let (code, error) = sandbox.run_err(&args("cluster up --dir data --secret-file other"));
    assert!(code == 2 && error.contains("has a different secret"), "{code} {error}");
    let up = sandbox.start_cluster(&args("cluster up --dir data --secret-file secret"), "up-again");
    assert!(!sandbox.stop(up, "-KILL").success());
    let saved = sandbox.read("data/cluster.toml");
    let options = ["--http", "--grpc", "--redis", "--redis-redirects"];
    for option in options.into_iter().chain(["--engine disk", "--memory 1GiB"]) {
        let (code, error) = sandbox.run_err(&args(&format!("cluster up --dir data {option}")));
        let expected = format!("would ignore {}: ", args(option)[0]);
        assert!(code == 1 && error.contains(&expected), "{code} {error}");
        assert_eq!(sandbox.read("data/cluster.toml"), saved);
    }
    let down = args("cluster down --dir data");
    assert_eq!(sandbox.run_ok(&down), "2 nodes have stopped\n");
    assert_eq!(sandbox.run_ok(&down), "no node was running\n");
    let up = sandbox.start_cluster(&args("cluster up --dir data"), "up-until-down");
    assert_eq!(sandbox.run_ok(&down), "2 nodes have stopped\n");
    sandbox.start_cluster(&args("cluster up --dir data --redis"), "up-after-down");
    assert!(sandbox.wait(up).success(), "{}", sandbox.read("up-until-down"));
}

#[test]
fn commands_about_missing_groups_fail_at_once_with_the_reason() {
    let mut sandbox = Sandbox::new("no-group");
    sandbox.start_cluster(&args("cluster up --groups 2 --replicas 1 --dir data"), "up");
    let first = wait_until("the table is printed", || {
        Some(sandbox.read("up")).filter(|printed| printed.contains("\ng2-1 "))
    });
    assert!(!first.contains("configuration 0"), "{first}");
    // If the groups joined one after another, an interruption could leave out the second.
    let rows = sandbox.status_rows("data");
    assert_eq!(rows[0].last().unwrap(), "2 groups in configuration 1");
    let assert_error = |command: &str, code: i32, expected: &str| {
        let (exit_code, error) = sandbox.run_err(&args(command));
        assert!(exit_code == code && error.contains(expected), "{command}: {exit_code} {error}");
    };
    let groups = "there is no group 9: use one of controller, group 1, group 2";
    assert_error("cluster kill g9-leader --dir data", 2, groups);
    assert_error("cluster members 9 --dir data", 2, groups);
    sandbox.run_ok(&args("cluster leave 2 --dir data"));
    assert_error("cluster leave 1 --dir data", 1, "group 1 is the last group");
    sandbox.run_ok(&args("cluster leave 1 --force --dir data"));
    for command in ["kv put a 1", "kv get a", "kv scan"] {
        let command = format!("{command} --timeout 1s --dir data");
        assert_error(&command, 1, "no group owns the shard");
    }
}

/// One reply contains at most 1,024 keys.
#[test]
fn a_scan_reads_more_keys_than_one_reply_contains() {
    let mut sandbox = Sandbox::new("scan");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    sandbox.run_ok(&args(
        "bench --keys 2100 --prefix s --for 500ms --warm-up 0s --timeout 60s --dir data",
    ));
    let scan = |options: &str| {
        let command = format!("kv scan s {options} --timeout 60s --dir data");
        let printed = sandbox.run_ok(&args(&command));
        printed.lines().map(|line| line.split('\t').next().unwrap().to_string()).collect::<Vec<_>>()
    };
    let keys = scan("--limit 5000");
    assert!(keys.len() == 2_100 && keys.is_sorted(), "{} keys", keys.len());
    assert_eq!(scan("--limit 1500"), keys[..1_500]);
    assert_eq!(scan(&format!("--limit 5000 --after {}", keys[1_499])), keys[1_500..]);
}

#[test]
fn a_range_of_ports_that_is_invalid_or_too_small_is_reported() {
    let sandbox = Sandbox::new("port-range");
    for (range, expected) in [("9-3", "to a range of ports"), ("9990-9990", "to a larger range")] {
        let mut up = sandbox.command(&args("cluster up --groups 1 --replicas 1 --dir data"));
        let output = up.env("SHARDLAB_PORT_RANGE", range).output().unwrap();
        let error = text(&output.stderr);
        assert!(!output.status.success() && error.contains(expected), "{range}: {error}");
    }
}

#[test]
fn a_ring_refuses_an_engine_that_its_running_nodes_would_ignore() {
    let mut sandbox = Sandbox::for_ring("ring-ignored-option");
    let up = sandbox.start_cluster(&args("ring up --nodes 1 --dir data"), "up");
    sandbox.stop(up, "-KILL");
    let change = args("ring up --engine disk --dir data");
    let (code, error) = sandbox.run_err(&change);
    assert!(code == 1 && error.contains("S1 is running and would ignore --engine"), "{error}");
    sandbox.run_ok(&args("ring kill S1 --dir data"));
    sandbox.start_cluster(&change, "up-again");
}
