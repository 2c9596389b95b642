//! The counters of a host.

use super::env::NetEnv;
use super::histogram::Durations;
use super::peer::Peer;
use crate::id::NodeId;
use crate::locks::read;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counters since the start of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Received messages.
    pub received: u64,
    /// Received messages that were dropped because a queue was full, and replies that were not sent
    /// because the queue was full, the reply too large or the connection closed.
    pub overflowed: u64,
    /// Replies for which no call waited, usually because the call had ended.
    pub late_replies: u64,
    /// Messages to nodes without a known address.
    pub without_address: u64,
    /// Rejected connections.
    pub turned_away: u64,
    /// Counters of the disk.
    pub disk: DiskCounters,
    /// Counters of each peer.
    pub peers: BTreeMap<NodeId, PeerCounters>,
    /// The number of emitted events of each kind.
    pub events: BTreeMap<&'static str, u64>,
    /// Messages exchanged with other hosts, by kind. Contains the kinds that have occurred, of
    /// those in [`HostConfig::counted_kinds`](super::HostConfig::counted_kinds). All others are
    /// counted as `other`.
    pub messages: BTreeMap<&'static str, MessageCounters>,
    /// The messages that wait at this moment.
    pub queues: QueueLengths,
    /// How long disk operations took.
    pub disk_latencies: DiskLatencies,
}

/// Counters of one kind of messages. A reply has the kind of its request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageCounters {
    /// Messages accepted for sending. Some of them may have been dropped later.
    pub sent: u64,
    /// Total size of their bodies, in bytes.
    pub sent_bytes: u64,
    /// Received messages.
    pub received: u64,
    /// Total size of their bodies, in bytes.
    pub received_bytes: u64,
}

/// The number of messages in each queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueLengths {
    /// Received one-way messages that the node has not read.
    pub one_way: u64,
    /// Received requests that the node has not read.
    pub requests: u64,
    /// Messages to peers that are not written to a connection yet.
    pub outgoing: u64,
}

/// The latencies of the operations on the files of the [persister](crate::persister).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLatencies {
    /// Appends to the log.
    pub log_writes: Durations,
    /// Syncs of the log.
    pub log_syncs: Durations,
    /// Syncs of snapshots.
    pub snapshot_syncs: Durations,
}

/// Counters of the disk since the start of the host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Appends and writes at an offset.
    pub writes: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Syncs of files. Consecutive syncs of the same file that wait together are merged and count
    /// once.
    pub syncs: u64,
    /// Syncs of the directory.
    pub dir_syncs: u64,
    /// Reads of files, of file lengths and of the list of names.
    pub reads: u64,
    /// Truncations, renames and removals.
    pub others: u64,
}

impl DiskCounters {
    /// The total number of operations.
    pub fn operations(&self) -> u64 {
        let DiskCounters { writes, bytes: _, syncs, dir_syncs, reads, others } = self;
        writes + syncs + dir_syncs + reads + others
    }
}

/// Counters of a peer. An accepted message is counted in `sent`, even if it is dropped later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerCounters {
    /// Messages accepted for sending.
    pub sent: u64,
    /// Total size of the bodies of accepted messages, in bytes.
    pub bytes: u64,
    /// Messages that were not accepted, because the queue was full or the message too large.
    pub overflowed: u64,
    /// Accepted messages that were dropped because the peer was unreachable.
    pub unreachable: u64,
    /// Connections that this node opened to the peer.
    pub connections: u64,
}

pub(crate) fn collect(env: &NetEnv) -> Counters {
    let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let disk = &env.disk.counts;
    let of_peer = |peer: &Peer| PeerCounters {
        sent: of(&peer.counts.sent),
        bytes: of(&peer.counts.bytes),
        overflowed: of(&peer.counts.overflowed),
        unreachable: of(&peer.counts.unreachable),
        connections: of(&peer.counts.connections),
    };
    let peers = read(&env.peers);
    let outgoing = peers.values().map(|peer| peer.outbox.length()).sum();
    Counters {
        received: of(&env.router.received),
        overflowed: of(&env.router.overflowed),
        late_replies: of(&env.router.late),
        without_address: of(&env.without_address),
        turned_away: of(&env.turned_away),
        disk: DiskCounters {
            writes: of(&disk.writes),
            bytes: of(&disk.bytes),
            syncs: of(&disk.syncs),
            dir_syncs: of(&disk.dir_syncs),
            reads: of(&disk.reads),
            others: of(&disk.others),
        },
        peers: peers.iter().map(|(id, peer)| (*id, of_peer(peer))).collect(),
        events: env.event_log.counts(),
        messages: env.message_counts.read(),
        queues: QueueLengths {
            one_way: env.router.inbox.length(),
            requests: env.router.requests.length(),
            outgoing,
        },
        disk_latencies: DiskLatencies {
            log_writes: disk.log_writes.read(),
            log_syncs: disk.log_syncs.read(),
            snapshot_syncs: disk.snapshot_syncs.read(),
        },
    }
}
