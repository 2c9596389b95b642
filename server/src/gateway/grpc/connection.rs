//! Serves HTTP/2 on one connection.
//!
//! All calls of a connection run in its task. So the replies to a batch of log entries share their
//! system calls. With a task for each call, each reply would wake the connection separately.

use super::GrpcServer;
use super::call::body_of;
use super::cork::CorkedStream;
use crate::gateway::http::{ClientLimits, FromOtherUser, short_reply};
use crate::gateway::stream::ByteStream;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use h2::{Ping, PingPong};
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, sleep, timeout};

/// The first bytes from a client of HTTP/2 (RFC 9113, §3.4).
const PREFACE: &[u8] = b"PRI ";
/// The most calls in progress on a connection. The client's library holds back further calls.
const MAX_STREAMS: u32 = 1_024;
/// The client works on these replies while the node prepares the next ones.
const REPLIES_PER_WRITE: usize = 24;
/// Maximum size of the metadata of a call, in bytes.
const MAX_METADATA: u32 = 64 << 10;
/// The bytes that a client may send before the node reads them.
const WINDOW: u32 = 1 << 20;

/// Serves calls until the client leaves or stays idle, or until the node stops.
pub(super) async fn converse(
    server: Arc<GrpcServer>,
    stream: Box<dyn ByteStream>,
    mark: Option<FromOtherUser>,
) {
    // Larger reads bypass this buffer.
    let mut stream = BufReader::with_capacity(PREFACE.len(), stream);
    if let Ok(Ok(true)) = timeout(server.limits.idle, greet(&mut stream)).await
        && let Err(error) = run_calls(server, stream, mark).await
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

/// Ends when the client neither answers nor makes calls. Otherwise its watches would never end.
async fn ping(mut pings: PingPong, limits: ClientLimits, has_called: &AtomicBool) {
    loop {
        sleep(limits.idle).await;
        has_called.store(false, Ordering::Relaxed);
        let mut pong = pin!(pings.ping(Ping::opaque()));
        while timeout(limits.unread, &mut pong).await.is_err() {
            if !has_called.swap(false, Ordering::Relaxed) {
                return;
            }
        }
    }
}

async fn run_calls(
    server: Arc<GrpcServer>,
    stream: BufReader<Box<dyn ByteStream>>,
    mark: Option<FromOtherUser>,
) -> Result<(), axum::BoxError> {
    let (limits, mut stopping) = (server.limits, server.stopping.clone());
    let mut http = h2::server::Builder::new();
    http.max_concurrent_streams(MAX_STREAMS).max_header_list_size(MAX_METADATA);
    http.initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
    let (stream, output) = CorkedStream::pair(stream);
    let mut connection = timeout(limits.idle, http.handshake(stream)).await??;
    let pings = connection.ping_pong().expect("this is its first use");
    let has_called = AtomicBool::new(false);
    let mut silence = pin!(ping(pings, limits, &has_called));
    let (mut stopped, mut idle) = (pin!(stopping.changed()), pin!(sleep(limits.idle)));
    let (mut calls, mut is_closing) = (FuturesUnordered::new(), false);
    poll_fn(|task| {
        // Replies leave in the turn that completes them, before the other tasks of the node run.
        let had_calls = !calls.is_empty();
        let ends = |_| matches!(calls.poll_next_unpin(task), Poll::Ready(Some(_)));
        let mut has_more = (0..REPLIES_PER_WRITE).all(ends);
        while let Poll::Ready(arrival) = connection.poll_accept(task)? {
            let Some((mut request, responder)) = arrival else { return Poll::Ready(Ok(())) };
            if let Some(mark) = mark {
                request.extensions_mut().insert(mark);
            }
            calls.push(server.start(request.map(body_of), responder));
            has_called.store(true, Ordering::Relaxed);
            has_more = true;
        }
        if has_more {
            task.waker().wake_by_ref();
        }
        // If the socket is full, it wakes this task later.
        let _ = output.poll_send(task)?;
        if silence.poll_unpin(task).is_ready() {
            return Poll::Ready(Err("the client does not answer pings".into()));
        }
        // A call ends when its reply is queued, which can be long before a slow link has taken it.
        if output.take_progress() || had_calls {
            idle.as_mut().reset(Instant::now() + limits.idle);
        }
        let is_idle = calls.is_empty() && idle.poll_unpin(task).is_ready();
        if is_closing && is_idle {
            // The client has ignored the request to close.
            return Poll::Ready(Ok(()));
        }
        if !is_closing && (is_idle || stopped.poll_unpin(task).is_ready()) {
            is_closing = true;
            connection.graceful_shutdown();
            idle.as_mut().reset(Instant::now() + limits.unread);
            task.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await
}
