//! The settings that the swarm draws for each version of openraft.

use sim::system::OwnSetting;

pub const RETAINED: OwnSetting = OwnSetting::new(
    "openraft.logs_to_keep",
    &[0, 0, 3, 20],
    "`Config::max_in_snapshot_log_to_keep`",
);
pub const PURGE_BATCH: OwnSetting =
    OwnSetting::new("openraft.purge_batch_size", &[1, 1, 4], "`Config::purge_batch_size`");
pub const SNAPSHOT_TIMEOUT: OwnSetting = OwnSetting::new(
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
