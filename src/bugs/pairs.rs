//! Bugs that need a certain fault during a certain activity.

crate::bug_macros::bugs! {
    /// A leader states the age 0 for each stale read, even if it has not heard from a majority for
    /// a long time.
    LeaderStatesNoAge = "leader-states-no-age" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a stale read must reach a leader that is cut off"),
        rule: "this program: what a stale read promises",
    }
    /// A follower counts its state as current when it has applied its own commit index, not that of
    /// the leader.
    AgeFromOwnCommitIndex = "age-from-own-commit-index" {
        suite: "kvraft",
        layer: Replication,
        difficulty: (Medium, because "a stale read must reach a follower while it catches up"),
        rule: "this program: what a stale read promises",
    }
    /// A home acknowledges a hint before its sync, and the sender then forgets the hint.
    HandoffAckedFromMemory = "handoff-acked-from-memory" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the power must fail during a handoff"),
        rule: "Dynamo §4.6: a handoff does not lower the number of durable copies",
    }
    /// A node ends a handoff when all homes that seem to be alive have the object.
    HintSkipsDeadHomes = "hint-skips-dead-homes" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the homes must be cut off during a handoff"),
        rule: "Dynamo §4.6: hinted handoff",
    }
    /// The removal of a lost member ends before the new homes of its keys have their copies.
    RemovalEndsBeforeCopies = "removal-ends-before-copies" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a read must ask only a new home and one that lags"),
        rule: "Dynamo §4.9: keys are transferred to a new node",
    }
    /// A node of a ring keeps its hints only in memory until the next checkpoint.
    HintNotLogged = "hint-not-logged" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a fallback must restart before its handoff"),
        rule: "Dynamo §4.6: hinted handoff",
    }
}
