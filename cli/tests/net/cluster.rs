//! Clusters of real processes: documented commands, error messages, and crashes under load.

use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{Sandbox, args, free_http_ports, free_port, has_tool, text, wait_until};
use server::client::{Client, ClientOptions};
use server::{ClusterConfig, NodeRole, processes};
use shardlab::shardmaster::GroupId;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

/// Reads a file of the repository.
pub fn read_page(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)).unwrap()
}

/// Returns the commands in the `console` blocks of a page, each with its output.
fn console_commands(page: &str) -> Vec<(String, String)> {
    let blocks = page.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let steps = blocks
        .flat_map(|block| block.split("$ ").skip(1))
        .map(|step| step.split_once('\n').unwrap());
    steps.map(|(command, printed)| (command.into(), printed.into())).collect()
}

/// Returns the scripts in the `sh` blocks of a page.
pub fn shell_scripts(page: &str) -> Vec<String> {
    let blocks = page.split("```sh\n").skip(1);
    blocks.map(|rest| rest.split("```").next().unwrap().into()).collect()
}

/// Splits a command into its program and its arguments. Supports double quotes.
fn words(command: &str) -> (String, Vec<String>) {
    let mut words: Vec<String> = Vec::new();
    for (nth, part) in command.split('"').enumerate() {
        match nth % 2 {
            0 => words.extend(part.split_whitespace().map(String::from)),
            _ => words.push(part.into()),
        }
    }
    (words.remove(0), words)
}

/// Replaces the default ports for HTTP, which another test or process may use.
fn with_free_ports(page: &str) -> String {
    let port = free_http_ports();
    let page = page.replace("--http ", &format!("--http {port} "));
    (1..10).fold(page, |page, node| {
        page.replace(&format!("localhost:800{node}"), &format!("localhost:{}", port + node))
    })
}

/// Masks the numbers of servers, because any server can be the leader of its group.
fn without_servers(text: &str) -> String {
    ["g1-", "g2-"].iter().fold(text.to_string(), |text, group| {
        (1..=3).fold(text, |text, nth| text.replace(&format!("{group}{nth}"), &format!("{group}N")))
    })
}

/// The lines of a text, without the random start of each cursor.
fn without_incarnations(text: &str) -> Vec<&str> {
    let position = |line| Some(str::strip_prefix(line, "id: ")?.split_once('-')?.1);
    text.trim_end().lines().map(|line| position(line).unwrap_or(line)).collect()
}

/// Runs `redis-cli -p PORT ...` at the node that would have this port by default.
fn redis_cli(sandbox: &Sandbox, words: &[String]) -> String {
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let node = config.nodes.values().nth(words[1].parse::<usize>().unwrap() - 6380).unwrap();
    let url = format!("redis://{}", config.protocols_advertised(node).redis.unwrap());
    let mut command = Command::new("redis-cli");
    text(&command.args(["--no-raw", "-u", &url]).args(&words[2..]).output().unwrap().stdout)
}

/// Runs the commands of a page, and compares the output of all except `cluster up` with the page.
/// Without curl, skips its commands. Without redis-cli, stops at its first command. Returns the
/// number of the last `cluster up`, which is still running.
fn run_page(sandbox: &mut Sandbox, page: &str) -> usize {
    let mut running = None;
    for (nth, (command, printed)) in console_commands(&with_free_ports(page)).iter().enumerate() {
        let (program, words) = words(command);
        if program == "redis-cli" && !has_tool("redis-cli", "redis-tools") {
            break;
        }
        if program == "curl" {
            if has_curl() {
                let output = Command::new("curl").arg("-sS").args(words).output().unwrap();
                let found = text(&output.stdout);
                assert_eq!(
                    without_incarnations(&found),
                    without_incarnations(printed),
                    "{command}"
                );
            }
            continue;
        }
        if program == "redis-cli" {
            assert_eq!(&redis_cli(sandbox, &words), printed, "{command}");
            continue;
        }
        assert_eq!(program, "shardlab");
        let args: Vec<&str> = words.iter().map(String::as_str).collect();
        if args.starts_with(&["cluster", "up"]) {
            if let Some(child) = running.take() {
                assert!(
                    sandbox.stop(child, "-INT").success(),
                    "Ctrl-C stops the cluster gracefully"
                );
            }
            running = Some(sandbox.start_cluster(&args, &format!("up-{nth}")));
        } else {
            assert_eq!(
                without_servers(&sandbox.run_ok(&args)),
                without_servers(printed),
                "{command}"
            );
        }
    }
    running.expect("the page starts a cluster")
}

#[test]
fn the_commands_in_the_readme_print_what_it_shows() {
    let readme = read_page("README.md");
    let section =
        readme.split("\n## ").find(|section| section.starts_with("A real cluster\n")).unwrap();
    let mut sandbox = Sandbox::new("readme");
    let cluster = run_page(&mut sandbox, section);
    assert!(sandbox.stop(cluster, "-TERM").success());
}

#[test]
fn the_commands_in_the_http_reference_print_what_it_shows() {
    let mut sandbox = Sandbox::new("http-reference");
    let cluster = run_page(&mut sandbox, &read_page("docs/reference/http.md"));
    assert!(sandbox.stop(cluster, "-TERM").success());
}

#[test]
fn the_commands_in_the_tutorial_print_what_it_shows() {
    let mut sandbox = Sandbox::new("tutorial");
    let cluster = run_page(&mut sandbox, &read_page("docs/tutorial/first-cluster.md"));
    wait_until("each group serves its shards", || {
        let rows = sandbox.status_rows("data");
        let serve = |role: &str, shards: &str| {
            rows.iter()
                .filter(|row| row[1] == role)
                .all(|row| row.last().is_some_and(|it| it.starts_with(shards)))
        };
        (rows.len() == 9
            && serve("group 1", "0-6 in configuration 4")
            && serve("group 2", "7-15 in configuration 4"))
        .then_some(())
    });
    assert!(sandbox.stop(cluster, "-TERM").success());
}

/// The guide describes several machines. Here, all nodes run on one.
#[test]
fn the_commands_in_the_guide_for_operators_succeed() {
    if !has_curl() || !has_tool("jq", "jq") {
        return;
    }
    let HttpCluster { sandbox, port } = HttpCluster::with_groups("operators", 2);
    // The guide reads this key, lets group 1 join, and stores this directory.
    sandbox.run_ok(&args("kv put greeting hello --dir data"));
    sandbox.run_ok(&args("cluster leave 1 --dir data"));
    fs::create_dir(sandbox.root.join("settings")).unwrap();
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let http = format!("127.0.0.1:{}", port + 1);
    let replacements = [
        ("10.0.0.1:7001", &*config.find("m1").unwrap().address),
        ("10.0.0.1:8001", &*http),
        ("cat http-token", "cat data/http-token"),
        ("curl ", "curl -fsS "),
        // This cluster is not empty, and a small second one is enough.
        ("monday.backup --endpoint", "monday.backup --force --endpoint"),
        ("--dir rescued", "--dir rescued --groups 1 --replicas 1"),
        // Short measurements are enough here.
        ("shardlab bench ", "shardlab bench --warm-up 0s --for 1s --timeout 60s "),
    ];
    for script in shell_scripts(&read_page("docs/how-to/operate-a-cluster.md")) {
        // Other tests start single nodes, lose a majority, and run the torture tests.
        let others = ["shardlab node start", "cluster recover", "cargo test"];
        if others.iter().any(|command| script.contains(command)) {
            continue;
        }
        let script =
            replacements.iter().fold(script, |script, (old, new)| script.replace(old, new));
        sandbox.run_script(&format!("export SHARDLAB_DIR=data\n{script}"));
    }
}

/// A client appends numbers while servers are killed and restarted. Afterwards, each acknowledged
/// number must be present, and no number may occur twice or out of order.
#[test]
fn acknowledged_writes_survive_crashes_and_are_executed_once() {
    let mut sandbox = Sandbox::new("kills");
    sandbox.start_cluster(&["cluster", "up", "--groups", "1", "--dir", "data"], "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoints: Vec<String> =
        config.with_role(NodeRole::Controller).map(|node| node.address.clone()).collect();
    let (stop, progress) = (AtomicBool::new(false), AtomicUsize::new(0));
    let (found, acknowledged) = std::thread::scope(|scope| {
        // Stops the writer even if this closure panics.
        let _stop = Stop(&stop);
        let writer = scope.spawn(|| {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let client = Client::connect(&endpoints, ClientOptions::default()).await.unwrap();
                let (mut number, mut acknowledged) = (0, Vec::new());
                while !stop.load(Relaxed) {
                    number += 1;
                    match client.append("log", format!("{number} ")).await {
                        Ok(_) => acknowledged.push(number),
                        Err(error) => assert!(error.may_have_executed(), "{number}: {error}"),
                    }
                    progress.store(acknowledged.len(), Relaxed);
                }
                let found = text(&client.get("log").await.unwrap().unwrap());
                client.close().await;
                (found, acknowledged)
            })
        });
        let wait_for_writes = || {
            let before = progress.load(Relaxed);
            wait_until("more writes are acknowledged", || {
                (progress.load(Relaxed) >= before + 5).then_some(())
            });
        };
        // Kills the leader, other servers, and a majority.
        for nodes in [&["g1-leader"][..], &["g1-1"], &["g1-2", "g1-3"], &["g1-leader", "m-leader"]]
        {
            wait_for_writes();
            for node in nodes {
                sandbox.run_ok(&["cluster", "kill", node, "--dir", "data"]);
            }
            for node in config.nodes.values() {
                if processes::running_pid(node).unwrap().is_none() {
                    sandbox.run_ok(&["cluster", "restart", &node.name, "--dir", "data"]);
                }
            }
        }
        wait_for_writes();
        stop.store(true, Relaxed);
        writer.join().unwrap()
    });
    let found: Vec<u32> = found.split_whitespace().map(|number| number.parse().unwrap()).collect();
    assert!(
        found.windows(2).all(|pair| pair[0] < pair[1]),
        "each number occurs once and in order: {found:?}"
    );
    assert!(
        acknowledged.iter().all(|number| found.binary_search(number).is_ok()),
        "{acknowledged:?} in {found:?}"
    );
}

/// Sets a flag when dropped. A scope waits for its threads, so they must also stop after a panic.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

#[test]
fn a_graceful_stop_transfers_leadership_first() {
    let mut sandbox = Sandbox::new("transfer");
    let up = sandbox.start_cluster(&["cluster", "up", "--groups", "1", "--dir", "data"], "up");
    sandbox.run_ok(&["kv", "put", "a", "1", "--dir", "data"]);
    // On a busy machine, an election timeout can interfere. So one success in three attempts is
    // enough.
    let mut errors = Vec::new();
    let stopped =
        (0..3).find_map(|_| stop_leader(&sandbox).map_err(|error| errors.push(error)).ok());
    let stopped = stopped.unwrap_or_else(|| panic!("three transfers failed: {errors:#?}"));
    assert_eq!(sandbox.run_ok(&["kv", "get", "a", "--dir", "data"]), "1\n");
    let (code, error) = sandbox.run_err(&["cluster", "stop", &stopped, "--dir", "data"]);
    assert_eq!((code, &*error), (1, &*format!("error: {stopped} is not running")));
    assert!(sandbox.stop(up, "-TERM").success());
}

/// Stops the leader of group 1. Returns its name if it transferred its leadership to the next
/// leader, and the successor did not wait for an election timeout. If not, restarts the node and
/// returns the reason.
fn stop_leader(sandbox: &Sandbox) -> Result<String, String> {
    let leader = || {
        let rows = sandbox.status_rows("data");
        let leader = rows.into_iter().find(|row| row[1] == "group 1" && row[3] == "leader")?;
        Some((leader[0].clone(), leader[4].parse::<u64>().unwrap()))
    };
    let log = |name: &str| sandbox.read(&format!("data/{name}/log"));
    let (before, term) = wait_until("there is a leader", leader);
    let length_before = log(&before).len();
    sandbox.run_ok(&["cluster", "stop", &before, "--dir", "data"]);
    let old_log = log(&before)[length_before..].to_string();
    assert!(old_log.contains(&format!("{before} has stopped")), "{old_log}");
    let (after, next) = wait_until("there is another leader", leader);
    let new_log = log(&after);
    let result = match old_log.lines().find(|line| line.contains("transfers leadership to g1-")) {
        Some(transfer) if transfer.contains(&format!("to {after}")) && next > term => {
            // After an election timeout, a server first becomes a pre-candidate. After a transfer,
            // it does not.
            let since =
                new_log.lines().filter(|line| line.len() > 27 && line[..27] > transfer[..27]);
            let mut since = since.take_while(|line| !line.contains("LEADER of"));
            if since.any(|line| line.contains("pre-candidate")) {
                Err("the successor waited for an election timeout")
            } else {
                Ok(before.clone())
            }
        }
        Some(_) => Err("another server became leader"),
        None => Err("there was no transfer"),
    };
    result.map_err(|error| {
        sandbox.run_ok(&["cluster", "restart", &before, "--dir", "data"]);
        format!("{error}; log of {before}:\n{old_log}\nlog of {after}:\n{new_log}")
    })
}

/// The configuration of the controller does not contain the group, and the client knows only the
/// controller.
#[test]
fn registries_spread_new_nodes_and_new_addresses() {
    let mut sandbox = Sandbox::new("registry");
    let port = free_port();
    sandbox.spawn(&refs(&single_node("7", port)), "m1.log");
    let (endpoint, master) = (format!("127.0.0.1:{port}"), format!("m1=127.0.0.1:{port}"));
    let group = || {
        let group = format!("g1-1=127.0.0.1:{}", free_port());
        let start = ["node", "start", "--name", "g1-1", "--cluster", "7", "--dir", "data/g1-1"];
        let args = [&start[..], &["--node", &master, "--node", &group]].concat();
        args.into_iter().map(String::from).collect::<Vec<_>>()
    };
    let first = sandbox.spawn(&refs(&group()), "g1-1.log");
    wait_until("the controller knows the group", || {
        sandbox
            .run(&["cluster", "join", "1", "--endpoint", &endpoint])
            .status
            .success()
            .then_some(())
    });
    sandbox.run_ok(&["kv", "put", "a", "1", "--timeout", "60s", "--endpoint", &endpoint]);
    assert!(sandbox.stop(first, "-TERM").success());
    // The node restarts with another address, which only the node itself knows.
    sandbox.spawn(&refs(&group()), "g1-1.log");
    assert_eq!(
        sandbox.run_ok(&["kv", "get", "a", "--timeout", "60s", "--endpoint", &endpoint]),
        "1\n"
    );
}

/// The arguments for a cluster with a single node.
fn single_node(cluster: &str, port: u16) -> Vec<String> {
    let node = format!("m1=127.0.0.1:{port}");
    ["node", "start", "--name", "m1", "--cluster", cluster, "--dir", "data/m1", "--node", &node]
        .map(String::from)
        .into()
}

fn refs(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}

#[test]
fn a_node_that_cannot_start_prints_one_error_with_the_reason() {
    let mut sandbox = Sandbox::new("refused");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (code, error) = sandbox.run_err(&refs(&single_node("7", port)));
    assert_eq!(code, 1, "{error}");
    assert!(
        error.contains(&format!("cannot listen on `127.0.0.1:{port}`"))
            && error.contains("another port"),
        "{error}"
    );
    // The first successful start assigns the data directory to cluster 7.
    let port = free_port();
    let node = sandbox.spawn(&refs(&single_node("7", port)), "log");
    wait_until("the node is the leader", || sandbox.read("log").contains("LEADER").then_some(()));
    let (code, error) = sandbox.run_err(&refs(&single_node("7", free_port())));
    assert!(code == 1 && error.contains("the node is already running: process "), "{code} {error}");
    assert!(sandbox.stop(node, "-TERM").success());
    let (code, error) = sandbox.run_err(&refs(&single_node("8", port)));
    assert!(code == 1 && error.contains("created with cluster 7, not cluster 8"), "{code} {error}");
    // A damaged disk is not treated as a new one.
    fs::write(sandbox.root.join("data/m1/disk/identity"), "damaged").unwrap();
    let (code, error) = sandbox.run_err(&refs(&single_node("7", port)));
    assert!(code == 1 && error.contains("`identity` is"), "{code} {error}");
    fs::write(sandbox.root.join("wrong.toml"), "cluster = 7\n\n[[node]]\nname = \"m1\"\n").unwrap();
    let (code, error) = sandbox.run_err(&["node", "start", "--config", "wrong.toml"]);
    assert!(
        code == 2 && error.contains("wrong.toml: line 3: missing field `address`"),
        "{code} {error}"
    );
}

#[test]
fn only_clients_with_the_shared_secret_can_connect() {
    let mut sandbox = Sandbox::new("secret");
    fs::write(sandbox.root.join("secret"), "a secret of sixteen bytes or more\n").unwrap();
    fs::write(sandbox.root.join("other"), "another secret of sixteen bytes or more\n").unwrap();
    fs::write(sandbox.root.join("short"), "guess me\n").unwrap();
    let up = args("cluster up --groups 1 --replicas 1 --dir data --secret-file secret");
    let up = sandbox.start_cluster(&up, "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoint = config.with_role(NodeRole::Group(GroupId(1))).next().unwrap().address.clone();
    let put = ["kv", "put", "a", "1", "--endpoint", &endpoint];
    let with = |file| [&put[..], &["--secret-file", file]].concat();
    assert_eq!(sandbox.run_ok(&with("secret")), "version 1\n");
    for (args, code, expected) in [
        (put.to_vec(), 3, "has a shared secret: pass its file"),
        (with("other"), 3, " shared secret"),
        (with("short"), 2, "the secret has 8 bytes"),
        (with("nowhere"), 2, "cannot read the secret"),
    ] {
        let (exit_code, error) = sandbox.run_err(&args);
        assert!(exit_code == code && error.contains(expected), "{args:?}: {exit_code} {error}");
    }
    assert_eq!(
        sandbox.run_ok(&["kv", "scan", "--dir", "data"]),
        "a\t1\n",
        "refused clients wrote nothing"
    );
    assert!(sandbox.stop(up, "-TERM").success());
}

#[test]
fn exit_codes_distinguish_refusals_usage_errors_and_unknown_outcomes() {
    let mut sandbox = Sandbox::new("codes");
    let up = sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "1", "--dir", "data"],
        "up",
    );
    let rows = sandbox.status_rows("data");
    let [master, group] = [&rows[0][2], &rows[1][2]];
    sandbox.run_ok(&["kv", "put", "a", "1", "--endpoint", master]);
    assert_eq!(
        sandbox.run_ok(&["kv", "cas", "a", "2", "--expect", "1", "--endpoint", group]),
        "version 2\n"
    );
    assert_eq!(
        sandbox.run_ok(&["kv", "get", "a", "--endpoint", "127.0.0.1:1", "--endpoint", group]),
        "2\n"
    );
    let details = sandbox.run_ok(&["cluster", "status", "g1-1", "--endpoint", master]);
    assert!(details.contains("leader g1-1, vote in this term g1-1"), "{details}");
    assert!(
        details.contains("log       1..") && !details.contains("including 0 writes"),
        "{details}"
    );
    let unused = format!("127.0.0.1:{}", free_port());
    let large = "x".repeat(2_000);
    let at_master = |command: &str| format!("{command} --endpoint {master}");
    let cases = [
        (at_master("kv get b"), 1, "the key `b` is absent"),
        (at_master("kv delete b"), 1, "the key `b` is absent"),
        (at_master("kv cas a 3 --absent"), 1, "has the value `2` and version 2"),
        (at_master("kv cas b 3 --version 4"), 1, "the key `b` is absent"),
        ("kv get a".into(), 2, "no cluster given"),
        (at_master(&format!("kv put {large} 1")), 2, "too large"),
        (format!("kv get a --endpoint {unused}"), 3, "cannot connect to the cluster"),
        (at_master("cluster join 1"), 1, "group 1 has "),
        (at_master("cluster move 99 1"), 1, "shard 99 does not exist"),
        (at_master("cluster leave 2"), 1, "group 2 "),
        (at_master("cluster kill g9-9"), 2, "there is no node `g9-9`: use one of m1, g1-1"),
        ("cluster status --dir nowhere".into(), 2, "there is no cluster in `nowhere`"),
    ];
    for (command, code, expected) in cases {
        let (exit_code, error) = sandbox.run_err(&args(&command));
        assert!(exit_code == code && error.contains(expected), "{command}: {exit_code} {error}");
    }
    // Without the group's only server, reads time out and writes have an unknown outcome.
    sandbox.run_ok(&["cluster", "kill", group, "--endpoint", master]);
    let (code, error) =
        sandbox.run_err(&["kv", "get", "a", "--timeout", "1s", "--endpoint", master]);
    assert!(code == 3 && error.contains("no reply before the timeout"), "{code} {error}");
    let (code, error) =
        sandbox.run_err(&["kv", "put", "a", "3", "--timeout", "1s", "--endpoint", master]);
    assert!(code == 3 && error.contains("unknown"), "{code} {error}");
    assert_eq!(sandbox.status_rows("data")[1][3], "down");
    sandbox.run_ok(&["cluster", "restart", group, "--endpoint", master]);
    assert_eq!(sandbox.run_ok(&["kv", "get", "a", "--endpoint", group]).len(), 2);
    assert!(sandbox.stop(up, "-INT").success());
    let (code, error) = sandbox.run_err(&["cluster", "status", "--dir", "data"]);
    assert!(code == 3 && error.contains("no node of the cluster is running"), "{code} {error}");
    let (code, error) = sandbox.run_err(&["cluster", "up", "--groups", "3", "--dir", "data"]);
    assert!(code == 2 && error.contains("has --groups 1, not 3"), "{code} {error}");
}

#[test]
fn the_json_log_has_one_object_per_line() {
    let mut sandbox = Sandbox::new("json");
    let args = [single_node("7", free_port()), vec!["--log-format".into(), "json".into()]].concat();
    let node = sandbox.spawn(&refs(&args), "log");
    wait_until("the node is the leader", || sandbox.read("log").contains("LEADER").then_some(()));
    assert!(sandbox.stop(node, "-TERM").success());
    for line in sandbox.read("log").lines() {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        assert!(
            event["level"].is_string() && event["message"].is_string() && event["node"] == "S1",
            "{line}"
        );
        assert_eq!(event["node_name"], "m1");
    }
}

#[test]
fn a_shell_continues_after_an_error_and_exits_with_the_code_of_the_first() {
    let mut sandbox = Sandbox::new("shell");
    sandbox.start_cluster(
        &["cluster", "up", "--groups", "1", "--replicas", "1", "--dir", "data"],
        "up",
    );
    let shell = |lines: &str| {
        let output =
            sandbox.run_with_input(&["kv", "shell", "--dir", "data", "--timeout", "60s"], lines);
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    };
    let (code, output, errors) = shell(
        "put 'two words' \"and a value\"\n\nget 'two words'\nappend a 1\nget a --stale\nscan\n",
    );
    assert_eq!(
        (code, &*output),
        (Some(0), "version 1\nand a value\nversion 1\n1\na\t1\ntwo words\tand a value\n"),
        "{errors}"
    );
    let (code, output, errors) =
        shell("get a\nget b\nputt a 2\ncas a 3 --expect 1\nquit\ndelete a\n");
    assert_eq!((code, &*output), (Some(1), "1\nversion 2\n"), "{errors}");
    let errors: Vec<&str> = errors.lines().collect();
    assert_eq!(errors[0], "error: line 2: the key `b` is absent");
    assert!(
        errors.len() == 2 && errors[1].starts_with("error: line 3: ") && errors[1].contains("putt"),
        "{errors:?}"
    );
    let (code, output, _) = shell("putt a 2\nget a");
    assert_eq!((code, &*output), (Some(2), "3\n"), "no line after `quit` is executed");
}
