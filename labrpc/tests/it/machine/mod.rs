//! Hosts in one process, and a client that speaks the protocol byte by byte.

use crate::logs::Logs;
use futures::future::{Either, LocalBoxFuture, select};
use labrpc::net::{Host, HostConfig};
use labrpc::{Env, Kind, NodeId};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub const PING: Kind = Kind::new("ping");
pub const S1: NodeId = NodeId(1);
pub const S2: NodeId = NodeId(2);

/// Runs a test on one thread, and records its log.
pub fn run<F: Future<Output = ()>>(test: impl FnOnce(Logs) -> F) {
    let logs = Logs::default();
    let _kept = logs.keep();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // Boxed, so that the runtime is compiled once and not for each test.
    let test: LocalBoxFuture<'_, ()> = Box::pin(test(logs.clone()));
    runtime.block_on(test);
}

pub fn localhost() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

pub fn config(id: NodeId) -> HostConfig {
    HostConfig { listen: Some(localhost()), ..HostConfig::new(id, 7) }
}

/// Starts two hosts that know each other's address.
pub fn pair(one: HostConfig, two: HostConfig) -> (Host, Host) {
    let (one, two) = (Host::start(one).unwrap(), Host::start(two).unwrap());
    introduce(&one, &two);
    introduce(&two, &one);
    (one, two)
}

pub fn introduce(host: &Host, other: &Host) {
    host.set_peer(other.env().id(), other.local_addr().unwrap().to_string());
}

/// Waits until a condition holds. The timeout is one minute, because the machine may be busy.
pub async fn until(env: &Env, what: &str, mut is_so: impl FnMut() -> bool) {
    let end = env.now() + Duration::from_secs(60);
    while !is_so() {
        assert!(env.now() < end, "timeout while waiting until {what}");
        env.sleep(Duration::from_millis(2)).await;
    }
}

pub async fn soon<T>(env: &Env, future: impl Future<Output = T>) -> T {
    match select(pin!(future), env.sleep(Duration::from_secs(60))).await {
        Either::Left((outcome, _)) => outcome,
        Either::Right(_) => panic!("timeout"),
    }
}

/// Whether `one` gets a reply from `two` within this time.
pub async fn answers_within(span: Duration, one: &Host, two: &Host) -> bool {
    let (one, two) = (one.env(), two.env());
    let ask = one.call(two.id(), PING, &b"hi"[..], one.now() + span);
    let serve = async {
        let request = two.accept().await;
        two.reply(&request, &b"yes"[..]);
        std::future::pending::<()>().await;
    };
    match select(pin!(ask), pin!(serve)).await {
        Either::Left((outcome, _)) => outcome.is_ok_and(|answer| answer == "yes"),
        Either::Right(_) => false,
    }
}

pub async fn can_talk(one: &Host, two: &Host) -> bool {
    answers_within(Duration::from_secs(10), one, two).await
}

/// Performs a handshake with hand-written bytes, to pin the wire format.
pub async fn handshake_by_hand(address: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let (cluster, node, whom, boot) =
        (7u64.to_le_bytes(), [9u8, 0, 0, 0], [1u8, 0, 0, 0], [1u8, 0, 0, 0]);
    // Token 0: this node has no disk. Question 0: this node has not heard from the other one.
    let rest = [&boot[..], &[0; 8], &[0; 4], b"release3\x01", &[5; 23]].concat();
    let hello = [&b"shardlab"[..], &[4, 0], &[0], &cluster, &node, &whom, &rest].concat();
    // The answer to the question 0 is 0.
    stream.write_all(&[&hello[..], &[0; 8]].concat()).await.unwrap();
    let mut reply = [0; 75 + 1 + 8];
    stream.read_exact(&mut reply).await.unwrap();
    assert_eq!(
        (&reply[..10], &reply[75..]),
        (&b"shardlab\x04\0"[..], &[0; 9][..]),
        "the reply is a hello, followed by a welcome and the answer 0"
    );
    stream
}

/// A node with one well-behaved peer that uses the same connection before and after the test.
pub struct Served {
    pub one: Host,
    pub two: Host,
    pub env: Env,
    pub address: SocketAddr,
    pub logs: Logs,
}

impl Served {
    pub async fn start(logs: Logs, one: HostConfig, two: HostConfig) -> Served {
        let (one, two) = pair(one, two);
        assert!(can_talk(&two, &one).await);
        let (env, address) = (one.env(), one.local_addr().unwrap());
        Served { one, two, env, address, logs }
    }

    /// Checks that the log contains this line exactly once and that the node still serves its peer.
    /// Returns the line.
    pub async fn goes_on(&self, line: &str) -> String {
        until(&self.env, line, || self.logs.has(line)).await;
        let said = self.logs.one(line);
        assert!(can_talk(&self.two, &self.one).await);
        assert_eq!(
            self.two.counters().peers[&S1].connections,
            1,
            "the peer uses its original connection"
        );
        said
    }
}
