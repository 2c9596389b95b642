//! A node serves as many watchers as it admits, and each gets exactly its own changes.

use crate::grpc_client::framed;
use crate::sandbox::{Sandbox, TIMEOUT, args, free_http_ports};
use bytes::Bytes;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use server::gateway::grpc::messages::{Message, WatchRequest, WatchResponse};
use testkit::http_body_util::{BodyExt, Full};
use testkit::hyper::Request;
use testkit::hyper::body::Incoming;
use testkit::hyper::client::conn::{http1, http2};
use testkit::hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

/// Both protocols together reach the limit of a node.
const EACH: usize = 1_024;
const KEYS: [&str; 8] = ["a1", "a2", "ab1", "ab2", "b1", "b2", "b3", "c"];
const PREFIXES: [&str; 5] = ["", "a", "ab", "b", "c"];

struct OpenWatch {
    body: Incoming,
    is_grpc: bool,
    unread: Vec<u8>,
}

impl OpenWatch {
    /// The key of the next change.
    async fn next(&mut self) -> String {
        loop {
            match self.take_event() {
                Some(key) if !key.is_empty() => return key,
                Some(_) => {}
                None => {
                    let frame = self.body.frame().await.expect("the watch goes on").unwrap();
                    self.unread.extend(frame.into_data().expect("the watch has no error"));
                }
            }
        }
    }

    /// The key is empty for progress.
    fn take_event(&mut self) -> Option<String> {
        if self.is_grpc {
            let end = 5 + u32::from_be_bytes(self.unread.get(1..5)?.try_into().unwrap()) as usize;
            let key = WatchResponse::decode(self.unread.get(5..end)?).unwrap().key;
            self.unread.drain(..end);
            return Some(String::from_utf8(key.into()).unwrap());
        }
        let end = self.unread.windows(2).position(|it| it == b"\n\n")? + 2;
        let event = String::from_utf8(self.unread.drain(..end).collect()).unwrap();
        let data: serde_json::Value = event.split_once("data: ").unwrap().1.parse().unwrap();
        Some(data["key"].as_str().unwrap_or_default().into())
    }
}

async fn connect(port: u16) -> TokioIo<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.set_nodelay(true).unwrap();
    TokioIo::new(stream)
}

/// `Err` has the status of a refusal.
async fn get(port: u16, path: &str) -> Result<OpenWatch, u16> {
    let (mut client, connection) = http1::handshake(connect(port).await).await.unwrap();
    tokio::spawn(connection);
    let request = Request::get(path).header("host", "localhost").body(Full::<Bytes>::default());
    let (head, body) = client.send_request(request.unwrap()).await.unwrap().into_parts();
    let watch = OpenWatch { body, is_grpc: false, unread: Vec::new() };
    if head.status.is_success() { Ok(watch) } else { Err(head.status.as_u16()) }
}

async fn open_all(http: u16, grpc: u16) -> Vec<(&'static str, OpenWatch)> {
    let handshake = http2::handshake(TokioExecutor::new(), connect(grpc).await);
    let (mut client, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let mut watches = Vec::new();
    for prefix in PREFIXES.into_iter().cycle().take(EACH) {
        watches.push((prefix, get(http, &format!("/v1/watch/{prefix}")).await.unwrap()));
        let message = WatchRequest { prefix: prefix.into(), cursor: String::new() };
        let request = Request::post("http://localhost/shardlab.v1.Kv/Watch")
            .header("content-type", "application/grpc")
            .body(Full::new(Bytes::from(framed(&message.encode_to_vec()))));
        let body = client.send_request(request.unwrap()).await.unwrap().into_body();
        watches.push((prefix, OpenWatch { body, is_grpc: true, unread: Vec::new() }));
    }
    watches
}

async fn expect_each_key_once(prefix: &str, watch: &mut OpenWatch) {
    let expected = Vec::from_iter(KEYS.into_iter().filter(|key| key.starts_with(prefix)));
    let mut seen = Vec::new();
    while seen.len() < expected.len() {
        seen.push(watch.next().await);
    }
    seen.sort();
    assert_eq!(seen, expected, "prefix `{prefix}`");
}

#[test]
fn a_node_serves_a_thousand_watchers_of_each_protocol() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if maximum.is_some_and(|it| it < 16_384) {
        return testkit::tool::skip("the hard limit of file descriptors is below 16,384");
    }
    setrlimit(Resource::Nofile, Rlimit { current: current.map(|it| it.max(8_192)), maximum })
        .unwrap();
    let (mut sandbox, port) = (Sandbox::new("many-watchers"), free_http_ports());
    let options = format!("--groups 1 --replicas 1 --shards 4 --http {port} --grpc {}", port + 10);
    sandbox.start_cluster(&args(&format!("cluster up --dir data {options}")), "up");
    let (http, writes) = (port + 1, KEYS.map(|key| format!("put {key} v\n")).concat());
    let write =
        || assert!(sandbox.run_with_input(&args("kv shell --dir data"), &writes).status.success());
    let test = async {
        let mut watches = open_all(http, port + 11).await;
        assert_eq!(get(http, "/v1/watch").await.err(), Some(429));
        assert!(get(http, "/v1/nodes").await.is_ok(), "watchers must not lock out other clients");
        for _ in 0..2 {
            write();
            for (prefix, watch) in &mut watches {
                expect_each_key_once(prefix, watch).await;
            }
            // It begins far behind the others, with which it shares its reads.
            watches.pop();
            let mut late = loop {
                if let Ok(watch) = get(http, "/v1/watch/c?from=0").await {
                    break watch;
                }
            };
            assert_eq!(late.next().await, "c");
        }
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async { tokio::time::timeout(2 * TIMEOUT, test).await }).unwrap();
}
