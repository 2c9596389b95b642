//! Bugs that need a size that crosses a limit.

crate::bug_macros::bugs! {
    /// The disk engine overwrites the pieces of the head, and keeps the last pieces of a longer
    /// head.
    OldHeadPiecesStay = "old-head-pieces-stay" {
        suite: "kvraft",
        layer: Snapshot,
        difficulty: (Medium, because "the head must shrink by a whole piece"),
        rule: "a checkpoint replaces the whole head",
    }
    /// A full page of changes claims to include the first change that did not fit.
    FullPageSkipsChange = "full-page-skips-change" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a watcher must lag by more than a page"),
        rule: "a watcher receives each change once",
    }
    /// A scan merges the pages of all groups, even after the last key of a page that ended at its
    /// limit of bytes.
    ShortPageMerged = "short-page-merged" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the bytes of one group must fill its page"),
        rule: "a page of a scan has no gap",
    }
    /// When a group has filled a page, it forgets the further keys of the shard that gave the last
    /// one.
    FullListingDropsShard = "full-listing-drops-shard" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the key after a full page must be in the shard of its last"),
        rule: "a page of a scan has no gap",
    }
    /// Anti-entropy leaves out the first child when it descends into a range with many keys.
    MerkleChildSkipped = "merkle-child-skipped" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "two homes must share more keys than fit into a list"),
        rule: "anti-entropy finds each key in which two homes differ",
    }
    /// A node stops its search for hints when its window is full, and never continues it.
    HandoffEndsWithWindow = "handoff-ends-with-window" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a node must have more hints than its window holds"),
        rule: "Dynamo §4.6: hinted handoff",
    }
}
