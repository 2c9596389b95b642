//! Knobs: the settings of the system under test, within the limits that the protocol tolerates.
//!
//! Scenarios draw the knobs from the seed, because many bugs need two unusual settings at once:
//! batches of one entry without a no-op, or a snapshot after every entry with a slow service.

use super::ring::RingKnobs;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use serde::{Deserialize, Serialize};

/// The rates of clocks that [leases](ReadMode::Lease) must tolerate, in parts per million.
pub const LEASE_RATES: std::ops::RangeInclusive<u32> = 800_000..=1_200_000;

/// How a service answers reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// From its state, after a majority has confirmed the leader (thesis 6.4).
    #[default]
    Index,
    /// Through the log, as entries.
    Log,
    /// From its state, while the leader holds a lease (thesis 6.4.1).
    Lease,
}

/// Where the servers of a service keep their state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engines {
    /// In memory, with snapshots on the disk.
    #[default]
    Memory,
    /// In a file, with a cache in memory.
    Disk,
    /// Neighboring servers use different engines, and a server changes its engine at each start.
    Alternating,
}

/// The settings of the system under test.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Knobs {
    /// Range from which each election timeout is sampled.
    pub election: DurationRange,
    /// Interval between the heartbeats of a leader.
    pub heartbeat: SimDuration,
    /// Maximum number of entries in one AppendEntries request. `None`: unlimited.
    pub max_entries: Option<u32>,
    /// Maximum number of unacknowledged AppendEntries requests with entries to one follower.
    pub max_inflight: u32,
    /// Whether heartbeats are always empty. If not, they carry pending entries.
    pub empty_heartbeats: bool,
    /// Whether a new leader appends a no-op entry.
    pub noop: bool,
    /// Whether servers run a pre-vote before they campaign.
    pub pre_vote: bool,
    /// Whether a leader steps down when it loses contact with a majority, and whether followers
    /// that hear from a leader ignore candidates.
    pub check_quorum: bool,
    /// Whether a candidate retransmits its vote requests within a term.
    pub retransmit_votes: bool,
    /// Maximum number of inputs that a server processes in one batch. `None`: unlimited.
    pub inputs_per_ready: Option<u32>,
    /// Number of entries after which the runner's service takes a snapshot. `None`: never.
    pub snapshot_every: Option<u32>,
    /// Padding in each snapshot of the runner's service, in bytes.
    pub snapshot_ballast: u32,
    /// Maximum size of one snapshot chunk, in bytes.
    pub chunk: u32,
    /// Time that the runner's service needs to apply an entry.
    pub apply_lag: DurationRange,
    /// Maximum number of committed entries that wait for the service.
    pub max_unapplied: u32,
    /// Time after which a client of a Raft proposes its command again. A clerk waits a quarter of
    /// this time for the reply from each server.
    pub attempt_timeout: SimDuration,
    /// Time after which a client of a service gives up on an operation. The operation may still
    /// take effect.
    pub operation_timeout: SimDuration,
    /// How the service answers reads.
    pub reads: ReadMode,
    /// Log size in bytes above which a service with its own state takes a snapshot. The log must
    /// also be larger than the last snapshot. `None`: never.
    pub snapshot_bytes: Option<u32>,
    /// Maximum number of client sessions that a service keeps. In a sharded store, the limit
    /// applies to each shard, and the controller keeps the default limit.
    pub max_sessions: u32,
    /// Number of shards of a sharded store.
    pub shards: u32,
    /// Size of one chunk of a shard that moves between groups, in bytes.
    pub shard_chunk: u32,
    /// How many bytes of its latest changes a store keeps for watchers. In a sharded store, the
    /// limit applies to each shard.
    pub change_log_bytes: u32,
    /// Maximum number of uncommitted entries of a leader, and of reads that wait at a server. The
    /// server rejects further requests as busy. A leader also keeps no more entries than this for a
    /// follower that receives a snapshot. `None`: the system's own limits.
    pub max_pending: Option<u32>,
    /// Where the servers of a service keep their state.
    pub engines: Engines,
    /// Size of the cache of a state in a file, in bytes.
    pub cache_bytes: u32,
    /// Memory for changes that such a file does not have yet, in bytes.
    pub buffer_bytes: u32,
    /// Bytes per second at which a server of a service sends snapshots. `None`: no limit.
    pub transfer_rate: Option<u32>,
    /// Bytes of its latest entries that a server of a service keeps in memory after a snapshot.
    pub retained_log_bytes: u32,
    /// The settings of a ring. Of the other knobs, a ring uses only `operation_timeout`.
    #[serde(skip_serializing_if = "RingKnobs::is_default")]
    pub ring: RingKnobs,
}

impl Default for Knobs {
    /// The settings with which the scenarios of the course run.
    fn default() -> Knobs {
        Knobs {
            election: DurationRange::millis(300, 600),
            heartbeat: SimDuration::millis(100),
            max_entries: None,
            max_inflight: 8,
            empty_heartbeats: true,
            noop: true,
            pre_vote: false,
            check_quorum: false,
            retransmit_votes: true,
            inputs_per_ready: None,
            snapshot_every: None,
            snapshot_ballast: 0,
            chunk: 4 << 10,
            apply_lag: DurationRange::ZERO,
            max_unapplied: 1_000,
            attempt_timeout: SimDuration::secs(2),
            operation_timeout: SimDuration::secs(8),
            reads: ReadMode::Index,
            snapshot_bytes: None,
            max_sessions: 1_000,
            // Not a multiple of most group counts, so that the distribution is uneven.
            shards: 10,
            // Small, so that the move of a shard often needs several chunks.
            shard_chunk: 200,
            change_log_bytes: 0,
            max_pending: None,
            engines: Engines::Memory,
            cache_bytes: 1 << 20,
            buffer_bytes: 1 << 20,
            transfer_rate: None,
            retained_log_bytes: 0,
            ring: RingKnobs::default(),
        }
    }
}

impl Knobs {
    /// Samples the settings of Raft, the delay of the runner's service, and the attempt timeout of
    /// clients. All other knobs keep their defaults.
    pub fn sample(rng: &mut Rng) -> Knobs {
        let defaults = Knobs::default();
        let election = *rng.pick(&[
            defaults.election,
            DurationRange::millis(150, 300),
            DurationRange::millis(300, 1_000),
        ]);
        Knobs {
            election,
            heartbeat: if election.min < defaults.election.min {
                SimDuration::millis(50)
            } else {
                defaults.heartbeat
            },
            max_entries: *rng.pick(&[None, None, None, Some(1), Some(2), Some(8)]),
            max_inflight: *rng.pick(&[8, 8, 1, 2]),
            empty_heartbeats: rng.chance(700_000),
            noop: rng.chance(700_000),
            pre_vote: rng.chance(500_000),
            check_quorum: rng.chance(500_000),
            retransmit_votes: rng.chance(500_000),
            inputs_per_ready: *rng.pick(&[None, None, Some(1), Some(8)]),
            apply_lag: *rng.pick(&[
                DurationRange::ZERO,
                DurationRange::ZERO,
                DurationRange::millis(0, 5),
            ]),
            max_unapplied: *rng.pick(&[1_000, 1_000, 10, 1]),
            attempt_timeout: *rng.pick(&[defaults.attempt_timeout, SimDuration::millis(200)]),
            ..defaults
        }
    }

    /// Enables snapshots, and samples their frequency, padding and chunk size.
    pub fn sample_snapshots(mut self, rng: &mut Rng) -> Knobs {
        self.snapshot_every = *rng.pick(&[Some(1), Some(3), Some(10), Some(10), Some(100)]);
        self.snapshot_ballast = *rng.pick(&[0, 0, 2_000, 20_000]);
        self.chunk = *rng.pick(&[4 << 10, 4 << 10, 512, 64]);
        self.snapshot_ballast = self.snapshot_ballast.min(self.chunk * 40);
        self
    }
}
