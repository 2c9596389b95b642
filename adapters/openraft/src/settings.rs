//! The configuration of openraft, from the knobs of a plan and from settings that the swarm draws.

use openraft::{Config, SnapshotPolicy};
use sim::prelude::{Env, Knobs, SimDuration};
use sim::system::OwnSetting;

const RETAINED: OwnSetting = OwnSetting::new(
    "openraft.logs_to_keep",
    &[0, 0, 3, 20],
    "`Config::max_in_snapshot_log_to_keep`",
);
const PURGE_BATCH: OwnSetting =
    OwnSetting::new("openraft.purge_batch_size", &[1, 1, 4], "`Config::purge_batch_size`");
const SNAPSHOT_TIMEOUT: OwnSetting = OwnSetting::new(
    "openraft.snapshot_timeout_millis",
    &[200, 1_000],
    "`Config::install_snapshot_timeout`",
);
pub const RETAIN: OwnSetting =
    OwnSetting::new("openraft.retain", &[0, 0, 1], "1: a voter becomes a learner before it leaves");
pub const BACKOFF: OwnSetting = OwnSetting::new(
    "openraft.backoff_millis",
    &[0, 0, 50, 500],
    "a call without a reply fails as `Unreachable`, with this backoff; 0: it times out",
);
pub const SAVE_COMMITTED: OwnSetting = OwnSetting::new(
    "openraft.save_committed",
    &[1, 0, 2],
    "the commit index is 0: not saved, 1: written, 2: written and synced",
);
pub const EAGER_PURGE: OwnSetting = OwnSetting::new(
    "openraft.eager_purge",
    &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
    "1: the log obeys `purge` at once, even before the snapshot is stored",
);
pub const APPLY_DELAY: OwnSetting = OwnSetting::new(
    "openraft.apply_delay_millis",
    &[0, 0, 2, 10],
    "the longest time that a call of the state machine takes",
);
pub const BUILD_DELAY: OwnSetting = OwnSetting::new(
    "openraft.build_delay_millis",
    &[0, 0, 20, 300],
    "the longest time that the building of a snapshot takes",
);
pub const GUARD: OwnSetting = OwnSetting::new(
    "openraft.guard_appends",
    &[1, 0, 0],
    "1: the network drops a request with a gap, or with entries of a later leader",
);
pub const TRIGGERS: OwnSetting = OwnSetting::new(
    "openraft.triggers",
    &[0, 0, 0, 1],
    "1: an operator calls the functions of `Raft::trigger` at random",
);
pub const PARTIAL: OwnSetting = OwnSetting::new(
    "openraft.partial_appends",
    &[0, 0, 0, 2],
    "the network passes on this many entries, and reports a `PartialSuccess`; 0: all",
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
    let (usual, every) = (Config::default(), knobs.snapshot_every.map(u64::from));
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
