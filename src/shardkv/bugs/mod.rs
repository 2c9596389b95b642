//! Bugs that can be planted in the sharded key/value store.
//!
//! Each entry below describes one bug, in the format that [`crate::bug_macros`] explains. If a
//! bug needs more than one line of code, that code is in `machine.rs` or `migration.rs` in this
//! folder.

mod machine;
mod migration;

pub(crate) use crate::bugs::{Bug, bug};

crate::bug_macros::bugs! {
    // Which group serves a shard.

    /// A group that gains a shard serves the shard at once, before the data arrives.
    ServeBeforeData = "serve-before-data" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: linearizable while shards move",
        directed: ("shard-scan-while-a-shard-is-missing", "reply-matches-log"),
    }
    /// A group checks that it owns a shard when a command arrives, not when it applies the command.
    /// If the shard has moved in between, the group acknowledges a write that the new owner never
    /// sees.
    ServeAfterHandoff = "serve-after-handoff" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: the log decides which group owns a shard",
        directed: ("shard-write-behind-a-configuration", "reply-matches-log"),
    }
    /// A write to a shard that the group does not own creates the shard again.
    WriteRevivesDeletedShard = "write-revives-deleted-shard" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Medium,
        rule: "the course, part 4B: the log decides which group owns a shard",
        directed: ("shard-moves-under-load", "reply-matches-log"),
    }
    /// While a group waits for a new shard, it stops serving all its other shards.
    StopTheWorld = "stop-the-world" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B, second challenge",
        directed: ("shard-unaffected", "shard-available"),
    }

    // What moves with a shard.

    /// A shard moves without its sessions: the new group executes a retried command again.
    DedupNotMigrated = "dedup-not-migrated" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: duplicates are detected across moves",
        directed: ("shard-moves-under-load", "shard-ownership"),
    }
    /// A shard moves without the deadlines of its keys, so these keys never expire.
    TtlLostInMove = "ttl-lost-in-move" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "a time to live moves with its key",
        directed: ("shard-expiry-while-shards-move", "reply-matches-log"),
    }
    /// A group that receives a shard writes each key of the shard again. So watchers receive these
    /// values a second time.
    WatchDuplicateAfterMove = "watch-duplicate-after-move" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "a watcher receives every change once, in order",
        directed: ("shard-watch-while-shards-move", "watch"),
    }
    /// A group sends a shard before adopting the configuration that takes the shard away. So the
    /// group still writes to a shard that it has already sent.
    PullFromUnreadySource = "pull-from-unready-source" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: a group stops writing to a shard before sending it",
        directed: ("shard-asked-for-too-early", "shard-ownership"),
    }
    /// While a group waits for a new shard, it sends no shards to other groups. So two groups that
    /// exchange shards deadlock.
    MutualPullDeadlock = "mutual-pull-deadlock" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: groups exchange shards without a deadlock",
        directed: ("shard-exchanged-at-once", "convergence"),
    }
    /// A leader fetches shards only if it has asked the controller for a configuration. A later
    /// leader finds the new configuration in its log, and does not ask. So if the leader changes
    /// during a move, the next leader does not continue the move.
    MigrationTaskLost = "migration-task-lost" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Medium,
        rule: "the course, part 4B: migration survives any restart",
        directed: ("shard-restart-while-it-waits", "convergence"),
    }

    // Configurations.

    /// A group adopts the latest configuration and skips those before it, so it can ask the wrong
    /// group for a shard that has moved twice.
    SkipConfigs = "skip-configs" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: configurations one at a time, in order",
        directed: ("shard-configurations-missed", "shard-ownership"),
    }
    /// A leader applies new configurations and shards to its own state without a log entry.
    ConfigNotInLog = "config-not-in-log" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B: all replicas change configuration at the same point in the log",
        directed: ("shard-moves-under-load", "state-digest"),
    }

    // Deletion at the source.

    /// A group receives the last piece of a shard, and at once tells the previous owner to delete
    /// the shard. The group has not yet committed this piece to its own log.
    DeleteBeforeInstall = "delete-before-install" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B, first challenge",
        directed: ("shard-moves-under-load", "shard-ownership"),
    }
    /// A shard leaves a group and later returns. A late request to delete the frozen copy from the
    /// first move then also erases the returned shard.
    StaleDelete = "stale-delete" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B, first challenge",
        directed: ("shard-back-before-the-deletion", "reply-matches-log"),
    }
    /// A group never deletes the shards that moved away.
    ShardNeverGced = "shard-never-gced" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Easy,
        rule: "the course, part 4B, first challenge",
        directed: ("shard-moves-under-load", "shard-storage"),
    }

    // Steps of a move that happen twice, for the wrong shard, or never.

    /// A group installs a shard and then fetches the shard again. The second copy erases all writes
    /// that the group executed in between.
    ShardFetchedAgain = "shard-fetched-again" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "every move of a shard shows the bug"),
        rule: "the course, part 4B: a shard that a group serves changes only through its clients",
        directed: ("shard-moves-under-load", "shard-ownership"),
    }
    /// A group that adopts a configuration also freezes the shards that it keeps, so that no group
    /// serves them.
    KeptShardFrozen = "kept-shard-frozen" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "the bug shows whenever a group keeps a shard in a new \
            configuration"),
        rule: "the course, part 4B: a group stops serving only the shards that it loses",
        directed: ("shard-moves-under-load", "shard-ownership"),
    }
    /// The group that has received a shard asks the previous owner to delete the frozen copy. If no
    /// reply arrives in time, the group assumes that the copy is gone, and does not ask again.
    DeletionPresumed = "deletion-presumed" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the previous owner must be unreachable between two steps of \
            a move"),
        rule: "the course, part 4B, first challenge",
        directed: ("shard-source-stops-before-the-deletion", "shard-storage"),
    }

    // Scans.

    /// While a group is still receiving a shard, the group answers scans as if this shard were
    /// empty. So a scan silently leaves out keys.
    ScanSkipsIncoming = "scan-skips-incoming-shard" {
        suite: "shardkv",
        layer: Shards,
        difficulty: Medium,
        rule: "the course, part 4B: linearizable while shards move",
        directed: ("shard-scan-while-a-shard-is-missing", "reply-matches-log"),
    }

    // Groups without shards.

    /// A group stops polling the controller once it adopts a configuration that does not list the
    /// group. The only exception is the initial configuration 0: it lists no groups, but the group
    /// keeps polling.
    NonMemberStopsPolling = "non-member-stops-polling" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "every group that joins after the first configuration shows the \
            bug"),
        rule: "the course, part 4B: configurations one at a time, in order",
        directed: ("shard-group-that-never-joins", "convergence"),
    }

    // Commands with tokens.

    /// A shard ignores the token of a command, and recognizes retries only by their session. If a
    /// program repeats the command through another clerk, the shard executes the command again.
    TokenIgnored = "token-ignored" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "every repeated command shows the bug"),
        rule: "a command with a token is executed once, whichever client sends it",
        directed: ("shard-append-through-two-clerks", "reply-matches-log"),
    }
    /// A group deletes its copy of a shard, but the keys of the shard stay in the engine.
    DeletedShardLeavesKeys = "deleted-shard-leaves-keys" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "every checkpoint after a deletion shows the bug"),
        rule: "the course, challenge 1: a group deletes the shards that it no longer owns",
        directed: ("shard-moves-between-engines", "snapshot-matches-log"),
    }
}
