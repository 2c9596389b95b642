//! Bugs that need the rarer commands of Redis.

crate::bug_macros::bugs! {
    /// A renamed key gets the time to live of the key that it replaces.
    RenameKeepsTargetTtl = "rename-keeps-target-ttl" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "one of the two keys must have a time to live"),
        rule: "a renamed key expires when it would have under its old name",
    }
    /// A store that deletes many keys at once counts no change.
    FlushHiddenFromWatchers = "flush-hidden-from-watchers" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "the store must have more keys than it lists"),
        rule: "a watcher receives each change, or learns that it has missed some",
    }
}
