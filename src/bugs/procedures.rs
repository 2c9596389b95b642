//! Bugs in the procedures of a sharded cluster.

crate::bug_macros::bugs! {
    /// A backup accepts a checkpoint that is older than the start of the backup.
    BackupFromAnyCheckpoint = "backup-from-any-checkpoint" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "a server only needs an earlier checkpoint"),
        rule: "this program: a backup has each acknowledged write",
    }
    /// A restore omits the last shard of each part of the backup.
    RestoreSkipsLastShard = "restore-skips-last-shard" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "each restore shows it"),
        rule: "this program: a command that succeeds has done what it says",
    }
    /// A change of members reports success as soon as the leader has started a step.
    MembersDoneWhenStarted = "members-done-when-started" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "most changes have several steps"),
        rule: "this program: a command that succeeds has done what it says",
    }
    /// A shard counts as moved as soon as its new owner has adopted the configuration.
    ShardArrivesWithConfig = "shard-arrives-with-config" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the command must look during the transfer"),
        rule: "this program: a command that succeeds has done what it says",
    }
    /// A watch continues at the latest revision of a shard, even after a short page.
    WatchSkipsToLatest = "watch-skips-to-latest" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the changes of a shard must fill a page"),
        rule: "this program: a watcher gets each change",
    }
    /// A stream reports progress after some time without a change, even if no shard answers.
    ProgressWithoutAnswer = "progress-without-answer" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a gateway must lose a group that clients reach"),
        rule: "this program: a client is told only what is true",
    }
    /// A watch shares the requests of its client's other watches, even if it is behind them.
    SharedWatchIgnoresGap = "shared-watch-ignores-gap" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a watcher must fall behind the others"),
        rule: "this program: a watcher gets each change",
    }
    /// A leader changes the voters if they have replied within an election timeout.
    EarlierReplyCountsAsAlive = "earlier-reply-counts-as-alive" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Hard, because "a server must stop just before the change"),
        rule: "thesis 4.2.1",
    }
    /// A recovery saves the snapshot of a survivor, without the entries after it.
    RecoveryIgnoresLog = "recovery-ignores-log" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Easy, because "a snapshot is seldom current"),
        rule: "this program: a recovery saves all that a survivor has",
    }
    /// A recovery saves the state of the first server that runs, and not of the most up-to-date.
    AnySurvivorRecovered = "any-survivor-recovered" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "two voters must survive, and the first must lag"),
        rule: "this program: a recovery saves all that a survivor has",
    }
    /// A stream continues with the oldest change that a shard still has, without an error.
    LaggingWatchSkipsAhead = "lagging-watch-skips-ahead" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Hard, because "other keys must displace the changes that a slow watcher lacks"),
        rule: "this program: a watcher gets each change or an error",
    }
    /// `restore --rest-from` keeps the copy of an outdated survivor, although the backup is newer.
    SurvivorBeatsNewerBackup = "survivor-beats-newer-backup" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "the survivor must have been down since before a backup"),
        rule: "this program: a restore uses the newer copy of each shard",
    }
    /// A stream waits for a shard that does not answer, and tells its watcher nothing.
    SilentShardAwaited = "silent-shard-awaited" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a gateway must lose a leader that clients reach"),
        rule: "this program: a watcher gets each change or an error",
    }
}
