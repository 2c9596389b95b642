//! Bugs in the procedures of an operator, and in what one node keeps of its acknowledgements.

crate::bug_macros::bugs! {
    /// The new log of a node of a ring lacks the records that were written during the checkpoint.
    RecordsLostAtCheckpoint = "records-lost-at-checkpoint" {
        suite: "ring",
        layer: Ring,
        difficulty: (Hard, because "the other replicas repair the node"),
        rule: "Dynamo §4.5: W durable copies",
    }
    /// A scan of a ring continues after the longest page of any node, not after the shortest.
    ScanFollowsLongestPage = "scan-follows-longest-page" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "any backup of several pages shows it"),
        rule: "this program: a page of a scan has no gap",
    }
    /// A backup of a ring is content with one home of each key.
    BackupReadsOneHome = "backup-reads-one-home" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the homes that have a write must be silent"),
        rule: "Dynamo §4.5: R + W > N",
    }
    /// `ring replace` ends as soon as the new disk equals that of one peer.
    ReplaceEndsAtFirstPeer = "replace-ends-at-first-peer" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "anti-entropy visits one peer at a time"),
        rule: "this program: a command that succeeds has done what it says",
    }
    /// A backup of a sloppy ring is content with enough homes, however many fallbacks are silent.
    BackupMissesSilentFallbacks = "backup-misses-silent-fallbacks" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "W silent nodes must leave each key enough homes"),
        rule: "Dynamo §4.6: sloppy quorum",
    }
    /// `ring remove` does not ask before it removes all nodes that have a write.
    RemovalDropsLastCopies = "removal-drops-last-copies" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "it needs only W lost members"),
        rule: "this program: no command gives up the last copy of a write unasked",
    }
    /// `ring replace` empties a stopped node, although the other copies of its writes are gone.
    ReplaceDropsLastCopies = "replace-drops-last-copies" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "another disk must be lost at the same time"),
        rule: "this program: no command gives up the last copy of a write unasked",
    }
    /// `ring replace` empties a running node before its peers have all its keys.
    ReplaceBeforePeersEqual = "replace-before-peers-equal" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "an earlier replacement must be unfinished"),
        rule: "this program: no command gives up the last copy of a write unasked",
    }
    /// `ring replace` does not look at the peers again after it has stopped its node.
    ReplaceIgnoresOtherReplace = "replace-ignores-other-replace" {
        suite: "ring",
        layer: Ring,
        difficulty: (Hard, because "two operators must act within milliseconds"),
        rule: "this program: no command gives up the last copy of a write unasked",
    }
    /// `ring replace` stops its node before it checks that the files can be set aside.
    ReplaceStopsBeforeCheck = "replace-stops-before-check" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "it needs only files that cannot move"),
        rule: "this program: a command checks all that it can before its first effect",
    }
    /// A procedure of a ring takes a write for safe unless it gives up all N homes.
    NCopiesAssumed = "n-copies-assumed" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "exactly the lost nodes must have a write"),
        rule: "Dynamo §4.5: W durable copies",
    }
}
