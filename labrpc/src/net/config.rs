//! The configuration of a host.

use super::frame::FramedMessage;
use super::tls::Tls;
use crate::event::Event;
use crate::id::NodeId;
use crate::message::{Kind, Request};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Ids from this value on belong to clients, which choose them at random.
pub const FIRST_CLIENT: u32 = 1 << 31;

/// The configuration of a host.
#[derive(Clone, Debug)]
pub struct HostConfig {
    /// The node id. Two running hosts of a cluster, clients included, must not have the same id.
    pub id: NodeId,
    /// The cluster id. Nodes of different clusters reject each other.
    pub cluster: u64,
    /// The address on which to accept connections. Clients have none.
    pub listen: Option<SocketAddr>,
    /// The addresses of the peers, as `host:port`.
    pub peers: BTreeMap<NodeId, String>,
    /// The data directory. Without a directory, the node has no disk, and every boot has number 1.
    pub dir: Option<PathBuf>,
    /// The shared secret of the cluster.
    pub secret: Option<Secret>,
    /// The certificates. If set, all connections use TLS, and both ends need a certificate.
    pub tls: Option<Tls>,
    /// Whether to accept peers whose disks are empty or older than before. That is unsafe for Raft.
    pub admits_outdated_peers: bool,
    /// Resource limits.
    pub limits: Limits,
    /// The seed of the node's randomness. If `None`, the operating system provides a seed.
    pub seed: Option<u64>,
    /// The kinds of messages that [`Counters::messages`](super::Counters::messages) lists
    /// separately.
    pub counted_kinds: Vec<Kind>,
    /// Observes the replies of the node.
    pub reply_observer: Option<Arc<dyn ReplyObserver>>,
    /// Observes the events and messages of the node.
    pub event_observer: Option<Arc<dyn EventObserver>>,
}

/// An observer of all that a node does, for recordings. The node waits for each call.
///
/// The sender, the receiver, the direction and [`FramedMessage::call`] identify a message, also
/// across boots. The observer does not see messages from a node to itself.
pub trait EventObserver: fmt::Debug + Send + Sync {
    /// The node reports a protocol event.
    fn on_event(&self, event: &Event);
    /// The node is about to send a message.
    fn on_send(&self, to: NodeId, message: &FramedMessage);
    /// A message has arrived, and the node has not read it yet.
    fn on_receive(&self, from: NodeId, message: &FramedMessage);
}

/// An observer of the replies that a node sends to other nodes and to clients, for metrics.
pub trait ReplyObserver: fmt::Debug + Send + Sync {
    /// The node replies to this request, which arrived `elapsed` ago. The node waits for this call,
    /// so it must be fast.
    fn on_reply(&self, request: &Request, reply: &[u8], elapsed: Duration);
}

impl HostConfig {
    /// Returns the configuration of a node that accepts no connections, and has no peers and no
    /// disk.
    pub fn new(id: NodeId, cluster: u64) -> HostConfig {
        let (peers, limits) = (BTreeMap::new(), Limits::default());
        HostConfig {
            id,
            cluster,
            listen: None,
            peers,
            dir: None,
            secret: None,
            tls: None,
            admits_outdated_peers: false,
            limits,
            seed: None,
            counted_kinds: Vec::new(),
            reply_observer: None,
            event_observer: None,
        }
    }
}

/// Resource limits and timeouts of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The largest body of a message, in bytes; at most [`labgob::LIMIT`]. Both ends of a
    /// connection need the same limit.
    pub frame: usize,
    /// Outgoing messages, separately for each peer and for the replies on each accepted connection.
    pub queue: QueueLimit,
    /// Received messages that the node has not read, separately for one-way messages, for requests
    /// and for each admin queue.
    pub inbox: QueueLimit,
    /// Accepted connections; at most half of the process's file descriptors.
    pub connections: usize,
    /// Time to complete the handshake.
    pub handshake: Duration,
    /// A connection is closed if the peer acknowledges nothing for this long.
    pub unanswered: Duration,
    /// Within this time, 64 KiB of a partial message, or the rest of the message, must arrive.
    pub stalled: Duration,
    /// Delay before a peer is dialled again: initial and maximum.
    pub redial: (Duration, Duration),
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            frame: labgob::LIMIT as usize,
            queue: QueueLimit { messages: 16_384, bytes: 128 << 20 },
            inbox: QueueLimit { messages: 16_384, bytes: 256 << 20 },
            connections: 4_096,
            handshake: Duration::from_secs(5),
            unanswered: Duration::from_secs(5),
            stalled: Duration::from_secs(10),
            redial: (Duration::from_millis(10), Duration::from_secs(1)),
        }
    }
}

/// The capacity of a queue. When it is full, new messages are dropped and counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimit {
    /// The number of messages.
    pub messages: usize,
    /// Total size of the bodies in bytes. An empty queue accepts any message, even one that alone
    /// exceeds this limit.
    pub bytes: usize,
}

/// The shared secret of a cluster. Its bytes never appear in debug output.
#[derive(Clone)]
pub struct Secret(Arc<[u8]>);

impl Secret {
    /// Creates a secret. Pass at least [`Secret::MIN_LEN`] random bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Secret {
        Secret(bytes.as_ref().into())
    }

    /// The minimum length in bytes. A host with a shorter secret does not start.
    pub const MIN_LEN: usize = 16;

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a secret")
    }
}
