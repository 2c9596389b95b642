//! gRPC on real clusters: with grpcurl, with the package for Python, and with malformed calls.

use crate::grpc_client::{
    ABORTED, DEADLINE_EXCEEDED, GrpcClient, INVALID_ARGUMENT, OK, UNIMPLEMENTED, UNKNOWN, framed,
};
use crate::http_client::get;
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports, has_tool, text, wait_until};
use server::ClusterConfig;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::runtime::Runtime;

/// A message with the key `k`.
const KEY: &[u8] = b"\x0a\x01k";
const GET: &str = "shardlab.v1.Kv/Get";
const HEALTH: &str = "grpc.health.v1.Health/Check";

fn in_checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn start(test: &str, options: &str) -> Sandbox {
    let mut sandbox = Sandbox::new(test);
    sandbox.start_cluster(&args(&format!("cluster up --dir data --groups 1 {options}")), "up");
    sandbox
}

fn config(sandbox: &Sandbox) -> ClusterConfig {
    ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap()
}

fn address(sandbox: &Sandbox, name: &str) -> String {
    let cluster = config(sandbox);
    cluster.nodes.values().find(|node| node.name == name).unwrap().grpc.clone().unwrap()
}

/// Returns all that grpcurl prints.
fn grpcurl(sandbox: &Sandbox, node: &str, options: &str, method: &str) -> String {
    let mut command = Command::new("grpcurl");
    command.current_dir(&sandbox.root).args(args(options)).arg(address(sandbox, node));
    let output = command.args(args(method)).output().unwrap();
    text(&output.stdout) + &text(&output.stderr)
}

#[track_caller]
fn assert_has(output: &str, expected: &str) {
    assert!(output.contains(expected), "`{expected}` is not in: {output}");
}

pub fn run_python(sandbox: &Sandbox, module: &str) {
    let dir = &in_checkout("server/python/tests");
    let Some(python) = std::env::var_os("SHARDLAB_PYTHON") else {
        return testkit::tool::skip("set SHARDLAB_PYTHON to a Python that has server/python");
    };
    let mut command = Command::new(python);
    command.args(["-B", "-m", "unittest"]).args(args(module)).current_dir(dir);
    command.env("SHARDLAB", env!("CARGO_BIN_EXE_shardlab")).env_remove("SHARDLAB_ENDPOINT");
    let output = command.env("SHARDLAB_DIR", sandbox.root.join("data")).output().unwrap();
    println!("{}{}", text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{module} in {} has failed", dir.display());
    assert!(!text(&output.stderr).contains("Ran 0 tests"), "{module} has no test");
}

fn client(sandbox: &Sandbox, node: &str) -> GrpcClient {
    GrpcClient::new(vec![address(sandbox, node)], TIMEOUT)
}

async fn code(mut client: GrpcClient, method: &str, body: Vec<u8>) -> u8 {
    client.send(method, body).await.expect("the node replies").0
}

#[test]
fn the_descriptors_are_compiled_from_the_proto_file() {
    if !has_tool("grpcurl", "grpcurl") {
        return;
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut command = Command::new("grpcurl");
    command.current_dir(in_checkout("server/proto")).args(args("-proto shardlab/v1/kv.proto"));
    let output = command.arg("-protoset-out").arg(file.path()).arg("list").output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    let compiled = fs::read(file).unwrap();
    for folder in ["server/src/gateway/grpc", "server/python/src/shardlab"] {
        let copy = in_checkout(folder).join("kv.binpb");
        if std::env::var_os("UPDATE_PAGES").is_some() {
            fs::write(&copy, &compiled).unwrap();
        }
        assert!(fs::read(copy).unwrap() == compiled, "{folder}: run this test with UPDATE_PAGES=1");
    }
}

#[test]
fn the_python_client_passes_its_tests() {
    run_python(&start("grpc-python", "--replicas 1 --grpc"), "test_client");
}

#[test]
fn the_python_client_bears_slow_and_broken_links() {
    run_python(&start("grpc-python-links", "--replicas 1 --grpc"), "test_slow_link");
}

#[test]
fn the_library_of_python_can_use_gzip_and_the_whole_of_the_standard_services() {
    run_python(&start("grpc-standard", "--replicas 1 --grpc"), "test_standard");
}

#[test]
fn the_counters_of_python_clients_are_exact_after_ten_kills_of_leaders() {
    run_python(&start("grpc-counters", "--grpc"), "test_counters");
}

#[test]
fn grpcurl_finds_and_calls_the_services_of_every_node() {
    if !has_tool("grpcurl", "grpcurl") {
        return;
    }
    let port = free_http_ports();
    let sandbox = start("grpcurl", &format!("--replicas 1 --grpc {port} --http {}", port + 10));
    let hint = format!("gRPC clients: 127.0.0.1:{},127.0.0.1:{}\n", port + 1, port + 2);
    assert_has(&sandbox.read("up"), &hint);
    let call =
        |json: &str, method| grpcurl(&sandbox, "m1", &format!("-plaintext -d {json}"), method);
    assert_has(&grpcurl(&sandbox, "g1-1", "-plaintext", "list"), "shardlab.v1.Kv\n");
    let put = call(r#"{"key":"aw==","value":"dg=="}"#, "shardlab.v1.Kv/Put");
    assert_has(&put, r#""version": "1""#);
    assert_eq!(get(port + 12, "/v1/kv/k").unwrap(), "v");
    for (json, method, expected) in [
        (r#"{"key":"aw=="}"#, GET, r#""value": "dg==""#),
        ("{}", "shardlab.v1.Kv/Scan", r#""value": "dg==""#),
        (r#"{"limit":0}"#, "shardlab.v1.Kv/Scan", "use a `limit` from 1 to 1024"),
        (r#"{"ttl_millis":0}"#, "shardlab.v1.Kv/Put", "use a `ttl_millis` from 1"),
        (r#"{"condition":{}}"#, "shardlab.v1.Kv/Put", "`condition` is empty"),
        (r#"{"condition":{"version":7}}"#, "shardlab.v1.Kv/Delete", "FailedPrecondition"),
        ("{}", HEALTH, r#""SERVING""#),
        (r#"{"service":"other"}"#, HEALTH, "NotFound"),
        ("{} -authority other.example", GET, "PermissionDenied"),
    ] {
        assert_has(&call(json, method), expected);
    }
    assert_has(&get(port + 11, "/metrics").unwrap(), r#"interface="grpc""#);
    assert_eq!(get(port + 1, "/v1/kv/k"), None, "a client of HTTP/1.1 gets a refusal");
    sandbox.run_ok(&args("cluster join 2 --dir data"));
    assert_has(&grpcurl(&sandbox, "g2-1", r#"-plaintext -d {"key":"aw=="}"#, GET), "dg==");
    check_health_watch(sandbox);
}

/// A watcher learns that the node serves, and then that it stops.
fn check_health_watch(mut sandbox: Sandbox) {
    let mut command = Command::new("grpcurl");
    command.args(["-plaintext", &address(&sandbox, "g2-1"), "grpc.health.v1.Health/Watch"]);
    let watcher = sandbox.spawn_command(command, "health");
    wait_until("the node serves", || sandbox.read("health").find("\"SERVING\""));
    sandbox.run_ok(&args("cluster stop g2-1 --dir data"));
    sandbox.wait(watcher);
    assert_has(&sandbox.read("health"), "the node is stopping");
}

#[test]
fn the_code_of_a_failed_write_tells_whether_it_may_have_been_executed() {
    let sandbox = start("grpc-codes", "--grpc");
    let (runtime, node) = (Runtime::new().unwrap(), || client(&sandbox, "g1-1"));
    let hurried = |node: GrpcClient| node.with("grpc-timeout", "50m");
    for (client, method, body, expected) in [
        (node(), "Put", Vec::new(), INVALID_ARGUMENT),
        (node(), "Put", framed(KEY).repeat(2), INVALID_ARGUMENT),
        (node(), "Put", framed(&KEY[..2]), INVALID_ARGUMENT),
        // Field 6, and compressed messages.
        (node(), "Put", framed(b"\x30\x01"), INVALID_ARGUMENT),
        (node(), "Put", vec![1, 0, 0, 0, 0], INVALID_ARGUMENT),
        (node().with("grpc-encoding", "gzip"), "Put", vec![1, 0, 0, 0, 1, 7], INVALID_ARGUMENT),
        (node().with("grpc-encoding", "zstd"), "Put", vec![1, 0, 0, 0, 0], UNIMPLEMENTED),
        (node().with("grpc-encoding", "zstd"), "Put", framed(KEY), OK),
        (node(), "Increment", framed(KEY), UNIMPLEMENTED),
        (node().with("grpc-timeout", "soon"), "Put", framed(KEY), INVALID_ARGUMENT),
        (node().with("idempotency-key", "1"), "Put", framed(KEY), INVALID_ARGUMENT),
        (node(), "Put", framed(KEY), OK),
        (hurried(node()), "Watch", framed(KEY), DEADLINE_EXCEEDED),
    ] {
        assert_eq!(runtime.block_on(code(client, method, body.clone())), expected, "{body:?}");
    }
    for node in ["g1-2", "g1-3", "m2", "m3"] {
        sandbox.run_ok(&["cluster", "kill", node, "--dir", "data"]);
    }
    // Only g1-1 has a session, without which a node cannot send a write.
    let puts = [node(), client(&sandbox, "m1"), hurried(client(&sandbox, "m1"))];
    let puts = puts.map(|client| runtime.spawn(code(client, "Put", framed(KEY))));
    if has_tool("grpcurl", "grpcurl") {
        assert_has(&grpcurl(&sandbox, "g1-1", "-plaintext", HEALTH), "NOT_SERVING");
    }
    assert_eq!(
        puts.map(|put| runtime.block_on(put).unwrap()),
        [UNKNOWN, ABORTED, DEADLINE_EXCEEDED]
    );
}

#[test]
fn grpc_has_the_access_rules_of_http() {
    if !has_tool("grpcurl", "grpcurl") {
        return;
    }
    let port = free_http_ports();
    let sandbox = start("grpc-access", &format!("--replicas 1 --tls --grpc --http {port}"));
    let restart = |cluster: &ClusterConfig| {
        sandbox.run(&args("cluster kill m1 --dir data"));
        cluster.save(&sandbox.root.join("data/cluster.toml")).unwrap();
        text(&sandbox.run(&args("cluster restart m1 --dir data")).stderr)
    };
    let mut cluster = config(&sandbox);
    let mut tokenless = cluster.clone();
    tokenless.http.token_file = None;
    tokenless.http.tls = true;
    tokenless.nodes.values_mut().next().unwrap().grpc = Some(format!("0.0.0.0:{}", port + 10));
    assert_has(&restart(&tokenless), "other machines could use gRPC");

    // A port on a loopback address must not bypass the certificates of the node port.
    restart(&cluster);
    assert_has(&grpcurl(&sandbox, "m1", "-plaintext", "list"), "Unauthenticated");
    run_python(&sandbox, "test_token");

    cluster.grpc.tls = true;
    restart(&cluster);
    let trust =
        format!("-cacert data/tls/ca.pem -authority node-1.cluster-{}.shardlab", cluster.cluster);
    let identity = format!("{trust} -cert data/tls/client.pem -key data/tls/client.key");
    assert_has(&grpcurl(&sandbox, "m1", &identity, "list"), "shardlab.v1.Kv");
    run_python(&sandbox, "test_tls");
    for options in [&trust, "-plaintext"] {
        let options = format!("{options} -connect-timeout 1");
        assert_has(&grpcurl(&sandbox, "m1", &options, "list"), "Failed to dial");
    }
}

#[test]
fn the_configuration_keeps_valid_settings_for_grpc_and_refuses_others() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.toml");
    let load = |table: &str, node: &str| {
        let first = "[[node]]\nname = 'm1'\naddress = '127.0.0.1:1'";
        fs::write(&file, format!("cluster = 7\n[grpc]\n{table}\n{first}\n{node}")).unwrap();
        ClusterConfig::load(&file)
    };
    let mut cluster = load("listen = '0.0.0.0:2'", "grpc = '127.0.0.1:3'").unwrap();
    cluster.add_named("m2", "127.0.0.2:1", dir.path().join("m2"), false).unwrap();
    let addresses =
        Vec::from_iter(cluster.nodes.values().flat_map(|node| cluster.grpc_advertised(node)));
    assert_eq!(addresses, ["127.0.0.1:3", "127.0.0.2:2"]);
    cluster.save(&file).unwrap();
    assert_eq!(ClusterConfig::load(&file), Ok(cluster));
    for (table, node, expected) in [
        ("listen = '7001'", "", "`listen` of `[grpc]` is `7001`"),
        ("tls = true", "", "`tls` of `[grpc]` needs"),
        ("nodes = {}", "", "unknown field `nodes`"),
        ("", "grpc = 'a'", "node `m1`: `grpc` is `a`"),
    ] {
        assert_has(&load(table, node).unwrap_err().to_string(), expected);
    }
}
