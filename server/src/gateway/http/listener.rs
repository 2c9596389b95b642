//! Accepts connections and serves HTTP on them. A client that speaks another protocol gets one line
//! with the reason.

use super::access::FromOtherUser;
use super::limits::ClientLimits;
use crate::gateway::stream::{ByteStream, erased, is_from_other_user};
use axum::{Extension, Router};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use labrpc::net::tls::linger;
use labrpc::net::{RateLimiter, StartError, Tls, bind, configure_socket};
use labrpc::{Env, NodeId};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The size of the buffer for a header or for a part of a body, in bytes.
const BUFFER: usize = 64 << 10;
/// Pause after a failed `accept`. The usual cause is a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The first byte of a TLS client: a handshake record.
const TLS_HANDSHAKE: u8 = 0x16;

/// Serves one connection, after its TLS handshake. Its requests must carry the mark, if it has one.
type Converse =
    Box<dyn Fn(Box<dyn ByteStream>, Option<FromOtherUser>) -> BoxFuture<'static, ()> + Send + Sync>;

/// Listens for HTTP.
pub struct Listener {
    socket: TcpListener,
    /// The certificates, if the node serves HTTPS.
    tls: Option<Tls>,
    pub(crate) limits: ClientLimits,
}

impl Listener {
    /// Listens on an address. Call this on a tokio runtime.
    ///
    /// # Errors
    /// [`StartError::Listen`], for example because another process uses the port.
    pub fn bind(
        address: SocketAddr,
        tls: Option<Tls>,
        limits: ClientLimits,
    ) -> Result<Listener, StartError> {
        Ok(Listener { socket: bind(address)?, tls, limits })
    }

    /// Returns the address, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves until the sender of `stopping` is dropped. Then waits for requests in progress. The
    /// id of the node and a clock are for the log.
    pub(crate) async fn serve(
        self,
        router: Router,
        node: (NodeId, Env),
        stopping: watch::Receiver<()>,
    ) {
        let (idle, stopped) = (self.limits.idle, stopping.clone());
        let marked = router.clone().layer(Extension(FromOtherUser));
        let http1 = move |stream, mark: Option<FromOtherUser>| {
            let router = if mark.is_some() { &marked } else { &router };
            converse(stream, router.clone(), idle, stopped.clone()).boxed()
        };
        self.serve_with(Box::new(http1), node, stopping).await;
    }

    /// Like [`Listener::serve`], for any version of HTTP.
    pub(crate) async fn serve_with(
        self,
        converse: Converse,
        (node, clock): (NodeId, Env),
        mut stopping: watch::Receiver<()>,
    ) {
        let Listener { socket, tls, limits } = self;
        let refusals = RateLimiter::default();
        let server = Arc::new(HttpServer { node, clock, converse, tls, limits, refusals });
        let seats = Arc::new(Semaphore::new(limits.connections));
        let mut connections = JoinSet::new();
        loop {
            let accepted = match select(pin!(socket.accept()), pin!(stopping.changed())).await {
                Either::Left((accepted, _)) => accepted,
                Either::Right(_) => break,
            };
            // Forget the connections that have ended.
            while connections.try_join_next().is_some() {}
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    server.log(format_args!("cannot accept connections: {error}"));
                    sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let Ok(seat) = seats.clone().try_acquire_owned() else {
                let reason = format!("the limit of {} connections is reached", limits.connections);
                server.log(format_args!("{peer} was rejected: {reason}"));
                turn_away(stream, &reason);
                continue;
            };
            let server = server.clone();
            connections.spawn(async move {
                server.welcome(stream, peer).await;
                drop(seat);
            });
        }
        drop(socket);
        while connections.join_next().await.is_some() {}
    }
}

/// What all connections share.
struct HttpServer {
    node: NodeId,
    clock: Env,
    converse: Converse,
    tls: Option<Tls>,
    limits: ClientLimits,
    /// Clients can cause log lines at will.
    refusals: RateLimiter,
}

impl HttpServer {
    fn log(&self, line: std::fmt::Arguments<'_>) {
        if let Some(suppressed) = self.refusals.allow(self.clock.now()) {
            tracing::warn!(target: "shardlab::http", node = %self.node, "{line}{suppressed}");
        }
    }

    /// Serves a connection if the client speaks the expected protocol.
    async fn welcome(&self, mut stream: TcpStream, peer: SocketAddr) {
        let mark = is_from_other_user(&stream).then_some(FromOtherUser);
        let mut first = [0];
        let waited = timeout(self.limits.idle, stream.peek(&mut first)).await;
        // Load balancers connect and send nothing.
        if !matches!(waited, Ok(Ok(1))) || configure_socket(&stream, self.limits.unread).is_err() {
            return;
        }
        // A method begins with a letter, and empty lines may precede it.
        let is_http = matches!(first[0], b'A'..=b'Z' | b'\r' | b'\n');
        let reason = match (&self.tls, first[0]) {
            (None, _) if is_http => return (self.converse)(erased(stream), mark).await,
            (None, TLS_HANDSHAKE) => "speaks TLS, but this port serves plain HTTP: use http://",
            (Some(tls), TLS_HANDSHAKE) => {
                match timeout(self.limits.idle, tls.accept(stream)).await {
                    Ok(Ok(stream)) => (self.converse)(erased(stream), mark).await,
                    Ok(Err(error)) => self.log(format_args!("{peer} {error}")),
                    Err(_) => {}
                }
                return;
            }
            (Some(_), _) if is_http => {
                "speaks plain HTTP, but this port serves HTTPS: use https:// and a certificate"
            }
            _ => "does not speak HTTP: use the address of the node, not its HTTP port",
        };
        self.log(format_args!("{peer} {reason}"));
        let reply = short_reply("400 Bad Request", &format!("your client {reason}"));
        if let Ok(Ok(())) = timeout(self.limits.idle, stream.write_all(reply.as_bytes())).await {
            linger(stream).await;
        }
    }
}

/// Serves requests until the client leaves or is too slow, or until the node stops.
async fn converse(
    stream: Box<dyn ByteStream>,
    router: Router,
    idle: Duration,
    mut stopping: watch::Receiver<()>,
) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(idle).max_buf_size(BUFFER);
    let service = TowerToHyperService::new(router);
    let connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    let result = match select(connection, pin!(stopping.changed())).await {
        Either::Left((result, _)) => result,
        Either::Right((_, mut connection)) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(target: "shardlab::http", "a connection ended: {error}");
    }
}

pub fn short_reply(status: &str, reason: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\ncontent-type: text/plain\r\nconnection: close\r\n\
         content-length: {}\r\n\r\n{reason}\n",
        reason.len() + 1
    )
}

/// Rejects a connection without waiting for the client, which must not cost anything.
fn turn_away(stream: TcpStream, reason: &str) {
    if let Ok(mut stream) = stream.into_std() {
        let reply = short_reply("503 Service Unavailable", reason);
        let _ = stream.write_all(reply.as_bytes());
    }
}
