//! The state of a server, grouped as in Figure 2.
//!
//! Where a field holds one of the paper's variables, its comment starts with the paper's name.

use super::extensions::membership::Memberships;
use super::extensions::reads::{PendingReads, ReadRequests};
use super::extensions::snapshot::Incoming;
use super::extensions::stale_reads::KnownCommit;
use super::extensions::transfer::Transfer;
use super::log::Log;
use super::progress::Progress;
use super::types::{EntryId, HardState, Index, Role, SnapshotMeta};
use labrpc::{NodeId, Rng, Time};
use std::collections::{BTreeMap, BTreeSet};

/// Persistent state on all servers. The driver writes each change to disk
/// ([`Ready::write`](super::Ready::write)), and a message that relies on the change is held back
/// until the write is durable.
#[derive(Debug)]
pub struct PersistentState {
    /// `currentTerm` and `votedFor`.
    pub hard_state: HardState,
    /// `log[]`.
    pub log: Log,
    /// The latest snapshot, which may not be durable yet. The log starts at the snapshot's last
    /// entry or earlier, so no entry is missing in between.
    pub snapshot: SnapshotMeta,
    /// The latest durable snapshot. A leader sends this one to followers.
    pub durable_snapshot: SnapshotMeta,
}

/// Volatile state on all servers.
#[derive(Debug)]
pub struct VolatileState {
    pub role: Role,
    /// The leader of the current term, if this server knows it.
    pub leader: Option<NodeId>,
    /// `commitIndex`: the highest index known to be committed. Never decreases while the server
    /// runs.
    pub commit_index: Index,
    /// The highest index that the service has received; at most `commit_index`.
    pub last_delivered: Index,
    /// `lastApplied`: the highest index that the service has applied; at most `last_delivered`.
    pub last_applied: Index,
    /// The cluster memberships found in the snapshot and the log.
    pub memberships: Memberships,
    /// When the election timeout expires.
    pub election_deadline: Time,

    // The remaining fields belong to extensions.
    /// When this server started.
    pub started: Time,
    /// When this server last received a message from the leader of its term.
    pub last_leader_contact: Option<Time>,
    /// As far as this server can tell, the service has applied everything that was committed at
    /// this time. Initially, this is the server's start time.
    pub current_at: Time,
    /// A commit index that the service has not reached yet. When it does, `current_at` advances.
    pub unapplied_commit: Option<KnownCommit>,
    /// The snapshot that a leader is sending to this server.
    pub incoming: Option<Incoming>,
    /// A snapshot that the service must restore as soon as the snapshot is durable.
    pub pending_restore: Option<SnapshotMeta>,
    /// The last entry that this server acknowledged before its disk lost entries. `None` unless a
    /// message from the leader showed the loss.
    pub lost: Option<EntryId>,
    /// Reads that are waiting for a read index from the leader.
    pub read_requests: ReadRequests,
}

/// Volatile state on candidates and pre-candidates.
#[derive(Debug)]
pub struct CandidateState {
    /// The sender of each vote that arrived. If a vote arrives twice, its sender appears twice, but
    /// counts once.
    pub votes_received: Vec<NodeId>,
    /// The servers that have granted or denied their vote.
    pub replied: BTreeSet<NodeId>,
    /// When the candidate repeats its request to the servers that have not replied.
    pub retransmit_deadline: Time,
    /// Whether the leader asked for this election (thesis 3.10).
    pub by_transfer: bool,
    /// When this server's latest campaign began, and `timeout_factor` at that time. `None` if there
    /// has been a leader since.
    pub campaign: Option<(Time, u32)>,
    /// By how much slow replies have lengthened the election timeout.
    pub timeout_factor: u32,
    /// Whether this server has refused a candidate for its log since the election timer was reset.
    pub outranks_a_candidate: bool,
}

/// Volatile state on leaders, reinitialized after election.
#[derive(Debug)]
pub struct LeaderState {
    /// `nextIndex[]` and `matchIndex[]`.
    pub progress: BTreeMap<NodeId, Progress>,
    pub heartbeat_deadline: Time,

    // The remaining fields belong to extensions.
    pub check_quorum_deadline: Time,
    pub reads: PendingReads,
    /// The transfer of leadership in progress.
    pub transfer: Option<Transfer>,
}

impl LeaderState {
    /// `matchIndex` of one follower; 0 if the leader does not replicate to this node.
    pub fn match_index(&self, peer: NodeId) -> Index {
        self.progress.get(&peer).map_or(Index(0), |progress| progress.match_index)
    }
}

impl VolatileState {
    pub(super) fn new(now: Time, snapshot: &SnapshotMeta, log: &Log, rng: &Rng) -> VolatileState {
        let covered = snapshot.last.index;
        let mut memberships = Memberships::new(snapshot);
        log.slice(covered.next(), usize::MAX, usize::MAX)
            .iter()
            .for_each(|entry| memberships.record(entry));
        VolatileState {
            role: Role::Follower,
            leader: None,
            commit_index: covered,
            last_delivered: Index(0),
            last_applied: Index(0),
            memberships,
            election_deadline: Time::NEVER,
            started: now,
            last_leader_contact: None,
            current_at: now,
            unapplied_commit: None,
            incoming: None,
            pending_restore: (covered > Index(0)).then(|| snapshot.clone()),
            lost: None,
            read_requests: ReadRequests::new(rng),
        }
    }
}

impl CandidateState {
    pub(super) fn new() -> CandidateState {
        CandidateState {
            votes_received: Vec::new(),
            replied: BTreeSet::new(),
            retransmit_deadline: Time::NEVER,
            by_transfer: false,
            campaign: None,
            timeout_factor: 1,
            outranks_a_candidate: false,
        }
    }
}

impl LeaderState {
    pub(super) fn new() -> LeaderState {
        LeaderState {
            progress: BTreeMap::new(),
            heartbeat_deadline: Time::NEVER,
            check_quorum_deadline: Time::NEVER,
            reads: PendingReads::default(),
            transfer: None,
        }
    }
}
