//! The settings of a replicated service.

use super::bugs::Bug;

/// How reads become linearizable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Reads {
    /// Read index (thesis 6.4): the leader confirms its leadership with a round of heartbeats, or
    /// with its lease ([`crate::raft::Config::lease`]). Such a read needs no log entry, unless the
    /// settings of Raft disable no-ops and no entry of the term is committed yet.
    #[default]
    ReadIndex,
    /// The leader appends a [`super::LogCommand::ReadBarrier`], and reads when this entry is
    /// applied.
    ThroughLog,
}

/// Where a server keeps the rows of its state. The servers of a group need not agree, and a server
/// converts its files when it starts with the other engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum EngineKind {
    /// [`crate::engine::MemoryEngine`]. Each checkpoint is written to a new snapshot file.
    #[default]
    Memory,
    /// [`crate::engine::DiskEngine`]. A checkpoint writes only what has changed.
    Disk,
}

/// The settings of a server's engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EngineConfig {
    pub kind: EngineKind,
    /// The size of the cache for the index of [`EngineKind::Disk`].
    pub cache_bytes: u64,
    /// With [`EngineKind::Disk`], a checkpoint begins when the changes since the last one take this
    /// much memory. If the last one is still being committed, the server stops applying entries
    /// until it is done.
    pub buffer_bytes: u64,
    /// The bytes per second at which a server sends snapshots, to all receivers together. `None`:
    /// no limit.
    pub transfer_rate: Option<u64>,
}

impl EngineConfig {
    /// A server that receives a snapshot commits it in parts of this size.
    pub fn snapshot_batch_bytes(&self) -> u64 {
        self.buffer_bytes / 2
    }
}

impl Default for EngineConfig {
    fn default() -> EngineConfig {
        let cache_bytes = 128 << 20;
        let buffer_bytes = 32 << 20;
        EngineConfig { kind: EngineKind::Memory, cache_bytes, buffer_bytes, transfer_rate: None }
    }
}

/// The settings of one server of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ServiceConfig {
    /// The maximum number of client sessions. A further registration evicts the oldest session. The
    /// log entry of the registration contains the leader's value of this setting, so all servers
    /// evict the same session.
    pub max_sessions: u64,
    /// Take a checkpoint when the log since the last one exceeds both this many bytes and what that
    /// checkpoint had to encode in any case: the whole state, or with [`EngineKind::Disk`] its
    /// head. The amortized cost per command is then constant, whatever the size of the log or the
    /// state (thesis 5.1.2). A large state in memory waits for up to 48 MiB more. `None`: the size
    /// of the log causes no checkpoints.
    pub snapshot_after: Option<u64>,
    pub engine: EngineConfig,
    pub reads: Reads,
    /// The maximum number of queries that wait for a read index. At this number, the server rejects
    /// further ones as busy.
    pub max_waiting_reads: usize,
    /// How many bytes of its latest changes a key/value store keeps for watchers; 0: none. Must be
    /// the same on all servers.
    pub change_log_bytes: u64,
    pub bug: Option<Bug>,
}

impl Default for ServiceConfig {
    fn default() -> ServiceConfig {
        ServiceConfig {
            max_sessions: 4_096,
            snapshot_after: Some(1 << 20),
            engine: EngineConfig::default(),
            reads: Reads::ReadIndex,
            max_waiting_reads: 16_384,
            change_log_bytes: 0,
            bug: None,
        }
    }
}
