//! Serves HTTP/2 on one connection.
//!
//! All calls of a connection run in its task. So the replies to a batch of log entries share their
//! system calls. With a task for each call, each reply would wake the connection separately.

use super::GrpcServer;
use super::cork::CorkedStream;
use crate::gateway::http::short_reply;
use crate::gateway::stream::ByteStream;
use axum::body::Body;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hyper::Request;
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// The first bytes from a client of HTTP/2 (RFC 9113, §3.4).
const PREFACE: &[u8] = b"PRI ";
/// The most calls in progress on a connection. The client's library holds back further calls.
const MAX_STREAMS: u32 = 128;
/// The client works on these replies while the node prepares the next ones.
const REPLIES_PER_WRITE: usize = 16;
/// Maximum size of the metadata of a call, in bytes.
const MAX_METADATA: u32 = 64 << 10;

/// Hands each new call to the task of its connection.
#[derive(Clone)]
struct CallQueue(UnboundedSender<BoxFuture<'static, ()>>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for CallQueue {
    fn execute(&self, call: F) {
        // The receiver outlives the connection.
        let _ = self.0.unbounded_send(call.boxed());
    }
}

/// Serves calls until the client leaves or stays idle, or until the node stops.
pub(super) async fn converse(server: Arc<GrpcServer>, stream: Box<dyn ByteStream>) {
    // Larger reads bypass this buffer.
    let mut stream = BufReader::with_capacity(PREFACE.len(), stream);
    if let Ok(Ok(true)) = timeout(server.limits.idle, greet(&mut stream)).await
        && let Err(error) = run_calls(server, stream).await
    {
        tracing::debug!(target: "shardlab::http", "a connection ended: {error}");
    }
}

/// Returns whether the client speaks HTTP/2. Any other client gets one line with the reason.
async fn greet(stream: &mut BufReader<Box<dyn ByteStream>>) -> io::Result<bool> {
    if PREFACE.starts_with(stream.fill_buf().await?) {
        return Ok(true);
    }
    let reason = "this port serves gRPC: use a client for gRPC, or the node's port for HTTP";
    stream.write_all(short_reply("400 Bad Request", reason).as_bytes()).await?;
    stream.shutdown().await?;
    // Unread input would reset the connection, and the client would lose the reply.
    tokio::io::copy(stream, &mut tokio::io::sink()).await?;
    Ok(false)
}

async fn run_calls(
    server: Arc<GrpcServer>,
    stream: BufReader<Box<dyn ByteStream>>,
) -> io::Result<()> {
    let (limits, mut stopping) = (server.limits, server.stopping.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        let server = server.clone();
        async move {
            let response = server.answer(request.map(Body::new)).await;
            Ok::<_, Infallible>(response.unwrap_or_else(Status::into_http))
        }
        .boxed()
    });
    let ((queue, mut arrivals), mut calls) = (unbounded(), FuturesUnordered::new());
    let mut http = http2::Builder::new(CallQueue(queue));
    http.max_concurrent_streams(MAX_STREAMS).max_header_list_size(MAX_METADATA);
    http.timer(TokioTimer::new()).auto_date_header(false);
    http.keep_alive_interval(limits.idle).keep_alive_timeout(limits.unread);
    let (stream, output) = CorkedStream::pair(stream);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    let (mut stopped, mut idle) = (pin!(stopping.changed()), pin!(sleep(limits.idle)));
    let mut is_closing = false;
    poll_fn(|task| {
        let ended = connection.poll_unpin(task).map_err(io::Error::other);
        // If the socket is full, it wakes this task later.
        let _ = output.poll_send(task)?;
        if ended.is_ready() {
            return ended;
        }
        while let Poll::Ready(Some(call)) = arrivals.poll_next_unpin(task) {
            calls.push(call);
        }
        // A call ends when its reply is queued, which can be long before a slow link has taken it.
        if output.take_progress() || !calls.is_empty() {
            if (0..REPLIES_PER_WRITE).all(|_| calls.poll_next_unpin(task) == Poll::Ready(Some(())))
            {
                task.waker().wake_by_ref();
            }
            idle.as_mut().reset(Instant::now() + limits.idle);
        }
        let is_idle = calls.is_empty() && idle.poll_unpin(task).is_ready();
        if is_closing && is_idle {
            // The client has ignored the request to close.
            return Poll::Ready(Ok(()));
        }
        if !is_closing && (is_idle || stopped.poll_unpin(task).is_ready()) {
            is_closing = true;
            connection.as_mut().graceful_shutdown();
            idle.as_mut().reset(Instant::now() + limits.unread);
            task.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await
}
