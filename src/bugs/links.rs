//! Bugs that need a narrow link.

crate::bug_macros::bugs! {
    /// A leader limits an AppendEntries only by the largest possible message. Its heartbeats wait
    /// behind the entries for a follower that catches up.
    BacklogInOneMessage = "backlog-in-one-message" {
        suite: "kvraft",
        layer: Replication,
        difficulty: (Medium, because "one message must take longer than an election timeout"),
        rule: "§5.6: the broadcast time is far below the election timeout",
    }
    /// A leader counts the timeout of a snapshot from its first chunk, not from the last reply. A
    /// slow transfer starts again with each newer snapshot.
    TransferTimedFromStart = "transfer-timed-from-start" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Medium, because "a transfer must be slow while clients keep writing"),
        rule: "a transfer that makes progress continues",
    }
}
