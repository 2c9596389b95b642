//! Bugs that need a pipeline of Redis or memcached. The package `protocols` cannot import this one,
//! so it repeats the names of its bugs.

crate::bug_macros::bugs! {
    /// A connection of Redis replies to a command without keys before the commands in progress.
    ReplyOvertakesPipeline = "reply-overtakes-pipeline" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "the command must arrive together with an earlier one"),
        rule: "replies have the order of their commands",
    }
    /// A connection of Redis forgets the start of a request whose end has not arrived.
    PartialRequestForgotten = "partial-request-forgotten" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "the request must arrive in pieces"),
        rule: "a request means the same however its bytes are split",
    }
    /// A connection submits each command of a pipeline before the earlier ones have their results.
    PipelineSubmittedAtOnce = "pipeline-submitted-at-once" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Easy, because "two commands with keys must arrive together"),
        rule: "the commands of a connection take effect in their order",
    }
    /// A `WATCH` replaces the keys of earlier ones, so `EXEC` misses their changes.
    WatchForgetsEarlierKeys = "watch-forgets-earlier-keys" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a transaction must follow two different `WATCH` commands"),
        rule: "`EXEC` aborts if a watched key has changed",
    }
    /// `DISCARD` keeps the watched keys, so they can abort the next transaction.
    DiscardKeepsWatch = "discard-keeps-watch" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a transaction must follow a discarded one with `WATCH`"),
        rule: "`EXEC` aborts only if a watched key has changed",
    }
    /// `EXEC` runs without the guards of a `WATCH` that has failed.
    FailedWatchIgnored = "failed-watch-ignored" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "a `WATCH` must fail, and its transaction must not"),
        rule: "`EXEC` aborts if a watched key may have changed",
    }
    /// A `SCAN` ends at the first page in which no key matches the pattern.
    ScanEndsWithoutMatch = "scan-ends-without-match" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "the pattern must reject a whole page before the last"),
        rule: "a whole scan returns each key that existed throughout",
    }
    /// A connection of memcached replies to the latest of the commands in progress first.
    MemcachedRepliesReversed = "memcached-replies-reversed" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "two commands must arrive together"),
        rule: "replies have the order of their commands",
    }
    /// A store answers the reads of a batch before it executes the writes.
    BatchReadsOldState = "batch-reads-old-state" {
        suite: "shardkv",
        layer: Service,
        difficulty: (Medium, because "a batch must write a key and then read it"),
        rule: "the transactions of a pipeline take effect in their order",
    }
}
