//! The configuration of openraft, from the knobs of a plan and from settings that the swarm draws.

use openraft::{Config, SnapshotPolicy};
use openraft_shared::settings::*;
use sim::prelude::{Env, Knobs, SimDuration};
use sim::system::OwnSetting;

pub(crate) const HINTS: OwnSetting = OwnSetting::new(
    "openraft.conflict_hints",
    &[1, 1, 0],
    "1: the network carries a `ConflictHint`",
);
const RESTORE: OwnSetting =
    OwnSetting::new("openraft.leader_restore", &[1, 1, 0], "`Config::enable_leader_restore`");
const EARLY_BROADCAST: OwnSetting = OwnSetting::new(
    "openraft.broadcast_on_append",
    &[0, 0, 1],
    "`Config::broadcast_submitted_on_append`",
);
pub(crate) const LEASE_READS: OwnSetting = OwnSetting::new(
    "openraft.lease_reads",
    &[0, 0, 1, 2],
    "1: `ReadPolicy::LeaseRead`, 2: with `enable_local_lease_read`; drawn only with exact clocks",
);
pub(crate) const RELAXED_READS: OwnSetting =
    OwnSetting::new("openraft.relaxed_reads", &[0, 0, 1], "`Config::enable_relaxed_read`");
pub(crate) const EAGER_CHANGES: OwnSetting = OwnSetting::new(
    "openraft.eager_changes",
    &[0, 0, 1],
    "1: a new leader is asked to change members at once, and must refuse if that is unsafe",
);

pub(crate) const ALL: &[OwnSetting] = &[
    RETAINED,
    PURGE_BATCH,
    SNAPSHOT_TIMEOUT,
    RETAIN,
    BACKOFF,
    SAVE_COMMITTED,
    APPLY_DELAY,
    BUILD_DELAY,
    TRIGGERS,
    PARTIAL,
    HINTS,
    RESTORE,
    EARLY_BROADCAST,
    LEASE_READS,
    RELAXED_READS,
    EAGER_CHANGES,
];

pub(crate) fn config(env: &Env, knobs: &Knobs) -> Result<Config, String> {
    let millis = |span: SimDuration| span.0.as_millis() as u64;
    let (usual, every) = (Config::default(), knobs.snapshot_every.map(u64::from));
    let config = Config {
        election_timeout_min: millis(knobs.election.min),
        election_timeout_max: millis(knobs.election.max),
        heartbeat_interval: millis(knobs.heartbeat),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT.get(env),
        max_payload_entries: knobs.max_entries.map_or(usual.max_payload_entries, u64::from),
        snapshot_policy: every.map_or(SnapshotPolicy::Never, SnapshotPolicy::LogsSinceLast),
        enable_pre_vote: Some(knobs.pre_vote),
        enable_leader_restore: Some(RESTORE.get(env) == 1),
        broadcast_submitted_on_append: Some(EARLY_BROADCAST.get(env) == 1),
        enable_local_lease_read: Some(LEASE_READS.get(env) == 2),
        enable_relaxed_read: Some(RELAXED_READS.get(env) == 1),
        max_in_snapshot_log_to_keep: RETAINED.get(env),
        purge_batch_size: PURGE_BATCH.get(env),
        ..usual
    };
    config.validate().map_err(|error| error.to_string())
}
