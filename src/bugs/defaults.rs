//! Bugs that give a wrong answer, or none, only after an outage, on a slow system, or after an
//! operator's mistake.

crate::bug_macros::bugs! {
    /// A read counts the empty replies of stand-ins, and reports a stored key as absent.
    EmptyStandInCounts = "empty-stand-in-counts" {
        suite: "ring",
        layer: Ring,
        difficulty: (Medium, because "stand-ins must reply before a home that has the key"),
        rule: "this program: only the homes of a key can tell that it is absent",
    }
    /// A shard that has evicted the receipt of a command executes its retry as a new command.
    ForgottenTokenRunsAgain = "forgotten-token-runs-again" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "other commands must evict the receipt before the retry"),
        rule: "thesis 6.3: a command whose record is gone must not be executed again",
    }
    /// New servers may join under the number of a group that has left, and its shards get stranded.
    GroupNumberReused = "group-number-reused" {
        suite: "shardkv",
        layer: Shards,
        difficulty: (Medium, because "an operator must give an old number to new servers"),
        rule: "this program: a group's number stands for one Raft log",
    }
    /// The clock of a shard stands still while its group is down, so expired keys are served again.
    DowntimeNotCounted = "downtime-not-counted" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "a group must stay down for longer than a key has left"),
        rule: "this program: a key that has expired stays expired",
    }
    /// The log does not say when a TTL was set. If the group stops before the next tick, the TTL
    /// begins only when the group returns.
    TtlWriteNotStamped = "ttl-write-not-stamped" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "a group must stop between a write and the next tick"),
        rule: "this program: a key that has expired stays expired",
    }
    /// A leader makes up for a downtime by its own wall clock, which may be wrong.
    OwnWallClockTrusted = "own-wall-clock-trusted" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "the server with the wrong clock must lead"),
        rule: "this program: one wrong clock makes no key expire early",
    }
    /// A candidate always gives up after the configured timeout, however long its votes take.
    ElectionTimeoutFixed = "election-timeout-fixed" {
        suite: "raft",
        layer: Election,
        difficulty: (Medium, because "syncs or messages must stay slower than the timeout"),
        rule: "§5.6: a round of votes must be much shorter than the election timeout",
    }
    /// A follower answers a heartbeat only when its log is durable, so slow syncs depose the
    /// leader.
    HeartbeatWaitsForDisk = "heartbeat-waits-for-disk" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Medium, because "syncs must stay slower than the election timeout"),
        rule: "thesis 6.2: a leader steps down only if it has lost contact with a majority",
    }
}
