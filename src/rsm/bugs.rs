//! Bugs that can be planted in a replicated service and its clients.
//!
//! Each row describes one bug. See [`crate::bug_macros`] for the rules.

use super::machine::StateMachine;
use super::replica::Replica;
use super::sessions::ApplyOutcome;
pub(crate) use crate::bugs::{Bug, bug};
use labrpc::Index;

crate::bug_macros::bugs! {
    // Sessions.

    /// A service executes a command twice if it arrives twice (§8: track the latest sequence number
    /// of each client).
    NoDedup = "no-dedup" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§8; thesis 6.3",
        directed: ("kv-answer-that-is-lost", "reply-matches-log"),
    }
    /// When a service takes a snapshot, it omits the latest command and reply of each session (§8;
    /// Students' Guide: duplicate detection is part of the state).
    DedupNotInSnapshot = "dedup-not-in-snapshot" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§8; Students' Guide, duplicate detection",
        directed: ("kv-many-small-snapshots", "snapshot-matches-log"),
    }
    /// A server looks for duplicates when it appends a command, not when it applies the command. So
    /// if the log has two copies, the server executes both (thesis 6.3).
    DedupOnlyAtSubmit = "dedup-only-at-submit" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.3: the state machine decides",
        directed: ("kv-answer-that-is-late", "reply-matches-log"),
    }
    /// A session forgets its latest command after ten more log entries. The session should remember
    /// this command until the client sends a new command (thesis 6.3).
    DedupWindowTooSmall = "dedup-window-too-small" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "thesis 6.3: until the client's next command",
        directed: ("kv-answer-lost-while-others-write", "reply-matches-log"),
    }
    /// A service detects a duplicate, but does not return the stored reply. It computes a new reply
    /// from an empty state (§8).
    DedupLosesReply = "dedup-loses-reply" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "§8: along with the associated response",
        directed: ("kv-answer-that-is-late", "reply-matches-log"),
    }
    // In the log, a retry with a new number looks like another operation. Only the history of the
    // clients reveals the bug.
    /// A client retries with a new sequence number (thesis 6.3: the number belongs to the
    /// operation).
    RetryNewSeq = "retry-new-seq" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.3: the serial number identifies the command",
        directed: ("kv-answer-that-is-lost", "linearizability"),
    }

    // Replies.

    /// A leader appends another entry for each retry of a pending command. The leader also appends
    /// an entry for each read, although one entry could serve many reads. Results stay correct, but
    /// the cluster slows down.
    EachRetryIsLogged = "each-retry-is-logged" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the bug violates only liveness"),
        rule: "§8; the course: no more entries than operations",
        directed: ("kv-retries-at-a-slow-leader", "retry-storm"),
    }
    /// A server appends a client's command at an index. The server replies with the result of the
    /// entry at this index, even if another leader has replaced the entry. Only index and term
    /// together name an entry (thesis 3.5).
    ReplyByIndexOnly = "reply-by-index-only" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 3.5: index and term name an entry",
        directed: ("kv-writes-at-a-deposed-leader", "reply-matches-log"),
    }
    /// A leader acknowledges a command when the entry is in its log, committed or not (§5.3).
    AckOnAppend = "ack-on-append" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§5.3: a result is returned when the entry is applied",
        directed: ("kv-write-at-an-isolated-leader", "reply-matches-log"),
    }

    // Reads.

    /// A server that believes it leads answers reads from its state at once (§8: another server may
    /// lead by then).
    LocalRead = "local-read" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "§8: a leader may have been deposed",
        directed: ("kv-read-at-a-deposed-leader", "reply-matches-log"),
    }
    /// A leader uses its commit index for a read before it has committed an entry of its term
    /// (thesis 6.4, step 1).
    ReadIndexBeforeTermCommit = "read-index-before-term-commit" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.4, step 1; §8",
        directed: ("kv-read-at-a-leader-that-does-not-know", "reply-matches-log"),
    }
    /// A leader starts its lease when the replies to a heartbeat arrive, not when it sent the
    /// heartbeat (thesis 6.4.1).
    LeaseFromReceipt = "lease-from-receipt" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "thesis 6.4.1",
        directed: ("kv-read-under-a-late-lease", "read-index"),
    }
    /// A lease is as long as the election timeout, without an allowance for clocks that run at
    /// different rates (thesis 6.4.1).
    LeaseIgnoresDrift = "lease-ignores-drift" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "another server must win an election just before the lease \
            ends, as for `lease-from-receipt`"),
        rule: "thesis 6.4.1: bounded clock drift",
        directed: ("kv-read-under-a-lease-of-a-slow-clock", "read-index"),
    }
    /// A server acknowledges a heartbeat, which extends the leader's lease. The server then
    /// restarts, and votes before this lease has expired.
    RestartedVoterVotes = "restarted-voter-votes" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a voter must restart while a candidate waits for its vote"),
        rule: "thesis 6.4.1, 4.2.3: abstain for an election timeout",
        directed: ("kv-read-while-a-voter-restarts", "read-index"),
    }
    /// A leader gives up a leadership transfer and uses its lease again. But its TimeoutNow request
    /// can still arrive, and the successor can then win an election during this lease (thesis
    /// 6.4.1).
    LeaseAfterTransfer = "lease-after-transfer" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Hard, because "the request must arrive more than an election timeout late, \
            and a read must follow at once"),
        rule: "thesis 6.4.1: a transfer needs no election timeout",
        directed: ("kv-read-after-a-failed-transfer", "read-index"),
    }

    // Evicted sessions.

    /// A service executes a command although it has evicted the session. Without the session, the
    /// service cannot recognize a late retry, and may execute the command twice (thesis 6.3).
    EvictedSessionExecutes = "evicted-session-executes" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.3: commands of an expired session are refused",
        directed: ("kv-retry-after-eviction", "reply-matches-log"),
    }
    // The log is correct. Only the history of the clients reveals the bug.
    /// The service evicts the session of a client. The client then reports that its command had no
    /// effect. But the service may have executed an earlier attempt (thesis 6.3).
    EvictionMeansFailure = "eviction-means-failure" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.3: the outcome of a command of an expired session is unknown",
        directed: ("kv-retry-after-eviction", "linearizability"),
    }
    /// A service refuses the retry of a command that it has executed, instead of repeating the
    /// reply. So a client that has missed the first reply never learns the outcome.
    RetryRefusedAsStale = "retry-refused-as-stale" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§8: the service responds to a repeated command without executing it again",
        directed: ("kv-answer-that-is-lost", "availability"),
    }

    // Scans of the key/value store.

    /// A scan returns one key more than its limit.
    ScanExceedsLimit = "scan-exceeds-limit" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a scan returns at most `limit` keys",
        directed: ("kv-scan-page-by-page", "reply-matches-log"),
    }
    /// A scan that returns as many keys as its limit always says that there are more, even after
    /// the last key.
    FullScanSaysMore = "full-scan-says-more" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a scan says `more` only if a further key has the prefix",
        directed: ("kv-scan-page-by-page", "reply-matches-log"),
    }
    /// A scan leaves out the key that is equal to its prefix.
    ScanSkipsPrefixKey = "scan-skips-prefix-key" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a key is a prefix of itself",
        directed: ("kv-scan-page-by-page", "reply-matches-log"),
    }
    /// The next page of a scan repeats the last key of the previous page.
    ScanRepeatsLastKey = "scan-repeats-last-key" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "the pages of a scan do not overlap",
        directed: ("kv-scan-page-by-page", "reply-matches-log"),
    }
    /// A scan adds one to the last byte of the prefix to find the end of its range. For 0xff, the
    /// sum overflows, and the scan finds no key.
    ScanEndOverflows = "scan-end-overflows" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "a scan returns all keys with the prefix, whatever their bytes",
        directed: ("kv-scan-page-by-page", "reply-matches-log"),
    }

    // Conditional writes of the key/value store.

    /// An update should fail if its key does not exist. Instead, the service creates the key.
    UpdateCreatesKey = "update-creates-key" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "an update sets the value only if the key exists",
        directed: ("kv-update-of-an-absent-key", "reply-matches-log"),
    }

    // Transactions.

    /// A client that gets no reply to an increment sends the increment again as a new command. So
    /// the counter can increase twice.
    IncrRetriedAsNew = "incr-retried-as-new" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "thesis 6.3: the serial number identifies the command",
        directed: ("kv-counter-with-lost-answers", "linearizability"),
    }
    /// The condition of a write is tested in the leader's state before the write enters the log,
    /// and not when the write is applied. So two writes that exclude each other can both succeed.
    ConditionCheckedAtLeader = "condition-checked-at-leader" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§2: the state machine decides, in the order of the log",
        directed: ("kv-transactions", "reply-matches-log"),
    }
    /// A store executes the first operation of a transaction whose guard fails, and reports that
    /// the transaction was aborted.
    ExecHalfApplied = "exec-half-applied" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a transaction takes effect completely or not at all",
        directed: ("kv-transactions", "reply-matches-log"),
    }
    /// An append resets the flags of its key.
    AppendDropsFlags = "append-drops-flags" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "an append changes only the value",
        directed: ("kv-transactions", "reply-matches-log"),
    }

    // Time to live.

    /// Each server expires keys by its own clock, without a log entry. So the replicas disagree
    /// about which keys exist.
    LocalClockExpiry = "local-clock-expiry" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§2: replicas process the same commands in the same order",
        directed: ("kv-keys-expire", "state-digest"),
    }
    /// Expiry only hides a key from reads. A later append brings the old value back.
    ExpiredKeyResurrects = "expired-key-resurrects" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "an expired key is absent for every operation",
        directed: ("kv-keys-expire", "reply-matches-log"),
    }
    /// A snapshot omits the deadlines of the keys. A server that restores the snapshot keeps these
    /// keys forever.
    TtlNotInSnapshot = "ttl-not-in-snapshot" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "§7: a snapshot contains the whole state",
        directed: ("kv-expiry-after-a-restart", "snapshot-matches-log"),
    }
    /// A time to live counts from the last tick of the store's clock. So the time between that tick
    /// and the write counts too, and the key expires early.
    TtlFromLastTick = "ttl-from-last-tick" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "a key never expires early",
        directed: ("kv-keys-expire", "reply-matches-log"),
    }
    /// A leader proposes all the time that its clock shows, without a limit. When the clock jumps,
    /// keys expire early.
    ClockJumpCounted = "clock-jump-counted" {
        suite: "kvraft",
        layer: Service,
        difficulty: Medium,
        rule: "a jump of a clock shortens a time to live by at most one tick",
        directed: ("kv-expiry-when-clocks-jump", "expiry"),
    }
    /// When a key loses its deadline or gets a new one, the old deadline stays in the index. So the
    /// key expires at the old time.
    OverwriteKeepsDeadline = "overwrite-keeps-deadline" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a write replaces the time to live",
        directed: ("kv-keys-expire", "reply-matches-log"),
    }

    // Watchers.

    /// A watcher that finds a new leader continues from the current revision. So the watcher misses
    /// the changes since its last request.
    WatchGapAtLeaderChange = "watch-gap-at-leader-change" {
        suite: "kvraft",
        layer: Service,
        difficulty: Easy,
        rule: "a watcher receives every change once, in order",
        directed: ("kv-watch-while-leaders-change", "watch"),
    }

    // Reads at followers.

    /// A follower receives a read index and answers the read at once, before its service has
    /// applied the log up to this index (thesis 6.4, step 4).
    FollowerReadBeforeApply = "follower-read-before-apply" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "one read at a follower that lags shows the bug"),
        rule: "thesis 6.4, step 4",
        directed: ("kv-read-at-a-lagging-follower", "reply-matches-log"),
    }
    /// When a follower asks for a read index, the leader returns the commit index without
    /// confirming its leadership (thesis 6.4, step 3).
    FollowerIndexUnconfirmed = "follower-index-unconfirmed" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the follower and the deposed leader must be on the same side \
            of a partition"),
        rule: "thesis 6.4, step 3",
        directed: ("kv-read-at-a-follower-of-a-deposed-leader", "reply-matches-log"),
    }
    /// A follower asks the leader for a read index. A late reply to an earlier request then
    /// arrives, and the follower uses the index from this reply. But the leader may have committed
    /// more entries since that reply.
    EarlierReadIndexAccepted = "earlier-read-index-accepted" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the reply to one request must arrive after the next request"),
        rule: "thesis 6.4, step 2: the index is determined after the read has begun",
        directed: ("kv-read-index-that-comes-late", "reply-matches-log"),
    }
    /// A follower answers a linearizable read from its state at once, as if a stale answer were
    /// allowed.
    StaleReadAsLinearizable = "stale-read-as-linearizable" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "one read at a follower that lags shows the bug"),
        rule: "§8; thesis 6.4",
        directed: ("kv-read-at-a-lagging-follower", "reply-matches-log"),
    }
    // Linearizability says nothing about stale reads.
    /// A server answers stale reads right after a restart. Its state may then be older than the
    /// state that it showed before the restart.
    StaleReadAfterRestart = "stale-read-after-restart" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the server must be cut off from its leader, and restart \
            between two reads of one client"),
        rule: "a server never shows a client an older state than before",
        directed: ("kv-stale-read-after-a-restart", "stale-read"),
    }

    // The state engine.

    /// A checkpoint commits the rows first and the applied index afterwards. After a crash between
    /// the two, the server applies entries to a state that already includes them.
    AppliedIndexOutsideBatch = "applied-index-outside-batch" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "every checkpoint leaves a wrong state on the disk for a moment"),
        rule: "thesis 5.2: the last applied index is stored atomically with the state",
        directed: ("kv-power-failure-in-a-checkpoint", "snapshot-matches-log"),
    }
    /// A checkpoint commits the rows and the applied index first, and the sessions afterwards.
    /// After a crash between the two, the server has forgotten commands that it has executed.
    SessionsOutsideBatch = "sessions-outside-batch" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "every checkpoint leaves a wrong state on the disk for a moment"),
        rule: "thesis 6.3: sessions are part of the state",
        directed: ("kv-power-failure-in-a-checkpoint", "snapshot-matches-log"),
    }
    /// A server compacts its log when a checkpoint begins, not when it is durable.
    CompactionBeforeCommit = "compaction-before-commit" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "the log is often faster than the engine"),
        rule: "thesis 5.2: entries are discarded only when their effects are on the disk",
        directed: ("kv-power-failure-in-a-checkpoint", "recovery"),
    }
    /// While the engine commits a batch, reads see the previous checkpoint without that batch.
    ReadsMissOpenBatch = "reads-miss-open-batch" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "one command during a commit shows the bug"),
        rule: "§2: a command sees the effects of all earlier ones",
        directed: ("kv-commands-during-a-checkpoint", "reply-matches-log"),
    }
    /// A server starts with the state of its engine, but at the start of its log. It applies the
    /// entries between the two a second time.
    ReplayTwice = "replay-twice" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the server must crash between a checkpoint and the compaction \
            of its log"),
        rule: "thesis 3.8: a persistent state machine also persists its last applied index",
        directed: ("kv-crash-before-compaction", "recovery"),
    }
    /// A leader reads each chunk of a snapshot from its latest checkpoint, not from the one with
    /// which the transfer began.
    ViewNotPinned = "view-not-pinned" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "the leader must take a checkpoint during a transfer"),
        rule: "§7: a snapshot is the state at one index",
        directed: ("kv-snapshot-sent-under-load", "snapshot-matches-log"),
    }
    /// A follower has received a part of one snapshot when another one begins. It continues with
    /// the same file, so keys that were deleted meanwhile come back.
    PartialSnapshotKept = "partial-snapshot-kept" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Medium, because "a key must be deleted between two transfers"),
        rule: "Figure 13, rule 2: the first chunk creates a new file",
        directed: ("kv-snapshot-replaced-in-transit", "snapshot-matches-log"),
    }
    /// A server that has lost its log starts from any checkpoint of its group. It has then
    /// forgotten entries that it acknowledged, and helps to elect a leader without them.
    RepairWithoutBarrier = "repair-without-barrier" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Hard, because "the other server with the entries must be cut off during the repair"),
        rule: "thesis 3.8: a server that has lost its log cannot safely rejoin as it is",
        directed: ("kv-damaged-log", "leader-completeness"),
    }
    /// A follower renames the file of a received snapshot, and compacts its log before the new name
    /// is durable.
    SwitchBeforeSync = "switch-before-sync" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "every installed snapshot is at risk for a moment"),
        rule: "Figure 13, rule 5: save the snapshot file before discarding the log",
        directed: ("kv-snapshot-sent-under-load", "recovery"),
    }
    /// A follower installs a snapshot, but continues to read rows from its previous checkpoint.
    CacheKeptOverInstall = "cache-kept-over-install" {
        suite: "kvraft",
        layer: Service,
        difficulty: (Easy, because "the next command for a changed key shows the bug"),
        rule: "Figure 13, rule 8: the snapshot replaces the whole state",
        directed: ("kv-snapshot-sent-under-load", "state-digest"),
    }
}

/// [`Bug::DedupLosesReply`]: answers a retry as an empty state machine would.
pub(super) fn guess_reply<M: StateMachine>(
    replica: &Replica<M>,
    index: Index,
    command: &M::Command,
) -> ApplyOutcome<M::Reply> {
    ApplyOutcome::Executed(index, M::new(replica.settings()).apply(index, command))
}
