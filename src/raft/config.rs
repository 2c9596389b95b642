//! The settings of one server.

use super::bugs::Bug;
use super::extensions::snapshot::MAX_UNANSWERED;
use super::types::Membership;
use labrpc::settings;
use labrpc::{NodeId, Tuning};
use std::time::Duration;

/// The largest command, in bytes: half of the largest message or record. The other half is more
/// than enough for the fields around the command.
pub const MAX_COMMAND: usize = labgob::LIMIT as usize / 2;

/// The upper bound for [`Config::max_entries`]. The ids and lengths of this many entries take far
/// less than [`MAX_COMMAND`] bytes.
const MAX_ENTRIES: usize = 1 << 16;

/// The settings of one server. They should be the same on all servers of a cluster, except for `me`
/// and `membership`.
#[derive(Clone, Debug)]
pub struct Config {
    /// The id of this server.
    pub me: NodeId,
    /// The initial members of the cluster; empty for a server that joins later. A membership in the
    /// log or in a snapshot overrides this one.
    pub membership: Membership,
    /// The shortest and the longest election timeout. Each timeout is drawn uniformly between the
    /// two (§5.2).
    pub election_timeout: (Duration, Duration),
    /// The time between the heartbeats of a leader. Choose it well below the election timeout
    /// (§5.6).
    pub heartbeat: Duration,
    /// The maximum number of entries in one AppendEntries, from 1 to 65,536.
    pub max_entries: usize,
    /// The maximum size of all commands in one AppendEntries, in bytes. A single command may be
    /// larger. On a slow link, messages and chunks stay below their maximum.
    pub max_bytes: usize,
    /// The maximum number of unacknowledged AppendEntries to one follower, not counting empty ones.
    pub max_inflight: usize,
    /// Whether heartbeats are always empty. If not, a heartbeat also carries entries that the
    /// follower lacks.
    pub empty_heartbeats: bool,
    /// Whether a leader opens its term with a no-op (§8). Without no-ops, entries of earlier terms
    /// commit only with the first command of the new term, and reads fail until then.
    pub noop_on_election: bool,
    /// Whether a server asks the others if it could win, before it starts an election (thesis 9.6).
    /// Elections for a transfer of leadership start without that question.
    pub pre_vote: bool,
    /// Whether a leader steps down if no majority has replied within the shortest election timeout
    /// (thesis 6.2), and whether servers that hear from a leader ignore candidates (thesis 4.2.3).
    /// With this setting, a leader also hands over if its disk falls behind those of a majority.
    pub check_quorum: bool,
    /// Whether a candidate repeats its request for votes to the servers that have not replied, at
    /// the interval `heartbeat`.
    pub retransmit_votes: bool,
    /// The maximum size of one chunk of a snapshot, in bytes.
    pub chunk: u64,
    /// The maximum number of entries that the service has received and not yet applied.
    pub max_unapplied: u64,
    /// The maximum number of uncommitted entries of a leader. At this number, the leader rejects
    /// proposals as busy, except the first of its term. It also keeps no more entries than this for
    /// a follower that needs a snapshot.
    pub max_uncommitted: u64,
    /// How many bytes of its latest entries a server keeps in memory even if a snapshot covers
    /// them. A follower that lags by less needs no snapshot. Worthwhile if the state is large.
    pub retained_bytes: u64,
    /// How many bytes of entries a leader keeps in memory for a follower that catches up. A
    /// [`Node`](super::Node) keeps further ones on its disk, while the follower gains ground.
    /// `None`: `max_uncommitted` entries, only in memory, and only after a snapshot.
    pub transfer_log_bytes: Option<u64>,
    /// How many heartbeats a leader waits for a chunk to be acknowledged before it abandons a
    /// partly transferred snapshot for a newer one. Use a higher value for large snapshots.
    pub snapshot_patience: u32,
    /// Whether the snapshots of all servers at the same entry have the same bytes. Then a follower
    /// keeps what it has received of a snapshot when a new or restarted leader begins to send it.
    pub snapshots_are_equal: bool,
    /// Limits the entries that the service has not applied yet, in bytes. Above it, a leader
    /// rejects proposals as busy, and a follower accepts no entries. A follower counts only
    /// committed ones.
    pub max_backlog_bytes: u64,
    /// Enables leases (thesis 6.4.1), and states the clock drift that they must tolerate.
    ///
    /// When a majority has answered a heartbeat, the leader has a lease: for a while, it answers
    /// reads without another round of heartbeats. In return, a server denies its vote until the
    /// shortest election timeout has passed since it last heard from a leader, and since it
    /// started. Only a transfer of leadership need not wait.
    pub lease: Option<Drift>,
    /// The planted bug, if there is one.
    pub bug: Option<Bug>,
}

/// The rates of the slowest and the fastest clock in the cluster, in parts per million. A correct
/// clock has 1,000,000. A clock outside this range, or one that jumps, makes leases unsafe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Drift {
    /// The rate of the slowest clock.
    pub slowest: u32,
    /// The rate of the fastest clock.
    pub fastest: u32,
}

impl Drift {
    /// The length of a lease, measured by the leader's clock. Each follower that answered denies
    /// its vote for `timeout`, measured by its own clock. If all clock rates are within this range,
    /// the lease ends first.
    pub fn lease(self, timeout: Duration) -> Duration {
        let slowest = u128::from(self.slowest.min(self.fastest));
        let nanos = timeout.as_nanos() * slowest / u128::from(self.fastest.max(1));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

impl Config {
    /// Corrects settings with which a server could not make progress, or could not encode a
    /// message.
    pub(super) fn within_bounds(self) -> Config {
        Config {
            max_entries: self.max_entries.clamp(1, MAX_ENTRIES),
            max_bytes: self.max_bytes.min(MAX_COMMAND),
            max_inflight: self.max_inflight.max(1),
            chunk: self.chunk.clamp(1, MAX_COMMAND as u64),
            max_unapplied: self.max_unapplied.max(1),
            max_uncommitted: self.max_uncommitted.max(1),
            ..self
        }
    }

    /// Lowers the limits that a simulation has set.
    pub(super) fn tuned(self, tuning: &Tuning) -> Config {
        Config {
            max_bytes: settings::APPEND_BYTES.limit(tuning, self.max_bytes),
            max_backlog_bytes: settings::BACKLOG_BYTES.limit(tuning, self.max_backlog_bytes),
            snapshot_patience: settings::SNAPSHOT_PATIENCE.limit(tuning, self.snapshot_patience),
            transfer_log_bytes: (self.transfer_log_bytes)
                .map(|usual| settings::TRANSFER_LOG_BYTES.limit(tuning, usual)),
            ..self
        }
    }

    /// The settings of server `me` in a cluster of `voters`, with timeouts for a local network.
    pub fn new(me: NodeId, voters: impl IntoIterator<Item = NodeId>) -> Config {
        Config {
            me,
            membership: Membership::of(voters),
            election_timeout: (Duration::from_millis(300), Duration::from_millis(600)),
            heartbeat: Duration::from_millis(100),
            max_entries: 256,
            max_bytes: 1 << 20,
            max_inflight: 8,
            empty_heartbeats: true,
            noop_on_election: true,
            pre_vote: true,
            check_quorum: true,
            retransmit_votes: true,
            chunk: 64 << 10,
            max_unapplied: 4_096,
            max_uncommitted: 16_384,
            retained_bytes: 0,
            transfer_log_bytes: None,
            snapshot_patience: MAX_UNANSWERED,
            snapshots_are_equal: false,
            max_backlog_bytes: u64::MAX,
            lease: None,
            bug: None,
        }
    }
}
