//! Bugs in the procedures of an operator, and in what one node keeps of its acknowledgements.

named_bugs! {
    /// The new log of a node of a ring lacks the records that were written during the checkpoint.
    RECORDS_LOST_AT_CHECKPOINT = "records-lost-at-checkpoint" {
        suite: "ring",
        layer: Ring,
        difficulty: (Hard, because "the other replicas repair the node"),
        rule: "Dynamo §4.5: W durable copies",
    }
    /// A scan of a ring continues after the longest page of any node, not after the shortest.
    SCAN_FOLLOWS_LONGEST_PAGE = "scan-follows-longest-page" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "any backup of several pages shows it"),
        rule: "this program: a page of a scan has no gap",
    }
    /// A backup of a ring is content with one home of each key.
    BACKUP_READS_ONE_HOME = "backup-reads-one-home" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the homes that have a write must be silent"),
        rule: "Dynamo §4.5: R + W > N",
    }
    /// `ring replace` ends as soon as the new disk equals that of one peer.
    REPLACE_ENDS_AT_FIRST_PEER = "replace-ends-at-first-peer" {
        suite: "ring",
        layer: Ring,
        difficulty: (Easy, because "anti-entropy visits one peer at a time"),
        rule: "this program: a command that succeeds has done what it says",
    }
}
