//! Bugs that can be planted in the shard controller.
//!
//! Each entry below describes one bug, in the format that [`crate::bug_macros`] explains. If a
//! bug needs more than one line of code, that code is in `machine.rs` in this folder.

mod machine;

pub(super) use self::machine::{assign_from_scratch, assign_in_hash_order};
pub(crate) use crate::bugs::{Bug, bug};

crate::bug_macros::bugs! {
    // Rebalancing.

    /// The controller iterates over a hash table to choose the groups that get an extra shard. The
    /// order differs between servers (§2: state machines are deterministic).
    RebalanceNondeterministic = "rebalance-nondeterministic" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Easy,
        rule: "§2: state machines are deterministic",
        directed: ("master-groups-come-and-go", "state-digest"),
    }
    /// The controller assigns all shards from scratch at each join or leave. The result is
    /// balanced, but more shards move than necessary.
    RebalanceNotMinimal = "rebalance-not-minimal" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Easy,
        rule: "the course, part 4A: as few moves as possible",
        directed: ("master-groups-come-and-go", "configurations"),
    }
    /// The controller rebalances the shards after each Move, and so can undo the Move.
    MoveUndone = "move-undone" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Easy,
        rule: "the course, part 4A: Move",
        directed: ("master-a-move-stays", "configurations"),
    }

    // Configurations.

    /// A group that is already a member can join again, which creates a new configuration.
    DupJoin = "dup-join" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Easy,
        rule: "the course, part 4A: Join of new groups",
        directed: ("master-a-group-joins-twice", "configurations"),
    }
    /// Two configurations share a table, so a change to the new one also changes the old one.
    HistoryAliasing = "history-aliasing" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Easy,
        rule: "the course, part 4A: Query of an old configuration",
        directed: ("master-old-configurations", "configurations"),
    }
    /// A server that believes it is the leader answers queries from its state without confirming
    /// its leadership (§8: it may have been deposed).
    QueryLatestStale = "query-latest-stale" {
        suite: "shardmaster",
        layer: Controller,
        difficulty: Medium,
        rule: "§8: a leader may have been deposed",
        directed: ("master-query-at-a-deposed-leader", "configurations"),
    }
}
