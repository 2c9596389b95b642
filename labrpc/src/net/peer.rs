//! The connection that this node opens to a peer when there is a message to send. If the connection
//! breaks, the next message opens a new one.

use super::config::Limits;
use super::connection::{self, Side};
use super::entropy::entropy;
use super::env::NetEnv;
use super::handshake::{self, HandshakeError, Remote};
use super::listener::check_user;
use super::local_link;
use super::rate_limiter::RateLimiter;
use super::router::Outbox;
use super::tls::{self, Stream};
use crate::id::NodeId;
use crate::locks::lock;
use crate::rng::Rng;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

/// Counters of a peer. They persist when its address changes.
#[derive(Default)]
pub(crate) struct Counts {
    pub sent: AtomicU64,
    pub bytes: AtomicU64,
    pub overflowed: AtomicU64,
    pub unreachable: AtomicU64,
    pub connections: AtomicU64,
    /// Why the last connection attempt failed. Empty if it succeeded, or if there was none.
    pub trouble: Mutex<String>,
}

/// A peer at an address.
pub(crate) struct Peer {
    pub outbox: Arc<Outbox>,
    pub counts: Arc<Counts>,
    /// Cancelled when the address of the peer changes.
    address_changed: CancellationToken,
}

impl Peer {
    pub fn new(limits: &Limits, counts: Arc<Counts>) -> Peer {
        Peer {
            outbox: Arc::new(Outbox::new(limits.queue)),
            counts,
            address_changed: CancellationToken::new(),
        }
    }

    /// Closes the connection to this address, and drops the queued messages.
    pub fn forget(&self) {
        self.outbox.close();
        self.address_changed.cancel();
    }

    /// The task that maintains the connection until the peer's address changes.
    pub fn connection_task(
        &self,
        env: Arc<NetEnv>,
        id: NodeId,
        address: String,
    ) -> impl Future<Output = ()> + use<> {
        let (outbox, counts, address_changed) =
            (self.outbox.clone(), self.counts.clone(), self.address_changed.clone());
        async move {
            let _ = address_changed
                .run_until_cancelled(maintain_connection(&env, id, &address, &outbox, &counts))
                .await;
        }
    }

    /// Replaces [`Peer::connection_task`] if the peer is a host of this process.
    pub fn link_task(
        &self,
        env: Arc<NetEnv>,
        peer: Arc<NetEnv>,
    ) -> impl Future<Output = ()> + use<> {
        let (outbox, address_changed) = (self.outbox.clone(), self.address_changed.clone());
        self.counts.connections.fetch_add(1, Ordering::Relaxed);
        async move {
            address_changed.run_until_cancelled(local_link::run(&env, &peer, &outbox)).await;
        }
    }
}

async fn maintain_connection(
    env: &NetEnv,
    id: NodeId,
    address: &str,
    outbox: &Arc<Outbox>,
    counts: &Counts,
) {
    let mut backoff = Backoff::new(&env.limits, env.rng(&format!("connections with {id}")));
    // A peer that accepts and immediately closes a connection is dialled again soon, so limit the
    // log lines.
    let lines = RateLimiter::default();
    loop {
        poll_fn(|context| outbox.poll_filled(context)).await;
        match connect(env, id, address).await {
            Ok((stream, remote)) => {
                env.save_peers().await;
                counts.connections.fetch_add(1, Ordering::Relaxed);
                if let Some(suppressed) = lines.allow(env.now()) {
                    let boot = remote.boot;
                    tracing::info!(target: "shardlab::net", node = %env.id, "connected to {id} at {address}, boot {boot}{suppressed}");
                }
                lock(&counts.trouble).clear();
                backoff.reset();
                let why = connection::run(stream, env, id, Side::Dialled, outbox).await;
                if let Some(suppressed) = lines.allow(env.now()) {
                    tracing::info!(target: "shardlab::net", node = %env.id, "the connection to {id} at {address} ended: {why}{suppressed}");
                }
            }
            Err(why) => {
                // Drop queued messages: when the peer returns, it should not first receive outdated
                // ones.
                counts.unreachable.fetch_add(outbox.clear() as u64, Ordering::Relaxed);
                let words = format!("peer {id} at {address} {why}");
                // Log the same reason only once, not at each attempt.
                if words != *lock(&counts.trouble) {
                    tracing::warn!(target: "shardlab::net", node = %env.id, "{words}");
                    lock(&counts.trouble).clone_from(&words);
                }
                if matches!(why, HandshakeError::Refused { .. }) {
                    env.halt_refused(&words).await;
                }
            }
        }
        tokio::time::sleep(backoff.next()).await;
    }
}

async fn connect(
    env: &NetEnv,
    id: NodeId,
    address: &str,
) -> Result<(Stream, Remote), HandshakeError> {
    let timeout = env.limits.handshake;
    let dialled = async {
        let stream = TcpStream::connect(address).await.map_err(HandshakeError::Unreachable)?;
        connection::configure_socket(&stream, env.limits.unanswered)?;
        let (mut stream, peer_cert) = tls::prepare_outgoing(env.tls.as_ref(), stream).await?;
        // Another user may have taken the port of a stopped node. But root administers all nodes.
        let is_administrator = !tls::is_node(env.id) && rustix::process::geteuid().is_root();
        let mut user = Ok(());
        let inspect = |stream: &Stream| match stream {
            Either::Left(socket) if !is_administrator => user = check_user(env, socket),
            _ => {}
        };
        let cert = peer_cert.as_ref();
        let dialled =
            handshake::dial_timed(&mut stream, &env.identity, id, cert, entropy(), inspect).await;
        if let Ok(_) | Err(HandshakeError::Refused { .. }) = dialled {
            user?;
        }
        let (remote, round_trip) = dialled?;
        env.distances.set(id, round_trip);
        Ok((stream, remote))
    };
    tokio::time::timeout(timeout, dialled).await.unwrap_or(Err(HandshakeError::Timeout(timeout)))
}

/// Exponential backoff with jitter. The delay doubles at each attempt, up to a maximum. Each delay
/// is reduced at random by up to half, so that nodes that lost the same peer do not all reconnect
/// at the same time.
struct Backoff {
    first: Duration,
    longest: Duration,
    next: Duration,
    rng: Rng,
}

impl Backoff {
    fn new(limits: &Limits, rng: Rng) -> Backoff {
        let (first, longest) = limits.redial;
        Backoff { first, longest: longest.max(first), next: first, rng }
    }

    fn reset(&mut self) {
        self.next = self.first;
    }

    fn next(&mut self) -> Duration {
        let longest = self.next;
        self.next = (longest * 2).min(self.longest);
        self.rng.duration_between(longest / 2, longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_one_second_and_can_be_reset() {
        let mut backoff = Backoff::new(&Limits::default(), Rng::new(1, "pauses"));
        let mut bound = Duration::from_millis(10);
        for _ in 0..12 {
            let drawn = backoff.next();
            assert!((bound / 2..=bound).contains(&drawn), "{drawn:?} for {bound:?}");
            bound = (bound * 2).min(Duration::from_secs(1));
        }
        assert_eq!(bound, Duration::from_secs(1));
        backoff.reset();
        assert!(backoff.next() <= Duration::from_millis(10));
    }
}
