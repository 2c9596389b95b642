//! `--tls` and `--tls-all` in both stores: what the commands say about each port is true, and the
//! examples of the pages work.

use crate::cluster::{read_page, shell_scripts};
use crate::grpc::run_python;
use crate::http::has_curl;
use crate::sandbox::{Sandbox, args, free_http_ports, has_tool, wait_until};
use server::ClusterConfig;

const PLAIN: &str = "no TLS, needs the token";
const PROTECTED: &str = "TLS, needs a certificate";
const CLIENT_PORTS: [&str; 5] = ["HTTP", "gRPC", "Redis", "memcached", "memcached discovery"];
const IDENTITY: &str =
    "--cacert data/tls/ca.pem --cert data/tls/client.pem --key data/tls/client.key";

/// Checks the output of `up` and the log of a node.
#[track_caller]
fn assert_says(sandbox: &Sandbox, files: [&str; 2], protocol: &str, protection: &str) {
    for file in files {
        let last = wait_until("the port is described", || {
            let (text, start) = (sandbox.read(file), format!("{protocol} at 127.0.0.1:"));
            text.lines()
                .rfind(|line| line.contains(&start) && line.contains("TLS"))
                .map(String::from)
        });
        assert!(last.contains(&format!(": {protection}")), "{file}: {protocol}: {last}");
    }
}

/// The script of a page that contains `text`.
fn example(page: &str, text: &str) -> String {
    let scripts = shell_scripts(&read_page(page));
    scripts.into_iter().find(|script| script.contains(text)).expect("the page has the example")
}

#[test]
fn a_cluster_says_which_ports_are_plain_and_can_protect_them_all() {
    if !has_curl() || !has_tool("redis-cli", "redis-tools") || !has_tool("grpcurl", "grpcurl") {
        return;
    }
    let (mut sandbox, port) = (Sandbox::new("tls-all"), free_http_ports());
    let options = format!("--groups 1 --replicas 1 --tls --http {port} --grpc --redis");
    let up = sandbox.start_cluster(&args(&format!("cluster up --dir data {options}")), "plain");
    assert_says(&sandbox, ["plain", "data/m1/log"], "node port", PROTECTED);
    for port in &CLIENT_PORTS[..3] {
        assert_says(&sandbox, ["plain", "data/m1/log"], port, PLAIN);
    }

    // The nodes outlive this signal.
    sandbox.stop(up, "-KILL");
    let protect = args("cluster up --dir data --tls-all");
    assert!(sandbox.run_err(&protect).1.contains("is running and would ignore --tls-all"));
    sandbox.run_script("for node in m1 g1-1; do shardlab cluster kill $node --dir data; done");
    sandbox.start_cluster(&[&protect[..], &["--memcached"]].concat(), "up");
    CLIENT_PORTS.iter().for_each(|it| assert_says(&sandbox, ["up", "data/m1/log"], it, PROTECTED));

    let file = sandbox.root.join("data/cluster.toml");
    let config = ClusterConfig::load(&file).unwrap();
    let ports = config.protocols_advertised(config.find("m1").unwrap());
    let (redis, memcached) = (ports.redis.unwrap(), ports.memcached.unwrap());
    let own = |script: String| {
        let script = script.replace("cluster-7", &format!("cluster-{}", config.cluster));
        let script = script
            .replace("localhost:7001", config.grpc_listen(config.find("m1").unwrap()).unwrap());
        let script = script.replace("6380", redis.rsplit_once(':').unwrap().1);
        script.replace("127.0.0.1:11212", &memcached).replace(":8001", &format!(":{}", port + 1))
    };
    let clients = own(example("docs/reference/certificates.md", "redis-cli"));
    sandbox.run_script(&format!("({clients}) > replies"));
    let replies = sandbox.read("replies");
    for expected in ["\"g1-1\"", "shardlab.v1.Kv", "PONG", "VERSION"] {
        assert!(replies.contains(expected), "`{expected}` is not in: {replies}");
    }
    sandbox.run_script(&own(example("docs/reference/http.md", "--cacert") + " > /dev/null"));
    sandbox.run_script("$(sed -n 's/^Redis clients: //p' up) ping | grep PONG");
    sandbox.run_script(&own("if curl -sf http://127.0.0.1:8001/v1/nodes; then false; fi
         if redis-cli -p 6380 ping | grep PONG; then false; fi"
        .into()));
    run_python(&sandbox, "test_tls_example");
}

#[test]
fn a_certificate_admits_a_client_to_the_https_of_a_ring() {
    if !has_curl() {
        return;
    }
    let (mut sandbox, port) = (Sandbox::new("ring-tls-all"), free_http_ports());
    let options = format!("ring up --dir data --nodes 1 --http {port}");
    let up = sandbox.start_cluster(&args(&format!("{options} --tls")), "plain");
    assert_says(&sandbox, ["plain", "data/S1/log"], "node port", PROTECTED);
    assert_says(&sandbox, ["plain", "data/S1/log"], "HTTP", PLAIN);
    sandbox.stop(up, "-INT");
    sandbox.start_cluster(&args(&format!("{options} --tls-all")), "up");
    assert_says(&sandbox, ["up", "data/S1/log"], "HTTP", PROTECTED);
    let ring = server::ring::RingFile::load(&sandbox.root.join("data")).unwrap().ring;
    let (name, port) = (format!("node-1.cluster-{ring}.shardlab"), port + 1);
    let url = format!("--connect-to ::127.0.0.1: https://{name}:{port}/metrics");
    sandbox.run_script(&format!(
        "curl -sSf --noproxy '*' {IDENTITY} {url}
         if curl -sf --noproxy '*' --cacert data/tls/ca.pem {url}; then false; fi
         if curl -sf http://127.0.0.1:{port}/metrics; then false; fi"
    ));
}
