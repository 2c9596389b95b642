//! The lessons of lab 3. A check of the log fails in part 3A only in code for a later part.

use super::{Lesson, lesson};

pub const LESSONS: &[Lesson] = &[
    lesson(
        "election-safety",
        "3A"..="3D",
        "The candidate probably miscounted. In `on_vote_reply`, count a reply only if \
         `vote_granted` is true, its term is the current one, and the server is still a candidate. \
         Count each voter once, and start from zero in each election. A majority is more than half \
         of all servers, and `config.peers` excludes this one.",
    )
    .property(
        "A term has at most one leader, and a majority has voted for it",
    )
    .source(
        "Figure 3, Election Safety; §5.2",
    ),
    lesson(
        "election-safety",
        "3C"..="3D",
        "Even a candidate's vote for itself counts only after `io.persist`.",
    ),
    lesson(
        "vote-once",
        "3A"..="3D",
        "`on_request_vote` may grant a vote only if `voted_for` is `None` or this candidate, and \
         must then set `voted_for`. A candidate sets it to `config.me`. Clear it only when the \
         term increases, not each time the server becomes a follower.",
    )
    .property(
        "A server votes for at most one candidate in a term",
    ),
    lesson(
        "vote-once",
        "3C"..="3D",
        "If the server has restarted, check that `new` keeps `saved.voted_for`.",
    ),
    lesson(
        "monotonic",
        "3A"..="3D",
        "If the term decreased, the server took it from a delayed message; `observe_term` must \
         ignore earlier terms. If the vote changed, the server cleared `voted_for` within a term, \
         perhaps when it became a follower.",
    )
    .property(
        "A server's term never decreases, and its vote never changes within a term",
    )
    .source(
        "Figure 2, state; §5.1, §5.2",
    ),
    lesson(
        "monotonic",
        "3C"..="3D",
        "After a restart, `new` must keep all of `saved`, including `voted_for`.",
    ),
    lesson(
        "monotonic",
        "3D"..="3D",
        "Ignore a snapshot that is not ahead of what the server has.",
    )
    .property(
        "A server's term and snapshot never move backwards, and its vote never changes within a \
         term",
    ),
    lesson(
        "term-catch-up",
        "3A"..="3D",
        "`observe_term` probably skips a role or a kind of message. Any server, even a leader, \
         must become a follower when it sees a later term in a request or a reply.",
    )
    .property(
        "A server that receives a message from a later term adopts that term",
    ),
    lesson(
        "persist-before-send",
        "3C"..="3D",
        "A call to `io.persist` is missing, or comes after `io.send`. Call it after each change to \
         `term`, `voted_for` or `log`, and before the message that depends on the change. \
         Otherwise a crash can erase what the receiver has counted.",
    )
    .property(
        "A server makes its term, vote and entries durable before sending a message that depends \
         on them",
    )
    .source(
        "Figure 2: updated on stable storage before responding to RPCs",
    ),
    lesson(
        "persist-before-send",
        "3D"..="3D",
        "`on_install_snapshot` must save the state after `log.compact`, and before it replies.",
    ),
    lesson(
        "disruptive-server",
        "3A"..="3D",
        "The election timer fired too early. Call `reset_election_timer` for each `AppendEntries` \
         from the current leader, and when a leader steps down. The new deadline is at least \
         `min_election_timeout` after `io.now()`.",
    )
    .property(
        "A server that has heard from its leader within the shortest election timeout does not \
         campaign",
    )
    .source(
        "Figure 2, rules for followers; §5.2",
    ),
    lesson(
        "progress",
        "3A"..="3D",
        "If no leader is elected, look for a pattern. If servers campaign together, pick a new \
         random timeout each time. If they refuse each other, check that a later term clears \
         `voted_for`. A candidate must count its own vote and retry after a timeout. A refused \
         vote must not reset the timer.",
    )
    .property(
        "While a majority of the servers is up and connected, they elect a leader",
    )
    .source(
        "§5.2",
    ),
    lesson(
        "progress",
        "3B"..="3D",
        "If a leader commits nothing, check that it backs up after `Mismatch`, resends lost \
         entries and counts its own copy, and that each server calls `io.apply`. If it commits too \
         late, `start` must send the entry at once. A server without peers gets no replies, so \
         also check for a majority when starting an election and in `start`.",
    )
    .property(
        "While a majority of the servers is up and connected, they elect a leader and commit new \
         commands",
    )
    .source(
        "§5.2, §5.3",
    ),
    lesson(
        "progress",
        "3D"..="3D",
        "A follower whose next entry is compacted needs `InstallSnapshot`, and the reply must \
         advance its next index.",
    ),
    lesson(
        "agreement",
        "3A"..="3D",
        "If the terms differ, check that the leader keeps sending heartbeats to all of \
         `config.peers`, and that receivers adopt its term. If a minority has a leader, check how \
         `on_vote_reply` counts.",
    )
    .property(
        "A minority elects no leader, and connected servers agree on the term",
    )
    .source(
        "§5.1, §5.2",
    ),
    lesson(
        "agreement",
        "3B"..="3D",
        "If a command is missing, check that the leader resends lost entries, and that followers \
         honour `leader_commit` even in heartbeats. A late reply must not lower the match index, \
         and a `Mismatch` counts even if later requests are in flight.",
    )
    .property(
        "Connected servers agree on the term and on the committed commands. A minority elects no \
         leader and commits nothing",
    )
    .source(
        "§5.1 to §5.3",
    ),
    lesson(
        "convergence",
        "3A"..="3D",
        "A server that was away must catch up through heartbeats alone. Check that the leader \
         sends `AppendEntries` to all of `config.peers`, and what it does after a refusal.",
    )
    .property(
        "After all faults have ended, all servers reach the same state",
    )
    .source(
        "Figure 2, rules for leaders",
    ),
    lesson(
        "message-count",
        "3A"..="3D",
        "If the term has changed, heartbeats were late or did not reset the timer: a leader sends \
         them at once, and then every `config.heartbeat`. If there are too many messages, look \
         for a shorter deadline, or a reply that always causes a new request.",
    )
    .property(
        "Without a fault, the term does not change, and the servers send only the messages that \
         they need",
    )
    .source(
        "§5.2; the limits of this test",
    ),
    lesson(
        "message-count",
        "3B"..="3D",
        "Send a follower only the entries from its next index on. After a conflict, `retry_from` \
         must skip the whole term.",
    ),
    lesson(
        "resources",
        "3A"..="3D",
        "If there are too many messages, find the one that repeats. Each reply may be triggering a \
         new request, or `on_timeout` may move the deadline by less than `config.heartbeat`.",
    )
    .property(
        "The number of messages stays in proportion to the time and the work",
    )
    .source(
        "the limits of the tester",
    ),
    lesson(
        "resources",
        "3D"..="3D",
        "If the log is too long, `Raft::snapshot` must call `log.compact`, on followers too.",
    )
    .property(
        "Snapshots keep the log short, and the number of messages stays in proportion to the time \
         and the work",
    )
    .source(
        "§7; the limits of the tester",
    ),
    lesson(
        "disk-size",
        "3D"..="3D",
        "`Raft::snapshot` must call `log.compact` and then `io.persist`, on followers too.",
    ),
    lesson(
        "index-order",
        "3A"..="3D",
        "`commit_index` must not pass the end of the log: a follower takes the minimum of \
         `leader_commit` and the last index that this `AppendEntries` confirms. Call `io.apply` \
         only up to `commit_index`.",
    )
    .property(
        "A server commits only entries that it has, and applies only entries that it has \
         committed",
    ),
    lesson(
        "index-order",
        "3D"..="3D",
        "A `Snapshot` has the term of its last entry, from `log.term_at`, and not the current \
         term.",
    )
    .property(
        "A server commits only entries that it has. It applies and compacts only entries that it \
         has committed",
    ),
    lesson(
        "log-well-formed",
        "3A"..="3D",
        "A follower probably appended after a conflicting entry, or appended an entry twice. Skip \
         entries already in the log, and call `truncate_from` at the first conflict. `start` gives \
         an entry the current term, and followers keep that term.",
    ),
    lesson(
        "log-well-formed",
        "3D"..="3D",
        "If the log conflicts with the last entry of an installed snapshot, discard the whole \
         log.",
    ),
    lesson(
        "unique-entry",
        "3A"..="3D",
        "Either `start` appends on a server that is not the leader, or an entry has moved to \
         another index. The first entry of `AppendEntries` belongs directly after \
         `prev_log_index`, even if the message arrives twice.",
    ),
    lesson(
        "leader-append-only",
        "3A"..="3D",
        "The leader followed another leader. `on_append_entries` must answer an earlier term with \
         `StaleTerm` before it touches the log, and step down first if the term is later.",
    ),
    lesson(
        "leader-append-only",
        "3D"..="3D",
        "`on_install_snapshot` must refuse an earlier term.",
    ),
    lesson(
        "acked-entry-retained",
        "3A"..="3D",
        "The follower probably calls `truncate_from` without a conflict. A delayed or duplicate \
         `AppendEntries` lacks the entries that the leader has sent since. Compare the terms entry \
         by entry, and truncate only where they differ.",
    ),
    lesson(
        "commit-quorum",
        "3A"..="3D",
        "Check how the leader advances `commit_index`. It needs more than half of all servers, \
         each counted once, and only by `Success` replies of the current term. The entry must \
         have the current term too: another leader can still replace an older one (Figure 8). A \
         follower commits only what `leader_commit` and the same request confirm.",
    )
    .property(
        "A leader commits only an entry of its term that a majority stores; this also commits all \
         earlier entries",
    )
    .source(
        "Figure 2, rules for leaders; §5.3, §5.4.2",
    ),
    lesson(
        "commit-quorum",
        "3C"..="3D",
        "If the entry is from an earlier term, counting its copies does not make it safe. \
         Otherwise, note that the leader's own copy counts only after `io.persist` in `start`.",
    ),
    lesson(
        "committed-immutable",
        "3A"..="3D",
        "A follower probably committed an entry from an old leader. `append` must compare \
         `prev_log_term`, not just the length of the log. It must replace conflicting entries, and \
         commit at most up to the last entry of this request.",
    ),
    lesson(
        "leader-completeness",
        "3A"..="3D",
        "A voter accepted a candidate whose log is less up-to-date than its own. In \
         `on_request_vote`, compare `last_log_term` first, and `last_log_index` only if the terms \
         are equal. Also check what the candidate puts into these fields.",
    ),
    lesson(
        "apply-order",
        "3A"..="3D",
        "Remember the last index that you gave to `io.apply`. When `commit_index` grows, apply \
         each entry after that index once, in order. The first index is 1.",
    )
    .property(
        "The service receives each index once, and in order",
    )
    .source(
        "Figure 2, rules for all servers",
    ),
    lesson(
        "apply-order",
        "3C"..="3C",
        "After a restart, the service is empty and needs all entries again.",
    ),
    lesson(
        "apply-order",
        "3D"..="3D",
        "Deliver `ApplyMsg::Snapshot` after a restart and after `InstallSnapshot`, and continue \
         after its index. Ignore a snapshot that is not ahead of the service.",
    )
    .property(
        "The service never goes back, and skips entries only with a snapshot",
    )
    .source(
        "Figure 2, rules for all servers; Figure 13",
    ),
    lesson(
        "acked-survives",
        "3A"..="3D",
        "`start` must return the index of the entry that it has appended, and `io.apply` must \
         deliver only committed entries, each with its own index.",
    ),
    lesson(
        "snapshot-matches-log",
        "3D"..="3D",
        "The `index` and the `data` of a `Snapshot` do not belong together. Use the index that \
         `Raft::snapshot` receives, not `commit_index` or the end of the log, and send \
         `log.snapshot()` unchanged.",
    ),
    lesson(
        "recovery",
        "3C"..="3D",
        "`new` must restore all of `saved`, and you must always pass that same state to \
         `io.persist`.",
    )
    .property(
        "After a crash, a server restarts with the state that it has saved",
    )
    .source(
        "Figure 2, persistent state",
    ),
];
