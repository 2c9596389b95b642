//! Bugs that need a disk engine which appends records and reuses their space.

crate::bug_macros::bugs! {
    /// The disk engine reuses a segment as soon as its latest commit has no record there. An
    /// earlier checkpoint that is being sent then reads other records.
    SegmentReusedUnderView = "segment-reused-under-view" {
        suite: "kvraft",
        layer: Snapshot,
        difficulty: (Hard, because "a transfer must outlast the segments of its checkpoint"),
        rule: "a view never changes",
    }
    /// The disk engine syncs the records of a commit only together with the header.
    HeaderBeforeRecords = "header-before-records" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Hard, because "a power failure must keep the header, and lose a record"),
        rule: "a record is durable before anything refers to it",
    }
    /// The disk engine removes a key from its index, but still counts the value as live. Its
    /// segment is never reused.
    DeletedValueStaysLive = "deleted-value-stays-live" {
        suite: "kvraft",
        layer: Snapshot,
        difficulty: (Medium, because "a value with its own record must be deleted"),
        rule: "the space of deleted data returns",
    }
    /// The disk engine cuts its file after the latest commit, although an earlier view reads on.
    FileCutUnderView = "file-cut-under-view" {
        suite: "kvraft",
        layer: Snapshot,
        difficulty: (Hard, because "the state must shrink during the transfer of a snapshot"),
        rule: "the records of a checkpoint stay while it has readers",
    }
    /// A node of a ring keeps the tickets that no client has used.
    ExpiredTicketsStay = "expired-tickets-stay" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "no client notices it"),
        rule: "this program: a server without work has empty queues",
    }
}
