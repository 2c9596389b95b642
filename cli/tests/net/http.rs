//! HTTP on real nodes, with curl as the client.

use crate::cluster::{read_page, shell_scripts};
use crate::sandbox::{Sandbox, args, free_http_ports, free_port, has_tool, text, wait_until};
use labrpc::NodeId;
use labrpc::net::certificate_name;
use server::ClusterConfig;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

/// Whether curl is installed: see [`has_tool`].
pub fn has_curl() -> bool {
    has_tool("curl", "curl")
}

/// A cluster whose nodes serve HTTP: a controller with the nodes 1 to 3, and groups with the nodes
/// 4 to 6, 7 to 9, and so on.
pub struct HttpCluster {
    pub sandbox: Sandbox,
    /// The port before that of node 1.
    pub port: u16,
}

impl HttpCluster {
    /// Starts a cluster with one group.
    fn start(test: &str) -> HttpCluster {
        HttpCluster::with_groups(test, 1)
    }

    pub fn with_groups(test: &str, groups: u32) -> HttpCluster {
        let (mut sandbox, port) = (Sandbox::new(test), free_http_ports());
        let up = format!("cluster up --groups {groups} --http {port} --dir data");
        sandbox.start_cluster(&args(&up), "up");
        HttpCluster { sandbox, port }
    }

    /// Starts a controller and groups with one node each, and four shards.
    pub fn small(test: &str, groups: u32) -> HttpCluster {
        let (mut sandbox, port) = (Sandbox::new(test), free_http_ports());
        let up = format!("cluster up --groups {groups} --replicas 1 --shards 4 --http {port}");
        sandbox.start_cluster(&args(&format!("{up} --dir data")), "up");
        HttpCluster { sandbox, port }
    }

    /// Creates a command that prints the body of the reply, and then the status on its own line.
    fn command(&self, node: u16, path: &str, options: &[&str]) -> Command {
        let mut command = Command::new("curl");
        command.args(["-s", "-S", "--path-as-is", "-w", "\n%{http_code}"]).args(options);
        command.arg(format!("http://127.0.0.1:{}{path}", self.port + node));
        command.current_dir(&self.sandbox.root);
        command
    }

    /// Sends a request. Returns the status and the body of the reply.
    pub fn curl(&self, node: u16, path: &str, options: &[&str]) -> (u16, String) {
        let output = self.command(node, path, options).output().unwrap();
        let printed = text(&output.stdout);
        let (body, status) = printed.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), body.into())
    }

    /// Sends a request. Compares the status of the reply, and the start of its body.
    pub fn check(&self, node: u16, path: &str, options: &[&str], status: u16, body: &str) {
        let (found, printed) = self.curl(node, path, options);
        let is_expected = found == status && printed.starts_with(body);
        assert!(is_expected, "node {node}, {path} {options:?}: {found} {printed}");
    }

    /// A header of the reply to a request at node 1.
    pub fn header(&self, path: &str, options: &[&str], name: &str) -> String {
        let (_, reply) = self.curl(1, path, &[options, &["-i"]].concat());
        let value = reply.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no {name}: {reply}")).into()
    }

    /// Sends a write with a condition.
    pub fn check_condition(&self, node: u16, path: &str, condition: &str, status: u16) {
        self.check(node, path, &["-X", "PUT", "-d", "x", "-H", condition], status, "");
    }
}

#[test]
fn every_node_answers_the_conventional_interface() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::start("http");
    cluster.check(1, "/v1/kv/a", &["-X", "PUT", "-d", ""], 201, "");
    cluster.check(2, "/v1/kv/a", &["-X", "PUT", "-d", "one"], 204, "");
    (1..=6).for_each(|node| cluster.check(node, "/v1/kv/a", &[], 200, "one"));
    cluster.check_condition(3, "/v1/kv/a", "If-None-Match: *", 412);
    cluster.check_condition(4, "/v1/kv/a", "If-Match: \"1\"", 412);
    cluster.check_condition(5, "/v1/kv/a", "If-Match: \"2\"", 204);
    cluster.check_condition(6, "/v1/kv/b", "If-Match: *", 412);
    cluster.check_condition(1, "/v1/kv/a", "If-Match: *", 204);
    cluster.check_condition(2, "/v1/kv/b", "If-None-Match: *", 201);
    cluster.check(3, "/v1/kv/a?append", &["-X", "PUT", "-d", "y"], 204, "");
    let (_, head) = cluster.curl(5, "/v1/kv/a", &["-I"]);
    assert!(
        head.contains("shardlab-version: 5\r\n") && head.contains("content-length: 2\r\n"),
        "{head}"
    );
    let stale = "/v1/kv/a?consistency=stale";
    wait_until("the server that answers has the last write", || {
        (cluster.curl(4, stale, &[]) == (200, "xy".into())).then_some(())
    });
    for path in [stale, "/v1/kv/absent?consistency=stale"] {
        let (_, head) = cluster.curl(4, path, &["-I"]);
        assert!(head.contains("shardlab-applied-index: ") && head.contains("age: "), "{head}");
    }
    cluster.check(6, "/v1/kv/a", &["-X", "DELETE"], 204, "");
    cluster.check(1, "/v1/kv/a", &["-X", "DELETE"], 404, "{\"title\":\"Not Found\",\"status\":404");
    cluster.check(2, "/v1/kv/a", &[], 404, "{\"title\":\"Not Found\"");
    fs::write(cluster.sandbox.root.join("large"), vec![b'a'; (1 << 20) + 1]).unwrap();
    cluster.check(3, "/v1/kv/a", &["-T", "large"], 413, "{\"title\"");
}

#[test]
fn keys_and_values_can_contain_any_bytes() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::start("http-binary");
    let all: Vec<u8> = (0..=255).collect();
    fs::write(cluster.sandbox.root.join("all"), &all).unwrap();
    cluster.check(1, "/v1/kv/%00%ff/../c", &["-T", "all"], 201, "");
    cluster.check(2, "/v1/kv/a", &["-X", "PUT", "-d", "1"], 201, "");
    let output = cluster.command(3, "/v1/kv/%00%FF%2F..%2Fc", &[]).output().unwrap();
    assert_eq!(output.stdout, [&all[..], b"\n200"].concat());
    let page = |cursor: &str| cluster.curl(4, &format!("/v1/kv?limit=1&cursor={cursor}"), &[]).1;
    // An empty cursor comes before all keys.
    let first = page("");
    assert!(
        first.starts_with("{\"items\":[{\"key\":\"%00%FF%2F..%2Fc\",\"base64\":\"AAEC"),
        "{first}"
    );
    let (_, cursor) = first.rsplit_once("\"cursor\":\"").unwrap();
    let second = page(cursor.trim_end_matches(['"', '}', '\n']));
    assert_eq!(second, "{\"items\":[{\"key\":\"a\",\"value\":\"1\"}],\"cursor\":null}\n");
    cluster.check(5, "/v1/kv?prefix=b", &[], 200, "{\"items\":[],\"cursor\":null}\n");
}

#[test]
fn every_node_answers_the_plain_interface() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::start("http-plain");
    cluster.check(1, "/read", &[], 200, "[]\n");
    cluster.check(2, "/update", &["-d", "key=a&value=1"], 404, "{\"title\":\"Not Found\"");
    cluster.check(3, "/write", &["-d", "key=a&value=1"], 200, "{\"key\":\"a\",\"version\":1}\n");
    let json = ["-H", "Idempotency-Key: 1", "-d", "{\"key\":\"a\",\"value\":\"2\"}"];
    for node in [4, 5] {
        cluster.check(node, "/update", &json, 200, "{\"key\":\"a\",\"version\":2}\n");
    }
    cluster.check(5, "/read/a", &[], 200, "{\"key\":\"a\",\"value\":\"2\"}\n");
    cluster.check(6, "/write", &["-d", "key=b&value=3"], 200, "{\"key\":\"b\",\"version\":1}\n");
    let all = "[{\"key\":\"a\",\"value\":\"2\"},\n{\"key\":\"b\",\"value\":\"3\"}]\n";
    cluster.check(1, "/read", &[], 200, all);
    cluster.check(2, "/delete/a", &["-H", "Sec-Fetch-Site: cross-site"], 403, "{\"title\"");
    cluster.check(3, "/delete/a", &[], 200, "{\"key\":\"a\",\"version\":0}\n");
    cluster.check(4, "/read/a", &[], 404, "{\"title\":\"Not Found\"");
}

#[test]
fn large_values_are_listed_in_several_pages() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::start("http-pages");
    fs::write(cluster.sandbox.root.join("large"), vec![b'a'; 1 << 20]).unwrap();
    (0..6).for_each(|key| cluster.check(1, &format!("/v1/kv/{key}"), &["-T", "large"], 201, ""));
    let get = |path| cluster.curl(2, path, &[]).1.parse::<serde_json::Value>().unwrap();
    let page = get("/v1/kv");
    assert!(page["items"].as_array().unwrap().len() == 4 && page["cursor"].is_string());
    assert_eq!(get("/read").as_array().unwrap().len(), 6);
}

#[test]
fn every_node_describes_the_cluster_and_itself() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::start("http-nodes");
    let table = cluster.sandbox.run_ok(&args("cluster status --dir data"));
    let mut first = BTreeSet::new();
    for node in 1..=6 {
        cluster.check(node, "/healthz", &[], 200, "ok\n");
        cluster.check(node, "/v1/cluster", &[], 200, "{\"cluster\":");
        wait_until("the node is ready", || {
            (cluster.curl(node, "/readyz", &[]) == (200, "ok\n".into())).then_some(())
        });
        wait_until("the node has metrics", || {
            let (status, metrics) = cluster.curl(node, "/metrics", &[]);
            (status == 200 && metrics.starts_with('#')).then_some(())
        });
        let nodes = || cluster.curl(1, "/v1/nodes", &[]).1;
        let nodes = wait_until("all nodes reply", || {
            let nodes: serde_json::Value = serde_json::from_str(&nodes()).unwrap();
            (nodes.as_array().unwrap().len() == 6).then_some(nodes)
        });
        let url = |nth: usize| nodes[nth]["http"].as_str().unwrap().to_string();
        assert!((0..6).all(|nth| table.contains(&url(nth))), "{table} {nodes}");
        first.insert(url(0));
    }
    assert!(first.len() > 1, "the lists begin with different nodes");
    // Each node reads from a server that it chooses itself. A follower then asks the leader.
    (1..=6).for_each(|node| cluster.check(node, "/read/a", &[], 404, "{"));
    for node in 4..=6 {
        let (_, metrics) = cluster.curl(node, "/metrics", &[]);
        assert!(!metrics.contains("kind=\"other\""), "each kind has a name: {metrics}");
    }
}

/// A program does not know what became of its write. It repeats the write at other nodes, with the
/// same `Idempotency-Key`.
#[test]
fn a_write_through_a_dying_node_is_never_a_false_success_and_can_be_repeated() {
    if !has_curl() {
        return;
    }
    let mut cluster = HttpCluster::start("http-killed");
    let log = "/v1/kv/log?append";
    cluster.check(1, log, &["-X", "PUT", "-d", "1 "], 201, "");
    let change = |cluster: &HttpCluster, what: &str, nodes: &[&str]| {
        for node in nodes {
            let command = ["cluster", what, node, "--timeout", "60s", "--dir", "data"];
            cluster.sandbox.run_ok(&command);
        }
    };
    // Without a majority of the group, the node cannot finish the write.
    change(&cluster, "kill", &["g1-1", "g1-2"]);
    let second = ["-X", "PUT", "-d", "2 ", "-H", "Idempotency-Key: second"];
    let options = [&second[..], &["-v", "-H", "Expect: 100-continue"]].concat();
    let command = cluster.command(1, log, &options);
    let sent = cluster.sandbox.spawn_command(command, "sent");
    wait_until("the node reads the write", || {
        cluster.sandbox.read("sent").contains("100 Continue").then_some(())
    });
    change(&cluster, "kill", &["m1"]);
    let code = cluster.sandbox.wait(sent).code();
    // No reply, or a broken connection.
    assert!(matches!(code, Some(52 | 56)), "{code:?}: {}", cluster.sandbox.read("sent"));
    let third = ["-X", "PUT", "-d", "3 ", "-H", "Idempotency-Key: third"];
    let (status, reply) = cluster.curl(2, log, &third);
    assert!(status == 504 && reply.contains("outcome unknown"), "{status} {reply}");
    cluster.check(6, "/readyz", &[], 503, "{\"title\":\"Service Unavailable\"");
    change(&cluster, "restart", &["g1-1", "g1-2", "m1"]);
    for (node, write) in [(3, second), (4, third), (5, third), (1, second)] {
        wait_until("the write succeeds", || {
            (cluster.curl(node, log, &write).0 == 204).then_some(())
        });
    }
    let (_, found) = cluster.curl(6, "/v1/kv/log", &[]);
    let found: Vec<&str> = found.split_whitespace().collect();
    assert!(found.len() == 3 && found.iter().collect::<BTreeSet<_>>().len() == 3, "{found:?}");
    let other = ["-X", "PUT", "-d", "4 ", "-H", "Idempotency-Key: third"];
    cluster.check(2, log, &other, 422, "{\"title\":\"Unprocessable Entity\"");
}

#[test]
fn a_node_is_not_open_to_other_machines_without_a_token_and_a_secret() {
    let sandbox = Sandbox::new("http-open");
    let mut config = ClusterConfig::new(7);
    let address = format!("127.0.0.1:{}", free_port());
    config.add_named("m1", &address, sandbox.root.join("m1"), false).unwrap();
    config.http.listen = Some(format!("0.0.0.0:{}", free_port()));
    config.save(&sandbox.root.join("cluster.toml")).unwrap();
    let (code, error) = sandbox.run_err(&args("node start --config cluster.toml --name m1"));
    assert!(code == 2 && error.contains("other machines could use HTTP on 0.0.0.0:"), "{error}");
    config.http.listen = None;
    config
        .nodes
        .values_mut()
        .for_each(|node| node.listen = Some(format!("0.0.0.0:{}", free_port())));
    config.save(&sandbox.root.join("cluster.toml")).unwrap();
    let (code, error) = sandbox.run_err(&args("node start --config cluster.toml --name m1"));
    assert!(code == 2 && error.contains("without a secret: set `secret_file`"), "{error}");
}

#[test]
fn https_needs_a_certificate_of_the_cluster() {
    if !has_curl() {
        return;
    }
    let (mut sandbox, port) = (Sandbox::new("https"), free_http_ports());
    let up = format!("cluster up --tls --groups 1 --replicas 1 --http {port} --dir data");
    sandbox.start_cluster(&args(&up), "up");
    let file = sandbox.root.join("data/cluster.toml");
    let mut config = ClusterConfig::load(&file).unwrap();
    config.http.tls = true;
    config.save(&file).unwrap();
    sandbox.run_ok(&args("cluster restart m1 --timeout 60s --dir data"));
    // The certificate names the node, and not the machine.
    let (name, port) = (certificate_name(config.cluster, NodeId(1)), port + 1);
    let curl = |url: &str, options: &str| {
        let address = format!("{name}:{port}:127.0.0.1");
        let mut command = Command::new("curl");
        command.args(["-s", "--resolve", &address, "--cacert", "data/tls/ca.pem"]);
        command.args(args(options)).arg(url).current_dir(&sandbox.root).output().unwrap()
    };
    let url = format!("https://{name}:{port}/healthz");
    let output = curl(&url, "--cert data/tls/client.pem --key data/tls/client.key");
    assert_eq!(text(&output.stdout), "ok\n", "{output:?}");
    assert!(!curl(&url, "").status.success());
    // The command in the reference, for this node.
    let reference = read_page("docs/reference/http.md");
    for script in shell_scripts(&reference) {
        let script = script.replace("node-1.cluster-7.shardlab", &name);
        let script = script.replace("10.0.0.1", "127.0.0.1").replace("8001", &port.to_string());
        let script = script.replace(" tls/", " data/tls/").replace("curl ", "curl -fsS ");
        sandbox.run_script(&script);
    }
    let output = curl(&format!("http://127.0.0.1:{port}/healthz"), "");
    assert!(text(&output.stdout).contains("this port serves HTTPS"), "{output:?}");
}
