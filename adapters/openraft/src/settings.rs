//! The configuration of openraft, from the knobs of a plan and from settings that the swarm draws.

use openraft::{Config, SnapshotPolicy};
use openraft_shared::settings::*;
use sim::prelude::{Env, Knobs, SimDuration};
use sim::system::OwnSetting;

pub const EAGER_PURGE: OwnSetting = OwnSetting::new(
    "openraft.eager_purge",
    &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
    "1: the log applies `purge` at once, even before the snapshot is stored",
);
pub const GUARD: OwnSetting = OwnSetting::new(
    "openraft.guard_appends",
    &[1, 0, 0],
    "1: the network drops a request with a gap, or with entries of a later leader",
);

pub const ALL: &[OwnSetting] = &[
    RETAINED,
    PURGE_BATCH,
    SNAPSHOT_TIMEOUT,
    RETAIN,
    BACKOFF,
    SAVE_COMMITTED,
    EAGER_PURGE,
    APPLY_DELAY,
    BUILD_DELAY,
    GUARD,
    TRIGGERS,
    PARTIAL,
];

pub fn config(env: &Env, knobs: &Knobs) -> Result<Config, String> {
    let millis = |span: SimDuration| span.0.as_millis() as u64;
    let usual = Config::default();
    let every = knobs.snapshot_every.map(u64::from);
    let config = Config {
        election_timeout_min: millis(knobs.election.min),
        election_timeout_max: millis(knobs.election.max),
        heartbeat_interval: millis(knobs.heartbeat),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT.get(env),
        max_payload_entries: knobs.max_entries.map_or(usual.max_payload_entries, u64::from),
        snapshot_policy: every.map_or(SnapshotPolicy::Never, SnapshotPolicy::LogsSinceLast),
        snapshot_max_chunk_size: knobs.chunk.into(),
        max_in_snapshot_log_to_keep: RETAINED.get(env),
        purge_batch_size: PURGE_BATCH.get(env),
        ..usual
    };
    config.validate().map_err(|error| error.to_string())
}
