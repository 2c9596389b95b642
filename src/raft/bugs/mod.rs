//! Bugs that can be planted in this Raft for the simulator to find.
//!
//! This file lists the bugs in the format that [`crate::bug_macros`] describes, and `membership.rs`
//! continues the list. Each bug takes effect at a `bug!` line next to the rule it breaks. If the
//! wrong code does not fit on that line, it is in `in_core.rs` or `in_driver.rs`.

mod in_core;
pub(super) mod in_driver;
pub(crate) mod membership;

pub(super) use in_core::{
    accept_older_snapshot, assume_logs_match, compare_index_first, compare_separately, delay_term,
    grant_unconfirmed, has_half_of_the_votes, keep_old_match_indexes, keep_own_membership,
    previous_membership, report_last_index,
};

pub(crate) use crate::bugs::{Bug, bug};
use labrpc::persister::PersisterBug;

crate::bug_macros::bugs! {
    // Elections.

    /// A server sends its vote before the vote is durable (Figure 2: update persistent state before
    /// responding).
    VoteNotDurable = "vote-not-durable" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "Figure 2, persistent state; thesis 3.8",
        directed: ("vote-lost-with-the-power", "persist-before-send"),
    }
    /// A candidate requests votes before its own term and vote are durable.
    SelfVoteNotDurable = "self-vote-not-durable" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "Figure 2, persistent state; thesis 3.8",
        directed: ("candidacy-lost-with-the-power", "persist-before-send"),
    }
    /// A server grants its vote without comparing the logs (§5.4.1).
    VoteIgnoresLog = "vote-ignores-log" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "Figure 2, RequestVote rule 2; §5.4.1",
        directed: ("candidate-without-the-last-commit", "leader-completeness"),
    }
    /// A server compares logs by length first and by last term second; §5.4.1 demands the opposite
    /// order.
    VoteIndexBeforeTerm = "vote-index-before-term" {
        suite: "raft",
        layer: Election,
        difficulty: Medium,
        rule: "§5.4.1: which of two logs is more up-to-date",
        directed: ("long-log-of-an-old-term", "leader-completeness"),
    }
    /// A server denies its vote if either its last term or its last index is greater than the
    /// candidate's. With some logs, no candidate can then win an election (§5.4.1).
    VoteRejectsIfEitherGreater = "vote-rejects-if-either-greater" {
        suite: "raft",
        layer: Election,
        difficulty: Medium,
        rule: "§5.4.1: which of two logs is more up-to-date",
        directed: ("longer-log-against-later-term", "progress"),
    }
    /// A candidate counts a vote from an older term.
    StaleVoteCounted = "stale-vote-counted" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "Figure 2, candidates; Students' Guide, term confusion",
        directed: ("vote-that-comes-a-term-late", "election-safety"),
    }
    /// A candidate counts messages instead of voters, so a duplicated vote counts twice.
    DuplicateVoteCounted = "duplicate-vote-counted" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "Figure 2, candidates: votes from a majority of servers",
        directed: ("vote-that-comes-twice", "election-safety"),
    }
    /// A server forgets its vote when a leader of the same term appears (§5.2: one vote per term).
    VoteClearedSameTerm = "vote-cleared-same-term" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "§5.2: at most one vote in a term",
        directed: ("second-candidate-of-a-term", "monotonic"),
    }
    /// If the number of voters is even, a candidate wins with exactly half of the votes (§5.2
    /// demands more than half).
    ElectionQuorumEven = "election-quorum-even" {
        suite: "raft",
        layer: Election,
        difficulty: Easy,
        rule: "§5.2: a majority of the servers",
        directed: ("halves-of-an-even-cluster", "election-safety"),
    }
    /// An AppendEntries from a deposed leader resets the election timer (Figure 2, followers).
    TimerResetByStaleRpc = "timer-reset-by-stale-rpc" {
        suite: "raft",
        layer: Election,
        difficulty: Medium,
        rule: "Figure 2, followers; Students' Guide, livelocks",
        directed: ("deaf-deposed-leader", "progress"),
    }
    /// A server resets its election timer even if it refuses a vote (Figure 2, followers).
    TimerResetByRefusal = "timer-reset-by-refusal" {
        suite: "raft",
        layer: Election,
        difficulty: (Medium, because "the bug only delays elections"),
        rule: "Figure 2, followers; Students' Guide, livelocks",
    }
    /// A server that grants a vote does not reset its election timer (Figure 2, followers).
    TimerKeptAfterVote = "timer-kept-after-vote" {
        suite: "raft",
        layer: Election,
        difficulty: (Medium, because "the bug only causes more elections"),
        rule: "Figure 2, followers",
    }

    // Replication.

    /// A leader commits an entry of an older term by counting its replicas (§5.4.2, Figure 8).
    CommitOldTerm = "commit-old-term" {
        suite: "raft",
        layer: Replication,
        difficulty: Medium,
        rule: "Figure 2, leaders, last rule; §5.4.2",
        directed: ("figure-8-step-by-step", "commit-quorum"),
    }
    /// A follower truncates its log at an entry that it already has, although there is no conflict
    /// (AppendEntries rule 3).
    AeTruncatesAlways = "ae-truncates-always" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, AppendEntries rule 3",
        directed: ("append-that-comes-twice", "acked-entry-retained"),
    }
    /// A new leader assumes that every log matches its own (Figure 2: matchIndex starts at 0).
    MatchGuessOnElection = "match-guess-on-election" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, volatile state of leaders; Students' Guide",
        directed: ("leader-again-with-entries-of-its-own", "replication-match"),
    }
    /// An acknowledgement moves matchIndex to the end of the leader's current log, not to the last
    /// entry that the follower has acknowledged.
    MatchFromCurrentLog = "match-from-current-log" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, leaders; Students' Guide",
        directed: ("acknowledgement-while-the-log-grows", "replication-match"),
    }
    /// A follower commits entries that it has not compared with the leader's log (AppendEntries
    /// rule 5).
    CommitUnclamped = "commit-unclamped" {
        suite: "raft",
        layer: Replication,
        difficulty: Medium,
        rule: "Figure 2, AppendEntries rule 5",
        directed: ("heartbeat-over-a-stale-suffix", "committed-immutable"),
    }
    /// A follower accepts a heartbeat without checking the previous entry (AppendEntries rule 2).
    HeartbeatSkipsPrevCheck = "heartbeat-skips-prev-check" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, AppendEntries rule 2",
        directed: ("heartbeat-beyond-a-stale-suffix", "committed-immutable"),
    }
    /// A follower accepts entries from a deposed leader (AppendEntries rule 1).
    StaleLeaderAeAccepted = "stale-leader-ae-accepted" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, AppendEntries rule 1",
        directed: ("append-of-a-deposed-leader", "acked-entry-retained"),
    }
    /// A leader advances matchIndex for an acknowledgement from an earlier term in which it also
    /// led.
    StaleAppendReplyAccepted = "stale-append-reply-accepted" {
        suite: "raft",
        layer: Replication,
        difficulty: Medium,
        rule: "Students' Guide, term confusion",
        directed: ("acknowledgement-of-an-earlier-leadership", "replication-match"),
    }
    /// A leader commits an entry that is still one copy short of a majority (§5.3).
    CommitQuorumShort = "commit-quorum-short" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "§5.3: a majority of the servers",
        directed: ("one-follower-of-four", "commit-quorum"),
    }
    /// When a follower rejects a conflicting AppendEntries, it reports its own last index instead
    /// of prevLogIndex. So the leader never decrements nextIndex.
    BacktrackStuck = "backtrack-stuck" {
        suite: "raft",
        layer: Replication,
        difficulty: Medium,
        rule: "§5.3: nextIndex reaches a point where the logs match",
        directed: ("follower-with-a-longer-stale-log", "progress"),
    }
    /// A leader restarts, wins another election, and numbers its rounds of heartbeats from 1 again.
    /// A follower then rejects an AppendEntries from before the restart. The rejection repeats the
    /// old round number. So the leader mistakes the rejection for a reply to its current round, and
    /// confirms a read.
    StaleRoundConfirmsReads = "stale-round-confirms-reads" {
        suite: "raft",
        layer: Replication,
        difficulty: (Medium, because "a message must arrive after its term has ended, as for \
            `stale-append-reply-accepted`"),
        rule: "thesis 6.4, step 3",
        directed: ("refusal-of-an-append-from-before-a-restart", "read-index"),
    }
    /// A leader confirms its leadership for a read. It then answers before the service has applied
    /// the log up to the read index (thesis 6.4, step 4).
    ReadBeforeApply = "read-before-apply" {
        suite: "raft",
        layer: Replication,
        difficulty: (Easy, because "a single reply shows the bug"),
        rule: "thesis 6.4, step 4",
        directed: ("read-from-a-slow-service", "read-index"),
    }
    /// A leader keeps matchIndex from an earlier leadership (Figure 2: reinitialized after
    /// election).
    LeaderStateNotReset = "leader-state-not-reset" {
        suite: "raft",
        layer: Replication,
        difficulty: Easy,
        rule: "Figure 2, volatile state of leaders",
        directed: ("leader-again-after-an-overwrite", "replication-match"),
    }
    /// A follower reports that it has lost entries, but the leader does not lower matchIndex. So
    /// the leader never sends these entries again.
    LostEntriesStillCounted = "lost-entries-still-counted" {
        suite: "raft",
        layer: Replication,
        difficulty: (Easy, because "every message to a server that lost entries shows the bug"),
        rule: "thesis 3.8; Figure 2: matchIndex is the highest entry known to be replicated",
        directed: ("follower-with-a-truncated-log", "progress"),
    }

    // Persistence.

    /// A follower acknowledges entries before they are durable.
    AckBeforeDurable = "ack-before-durable" {
        suite: "raft",
        layer: Persistence,
        difficulty: Easy,
        rule: "Figure 2, persistent state; thesis 3.8",
        directed: ("acknowledged-from-memory", "persist-before-send"),
    }
    /// A leader counts its own copy of an entry before that copy is durable (thesis 10.2.1).
    LeaderCountsUndurableSelf = "leader-counts-undurable-self" {
        suite: "raft",
        layer: Persistence,
        difficulty: Easy,
        rule: "thesis 10.2.1",
        directed: ("leader-with-a-stalled-disk", "commit-quorum"),
    }
    /// A server compacts its log on disk before the snapshot that replaces the entries is durable
    /// (§7).
    SnapLogNotAtomic = "snap-log-not-atomic" {
        suite: "raft",
        layer: Persistence,
        difficulty: Easy,
        rule: "§7: the log may be deleted when the snapshot is complete",
        directed: ("power-lost-between-log-and-snapshot", "recovery"),
    }
    /// A server rewrites its log file in place. If the log is unreadable after a crash, the server
    /// starts as a new server.
    TornStateFile = "torn-state-file" {
        suite: "raft",
        layer: Persistence,
        difficulty: Easy,
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("crash-while-the-log-is-rewritten", "recovery"),
    }
    /// A follower stores a received snapshot first and the new currentTerm second. After a crash
    /// between the two writes, the last term of the log exceeds currentTerm.
    SnapshotBeforeTerm = "snapshot-before-term" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "a crash between two writes shows the bug, as for \
            `torn-state-file`"),
        rule: "Figure 2: currentTerm is the latest term that the server has seen",
        directed: ("power-lost-with-half-an-install", "log-well-formed"),
    }
    /// A server treats a write as durable without a sync.
    NoFsync = "no-fsync" {
        suite: "raft",
        layer: Persistence,
        difficulty: Easy,
        rule: "Figure 2, persistent state: on stable storage",
        directed: ("power-lost-by-all", "persist-before-send"),
    }

    // Snapshots and the service.

    /// A follower installs a snapshot that is older than its commit index (Figure 13).
    StaleInstallRollsBack = "stale-install-rolls-back" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Easy,
        rule: "Figure 13; Figure 2: commitIndex and lastApplied only grow",
        directed: ("snapshot-that-comes-twice", "monotonic"),
    }
    /// While the service takes a snapshot, the server installs a newer one from the leader. The
    /// server then replaces the newer snapshot with the older one.
    OlderLocalSnapshotWins = "older-local-snapshot-wins" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Easy,
        rule: "§7; the course's Snapshot call",
        directed: ("snapshot-of-a-slow-service", "snapshot-matches-log"),
    }
    /// A follower installs a snapshot whose last entry conflicts with the follower's log. The
    /// follower should discard its whole log, but keeps the entries with higher indexes (Figure 13,
    /// rule 7).
    InstallKeepsConflict = "install-keeps-conflict" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Easy,
        rule: "Figure 13, rule 7",
        directed: ("snapshot-over-a-stale-suffix", "persist-before-send"),
    }
    /// A compacted log records term 0 for the last entry of its snapshot (§7).
    BoundaryTermWrong = "boundary-term-wrong" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Medium,
        rule: "§7: the term of the last entry that the snapshot covers",
        directed: ("followers-compacted-to-the-end", "monotonic"),
    }
    /// A snapshot overtakes committed entries that wait in the queue for the service. So the
    /// service receives the snapshot first, and then the older entries.
    ApplyRacesInstall = "apply-races-install" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Easy,
        rule: "Figure 2: entries are applied in the order of the log",
        directed: ("snapshot-behind-a-queue", "apply-order"),
    }
    /// A leader whose whole log is compacted sends nothing to a follower that lags.
    SnapshotNeverSentWhenIdle = "snapshot-never-sent-when-idle" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Medium,
        rule: "§7: leaders send snapshots to followers that lag",
        directed: ("laggard-of-an-idle-leader", "agreement"),
    }
    /// The service receives entries as soon as they are in the log, committed or not.
    ApplyUncommitted = "apply-uncommitted" {
        suite: "raft",
        layer: Snapshot,
        difficulty: Easy,
        rule: "Figure 2, all servers: applied up to commitIndex",
        directed: ("commands-at-an-isolated-leader", "commit-quorum"),
    }

    // Snapshots in chunks.

    /// A follower that is receiving one snapshot accepts a chunk of another snapshot, if the offset
    /// matches.
    ChunksMixed = "chunks-mixed" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Hard, because "a late chunk must have exactly the next offset"),
        rule: "Figure 13, rules 2 to 4",
        directed: ("chunk-of-an-abandoned-snapshot", "snapshot-matches-log"),
    }
    /// A follower appends the first chunk of a new snapshot to the chunks of an interrupted
    /// transfer, instead of discarding those chunks.
    RestartKeepsChunks = "restart-keeps-chunks" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Medium, because "a transfer must be interrupted between two chunks"),
        rule: "Figure 13, rule 2: create a new snapshot file if this is the first chunk",
        directed: ("snapshot-replaced-half-way", "snapshot-matches-log"),
    }
    /// A follower accepts a chunk from the leader of an older term, and follows this leader.
    StaleChunkAccepted = "stale-chunk-accepted" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Medium, because "the bug violates only liveness, like \
            `timer-reset-by-stale-rpc`"),
        rule: "Figure 13, rule 1",
        directed: ("chunk-of-a-deposed-leader", "progress"),
    }
    /// A follower restarts while it receives a snapshot, and asks for the first chunk again. The
    /// leader ignores this request and sends the next chunk.
    FollowerOffsetIgnored = "follower-offset-ignored" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Medium, because "a transfer must be interrupted between two chunks"),
        rule: "§7: leaders send snapshots to followers that lag",
        directed: ("follower-restarted-between-chunks", "progress"),
    }
    /// A follower acknowledges a snapshot before the snapshot is durable.
    InstallAckedFromMemory = "install-acked-from-memory" {
        suite: "raft",
        layer: Snapshot,
        difficulty: (Easy, because "every received snapshot shows the bug"),
        rule: "Figure 2, persistent state; Figure 13, rule 5: save the snapshot file",
        directed: ("snapshot-acknowledged-from-memory", "persist-before-send"),
    }

    // Leadership.

    /// A leader never gives up a transfer of its leadership. If the successor does not take over,
    /// the leader accepts no more commands (thesis 3.10).
    TransferNeverGivenUp = "transfer-never-given-up" {
        suite: "raft",
        layer: Election,
        difficulty: (Medium, because "the successor must fail at the moment of the transfer"),
        rule: "thesis 3.10: after an election timeout, the leader resumes",
        directed: ("transfer-to-a-server-that-is-down", "transfer-ends"),
    }
    /// A server campaigns at the request of a leader whose term has ended (thesis 3.10).
    StaleTimeoutNowObeyed = "stale-timeout-now-obeyed" {
        suite: "raft",
        layer: Election,
        difficulty: (Medium, because "a message must arrive after its term has ended, as for \
            `stale-append-reply-accepted`"),
        rule: "thesis 3.10; §5.1: reject requests of an older term",
        directed: ("timeout-now-of-a-deposed-leader", "disruptive-server"),
    }
    /// With check quorum, a leader does not step down when it gets no replies from a majority
    /// (thesis 6.2).
    LeaderStaysWithoutQuorum = "leader-stays-without-quorum" {
        suite: "raft",
        layer: Election,
        difficulty: (Easy, because "every leader in a minority partition shows the bug"),
        rule: "thesis 6.2",
        directed: ("leader-in-a-lasting-minority", "check-quorum"),
    }
    /// A server grants a pre-vote although it hears from a leader. So a server that cannot hear
    /// this leader can depose the leader (thesis 9.6).
    PreVoteIgnoresLeader = "pre-vote-ignores-leader" {
        suite: "raft",
        layer: Election,
        difficulty: (Easy, because "the bug shows if one link to the leader fails"),
        rule: "thesis 9.6, 4.2.3",
        directed: ("pre-vote-under-a-live-leader", "disruptive-server"),
    }

    // The format of the files. A server with one of these bugs recovers from its own files, but
    // cannot distinguish damage from a torn write, or a lost log from a first start.

    /// A server does not mark in its write-ahead log which earlier records are durable. So recovery
    /// mistakes damage to acknowledged entries for a torn write.
    DurableMarkStuck = "durable-mark-stuck" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "the second write shows the bug"),
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("bit-flip-before-the-last-write", "recovery"),
    }
    /// Each record in the write-ahead log states which earlier records are durable. With the bug, a
    /// server marks records as durable before it has synced them. So recovery mistakes a torn write
    /// for damage.
    DurableMarkTooEarly = "durable-mark-too-early" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "each write of several records shows the bug"),
        rule: "Figure 2, persistent state; §5.5: a server restarts after a crash",
        directed: ("power-lost-while-catching-up", "recovery"),
    }
    /// A server does not store its identity at its first start. If the server later loses its log,
    /// the disk looks new. So the server starts with an empty log instead of refusing to start.
    IdentityNotWritten = "identity-not-written" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "the first write shows the bug"),
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("restart-right-after-the-election", "recovery"),
    }
    /// A server that rewrites its log does not mark the copied records as durable. So recovery
    /// mistakes damage to these records for a torn write.
    SealTooShort = "seal-too-short" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "each rewritten log shows the bug"),
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("power-lost-after-compaction", "recovery"),
    }

    // Old disks and lost entries.

    /// A server accepts a peer whose disk is an old copy. The peer can then vote although it lacks
    /// entries that it acknowledged (thesis 3.8).
    OutdatedPeersHeard = "outdated-peers-heard" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Easy, because "one election after the loss shows the bug"),
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("voter-with-an-old-disk", "leader-completeness"),
    }
    /// A follower that has lost entries votes as if it had never acknowledged them.
    VoteForgetsLostEntries = "vote-forgets-lost-entries" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Medium, because "the leader must fail between the loss and its repair"),
        rule: "thesis 3.8; §5.4.1: the vote protects committed entries",
        directed: ("voter-that-has-lost-entries", "leader-completeness"),
    }
    /// A follower campaigns although it still lacks entries that it has acknowledged.
    CampaignWithoutLostEntries = "campaign-without-lost-entries" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Medium, because "the leader must fail between the loss and its repair"),
        rule: "thesis 3.8; Figure 3, Leader Completeness",
        directed: ("candidate-that-has-lost-entries", "leader-completeness"),
    }
    /// A follower has lost entries that it acknowledged. After it accepts the next AppendEntries,
    /// it acts as if it had all these entries again, even if some are still missing.
    LossForgottenTooEarly = "loss-forgotten-too-early" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Medium, because "the leader must fail during the repair"),
        rule: "thesis 3.8; Figure 3, Leader Completeness",
        directed: ("repair-that-is-cut-off", "leader-completeness"),
    }
    /// A server checks only the boot number of a peer, not the token of the boot. A peer with an
    /// old disk passes this check after enough restarts.
    BootNumberTrusted = "boot-number-trusted" {
        suite: "raft",
        layer: Persistence,
        difficulty: (Medium, because "the peer must start while no other server can hear it"),
        rule: "thesis 3.8: a server that lost its state cannot rejoin under its old identity",
        directed: ("old-disk-that-started-alone", "leader-completeness"),
    }
}

impl Bug {
    /// The same bug in the persister, if the mistake is made there.
    pub(super) fn in_persister(self) -> Option<PersisterBug> {
        match self {
            Bug::NoFsync => Some(PersisterBug::NoFsync),
            Bug::TornStateFile => Some(PersisterBug::TornStateFile),
            Bug::DurableMarkStuck => Some(PersisterBug::StuckMark),
            Bug::DurableMarkTooEarly => Some(PersisterBug::EarlyMark),
            Bug::IdentityNotWritten => Some(PersisterBug::NoIdentity),
            Bug::SealTooShort => Some(PersisterBug::ShortSeal),
            _ => None,
        }
    }
}
