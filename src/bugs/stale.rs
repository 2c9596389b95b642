//! Bugs that need a message that arrives after the event that makes it stale.

crate::bug_macros::bugs! {
    /// A leader confirms a read with the replies to heartbeats that it sent before the read began.
    EarlierRoundConfirms = "earlier-round-confirms" {
        suite: "raft",
        layer: Replication,
        difficulty: (Easy, because "nearly every read breaks the rule, although few are stale"),
        rule: "thesis 6.4, step 3: the leader issues a new round of heartbeats",
    }
    /// A follower numbers its requests for a read index from the start in each boot. So it accepts
    /// a reply to a request from before its restart.
    ReadNumbersRestart = "read-numbers-restart" {
        suite: "kvraft",
        layer: Replication,
        difficulty: (Medium, because "the reply must outlast a restart and find its number in use"),
        rule: "thesis 6.4, step 2: the index is determined after the read has begun",
    }
    /// A coordinator numbers its reads and writes from the start in each boot. So a reply from
    /// before its restart counts for another key.
    CallIdsRestart = "call-ids-restart" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the reply must outlast a restart and find its number in use"),
        rule: "Dynamo §4.5: R + W > N",
    }
    /// A node forgets a key at the end of a collection without checking that its object is still
    /// the tombstone. A late request then removes a later write.
    LateReapRemovesWrite = "late-reap-removes-write" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the request must outlast a write of the same key"),
        rule: "this program: a collection removes only its own tombstones",
    }
    /// A node takes the acknowledgement of an earlier hint for that of the current one, and forgets
    /// the later write.
    LateAckEndsHandoff = "late-ack-ends-handoff" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the reply must outlast a write of the same key"),
        rule: "Dynamo §4.6: hinted handoff",
    }
}
