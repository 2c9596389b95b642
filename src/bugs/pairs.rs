//! Bugs that need a certain fault during a certain activity.

named_bugs! {
    /// A leader states the age 0 for each stale read, even if it has not heard from a majority for
    /// a long time.
    LEADER_STATES_NO_AGE = "leader-states-no-age" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a stale read must reach a leader that is cut off"),
        rule: "this program: what a stale read promises",
    }
    /// A follower counts its state as current when it has applied its own commit index, not that of
    /// the leader.
    AGE_FROM_OWN_COMMIT_INDEX = "age-from-own-commit-index" {
        suite: "kvraft",
        layer: Replication,
        difficulty: (Medium, because "a stale read must reach a follower while it catches up"),
        rule: "this program: what a stale read promises",
    }
    /// A home acknowledges a hint before its sync, and the sender then forgets the hint.
    HANDOFF_ACKED_FROM_MEMORY = "handoff-acked-from-memory" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the power must fail during a handoff"),
        rule: "Dynamo §4.6: a handoff does not lower the number of durable copies",
    }
    /// A node ends a handoff when all homes that seem to be alive have the object.
    HINT_SKIPS_DEAD_HOMES = "hint-skips-dead-homes" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "the homes must be cut off during a handoff"),
        rule: "Dynamo §4.6: hinted handoff",
    }
    /// The removal of a lost member ends before the new homes of its keys have their copies.
    REMOVAL_ENDS_BEFORE_COPIES = "removal-ends-before-copies" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a read must ask only a new home and one that lags"),
        rule: "Dynamo §4.9: keys are transferred to a new node",
    }
    /// A node of a ring keeps its hints only in memory until the next checkpoint.
    HINT_NOT_LOGGED = "hint-not-logged" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "a fallback must restart before its handoff"),
        rule: "Dynamo §4.6: hinted handoff",
    }
}
