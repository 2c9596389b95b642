//! Accepts connections from other nodes and from clients, and serves them until they close.

use super::connection::{self, Side};
use super::entropy::entropy;
use super::env::NetEnv;
use super::frame::WireError;
use super::handshake::{self, HandshakeError, Remote};
use super::local_user::LocalPeer;
use super::router::Outbox;
use super::tls::{self, Stream};
use futures::future::{Either, select};
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

/// Pause after a failed `accept`. The usual cause is a lack of file descriptors, and an immediate
/// retry would only waste CPU time.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Accepts connections until the task is cancelled.
pub(crate) async fn accept_all(env: Arc<NetEnv>, listener: TcpListener) {
    let permits = Arc::new(Semaphore::new(env.limits.connections));
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(why) => {
                if let Some(suppressed) = env.log_limits.refusals.allow(env.now()) {
                    tracing::error!(target: "shardlab::net", node = %env.id, "cannot accept connections: {why}{suppressed}");
                }
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let Ok(permit) = permits.clone().try_acquire_owned() else {
            let most = env.limits.connections;
            refuse(
                &env,
                address,
                format_args!("was rejected: the limit of {most} connections is reached"),
            );
            continue;
        };
        let host = env.clone();
        env.spawn_internal(async move {
            serve(&host, stream, address).await;
            drop(permit);
        });
    }
}

async fn serve(env: &Arc<NetEnv>, stream: TcpStream, address: SocketAddr) {
    let (stream, remote) = match welcome(env, stream).await {
        Ok(welcomed) => welcomed,
        Err(HandshakeError::Probe) => {
            tracing::debug!(target: "shardlab::net", node = %env.id, "peer {address} asked for the identity of this node");
            return;
        }
        // Load balancers and operators probe the port like this.
        Err(HandshakeError::Io(why)) if why.kind() == io::ErrorKind::UnexpectedEof => {
            tracing::debug!(target: "shardlab::net", node = %env.id, "peer {address} connected and disconnected");
            return;
        }
        Err(why) => return refuse(env, address, format_args!("{why}")),
    };
    env.save_peers().await;
    let outbox = Arc::new(Outbox::new(env.limits.queue));
    let ended = pin!(connection::run(stream, env, remote.node, Side::Accepted, &outbox));
    let why = match select(ended, pin!(env.identity.peers.wait_until_superseded(remote))).await {
        Either::Left((why, _)) => why,
        Either::Right(_) => WireError::Superseded,
    };
    // Requests from this connection may still be in progress. Their replies are dropped.
    outbox.close();
    let Some(suppressed) = env.log_limits.departures.allow(env.now()) else { return };
    let node = remote.node;
    match why {
        WireError::Io(_) | WireError::Superseded => {
            tracing::info!(target: "shardlab::net", node = %env.id, "{node} at {address} disconnected: {why}{suppressed}");
        }
        // An authenticated peer violated the protocol.
        why => {
            tracing::warn!(target: "shardlab::net", node = %env.id, "closed the connection from {node} at {address}: {why}{suppressed}")
        }
    }
}

/// Logs and counts a rejected connection.
fn refuse(env: &NetEnv, address: SocketAddr, why: fmt::Arguments<'_>) {
    env.turned_away.fetch_add(1, Ordering::Relaxed);
    if let Some(suppressed) = env.log_limits.refusals.allow(env.now()) {
        tracing::warn!(target: "shardlab::net", node = %env.id, "peer {address} {why}{suppressed}");
    }
}

async fn welcome(env: &NetEnv, stream: TcpStream) -> Result<(Stream, Remote), HandshakeError> {
    connection::configure_socket(&stream, env.limits.unanswered)?;
    let timeout = env.limits.handshake;
    let answered = async {
        if let Err(refusal) = check_user(env, &stream) {
            return Err(explain_refusal(env, stream, refusal).await);
        }
        let (mut stream, peer_cert) = tls::prepare_incoming(env.tls.as_ref(), stream).await?;
        let remote =
            handshake::answer(&mut stream, &env.identity, peer_cert.as_ref(), entropy()).await?;
        Ok((stream, remote))
    };
    tokio::time::timeout(timeout, answered).await.unwrap_or(Err(HandshakeError::Timeout(timeout)))
}

/// Without a secret or TLS, a host trusts only its own user on a loopback connection.
pub(super) fn check_user(env: &NetEnv, stream: &TcpStream) -> Result<(), HandshakeError> {
    if env.identity.secret.is_some()
        || env.tls.is_some()
        || !stream.local_addr()?.ip().is_loopback()
    {
        return Ok(());
    }
    match LocalPeer::of(stream) {
        LocalPeer::Owner => Ok(()),
        LocalPeer::Other(user) => Err(HandshakeError::OtherUser { user }),
        LocalPeer::Unknown => Err(HandshakeError::Io(io::ErrorKind::UnexpectedEof.into())),
    }
}

/// Tells a refused peer why. It gets the hello, which any stranger may ask for, and a verdict.
async fn explain_refusal(
    env: &NetEnv,
    mut stream: TcpStream,
    why: HandshakeError,
) -> HandshakeError {
    match handshake::refuse_user(&mut stream, &env.identity, entropy()).await {
        Err(HandshakeError::Probe) => HandshakeError::Probe,
        Ok(()) | Err(_) => why,
    }
}
