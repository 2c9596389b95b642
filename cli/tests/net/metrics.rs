//! The metrics of real nodes rise by what the nodes have done, and `promtool` accepts the metrics,
//! the alerts and the dashboard.

use crate::http_client::get;
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, text, wait_until};
use serde_json::{Value, json};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Returns the sum of all samples of a metric that have this label.
fn total(metrics: &str, name: &str, label: &str) -> f64 {
    let of_metric = metrics.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
    let samples = of_metric.filter(|sample| sample.contains(label));
    samples.map(|sample| sample.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum()
}

/// Runs `promtool` with this standard input. Returns `None` if the program is missing: see
/// [`has_tool`].
fn promtool(args: &[&str], input: &str) -> Option<Output> {
    if !has_tool("promtool", "prometheus") {
        return None;
    }
    let mut command = Command::new("promtool");
    command.args(args).current_dir(repository().join("server/deploy"));
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // Dropping the pipe closes it. Some commands read no input.
    _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    Some(child.wait_with_output().unwrap())
}

fn assert_accepted(output: Option<Output>, input: &str) {
    if let Some(output) = output {
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert!(output.status.success(), "promtool: {printed}\n{input}");
    }
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Fetches the metrics of a node. On a busy machine, the node may not report its service in time.
fn metrics(port: u16) -> String {
    wait_until("the node reports all its metrics", || {
        get(port, "/metrics").filter(|text| text.contains("\nshardlab_configuration_number{"))
    })
}

#[test]
fn metrics_rise_by_what_a_node_has_done() {
    let (mut sandbox, port) = (Sandbox::new("metrics"), free_http_ports());
    let up = format!("cluster up --groups 1 --replicas 1 --http {port} --dir data");
    sandbox.start_cluster(&args(&up), "up");
    let (controller, group) = (port + 1, port + 2);
    let before = metrics(group);
    let mut commands: String = (0..10).map(|number| format!("put k{number} value\n")).collect();
    commands += "delete k3\n";
    let shell = ["kv", "shell", "--dir", "data", "--timeout", "60s"];
    let output = sandbox.run_with_input(&shell, &commands);
    assert!(output.status.success(), "{}", text(&output.stderr));
    assert_eq!(get(group, "/v1/kv/k1").as_deref(), Some("value"));
    let after = metrics(group);
    let rise = |name, label| total(&after, name, label) - total(&before, name, label);
    // Each write is an entry with its own sync, because the client waits for it.
    assert!(rise("shardlab_server_proposals_committed_total", "") >= 11.0, "{after}");
    assert!(rise("shardlab_disk_wal_fsync_duration_seconds_count", "") >= 11.0, "{after}");
    assert!(rise("shardlab_disk_wal_fsync_duration_seconds_sum", "") > 0.0, "{after}");
    let received = "shardlab_network_received_messages_total";
    assert!(rise(received, "kind=\"shard op\"") >= 11.0, "{after}");
    assert_eq!(total(&after, received, "kind=\"other\""), 0.0, "each kind has a name: {after}");
    assert_eq!(rise("shardlab_shard_keys", ""), 9.0, "{after}");
    assert_eq!(total(&after, "shardlab_server_is_leader", "role=\"group 1\""), 1.0);
    assert!(total(&after, "shardlab_disk_log_bytes", "") > 0.0, "{after}");
    assert_accepted(promtool(&["check", "metrics"], &after), &after);

    // The same metrics count the requests of both interfaces.
    let requests = |metrics: &str, interface, command| {
        let request = format!("interface=\"{interface}\",command=\"{command}\",outcome=\"ok\"");
        total(metrics, "shardlab_requests_total", &request)
    };
    assert!(requests(&after, "native", "put") >= 10.0, "{after}");
    assert!(requests(&after, "native", "delete") >= 1.0, "{after}");
    assert_eq!(requests(&after, "http", "get"), 1.0, "{after}");
    let observed = metrics(controller);
    for command in ["register", "join", "configuration"] {
        assert!(requests(&observed, "native", command) >= 1.0, "{command}: {observed}");
    }
}

#[test]
fn promtool_accepts_the_alerts_and_the_expressions_of_the_dashboard() {
    let dashboard = repository().join("server/deploy/grafana-dashboard.json");
    let dashboard: Value = serde_json::from_slice(&std::fs::read(dashboard).unwrap()).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let expressions = targets.map(|target| target["expr"].as_str().unwrap());
    // Grafana replaces the variables before it sends an expression to Prometheus.
    let expressions = expressions
        .map(|expression| expression.replace("$__rate_interval", "5m").replace("$role", ".*"));
    let rules: Vec<Value> = expressions
        .enumerate()
        .map(|(nth, expression)| json!({ "record": format!("panel:{nth}"), "expr": expression }))
        .collect();
    assert!(rules.len() > 20, "{rules:?}");
    let rules = json!({ "groups": [{ "name": "dashboard", "rules": rules }] }).to_string();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dashboard-rules.json");
    std::fs::write(&file, &rules).unwrap();
    assert_accepted(promtool(&["check", "rules", file.to_str().unwrap()], ""), &rules);
    for check in ["check rules alerts.yml", "test rules alerts_test.yml"] {
        assert_accepted(promtool(&args(check), ""), check);
    }
    assert_accepted(promtool(&["check", "config", "prometheus.yml"], ""), "prometheus.yml");
}

#[test]
fn the_file_of_a_serving_node_shrinks_after_deletes_and_after_its_shards_leave() {
    let (mut sandbox, port) = (Sandbox::new("shrink"), free_http_ports());
    let up = format!(
        "cluster up --groups 2 --replicas 1 --shards 1 --engine disk --http {port} --dir data"
    );
    sandbox.start_cluster(&args(&up), "up");
    let run = |command: &str| sandbox.run_ok(&args(&format!("{command} --dir data")));
    let wait_for_sizes = |holds: &dyn Fn(f64, f64) -> bool| {
        wait_until("the engine has the expected size", || {
            let text = metrics(port + 2);
            let [live, file] =
                ["live", "file"].map(|it| total(&text, &format!("shardlab_engine_{it}_bytes"), ""));
            (0.0 < live && live <= file && holds(live, file)).then_some(file)
        })
    };
    run("cluster move 0 1");
    run("bench --keys 400 --value-size 100000 --clients 4 --reads 100 --warm-up 0s --for 100ms");
    let full = wait_for_sizes(&|live, _| live > 30e6);
    let rows = run("kv scan");
    let keys = rows.lines().map(|row| row.split('\t').next().unwrap());
    let deleted = keys.zip(0..).filter(|(_, nth)| nth % 10 > 0);
    let deletes = String::from_iter(deleted.map(|(key, _)| format!("delete {key}\n")));
    assert!(
        sandbox
            .run_with_input(&args("kv shell --dir data --timeout 60s"), &deletes)
            .status
            .success()
    );
    wait_for_sizes(&|_, file| file < full / 3.0);
    assert!(run("kv scan").lines().eq(rows.lines().step_by(10)));
    run("cluster leave 1");
    wait_for_sizes(&|live, file| live < 10e3 && file < 2e6);
}
