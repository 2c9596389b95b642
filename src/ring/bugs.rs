//! Bugs that can be planted in the ring.
//!
//! Each row describes one bug. See [`crate::bug_macros`] for the rules.

pub(crate) use crate::bugs::{Bug, bug};

crate::bug_macros::bugs! {
    // Versions.

    /// A write replaces all earlier writes through the same coordinator, even those that its client
    /// has not seen, as with a version vector that has no dots.
    VectorWithoutDots = "vector-without-dots" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Almeida et al.: a dot names a write, and a vector its past",
        directed: ("ring-siblings", "no-false-domination"),
    }
    /// A replica keeps siblings in the order of their arrival, so equal objects have different
    /// digests.
    SiblingsUnordered = "siblings-unordered" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.7: equal replicas have equal hashes",
        directed: ("ring-writes-on-both-sides", "replica-convergence"),
    }
    /// A node has the same identity in every boot. After a lost write or a lost disk, it uses a dot
    /// again.
    NoNewEpoch = "no-new-epoch" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Almeida et al.: dots are unique",
        directed: ("ring-write-after-lost-disk", "unique-dots"),
    }
    /// A node keeps its identity for a key that it has forgotten, and counts its dots from 1 again.
    EpochKeptAfterHandoff = "epoch-kept-after-handoff" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Almeida et al.: dots are unique",
        directed: ("ring-write-after-handoff", "unique-dots"),
    }
    /// A read returns a context with the dots of the siblings, but without their past.
    ContextPruned = "context-pruned" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.4: the context of a read",
        directed: ("ring-write-at-a-stale-home", "no-false-conflict"),
    }
    /// Last-writer-wins uses the physical clock, so a write can lose to a value that it has seen.
    LwwBySkewedClock = "lww-by-skewed-clock" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Kulkarni et al.: a timestamp follows its causes",
        directed: ("ring-lww-with-skewed-clocks", "no-resurrection"),
    }

    // Requests and quorums.

    /// A node forwards a write without its context.
    ProxyLosesContext = "proxy-loses-context" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.4: the context of a write",
        directed: ("ring-write-through-a-proxy", "no-false-conflict"),
    }
    /// A ticket stays valid after its use, so a duplicated write gets a second dot.
    CoordinatedTwice = "coordinated-twice" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Almeida et al.: a write has one dot",
        directed: ("ring-duplicated-write", "unique-dots"),
    }
    /// A read returns after the first reply.
    AnswerBeforeR = "answer-before-r" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §4.5: R + W > N",
        directed: ("ring-read-at-a-stale-home", "regular-register"),
    }
    /// A strict quorum counts fallbacks.
    HintCountsAsHome = "hint-counts-as-home" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §4.5: R + W > N",
        directed: ("ring-strict-in-a-partition", "regular-register"),
    }
    /// A sloppy quorum replaces only homes that are known to be dead, and not those that are
    /// silent.
    FallbackOnlyForTheDead = "fallback-only-for-the-dead" {
        suite: "ring",
        layer: Ring,
        difficulty: Hard,
        rule: "Dynamo §4.6: the first N healthy nodes",
        directed: ("ring-sloppy-without-homes", "availability"),
    }
    /// A replica acknowledges a write before its sync.
    RingAckBeforeDurable = "ack-before-durable" {
        suite: "ring",
        layer: Ring,
        difficulty: Hard,
        rule: "Dynamo §4.5: W durable copies",
        directed: ("ring-power-failure-after-a-write", "acked-copy-retained"),
    }

    // Repair.

    /// Read repair sends the siblings without their past, so the receiver keeps what they have
    /// replaced.
    ReadRepairPrunes = "read-repair-prunes" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §5: read repair",
        directed: ("ring-read-repair", "no-false-conflict"),
    }
    /// A replica takes the object of a read repair instead of merging it.
    ReadRepairOverwrites = "read-repair-overwrites" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §5: read repair",
        directed: ("ring-late-read-repair", "no-false-domination"),
    }
    /// A node forgets a hint after one attempt to send it.
    HintDroppedAfterOneTry = "hint-dropped-after-one-try" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §4.6: hinted handoff",
        directed: ("ring-hints-wait-for-their-homes", "no-lost-write"),
    }
    /// An object that arrives by handoff does not update the Merkle trees.
    MerkleMissesHandoff = "merkle-misses-handoff" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.7: anti-entropy",
        directed: ("ring-handoff", "replica-convergence"),
    }

    // Placement and membership.

    /// Two virtual nodes of one node count as two homes.
    SameMachineTwice = "same-machine-twice" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.3: distinct physical nodes",
        directed: ("ring-two-zones", "placement"),
    }
    /// A node that joins or moves counts as a zone of its own.
    ZoneIgnoredAfterJoin = "zone-ignored-after-join" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "Dynamo §4.6: replicas in several data centers",
        directed: ("ring-join", "placement"),
    }
    /// A node denies a rumor about itself without raising its incarnation, so the rumor wins.
    NoIncarnation = "no-incarnation" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "SWIM §4.2: suspicion",
        directed: ("ring-dead-server-returns", "replica-convergence"),
    }
    /// A node ends its move before it has received its keys.
    ServesBeforeTransfer = "serves-before-transfer" {
        suite: "ring",
        layer: Ring,
        difficulty: Hard,
        rule: "Dynamo §4.9: keys are transferred to a new node",
        directed: ("ring-read-during-a-join", "regular-register"),
    }

    // Deletes.

    /// A tombstone replaces all values, even those that the delete has not seen.
    StaleTombstoneWins = "stale-tombstone-wins" {
        suite: "ring",
        layer: Ring,
        difficulty: Easy,
        rule: "Dynamo §4.4: a delete is a version",
        directed: ("ring-late-delete", "no-false-domination"),
    }
    /// A tombstone is collected when all reachable members have it.
    ReapedWithoutTheDead = "reaped-without-the-dead" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "this program: every member has a tombstone before it goes",
        directed: ("ring-delete-while-a-home-is-down", "no-resurrection"),
    }
    /// A tombstone is collected after a timeout, even if a member has not confirmed it.
    ReapedByTime = "reaped-by-time" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "this program: every member has a tombstone before it goes",
        directed: ("ring-delete-while-a-home-is-down", "no-resurrection"),
    }
    /// A tombstone is collected when all homes have it, although a fallback may have a hint.
    HintAfterCollection = "hint-after-collection" {
        suite: "ring",
        layer: Ring,
        difficulty: Hard,
        rule: "this program: every member has a tombstone before it goes",
        directed: ("ring-hint-of-a-deleted-value", "no-resurrection"),
    }
    /// A node accepts an object that was sent before the node forgot the tombstone of its key.
    GenerationIgnored = "generation-ignored" {
        suite: "ring",
        layer: Ring,
        difficulty: Medium,
        rule: "this program: no replaced value outlives its tombstone",
        directed: ("ring-write-arrives-after-its-tombstone", "no-resurrection"),
    }
}
