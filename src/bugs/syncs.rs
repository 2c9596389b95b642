//! Bugs that need a sync that hangs, or one that fails while its data stays readable.

crate::bug_macros::bugs! {
    /// A leader whose disk hangs keeps its leadership, although it can apply no further entry.
    HungLeaderStays = "hung-leader-stays" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "the disk must hang for longer than any timeout"),
        rule: "this program: a majority with working disks serves reads and writes",
    }
    /// A clerk gives each attempt the same time, which is too short for a leader with a slow disk.
    ClerkNeverWaitsLonger = "clerk-never-waits-longer" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Medium, because "the disk must be slow, but too fast for a handover"),
        rule: "this program: a majority with working disks serves reads and writes",
    }
    /// A starting server syncs its log, and takes all that it has read for durable. But after a
    /// failed sync, the last records are only in the cache.
    CachedLogTrusted = "cached-log-trusted" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Hard, because "a sync must fail, and the cache must survive the restart"),
        rule: "Figure 2: persistent state is on stable storage before a server responds",
    }
    /// An engine syncs its file when it opens it, and takes both copies of its header for durable.
    /// But after a failed sync, the device still has the header of an earlier commit.
    CachedHeaderTrusted = "cached-header-trusted" {
        suite: "kvraft",
        layer: Persistence,
        difficulty: (Hard, because "the sync of a header must fail, and the cache must survive"),
        rule: "§7: a snapshot is durable before it replaces a part of the log",
    }
}
