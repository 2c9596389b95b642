//! The real backend of [`crate::Env`]: clock, sockets and files of this machine, on tokio.
//!
//! ```text
//!   a node (Env)                    the owner of the process (Host)
//!        \                              /
//!         NetEnv: one boot of one node              (env)
//!           |- clock, tasks, randomness             (clock)
//!           |- a connection to each peer            (peer)    \
//!           |- connections from other nodes         (listener) > handshake, then frames,
//!           |- queues of received messages          (router)  /  optionally over TLS
//!           |                                              (handshake, connection, frame, tls)
//!           |- links to hosts of the same process   (local_link)
//!           |- the latest boots of the peers        (latest_boots)
//!           |- a thread that owns the directory     (disk, disk_directory)
//!           |- logs and counters of events          (event_log)
//!           `- counters of messages, latencies      (message_counts, histogram)
//! ```
//!
//! The protocols expect that messages can be lost. This backend sends each message at most once.
//! The message can be lost if the connection breaks, if a queue is full, or if the peer is
//! unreachable.
//!
//! One-way messages and requests travel on the connection that their sender opened. A reply uses
//! the connection of its request, so clients need no address.
//!
//! # Resource limits for remote peers
//!
//! The port is open to everyone. A remote peer costs at most the following:
//!
//! * **A connection before the handshake completes:** 8 KiB of memory, for at most
//!   [`Limits::handshake`]. With TLS, a peer that starts a TLS handshake costs one key agreement,
//!   one signature and up to 80 KiB, because a TLS handshake message can be 64 KiB long.
//! * **The number of connections:** [`Limits::connections`], capped at
//!   half of the process's file descriptors so that the node can still open its files. The host
//!   rejects further connections immediately.
//! * **An authenticated connection:** 64 KiB, plus the received part of a partial message: at most
//!   [`Limits::frame`] bytes, in a buffer of up to twice that size. The host rejects a larger frame
//!   on reading the header, and allocates at most 64 KiB for data that has not arrived. TLS adds up
//!   to 160 KiB for records in progress. In each period of [`Limits::stalled`], 64 KiB of a partial
//!   message, or the rest of it, must arrive.
//! * **Received messages that the node has not read:** [`Limits::inbox`],
//!   separately for one-way messages, for requests and for each admin queue. Outgoing messages:
//!   [`Limits::queue`] for each connection.
//! * **The log:** for each category of rejected or closed connections, a burst of 16 lines and then
//!   one line per second, with the number of suppressed lines. [`Counters::turned_away`] includes
//!   all rejected connections.
//!
//! With a shared secret, only peers that know it can connect. With [TLS](tls), only peers with a
//! certificate from the cluster's authority can. Without either, anyone who knows the cluster id
//! can connect, and a node discloses that id on request. Run such a cluster on a private network. A
//! cluster without TLS also needs a network on which other machines cannot read the traffic.
//!
//! While unauthenticated peers occupy all connections, the host also rejects new connections from
//! legitimate peers. Existing connections are not affected.
//!
//! A host runs on the tokio runtime on which it is started. The runtime must have timers and I/O
//! enabled. Only the disk has its own thread.

mod blocking;
mod clock;
mod clock_monitor;
mod config;
mod connection;
mod counters;
mod disk;
mod disk_directory;
mod distances;
mod entropy;
mod env;
mod event_log;
pub mod frame;
pub mod handshake;
mod handshake_error;
mod histogram;
mod latest_boots;
mod listener;
mod local_link;
mod local_user;
mod log_appender;
mod message_counts;
mod partial_messages;
mod peer;
mod pending_calls;
mod queue;
mod rate_limiter;
mod read_ahead;
mod router;
pub mod tls;

pub use crate::boots::BootHistory;
pub(crate) use blocking::NetBlockingDisk;
pub(crate) use clock::NetSleep;
pub use config::{
    EventObserver, FIRST_CLIENT, HostConfig, Limits, QueueLimit, ReplyObserver, Secret,
};
pub use connection::configure_socket;
pub use counters::{
    Counters, DiskCounters, DiskLatencies, MessageCounters, PeerCounters, QueueLengths,
};
pub use disk_directory::create_dir_durably;
pub(crate) use env::{NetEnv, OpenCall};
pub use handshake::PeerInfo;
pub use histogram::{Durations, Histogram};
pub use latest_boots::LatestBoots;
pub use local_user::LocalPeer;
pub use rate_limiter::{RateLimiter, Suppressed};
pub(crate) use router::ReplyPath;
pub use tls::{Tls, TlsError, TlsFiles, certificate_name};

use crate::Tuning;
use crate::env::Env;
use crate::id::{Boot, NodeId};
use crate::locks::{lock, read};
use crate::message::{Kind, Request};
use disk::DiskThread;
use disk_directory::Directory;
use entropy::entropy;
use handshake::{HandshakeError, Identity};
use message_counts::MessageCounts;
use queue::Queue;
use router::Router;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::runtime::Handle;

/// Why a host did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The host cannot listen on the configured address.
    #[error("cannot listen on `{address}`: {why}; {advice}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The reason.
        why: io::Error,
        /// What to do.
        advice: &'static str,
    },
    /// The data directory cannot be used.
    #[error("cannot use the directory `{}`: {why}{}", .path.display(), advice(.why))]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The reason.
        why: io::Error,
    },
    /// The shared secret is too short.
    #[error("the shared secret has {0} bytes: use the same random secret of {min} bytes or more on all nodes", min = Secret::MIN_LEN)]
    Secret(usize),
    /// Peers would reject the certificate of this node.
    #[error(transparent)]
    Certificate(#[from] TlsError),
    /// There is no tokio runtime.
    #[error("a host must be started on a tokio runtime with timers and I/O enabled")]
    NoRuntime,
    /// The operating system cannot start a thread.
    #[error("cannot start the disk thread: {0}; check this process's limits on threads and memory")]
    Thread(io::Error),
}

/// Returns what to do about an error with the data directory. The error for an invalid file already
/// contains advice.
fn advice(why: &io::Error) -> &'static str {
    match why.kind() {
        io::ErrorKind::InvalidData => "",
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "; free some space on the disk"
        }
        _ => "; this process needs write access to the directory",
    }
}

/// One boot of one node on this machine.
///
/// Dropping a host ends the boot. [`Host::stop`] also waits until all tasks have ended and all
/// resources are released.
pub struct Host {
    env: Arc<NetEnv>,
    address: Option<SocketAddr>,
}

impl Host {
    /// Starts a host on the current tokio runtime. The caller runs the protocol with [`Host::env`].
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start(config: HostConfig) -> Result<Host, StartError> {
        Host::start_tuned(config, Tuning::default())
    }

    /// Like [`Host::start`], for a node with a planted bug.
    pub fn start_tuned(config: HostConfig, tuning: Tuning) -> Result<Host, StartError> {
        let HostConfig { id, cluster, listen, peers, dir, secret, tls, mut limits, .. } = config;
        let runtime = Handle::try_current().map_err(|_| StartError::NoRuntime)?;
        limits.frame = limits.frame.min(labgob::LIMIT as usize);
        limits.connections = connection_limit(limits.connections, descriptors());
        if let Some(secret) =
            secret.as_ref().filter(|secret| secret.bytes().len() < Secret::MIN_LEN)
        {
            return Err(StartError::Secret(secret.bytes().len()));
        }
        tls.as_ref().map_or(Ok(()), |tls| tls.check(cluster, id))?;
        // Bind before opening the directory, so that starting the same node twice changes nothing
        // on disk.
        let listener = listen.map(bind).transpose()?;
        let address = listener.as_ref().and_then(|listener| listener.local_addr().ok());
        let (disk, boots, latest_boots) = match dir {
            Some(path) => open_disk(id, path)?,
            None => (DiskThread::none(), BootHistory::starting_with(1, 0), LatestBoots::default()),
        };
        latest_boots.configure(peers.keys().copied());
        if config.admits_outdated_peers {
            latest_boots.admit_all();
        }
        let env = Arc::new(NetEnv {
            id,
            boot: Boot(boots.latest().boot),
            identity: Identity { cluster, node: id, boots, secret, peers: latest_boots },
            tls,
            router: Router::new(&limits),
            limits,
            tuning,
            runtime,
            clock: clock::Clock::start(),
            disk,
            event_log: Default::default(),
            seed: config.seed.unwrap_or_else(|| u64::from_le_bytes(entropy())),
            unique_numbers: Default::default(),
            peers: Default::default(),
            without_address: Default::default(),
            turned_away: Default::default(),
            distances: Default::default(),
            message_counts: MessageCounts::new(config.counted_kinds),
            reply_observer: config.reply_observer,
            event_observer: config.event_observer,
            log_limits: Default::default(),
            shutdown: Default::default(),
        });
        env.router.calls.number_from(env.boot);
        peers.into_iter().for_each(|(peer, address)| env.set_peer(peer, address));
        if let Some(listener) = listener {
            env.spawn_internal(listener::accept_all(env.clone(), listener));
        }
        // A node with gateways also has the host of a client, and reports each anomaly only once.
        if tls::is_node(env.id) {
            env.spawn_internal(clock_monitor::monitor_clocks(env.clone()));
        }
        Ok(Host { env, address })
    }

    /// The environment of the node.
    pub fn env(&self) -> Env {
        Env::real(self.env.clone())
    }

    /// The address on which the host accepts connections. If port 0 was configured, the address
    /// contains the actual port. `None` if the host accepts no connections.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Sets the address of a peer, as `host:port`. Messages queued for its previous address are
    /// dropped.
    pub fn set_peer(&self, peer: NodeId, address: impl Into<String>) {
        self.env.set_peer(peer, address.into());
    }

    /// From now on, a busy log of the [persister](crate::persister) is extended with zeros ahead of
    /// its records. A sync then writes no metadata, but the log costs twice the bytes. Readers of
    /// the file see the zeros, which recovery drops like a torn write.
    pub fn preallocate_log(&self) {
        self.env.disk.preallocates_log.store(true, Ordering::Relaxed);
    }

    /// Sends the messages for `peer`, a host of this process, directly to its queues, until
    /// [`Host::set_peer`] gives it an address. The peer checks no secret or certificate.
    pub fn link_to(&self, peer: &Host) {
        self.env.link_to(peer.env.clone());
    }

    /// Returns why the last attempt to reach a peer failed. `None` if the attempt succeeded, if
    /// there was none, or if the peer is unknown.
    pub fn unreachable_reason(&self, peer: NodeId) -> Option<String> {
        let peers = read(&self.env.peers);
        let trouble = lock(&peers.get(&peer)?.counts.trouble).clone();
        Some(trouble).filter(|trouble| !trouble.is_empty())
    }

    /// The number of messages dropped because the address of their receiver is unknown, as in
    /// [`Counters`].
    pub fn dropped_without_address(&self) -> u64 {
        self.env.without_address.load(Ordering::Relaxed)
    }

    /// Delivers the requests of this kind to the returned queue instead of the node, for the admin
    /// API.
    pub fn admin_requests(&self, kind: Kind) -> AdminRequests {
        AdminRequests(self.env.router.register_queue(kind))
    }

    /// Counters since the start of the host.
    pub fn counters(&self) -> Counters {
        counters::collect(&self.env)
    }

    /// Waits until the node halts ([`Env::halt`]), and returns the reason. The process should then
    /// exit with an error.
    pub async fn wait_until_halted(&self) -> String {
        self.env.wait_until_halted().await
    }

    /// Ends the boot. On return, all tasks have ended, the port is free and the directory is
    /// unlocked.
    pub async fn stop(&self) {
        self.env.end();
        self.env.shutdown.tasks.wait().await;
        self.env.disk.wait_until_released().await;
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.env.end();
    }
}

/// How long the oldest write or sync of a host has been pending; zero if there is none.
pub fn longest_disk_wait(host: &Host) -> std::time::Duration {
    host.env.disk.counts.pending.longest_wait()
}

/// The time that each of the latest few syncs of the log has taken at least. One slow sync does not
/// raise it.
pub fn usual_sync_time(host: &Host) -> std::time::Duration {
    crate::lock(&host.env.disk.counts.latest_syncs).iter().copied().min().unwrap_or_default()
}

/// Checks a certificate as the node does when it starts.
///
/// # Errors
/// [`TlsError`] if peers would reject it.
pub fn check_certificate(tls: &Tls, cluster: u64, node: NodeId) -> Result<(), TlsError> {
    tls.check(cluster, node)
}

/// A queue of requests to the admin API of a node. Reply with [`Env::reply`].
pub struct AdminRequests(Arc<Queue<Request>>);

impl AdminRequests {
    /// Waits for the next request. Only one task may accept requests.
    pub async fn accept(&self) -> Request {
        poll_fn(|context| self.0.poll_pop(context)).await
    }
}

/// No node could be identified at an address.
#[derive(Debug, thiserror::Error)]
#[error("{address} {why}")]
pub struct ProbeError {
    address: String,
    why: HandshakeError,
}

/// Identifies the node at an address (`host:port`). Without TLS, the answer is not authenticated.
/// With TLS, the certificate must confirm the cluster and the node.
///
/// # Errors
/// [`ProbeError`], with the reason.
pub async fn probe(
    address: &str,
    tls: Option<&Tls>,
    timeout: Duration,
) -> Result<PeerInfo, ProbeError> {
    let asked = async {
        let stream =
            tokio::net::TcpStream::connect(address).await.map_err(HandshakeError::Unreachable)?;
        let (mut stream, peer_cert) = tls::prepare_outgoing(tls, stream).await?;
        handshake::probe(&mut stream, peer_cert.as_ref(), entropy()).await
    };
    let answer =
        tokio::time::timeout(timeout, asked).await.unwrap_or(Err(HandshakeError::Timeout(timeout)));
    answer.map_err(|why| ProbeError { address: address.into(), why })
}

/// Listens on an address. Call this on a tokio runtime.
///
/// # Errors
/// [`StartError::Listen`], with advice.
pub fn bind(address: SocketAddr) -> Result<tokio::net::TcpListener, StartError> {
    let listener = std::net::TcpListener::bind(address).and_then(|listener| {
        listener.set_nonblocking(true)?;
        tokio::net::TcpListener::from_std(listener)
    });
    listener.map_err(|why| {
        let advice = match why.kind() {
            io::ErrorKind::AddrInUse => {
                "another process uses this port: stop that process if it runs this node, or choose another port"
            }
            io::ErrorKind::AddrNotAvailable => {
                "this machine does not have this address: use one of its own addresses, or 0.0.0.0"
            }
            io::ErrorKind::PermissionDenied => {
                "ports below 1024 require privileges: choose a higher port"
            }
            _ => "choose another address",
        };
        StartError::Listen { address, why, advice }
    })
}

/// Opens the directory of a node, and counts this boot. Also returns the boots of the node and the
/// latest known boots of its peers.
fn open_disk(
    id: NodeId,
    path: PathBuf,
) -> Result<(DiskThread, BootHistory, LatestBoots), StartError> {
    // The token 0 would mean that the node has no disk.
    let token = u64::from_le_bytes(entropy()) | 1;
    let opened = Directory::open(&path).and_then(|directory| {
        directory.remove_leftovers()?;
        let peers = directory.read_peers()?;
        Ok((directory.count_boot(token)?, peers, directory))
    });
    let (boots, peers, directory) = opened.map_err(|why| StartError::Directory { path, why })?;
    let disk = DiskThread::start(directory, format!("disk of {id}")).map_err(StartError::Thread)?;
    Ok((disk, boots, peers))
}

/// This process's limit on file descriptors. `None` if unlimited.
fn descriptors() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// The connection limit: the configured value, capped at half of the file descriptors, but at least
/// one.
fn connection_limit(wanted: usize, descriptors: Option<u64>) -> usize {
    let most = descriptors.map_or(usize::MAX, |all| usize::try_from(all / 2).unwrap_or(usize::MAX));
    wanted.min(most.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_use_at_most_half_of_the_file_descriptors() {
        assert_eq!(connection_limit(4_096, Some(1_024)), 512);
        assert_eq!(connection_limit(4_096, Some(20_000)), 4_096);
        assert_eq!(connection_limit(4_096, None), 4_096);
        assert_eq!(connection_limit(4_096, Some(1)), 1);
    }
}
