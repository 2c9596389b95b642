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
        max_in_snapshot_log_to_keep: RETAINED.get(env),
        purge_batch_size: PURGE_BATCH.get(env),
        ..usual
    };
    config.validate().map_err(|error| error.to_string())
}
