//! The commands as scripts use them: values that are not text, JSON, and variables of the
//! environment.

use crate::sandbox::{Sandbox, args, text, wait_until};
use serde_json::{Value, json};
use server::{ClusterConfig, NodeRole};
use shardlab::shardmaster::GroupId;
use std::fs;
use std::process::Output;

fn parsed(lines: &str) -> Vec<Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn values_can_be_files_or_standard_input_and_results_can_be_json() {
    let mut sandbox = Sandbox::new("values");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    fs::write(sandbox.root.join("image"), [0xff, 0, b'\n']).unwrap();
    let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
    assert_eq!(parsed(&run("kv put a @image --json")), [json!({ "key": "a", "version": 1 })]);
    assert_eq!(sandbox.run(&args("kv get a --raw --dir data")).stdout, [0xff, 0, b'\n']);
    let tag = parsed(&run("kv get a --json"))[0]["tag"].as_u64().expect("the value has a tag");
    let found = json!({ "key": "a", "value": { "hex": "ff000a" }, "version": 1, "tag": tag });
    assert_eq!(parsed(&run("kv get a --json")), [found]);
    let piped = |command: &str| {
        let output = sandbox.run_with_input(&args(&format!("{command} --dir data")), "two\nlines");
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    };
    assert_eq!(piped("kv put b -"), (Some(0), "version 1\n".into(), String::new()));
    assert_eq!(run("kv get b --raw"), "two\nlines");
    // The expected value comes from standard input, the new one is literal.
    assert_eq!(piped("kv cas b x --expect -").1, "version 2\n");
    let (code, _, error) = piped("kv cas b - --expect -");
    assert!(code == Some(2) && error.contains("standard input"), "{error}");
    assert_eq!(run("kv put b @ --raw"), "version 3\n");
    let first = json!({ "key": "a", "value": { "hex": "ff000a" } });
    assert_eq!(parsed(&run("kv scan --json")), [first, json!({ "key": "b", "value": "@" })]);
    let (code, error) = sandbox.run_err(&args("kv put a @nowhere --dir data"));
    assert!(code == 2 && error.contains("cannot read `nowhere`"), "{code} {error}");
}

#[test]
fn an_update_never_creates_a_key() {
    let mut sandbox = Sandbox::new("update");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    for _ in 0..2 {
        let (code, error) = sandbox.run_err(&args("kv update a 1 --dir data"));
        assert_eq!((code, &*error), (1, "error: the key `a` is absent"));
    }
    sandbox.run_ok(&args("kv put a 1 --dir data"));
    assert_eq!(sandbox.run_ok(&args("kv update a 2 --dir data")), "version 2\n");
    assert_eq!(sandbox.run_ok(&args("kv scan --dir data")), "a\t2\n");
}

#[test]
fn the_environment_names_the_cluster_unless_an_option_does() {
    let mut sandbox = Sandbox::new("environment");
    let secret = "a secret of sixteen bytes or more";
    fs::write(sandbox.root.join("secret"), secret).unwrap();
    let up = "cluster up --groups 1 --replicas 1 --secret-file secret --dir data";
    sandbox.start_cluster(&args(up), "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let endpoint = config.with_role(NodeRole::Controller).next().unwrap().address.clone();
    let run = |variables: &[(&str, &str)], command: &str| {
        let Output { status, stdout, stderr } =
            sandbox.command(&args(command)).envs(variables.iter().copied()).output().unwrap();
        (status.code().unwrap(), text(&stdout) + &text(&stderr))
    };
    let (dir, other) = (("SHARDLAB_DIR", "data"), ("SHARDLAB_DIR", "nowhere"));
    let endpoints = format!("127.0.0.1:1,{endpoint}");
    let (node, secret) = (("SHARDLAB_ENDPOINT", &*endpoints), ("SHARDLAB_SECRET", secret));
    assert_eq!(run(&[dir], "kv put a 1"), (0, "version 1\n".into()));
    assert_eq!(run(&[node, secret], "kv get a"), (0, "1\n".into()));
    assert_eq!(run(&[other], "kv get a --dir data"), (0, "1\n".into()));
    let option = format!("kv get a --endpoint {endpoint}");
    assert_eq!(run(&[other, secret], &option), (0, "1\n".into()));
    for (variables, command, expected) in [
        (&[dir, node][..], "kv get a", "SHARDLAB_DIR and SHARDLAB_ENDPOINT are both set"),
        (&[("SHARDLAB_SECRET", "short")], &option, "SHARDLAB_SECRET has 5 bytes"),
        (&[other], "cluster status", "there is no cluster in `nowhere`"),
        (&[("SHARDLAB_DIR", "")], "kv get a", "no cluster given"),
    ] {
        let (code, printed) = run(variables, command);
        assert!(code == 2 && printed.contains(expected), "{command}: {code} {printed}");
    }
}

#[test]
fn commands_print_json_and_accept_names_and_addresses() {
    let mut sandbox = Sandbox::new("addresses");
    sandbox.start_cluster(&args("cluster up --groups 2 --replicas 1 --dir data"), "up");
    let config = ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    let address = config.with_role(NodeRole::Group(GroupId(1))).next().unwrap().address.clone();
    let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
    let status = |node: &str| parsed(&run(&format!("cluster status {node} --json"))).remove(0);
    assert_eq!(status("")["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(status("")["cluster"], config.cluster);
    for node in ["g1-1", &address, "g1-leader"] {
        let found = status(node);
        let [node] = &found["nodes"].as_array().unwrap()[..] else { panic!("{found}") };
        assert_eq!(node["name"], "g1-1");
        assert_eq!(node["address"], address);
        assert_eq!(node["role"], "group 1");
        assert_eq!(node["status"]["is_leader"], true);
    }
    let members = &parsed(&run("cluster members 1 --json"))[0];
    assert_eq!((&members["voters"], &members["learners"]), (&json!(["g1-1"]), &json!([])));
    assert_eq!(parsed(&run("cluster move 0 2 --json")), [json!({ "configuration": 2 })]);
    assert_eq!(run(&format!("cluster stop {address}")), "g1-1 has stopped\n");
    // `node start` finds the node by its address, too.
    let start = format!("node start --config data/cluster.toml --name {address}");
    let node = sandbox.spawn(&args(&start), "node.log");
    wait_until("the node serves", || {
        let rows = sandbox.status_rows("data");
        rows.iter().any(|row| row[0] == "g1-1" && row[3] == "leader").then_some(())
    });
    assert!(sandbox.stop(node, "-TERM").success(), "{}", sandbox.read("node.log"));
}
