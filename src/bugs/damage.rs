//! Bugs that need damage to a leader, during a transfer or a repair, or while peers lag.

crate::bug_macros::bugs! {
    /// A server replaces its damaged state with any checkpoint of its group, even with one that
    /// ends before its own log begins.
    RepairFromLaggingPeer = "repair-from-lagging-peer" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the peer that answers must lag behind the damaged server"),
        rule: "§7: a snapshot covers all entries before the log",
    }
    /// A server takes a damaged page for the end of a table while it sends a snapshot. The receiver
    /// gets a state without the remaining rows.
    DamagedSnapshotSent = "damaged-snapshot-sent" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Hard, because "a leader must first meet the damage when a follower lags"),
        rule: "§7: a snapshot is the state after its last entry",
    }
    /// A node of a ring takes an old copy of its files for an empty disk, and continues.
    OldCopyTrusted = "old-copy-trusted" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a key must be deleted and collected after the copy"),
        rule: "this program: no replaced value outlives its tombstone",
    }
    /// A node of a ring that joins again still accepts its files from before it has left.
    RejoinKeepsStamp = "rejoin-keeps-stamp" {
        suite: "ring",
        layer: Ring,
        difficulty: (Hard, because "a key must be collected while the node is away"),
        rule: "this program: no replaced value outlives its tombstone",
    }
}
