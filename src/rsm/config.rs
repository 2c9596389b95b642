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

/// The settings of one server of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ServiceConfig {
    /// The maximum number of client sessions. A further registration evicts the oldest session. The
    /// log entry of the registration contains the leader's value of this setting, so all servers
    /// evict the same session.
    pub max_sessions: u64,
    /// Take a snapshot when the log since the last one exceeds both this many bytes and the size of
    /// that snapshot. The amortized cost per command is then constant, whatever the size of the log
    /// or the state (thesis 5.1.2). `None`: never.
    pub snapshot_after: Option<u64>,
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
            reads: Reads::ReadIndex,
            max_waiting_reads: 16_384,
            change_log_bytes: 0,
            bug: None,
        }
    }
}
