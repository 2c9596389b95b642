//! The usual causes of each failure of a Raft.

use crate::lessons::Advice;

pub(crate) const ADVICE: &[Advice] = &[
    (
        &["election-safety"],
        "",
        "3A",
        "Compare the votes that each leader received. A server votes once in a term, a majority is \
         more than half, and a reply counts only while the server is a candidate in the term of \
         its request.",
    ),
    (&["election-safety"], "", "3C", "`currentTerm` and `votedFor` must be saved before a reply."),
    (
        TIMEOUTS,
        "has entered a term",
        "3A",
        "No election begins during this wait. Look at the ticker, and at what resets it.",
    ),
    (
        TIMEOUTS,
        "term has risen",
        "3A",
        "Check that timeouts are random, that each `Call` has its own goroutine, and that a new \
         term clears `votedFor`. The server with the newest log must campaign too: its timer runs \
         again after it has led, and a vote that it refuses does not reset that timer.",
    ),
    (
        TIMEOUTS,
        "no server has committed",
        "3A",
        "Follow the leader's requests to one follower: a refusal must lower `nextIndex`, a majority \
         must raise `commitIndex`, and each committed entry must reach `applyCh`.",
    ),
    (
        TIMEOUTS,
        "has applied only",
        "3A",
        "Follow the leader's requests to this server: a refusal must lower `nextIndex`, \
         `LeaderCommit` must raise `commitIndex`, and each committed entry must reach `applyCh`.",
    ),
    (
        TIMEOUTS,
        "has applied only",
        "3D",
        "If its next entry is trimmed, it needs `InstallSnapshot`. It then keeps its later entries \
         only if its log has the last entry of the snapshot, with the same term.",
    ),
    (
        &["message-count"],
        "the term changed",
        "3A",
        "Each heartbeat must reset the follower's election timer, and the timeout must be several \
         times the heartbeat interval.",
    ),
    (
        &["message-count"],
        "calls in a second",
        "3A",
        "If each heartbeat retries its `Call` until it succeeds, they pile up while replies are \
         lost.",
    ),
    (&["message-count"], "at most", "3A", "A leader sends at most ten heartbeats a second."),
    (
        &["message-count"],
        "at most",
        "3B",
        "Send only the entries from `nextIndex` on, and at most one new request for a refusal.",
    ),
    (
        &["committed-immutable"],
        "",
        "3A",
        "A committed entry was lost, or an entry was committed too early. A voter compares last \
         terms before lengths. A follower truncates only at a conflict. A leader sets `matchIndex` \
         from the request, and counts copies only for entries of its own term (Figure 8). After \
         each `Lock`, a sender checks that it still leads in its term.",
    ),
    (&["committed-immutable"], "", "3C", "Call `persist` after each change to the log."),
    (
        &["apply-order"],
        "directly after #0",
        "3A",
        "The first entry has index 1, and one goroutine must send all messages to `applyCh`.",
    ),
    (
        &["apply-order"],
        "directly after",
        "3A",
        "Let one goroutine send all messages to `applyCh`, in order and without a gap.",
    ),
    (
        &["apply-order"],
        "restores",
        "3A",
        "A snapshot must never roll the service back, and `InstallSnapshot` can arrive late or \
         twice.",
    ),
    (
        &["apply-order", "snapshot-matches-log"],
        "",
        "3D",
        "Each save must include the current snapshot. After a restart, the service has that \
         snapshot and expects the entry after it.",
    ),
    (
        &["budget-exceeded"],
        "",
        "3A",
        "Look for a loop with too short a pause: `time.Sleep(100)` lasts 100 nanoseconds.",
    ),
    (
        &["lab-interface"],
        "from `Start`",
        "3A",
        "`Start` returns the index of the new entry, the current term, and whether the server leads.",
    ),
    (
        &["lab-interface"],
        "goes back",
        "3A",
        "`GetState` returns the current term. A server adopts the term of a message only if that \
         term is higher than its own.",
    ),
    (
        &["lab-interface"],
        "applies the index",
        "3A",
        "`CommandIndex` is the index of the entry in the whole log. The first entry has index 1.",
    ),
    (
        &["lab-interface"],
        "exported method",
        "3A",
        "The name in a `Call` must match the handler's, which begins with a capital letter.",
    ),
    (
        &["disk-size"],
        "",
        "3A",
        "`Snapshot` must discard the log up to its index, and save the rest.",
    ),
    (
        &["panic"],
        "",
        "3A",
        "The first line of the stack in your own files is where it panics. The mistake can also be \
         in a caller, or in code that has changed the data before.",
    ),
];

const TIMEOUTS: &[&str] = &["progress", "agreement", "convergence"];
