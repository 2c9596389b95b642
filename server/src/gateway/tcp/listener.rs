//! Accepts the connections of one port, whatever its protocol is.

use super::conversation::{Conversation, READ_AHEAD_CHUNKS};
use super::services::PortService;
use crate::gateway::Context;
use crate::gateway::http::ClientLimits;
use crate::gateway::stream::{erased, is_from_other_user};
use futures::future::{Either, select};
use labrpc::net::tls::linger;
use labrpc::net::{RateLimiter, StartError, Tls, bind, configure_socket};
use std::io::Write;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Pause after a failed `accept`. The usual cause is a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How many connections can use their whole read-ahead at the same time.
const FULL_READ_AHEADS: usize = 4;

/// What the connections of all ports of a node share.
pub struct PortBudget {
    context: Arc<Context>,
    limits: ClientLimits,
    /// One permit for each connection.
    seats: Arc<Semaphore>,
    /// One permit for each chunk that a connection has read ahead.
    read_ahead: Semaphore,
    /// Clients can cause log lines at will.
    refusals: RateLimiter,
}

impl PortBudget {
    pub fn new(context: Arc<Context>, limits: ClientLimits) -> PortBudget {
        PortBudget {
            context,
            limits,
            seats: Arc::new(Semaphore::new(limits.connections)),
            read_ahead: Semaphore::new(FULL_READ_AHEADS * READ_AHEAD_CHUNKS),
            refusals: RateLimiter::default(),
        }
    }

    fn log(&self, line: std::fmt::Arguments<'_>) {
        if let Some(suppressed) = self.refusals.allow(self.context.client.env().now()) {
            let node = self.context.own.id;
            tracing::warn!(target: "shardlab::protocols", node = %node, "{line}{suppressed}");
        }
    }
}

/// A bound port.
pub struct Port {
    socket: TcpListener,
    /// The certificates, if the port uses TLS.
    tls: Option<Tls>,
}

impl Port {
    /// Listens on an address. Call this on a tokio runtime.
    pub fn bind(address: SocketAddr, tls: Option<Tls>) -> Result<Port, StartError> {
        Ok(Port { socket: bind(address)?, tls })
    }

    /// Serves until the sender of `stopping` is dropped. Then waits for commands in progress.
    /// Other users of this machine get the second service, or are refused if there is none.
    pub(super) async fn serve<S: PortService>(
        self,
        (service, for_other_users): (S, Option<S>),
        budget: Arc<PortBudget>,
        mut stopping: watch::Receiver<()>,
    ) {
        let Port { socket, tls } = self;
        let server = Arc::new(PortServer { service, for_other_users, tls, budget: budget.clone() });
        let mut connections = JoinSet::new();
        loop {
            let accepted = match select(pin!(stopping.changed()), pin!(socket.accept())).await {
                Either::Left(_) => break,
                Either::Right((accepted, _)) => accepted,
            };
            // Forget the connections that have ended.
            while connections.try_join_next().is_some() {}
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    budget.log(format_args!("cannot accept connections: {error}"));
                    sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let is_other_user = is_from_other_user(&stream);
            let Ok(seat) = budget.seats.clone().try_acquire_owned() else {
                let limit = budget.limits.connections;
                let reason = format!("the limit of {limit} connections is reached");
                budget.log(format_args!("{peer} was rejected: {reason}"));
                // Without waiting for the client, which must not cost anything.
                if let Ok(mut stream) = stream.into_std() {
                    let _ = stream.write_all(format!("{} {reason}\r\n", S::ERROR).as_bytes());
                }
                continue;
            };
            let (server, stopping) = (server.clone(), stopping.clone());
            connections.spawn(async move {
                if let Err(error) = server.welcome(stream, (peer, is_other_user), stopping).await {
                    tracing::debug!(target: "shardlab::protocols", "a connection ended: {error}");
                }
                drop(seat);
            });
        }
        drop(socket);
        while connections.join_next().await.is_some() {}
    }
}

/// What the connections of one port share.
struct PortServer<S> {
    service: S,
    for_other_users: Option<S>,
    tls: Option<Tls>,
    budget: Arc<PortBudget>,
}

impl<S: PortService> PortServer<S> {
    async fn welcome(
        &self,
        mut stream: TcpStream,
        (peer, is_other_user): (SocketAddr, bool),
        stopping: watch::Receiver<()>,
    ) -> std::io::Result<()> {
        let PortBudget { limits, read_ahead, .. } = &*self.budget;
        let service =
            if is_other_user { self.for_other_users.as_ref() } else { Some(&self.service) };
        let Some(service) = service else {
            self.budget.log(format_args!(
                "{peer} was rejected: it belongs to another user, or has disconnected before the \
                 node could ask for its user"
            ));
            let reply =
                format!("{} this port serves only the user who runs the node\r\n", S::ERROR);
            stream.write_all(reply.as_bytes()).await?;
            linger(stream).await;
            return Ok(());
        };
        configure_socket(&stream, limits.unread)?;
        let stream = match &self.tls {
            None => erased(stream),
            // On the heap, so that connections without TLS do not reserve memory for the handshake.
            Some(tls) => match Box::pin(timeout(limits.idle, tls.accept(stream))).await? {
                Ok(stream) => erased(stream),
                Err(error) => {
                    self.budget.log(format_args!("{peer} {error}"));
                    return Ok(());
                }
            },
        };
        Conversation::new(stream, read_ahead, limits.unread).run(service, stopping).await
    }
}
