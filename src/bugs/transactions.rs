//! The classic mistakes of two-phase commit, and of backups while transactions are open.

crate::bug_macros::bugs! {
    /// A coordinator commits although a shard has not voted in time.
    SilenceCountsAsYes = "silence-counts-as-yes" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a group must be silent during the first phase"),
        rule: "two-phase commit: a transaction commits only if every participant has voted yes",
    }
    /// A shard that has voted to commit aborts after a timeout, without asking the home.
    ParticipantAbortsAlone = "participant-aborts-alone" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a coordinator must be slow between the two phases"),
        rule: "two-phase commit: a participant that has voted yes waits for the verdict",
    }
    /// The shards finish with the verdict that was proposed, and not with the one that the home has
    /// logged first.
    HomeVerdictIgnored = "home-verdict-ignored" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a leader must try to abort while the coordinator commits"),
        rule: "two-phase commit: there is one verdict",
    }
    /// The home drops its verdict at once. A shard that asks later is told to abort.
    VerdictForgottenEarly = "verdict-forgotten-early" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a coordinator must be slow after the commit point"),
        rule: "presumed abort: a commit is forgotten only after all participants have finished",
    }
    /// A shard accepts a late copy of a `Prepare` whose transaction it has already finished.
    LatePrepareAccepted = "late-prepare-accepted" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a request must arrive after the end of its transaction"),
        rule: "two-phase commit: a finished transaction is never prepared again",
    }
    /// A shard prepares a transaction on keys that another one has locked.
    PrepareIgnoresLocks = "prepare-ignores-locks" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "two open transactions must share a key"),
        rule: "two-phase locking: a key has one holder",
    }
    /// A command within one group writes keys that a transaction across groups has locked.
    WriteIgnoresLocks = "write-ignores-locks" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a write must meet an open transaction"),
        rule: "two-phase locking: a locked key does not change",
    }
    /// A read returns the old value of a locked key, although other shards show the new values.
    ReadIgnoresLocks = "read-ignores-locks" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a read must meet a transaction that is half finished"),
        rule: "strict serializability: a committed transaction is visible everywhere",
    }
    /// A key expires after a shard has tested it, and before the transaction finishes.
    LockedKeyExpires = "locked-key-expires" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a TTL must end while its key is locked"),
        rule: "two-phase locking: a locked key does not change",
    }
    /// A shard moves without its locks and verdicts.
    LocksNotMigrated = "locks-not-migrated" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a shard must move while a transaction is open"),
        rule: "two-phase commit: a vote is durable",
    }
    /// No leader finishes a transaction whose coordinator has disappeared.
    AbandonedLocksStay = "abandoned-locks-stay" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a coordinator must give up between the two phases"),
        rule: "this program: no key stays locked when a client disappears",
    }
    /// A read across groups asks each group once, and so sees them at different times.
    ReadNotValidated = "read-not-validated" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "writes must come between the reads of two groups"),
        rule: "strict serializability: a transaction reads one state",
    }
    /// A backup saves each group at another time, while writes continue.
    BackupWithoutFence = "backup-without-fence" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "two groups must change between their checkpoints"),
        rule: "this program: a backup is a state that the cluster had",
    }
    /// A backup drops the prepared parts of a transaction that its home has committed.
    BackupDropsPrepared = "backup-drops-prepared" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "a backup must meet a transaction that is half finished"),
        rule: "this program: a backup has all of a transaction or none of it",
    }
}
