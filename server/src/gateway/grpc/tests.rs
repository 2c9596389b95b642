//! The limits of connections and calls, in a node without a cluster.

use super::{MAX_CALLS, MAX_HEALTH_WATCHES};
use crate::gateway::Listeners;
use crate::gateway::http::tests::{Served, serve_on};
use crate::gateway::http::{Access, ClientLimits};
use axum::http::Request;
use bytes::Bytes;
use h2::SendStream;
use h2::client::{Connection, ResponseFuture, SendRequest};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::{Code, Status};

const WATCH: &str = "grpc.health.v1.Health/Watch";
const GET: &str = "shardlab.v1.Kv/Get";

fn with_node(limits: ClientLimits, test: impl AsyncFnOnce(&Served)) {
    let access = Access::for_owner;
    let listeners = |it| Listeners { http: None, grpc: Some((it, access())), tcp: None };
    let node = serve_on(limits, access(), listeners);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { timeout(Duration::from_secs(25), test(&node)).await }).unwrap();
}

async fn connect(node: &Served) -> (SendRequest<Bytes>, Connection<TcpStream>) {
    h2::client::handshake(TcpStream::connect(node.address).await.unwrap()).await.unwrap()
}

async fn client(node: &Served) -> SendRequest<Bytes> {
    let (client, connection) = connect(node).await;
    tokio::spawn(connection);
    client
}

/// Begins a call. A watch gets an empty message, and any other call waits for its message.
async fn begin(client: &SendRequest<Bytes>, method: &str) -> (ResponseFuture, SendStream<Bytes>) {
    let request = Request::post(format!("http://localhost/{method}"));
    let request = request.header("content-type", "application/grpc").body(()).unwrap();
    let mut call = client.clone().ready().await.unwrap().send_request(request, false).unwrap();
    if method == WATCH {
        call.1.send_data(Bytes::from_static(&[0; 5]), true).unwrap();
    }
    call
}

async fn is_refused(client: &SendRequest<Bytes>, method: &str) -> bool {
    let response = begin(client, method).await.0.await.unwrap();
    Status::from_header_map(response.headers())
        .is_some_and(|it| it.code() == Code::ResourceExhausted)
}

async fn take_all_watches(client: &SendRequest<Bytes>) -> Vec<h2::RecvStream> {
    let mut watches = Vec::new();
    for _ in 0..MAX_HEALTH_WATCHES {
        watches.push(begin(client, WATCH).await.0);
    }
    let responses = futures::future::try_join_all(watches).await.unwrap();
    responses.into_iter().map(|it| it.into_body()).collect()
}

#[test]
fn a_call_beyond_the_limit_is_refused_until_another_is_cancelled() {
    with_node(ClientLimits::default(), async |node| {
        let (mut calls, other) = (Vec::new(), client(node).await);
        while calls.len() < MAX_CALLS {
            let client = client(node).await;
            for _ in 0..64 {
                calls.push(begin(&client, GET).await);
            }
            assert_eq!(is_refused(&client, "none").await, calls.len() == MAX_CALLS);
        }
        calls.pop();
        while is_refused(&other, "none").await {}
    });
}

#[test]
fn a_cancelled_watch_makes_room_for_another() {
    with_node(ClientLimits::default(), async |node| {
        let (one, other) = (client(node).await, client(node).await);
        let mut watches = take_all_watches(&one).await;
        assert!(is_refused(&other, WATCH).await);
        // The node has nothing more to send, which would also reveal the end.
        watches.pop().unwrap().data().await.unwrap().unwrap();
        while is_refused(&other, WATCH).await {}
    });
}

#[test]
fn an_idle_connection_is_closed_and_a_silent_client_loses_its_watches() {
    let (idle, unread) = (Duration::from_secs(2), Duration::from_secs(2));
    with_node(ClientLimits { idle, unread, ..ClientLimits::default() }, async |node| {
        let (silent, mut connection) = connect(node).await;
        let _watches = tokio::select! {
            watches = take_all_watches(&silent) => watches,
            ended = &mut connection => panic!("{ended:?}"),
        };
        let (other, connection) = connect(node).await;
        let connection = tokio::spawn(connection);
        assert!(is_refused(&other, WATCH).await);
        while is_refused(&other, WATCH).await {}
        connection.await.unwrap().unwrap();
    });
}

#[test]
fn a_content_type_may_have_parameters() {
    let is_refused = |content: &str| {
        let request = Request::post("/").header("content-type", content);
        super::wire::refuse_other_content(&request.body(Default::default()).unwrap()).is_some()
    };
    assert!(
        !is_refused("application/grpc; charset=utf-8") && !is_refused("application/grpc+proto")
    );
    assert!(is_refused("application/grpc+json") && is_refused("application/grpc-web"));
}

#[test]
fn reflection_ends_at_the_deadline_of_its_call() {
    with_node(ClientLimits::default(), async |node| {
        let request = Request::post(format!("http://localhost{}", super::REFLECTION));
        let request =
            request.header("content-type", "application/grpc").header("grpc-timeout", "9m");
        let mut client = client(node).await.ready().await.unwrap();
        let (response, _open) = client.send_request(request.body(()).unwrap(), false).unwrap();
        let trailers = response.await.unwrap().into_body().trailers().await.unwrap().unwrap();
        assert_eq!(Status::from_header_map(&trailers).unwrap().code(), Code::DeadlineExceeded);
    });
}

#[test]
fn a_reply_is_compressed_only_for_a_client_that_uses_and_accepts_gzip() {
    use super::wire::{CallEncoding, framed};
    let flag = |used: &str, accepted: &str| {
        let request = Request::post("/").header("grpc-encoding", used);
        let request = request.header("grpc-accept-encoding", accepted).body(()).unwrap();
        framed(&(), CallEncoding::of(request.headers()))[0]
    };
    let flags =
        [flag("gzip", "identity, gzip"), flag("gzip", "identity"), flag("identity", "gzip")];
    assert_eq!(flags, [1, 0, 0]);
}
