//! Raw requests to a running listener: what hostile, mistaken and slow clients send, and what they
//! get. The cluster of the node is unreachable, so a request that passes all checks fails with 503.

use super::{Access, ClientLimits, ClientPort, Listener, WriteTurns, paths, watch};
use crate::client::{Client, ClientOptions};
use crate::cluster::config::ClusterConfig;
use crate::cluster::load::LoadRecorder;
use crate::cluster::registry::NodeInfo;
use crate::gateway::{Context, Gateway, Listeners};
use crate::metrics::Metrics;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// Timeout for each reply. Long, because the machine can be busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// A valid request that ends the connection. It follows each request of a table, and shows whether
/// the node still understands the connection.
const LAST: &str = "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

/// A listener on a free port.
pub struct Served {
    pub address: SocketAddr,
    _gateway: Gateway,
    _runtime: Runtime,
}

fn serve(limits: ClientLimits) -> Served {
    serve_with(limits, Access::for_owner())
}

fn serve_with(limits: ClientLimits, access: Access) -> Served {
    serve_on(limits, access, |it| Listeners { http: Some(it), grpc: None, tcp: None })
}

pub fn serve_on(
    limits: ClientLimits,
    access: Access,
    listeners: impl FnOnce(Listener) -> Listeners,
) -> Served {
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let mut config = ClusterConfig::new(7);
    // Port 1 is closed on this machine.
    config.add_named("m1", "127.0.0.1:1", "m1".into(), false).unwrap();
    let (address, gateway) = runtime.block_on(async {
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), None, limits).unwrap();
        let address = listener.local_addr().unwrap();
        let options =
            ClientOptions { timeout: Duration::from_millis(100), ..ClientOptions::default() };
        let nodes = NodeInfo::all_from_config(&config);
        let own = nodes[0].clone();
        let context = Context {
            client: Client::for_gateways(7, nodes, &options).unwrap(),
            metrics: Arc::new(Metrics::new(&own)),
            load: LoadRecorder::new(),
            access,
            scans: limits.scan_permits(),
            turns: WriteTurns::new(limits),
            own,
        };
        (address, Gateway::start(listeners(listener), context))
    });
    Served { address, _gateway: gateway, _runtime: runtime }
}

impl Served {
    /// Sends bytes on a new connection. Returns everything that the node sends until it closes the
    /// connection.
    fn exchange(&self, sent: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        // The node may close the connection before it has read everything.
        let _ = stream.write_all(sent);
        let (mut received, mut part) = (Vec::new(), [0; 4_096]);
        loop {
            match stream.read(&mut part) {
                Ok(0) => break,
                Ok(length) => received.extend_from_slice(&part[..length]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => break,
                Err(error) => panic!("the connection stays open: {error}"),
            }
        }
        String::from_utf8_lossy(&received).into_owned()
    }

    /// Sends each request, followed by [`LAST`], and compares the statuses of all replies.
    fn check(&self, table: &[(&str, &[u16])]) {
        for (request, expected) in table {
            let replies = self.exchange(format!("{request}{LAST}").as_bytes());
            assert_eq!(statuses(&replies), *expected, "{request:?} got {replies}");
        }
    }
}

fn statuses(replies: &str) -> Vec<u16> {
    replies.split("HTTP/1.1 ").skip(1).map(|reply| reply[..3].parse().unwrap()).collect()
}

/// If the node and a proxy before it disagree about where a request ends, an attacker can hide a
/// request in the body of another. Therefore the node closes the connection after each request
/// whose end is ambiguous.
#[test]
fn requests_with_an_ambiguous_end_close_the_connection() {
    let served = serve(ClientLimits::default());
    served.check(&[
        ("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", &[200, 200]),
        ("GET /healthz HTTP/1.1\nHost: localhost\n\n", &[200, 200]),
        // A carriage return without a line feed, a folded line and a zero byte.
        ("GET /healthz HTTP/1.1\rHost: localhost\r\n\r\n", &[400]),
        ("GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: a\rY: b\r\n\r\n", &[400]),
        ("GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: a\r\n b\r\n\r\n", &[400]),
        ("GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: a\0b\r\n\r\n", &[400]),
        // Version 1.0 has no chunks.
        ("POST /write HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", &[400]),
    ]);
    for rest in [
        "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        "Content-Length: 1, 1\r\n\r\na",
        "Content-Length: +1\r\n\r\na",
        // Chunks and a length: the chunks count, and say that the body is empty.
        "Content-Length: 99\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 99\r\n\r\n0\r\n\r\n",
        // Encodings that a proxy may understand in another way.
        "Transfer-Encoding: chunked, gzip\r\n\r\n",
        "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
        "Transfer-Encoding: chunked\r\n\r\nx\r\n",
    ] {
        let request = format!("POST /write HTTP/1.1\r\nHost: localhost\r\n{rest}");
        served.check(&[(&request, &[400])]);
    }
}

#[test]
fn only_exact_paths_and_methods_are_served() {
    let get = |path: &str| format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let served = serve(ClientLimits::default());
    for (path, status) in [
        ("//healthz", 404),
        ("/healthz/", 404),
        ("/%68ealthz", 404),
        ("/v1/../healthz", 404),
        ("/v1/kv/", 404),
        ("/v1/kv/%zz", 400),
        ("/v1/kv/a?consistency=fast", 400),
        ("/v1/kv?limit=0", 400),
        ("/v1/kv?cursor=x", 400),
        ("/v1/kv?keys_only=x", 400),
        ("/write", 405),
        // In a key, dots and slashes have no meaning.
        ("/v1/kv/../../etc/passwd", 503),
        ("/v1/kv/..%2F..%2Fetc%2Fpasswd", 503),
    ] {
        served.check(&[(&get(path), &[status, 200])]);
    }
    served.check(&[
        ("DELETE /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", &[405, 200]),
        ("BREW /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", &[405, 200]),
        ("HEAD /delete/a HTTP/1.1\r\nHost: localhost\r\n\r\n", &[405, 200]),
    ]);
}

#[test]
fn beyond_loopback_only_a_few_paths_are_served_without_the_token() {
    let temporary = tempfile::tempdir().unwrap();
    let file = temporary.path().join("open-paths");
    std::fs::write(&file, "0123456789abcdef").unwrap();
    let address = "0.0.0.0:1".parse().unwrap();
    let port =
        ClientPort { protocol: "HTTP", address, has_tls: false, is_protected: false, remedy: "" };
    let access = Access::new(port, Some(&file)).unwrap();
    let served = serve_with(ClientLimits::default(), access);
    let open = ["/", "/dashboard/live.js", "/healthz", "/readyz", "/openapi.json"];
    let all = paths().map(|(path, _)| path).into_iter().chain([
        "/v1/events",
        "/v1/timeline",
        "/v1/control",
    ]);
    for path in all.chain(watch::PATHS).chain(open) {
        // No path supports this method, so 405 shows that the request was admitted.
        let without_token = if open.contains(&path) { 405 } else { 401 };
        for (header, status) in [
            ("X: a", without_token),
            ("Authorization: Bearer 0123456789abcdeg", without_token),
            ("Authorization: Bearer 0123456789abcdef", 405),
        ] {
            let path = path.replace(['{', '*', '}'], "");
            let request = format!("TRACE {path} HTTP/1.1\r\nHost: node\r\n{header}\r\n\r\n");
            served.check(&[(&request, &[status, 200])]);
        }
    }
}

#[test]
fn a_write_never_ignores_a_condition_or_a_parameter() {
    let served = serve(ClientLimits::default());
    for (line, header) in [
        ("POST /write", "If-None-Match: *"),
        ("POST /update", "If-Match: 1"),
        ("GET /delete/a", "If-Match: 1"),
        ("DELETE /v1/kv/a", "If-Match: 1, 2"),
        ("PUT /v1/kv/a?append", "If-None-Match: 1"),
        ("PUT /v1/kv/a?append=false", "X: a"),
    ] {
        let body = "Content-Length: 13\r\n\r\nkey=a&value=1";
        let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n{body}");
        served.check(&[(&request, &[400, 200])]);
    }
}

#[test]
fn an_unavailable_cluster_is_a_problem_that_says_when_to_retry() {
    let request = LAST.replace("/healthz", "/v1/kv/a");
    let reply = serve(ClientLimits::default()).exchange(request.as_bytes());
    for part in ["HTTP/1.1 503", "retry-after: 1\r\n", "content-type: application/problem+json"] {
        assert!(reply.contains(part), "{reply}");
    }
}

/// A browser sends these headers for pages from another site.
#[test]
fn pages_from_other_sites_cannot_change_data() {
    let served = serve(ClientLimits::default());
    let with = |line: &str, headers: &str| format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n");
    for (line, headers, status) in [
        ("GET /healthz", "Host: localhost\r\nSec-Fetch-Site: cross-site", 200),
        ("POST /write", "Host: localhost\r\nSec-Fetch-Site: same-origin", 400),
        ("POST /write", "Host: localhost:1\r\nOrigin: http://localhost:1", 400),
        ("POST /write", "Host: localhost\r\nSec-Fetch-Site: cross-site", 403),
        ("POST /write", "Host: localhost\r\nSec-Fetch-Site: same-site", 403),
        ("POST /write", "Host: localhost:1\r\nOrigin: http://localhost:2", 403),
        ("POST /write", "Host: localhost\r\nOrigin: null", 403),
        ("PUT /v1/kv/a", "Host: localhost\r\nOrigin: http://evil.example", 403),
        ("GET /delete/a", "Host: localhost\r\nSec-Fetch-Site: cross-site", 403),
        ("GET /delete/a", "Host: localhost\r\nSec-Purpose: prefetch;prerender", 403),
        // The site has changed its address to that of this machine.
        ("GET /read", "Host: evil.example", 403),
        ("GET http://evil.example/read", "Host: localhost", 403),
        ("GET /read", "Host: localhost\r\nHost: evil.example", 400),
        ("GET /read", "X: a", 400),
    ] {
        served.check(&[(&with(line, headers), &[status, 200])]);
    }
}

#[test]
fn large_requests_are_refused_before_they_are_complete() {
    let served = serve(ClientLimits::default());
    let start = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n";
    // The node reads up to 64 KiB more than the limit before it checks the size.
    let header = format!("{start}X: {}\r\n\r\n", "a".repeat(200_000));
    let headers = format!("{start}{}\r\n", "X: a\r\n".repeat(200));
    let body = "POST /write HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3000000\r\n\r\n";
    served.check(&[(&header, &[431]), (&headers, &[431]), (body, &[413])]);
    let chunked = "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n";
    let unfinished = format!("{chunked}300000\r\n{}", "a".repeat((2 << 20) + 1));
    assert_eq!(statuses(&served.exchange(unfinished.as_bytes())), [413]);
}

#[test]
fn slow_clients_lose_their_connection() {
    // Even on a busy machine, this test must send its first bytes in time.
    let short = Duration::from_secs(2);
    let served = serve(ClientLimits { idle: short, body: short, ..ClientLimits::default() });
    let replies = |sent: &str| statuses(&served.exchange(sent.as_bytes()));
    assert_eq!(replies(""), [0; 0]);
    assert_eq!(replies("GET /healthz HTTP/1.1\r\nHost: "), [0; 0]);
    assert_eq!(replies("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"), [200], "idle");
    let body = "POST /write HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nkey";
    assert_eq!(replies(body), [408]);
}

/// Controls can restart a node of a group whose writes have used all turns.
#[test]
fn writes_wait_for_their_turn_but_controls_do_not() {
    let turn = Duration::from_millis(1);
    let served = serve(ClientLimits { writes: 0, turn, ..ClientLimits::default() });
    for (line, status) in [
        ("PUT /v1/kv/a", 429),
        ("GET /delete/a", 429),
        ("GET /v1/kv/a", 503),
        // The request lacks the token.
        ("POST /v1/control", 403),
    ] {
        let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        served.check(&[(&request, &[status, 200])]);
    }
}

/// The client requests much more than the buffers of the two sockets can hold, and reads nothing.
/// It has the only connection.
#[cfg(target_os = "linux")]
#[test]
fn a_client_that_reads_nothing_loses_its_connection() {
    let unread = Duration::from_millis(300);
    let served = serve(ClientLimits { unread, connections: 1, ..ClientLimits::default() });
    let mut stream = TcpStream::connect(served.address).unwrap();
    stream.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
    let request = "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let _ = stream.write_all(request.repeat(10_000).as_bytes());
    let start = std::time::Instant::now();
    loop {
        let replies = served.exchange(LAST.as_bytes());
        if statuses(&replies) == [200] {
            break;
        }
        assert!(replies.is_empty() || replies.contains("limit of 1 connections"), "{replies}");
        assert!(start.elapsed() < PATIENCE, "the first client still has its connection");
        std::thread::sleep(Duration::from_millis(20));
    }
    drop(stream);
}

#[test]
fn other_protocols_get_one_line_with_the_reason() {
    let served = serve(ClientLimits::default());
    let first_words: [(&[u8], &str); 2] = [
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "speaks TLS, but this port"),
        (b"shardlab\x02\0", "does not speak HTTP: use the address of the node"),
    ];
    for (sent, expected) in first_words {
        let reply = served.exchange(sent);
        let (_, body) = reply.split_once("\r\n\r\n").unwrap();
        assert!(body.contains(expected) && body.lines().count() == 1, "{reply}");
    }
}

#[test]
fn the_description_lists_all_paths_with_their_methods() {
    let description = include_str!("openapi.json");
    let description: serde_json::Value = serde_json::from_str(description).unwrap();
    let described = description["paths"].as_object().unwrap().iter().map(|(path, methods)| {
        let methods = methods.as_object().unwrap().keys().map(|method| method.to_uppercase());
        (path.clone(), methods.collect::<BTreeSet<_>>())
    });
    let served = serve(ClientLimits::default());
    // Programs can use these paths of the dashboard, too.
    let paths = paths().map(|(path, _)| path).into_iter().chain([
        "/v1/events",
        "/v1/timeline",
        "/v1/control",
    ]);
    // The reply to an unsupported method lists the supported ones.
    let supported = paths.chain(watch::PATHS).map(|path| {
        let path = path.replace("{*", "{");
        let target = path.replace(['{', '}'], "");
        let trace = format!("TRACE {target} HTTP/1.1\r\nHost: localhost\r\n\r\n{LAST}");
        let reply = served.exchange(trace.as_bytes());
        let allow = reply.lines().find_map(|line| line.strip_prefix("allow: ")).unwrap();
        let methods = allow.split(',').filter(|method| *method != "HEAD").map(String::from);
        (path, methods.collect::<BTreeSet<_>>())
    });
    let described: BTreeMap<_, _> = described.collect();
    assert_eq!(described, supported.collect::<BTreeMap<_, _>>());
}
