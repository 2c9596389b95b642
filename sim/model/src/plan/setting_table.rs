//! The names and ranges of all settings. A system reads them from [`labrpc::Env::tuning`].

use std::ops::RangeInclusive;

/// A number that a plan can [set](super::Plan::set) by name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SettingInfo {
    /// The key in the `settings` of a plan.
    pub name: &'static str,
    /// The values that a plan may set.
    pub range: RangeInclusive<u64>,
    /// What the value means.
    pub about: &'static str,
}

/// A setting of one system.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct OwnSetting {
    /// The key in the `settings` of a plan. A dot tells it from those of the laboratory.
    pub name: &'static str,
    /// The values that a plan may set, the default first. A swarm draws each position equally
    /// often.
    pub values: &'static [u64],
    /// What the value means.
    pub about: &'static str,
}

impl OwnSetting {
    /// A setting with a name such as `library.option`.
    ///
    /// # Panics
    /// If the name has no dot, or if there is no value.
    pub const fn new(name: &'static str, values: &'static [u64], about: &'static str) -> Self {
        let mut dot = 0;
        while dot < name.len() && name.as_bytes()[dot] != b'.' {
            dot += 1;
        }
        assert!(dot < name.len() && !values.is_empty(), "a setting needs a dot and a value");
        OwnSetting { name, values, about }
    }

    /// The value in the run of this node.
    pub fn get(&self, env: &labrpc::Env) -> u64 {
        env.tuning().get(self.name).unwrap_or(self.values[0])
    }
}

const fn setting(
    name: &'static str,
    range: RangeInclusive<u64>,
    about: &'static str,
) -> SettingInfo {
    SettingInfo { name, range, about }
}

/// All settings.
pub const SETTINGS: &[SettingInfo] = &[
    setting(
        "raft_retained_bytes",
        0..=1 << 30,
        "the knob `retained_log_bytes` for a Raft without a service",
    ),
    setting("triggers_from_millis", 0..=86_400_000, "triggers ignore events before this time"),
    setting("append_bytes", 1..=1 << 20, "bytes of commands in one AppendEntries"),
    setting("backlog_bytes", 1..=1 << 30, "bytes of entries that may wait for the service"),
    setting(
        "snapshot_patience",
        2..=20,
        "heartbeats for which a leader waits for the reply to a chunk",
    ),
    setting(
        "stale_snapshot_bytes",
        0..=256 << 10,
        "bytes of entries after a snapshot above which a follower gets a newer one",
    ),
    setting("log_rewrite_bytes", 0..=16 << 10, "size above which Raft may rewrite its log file"),
    setting("snapshot_frame_bytes", 16..=1 << 20, "bytes in one frame of a snapshot file"),
    setting("head_piece_bytes", 16..=64 << 10, "bytes in one piece of the disk engine's head"),
    setting("engine_sync_bytes", 1..=512 << 10, "bytes that a commit writes between two syncs"),
    setting(
        "engine_segment_bytes",
        256..=256 << 10,
        "bytes in one segment of the disk engine, rounded up to a power of two",
    ),
    setting("engine_node_bytes", 32..=1 << 10, "bytes in one node of the disk engine's index"),
    setting(
        "earlier_engine_boots",
        0..=100,
        "the first boots of each server, in which its disk engine has the earlier format",
    ),
    setting("stream_mark_bytes", 1..=1 << 20, "distance between the known offsets of a stream"),
    setting(
        "copy_chunk_bytes",
        1..=1 << 20,
        "bytes of its own snapshot that a server loads at once",
    ),
    setting("scrub_step_bytes", 1..=1 << 20, "bytes of rows that a scrub verifies at once"),
    setting(
        "scrub_pause_millis",
        100..=60_000,
        "servers scrub with this pause, and panic at any problem; not for plans with disk faults",
    ),
    setting("exports", 1..=4, "checkpoints that a server exports at the same time"),
    setting("export_lease_millis", 100..=30_000, "time for which an unused export stays"),
    setting("waiting_retries", 1..=4, "requests for one operation that wait for its reply"),
    setting("page_items", 1..=1 << 10, "keys or changes in one page of a scan or a watch"),
    setting("page_bytes", 1..=4 << 20, "bytes at which a page of a scan or a watch ends"),
    setting(
        "config_interval",
        1..=64,
        "the controller keeps one of this many configurations in full",
    ),
    setting(
        "receipts",
        1..=1 << 13,
        "receipts that a shard keeps; a later repetition executes again",
    ),
    setting("shard_window", 1..=8, "pieces of shards in flight from one group"),
    setting("shard_deletions", 1..=4, "deletions of frozen shards in flight to one group"),
    setting("shard_search_bytes", 1..=4 << 20, "bytes that a request for a piece may pass over"),
    setting("ring_inputs", 1..=64, "messages, and requests, that a node of a ring takes at once"),
    setting("ring_listed_keys", 0..=16, "keys of a range up to which anti-entropy lists them"),
    setting("ring_collection_bytes", 1..=256 << 10, "bytes of tombstones in one collection"),
    setting("ring_load_reports", 0..=8, "reports on the load of other nodes in one message"),
    setting("ring_object_bytes", 200..=1 << 20, "bytes of a key and its object after a write"),
    setting("ring_handoff_bytes", 1..=1 << 20, "memory for the keys that a node hands off at once"),
    setting("ring_offered_keys", 1..=128, "missing keys from which anti-entropy offers a range"),
    setting("ring_engines", 0..=2, "0: in memory; 1: on disk; 2: the other one in each boot"),
    setting("ring_buffer_bytes", 1..=1 << 20, "size of the write buffer of a ring on disk"),
    setting("ring_lost_server", 1..=64, "the others remove this server when it is told to leave"),
    setting("ring_old_copies", 0..=1, "1: no deleted value may return from one restored disk"),
    setting(
        "link_queue_bytes",
        1..=1 << 30,
        "a link with a `bandwidth` drops new messages while this many bytes wait",
    ),
    setting(
        "failed_sync_keeps_cache",
        0..=1,
        "1: after a failed sync, reads still return the data that the disk has lost, as on Linux",
    ),
];
