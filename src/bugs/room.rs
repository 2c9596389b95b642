//! Bugs that show when a disk is full, or cannot read a sector.

crate::bug_macros::bugs! {
    /// A server never asks how much room its disk has, and stops when a write fails.
    FreeRoomIgnored = "free-room-ignored" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Easy, because "any disk that fills shows it"),
        rule: "this program: a full store serves reads and deletes",
    }
    /// A server accepts writes until only its margin is free, and keeps no room for a checkpoint.
    NoRoomForCheckpoint = "no-room-for-checkpoint" {
        suite: "kvraft",
        layer: Snapshot,
        difficulty: (Medium, because "the deletes must leave more data than the margin holds"),
        rule: "this program: deletes make room in a full store",
    }
    /// A leader without spare room refuses deletes too.
    FullStoreRefusesDeletes = "full-store-refuses-deletes" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "not even a small command may fit"),
        rule: "this program: a full store serves reads and deletes",
    }
    /// A follower with a full disk refuses even the no-op of a new leader.
    FullFollowerRefusesNoop = "full-follower-refuses-noop" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "the leader must change while a majority of the disks is full"),
        rule: "this program: a full store serves reads",
    }
    /// A leader with a full disk hands over to a server that had free space some time ago.
    HandoverTrustsOldReports = "handover-trusts-old-reports" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "several disks must fill at the same time"),
        rule: "this program: a leader hands over only to a server that can write",
    }
    /// A server that has refused entries reports a full disk until it receives further entries.
    FullDiskRemembered = "full-disk-remembered" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "the followers must regain space while their leader does not"),
        rule: "this program: a majority with working disks serves reads and writes",
    }
    /// A ring node writes the records that it has accepted, even if their space has been taken.
    LogWriteIgnoresFreeSpace = "log-write-ignores-free-space" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "another program must fill the disk during a write"),
        rule: "this program: a full store serves reads and deletes",
    }
    /// A move in a ring ends only when all hints are delivered, even those for full nodes.
    MoveWaitsForHints = "move-waits-for-hints" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a hint must wait for a full node during a join"),
        rule: "this program: a join relieves the full nodes of a ring",
    }
    /// A full ring node does not confirm an object that it already has.
    FullNodeDropsKnownCopy = "full-node-drops-known-copy" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a move must take a key from a node while a home is full"),
        rule: "this program: a join relieves the full nodes of a ring",
    }
    /// The disk engine gives up if it cannot read one copy of its header.
    UnreadableHeaderIsFatal = "unreadable-header-is-fatal" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "a sector of the header must be unreadable"),
        rule: "a read error is damage like any other",
    }
}
