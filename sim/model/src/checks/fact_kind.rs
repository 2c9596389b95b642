//! The kinds of facts to which a check can subscribe.

/// The kind of a fact. An invariant subscribes to kinds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FactKind {
    /// `Event::Recovered`.
    RecoveredEvent,
    /// `Event::Term`.
    TermEvent,
    /// `Event::Role`.
    RoleEvent,
    /// `Event::Appended`.
    AppendedEvent,
    /// `Event::Truncated`.
    TruncatedEvent,
    /// `Event::Progress`.
    ProgressEvent,
    /// `Event::Committed`.
    CommittedEvent,
    /// `Event::Compacted` and `Event::Installed`.
    SnapshotEvent,
    /// `Event::Ignored`.
    IgnoredEvent,
    /// Every other event.
    OtherEvent,
    /// `DurableChange::HardState`.
    DurableHardState,
    /// `DurableChange::Entry`.
    DurableEntry,
    /// `DurableChange::Truncated`.
    DurableTruncation,
    /// `DurableChange::Snapshot`.
    DurableSnapshot,
    /// A vote request or its reply.
    VoteMessage,
    /// AppendEntries or InstallSnapshot.
    LeaderMessage,
    /// Every other decoded message.
    OtherMessage,
    /// A message that the implementation does not decode.
    OpaqueMessage,
    /// `Fact::Delivered`.
    Delivered,
    /// `Fact::Idle`.
    Idle,
    /// `Fact::Applied`.
    Applied,
    /// `Fact::Restored`.
    Restored,
    /// `Fact::StateDigest`.
    State,
    /// `Fact::Acked`.
    Acked,
    /// `Fact::ReadIndexReceived`.
    Read,
    /// `Fact::Booting`.
    Booting,
    /// `Fact::AnsweredAsLeader`.
    AnsweredAsLeader,
    /// `Fact::Crashed`.
    Crashed,
    /// `Fact::DataLost`.
    DataLost,
    /// `Fact::TimersDisturbed`.
    TimersDisturbed,
}

impl FactKind {
    /// The number of kinds.
    pub const COUNT: usize = FactKind::TimersDisturbed as usize + 1;
}
