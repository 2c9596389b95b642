//! What a student reads about a failure, with the names of the Go labs.
//!
//! These checks see a mistake only by its effect. So each lesson lists the usual causes of what the
//! message says.

use crate::program::GoRaft;
use sim::oracle::Violation;
use sim::prelude::*;
use sim::system::Wording;

pub const DEADLOCK: &CheckInfo = &CheckInfo::external(
    "deadlock",
    "`Make`, `GetState` and `Snapshot` return within 3 s",
    "the course's advice on locking",
    "Find the goroutine that holds `rf.mu` while it waits: in `Call`, on a channel such as \
     `applyCh`, or for the same lock. If there is none, a function has returned without `Unlock`.",
);

pub const LAB_INTERFACE: &CheckInfo = &CheckInfo::external(
    "lab-interface",
    "Each call reaches a handler that can decode it, and `GetState` and `Start` return the \
     current term",
    "the comments in the skeleton; Figure 2",
    "The names of handlers, and of all fields in their messages, begin with a capital letter. A \
     server adopts the term of a message only if that term is higher than its own.",
);

/// Checks, words of the message, the first part to which the advice applies, and the advice.
const ADVICE: &[(&[&str], &str, &str, &str)] = &[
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
         term clears `votedFor`.",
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
        "If its next entry is trimmed, it needs `InstallSnapshot`.",
    ),
    (
        &["message-count"],
        "the term changed",
        "3A",
        "Each heartbeat must reset the election timer of its follower, and the timeout must be \
         several times as long as the pause between two heartbeats.",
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
         from the request, and counts copies only for entries of its own term (Figure 8).",
    ),
    (&["committed-immutable"], "", "3C", "Call `persist` after each change of the log."),
    (
        &["apply-order"],
        "directly after",
        "3A",
        "The first entry has index 1. Let one goroutine send all messages to `applyCh`, in order.",
    ),
    (&["apply-order"], "restores", "3A", "A snapshot must never take the service back."),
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
        "The name in a `Call` must be that of the handler, which begins with a capital letter.",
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
        "The first line of the stack in your own files is where it panics; the mistake can be in \
         a caller. The key events show what led there.",
    ),
];

const TIMEOUTS: &[&str] = &["progress", "agreement", "convergence"];

/// The name of a file that we replace, the first part in which it matters, and the checks whose
/// verdict a student's change of that file could turn.
const REPLACED: [(&str, &str, &[&str]); 4] = [
    ("persister.go", "3C", &["election-safety", "committed-immutable", "panic"]),
    ("persister.go", "3D", &["apply-order", "snapshot-matches-log", "disk-size"]),
    ("labrpc.go", "3A", &["message-count", "progress"]),
    ("labgob.go", "3A", &["lab-interface"]),
];

impl GoRaft {
    /// A sentence with the replaced files that matter for a check, or nothing.
    fn replaced_files(&self, Violation { check, detail, .. }: &Violation) -> Option<String> {
        // The other breaches of the interface have nothing to do with encoding.
        if check == "lab-interface" && !detail.contains(" cannot ") {
            return None;
        }
        let matters = |file: &&String| {
            let mut rows = REPLACED.iter().filter(|(name, ..)| file.ends_with(&format!("/{name}")));
            rows.any(|(_, part, checks)| *part <= self.part && checks.contains(&&**check))
        };
        let files = Vec::from_iter(self.checkout.replaced.iter().filter(matters).map(|it| &**it));
        (!files.is_empty())
            .then(|| format!(" shardlab runs its own code in place of {}.", files.join(" and ")))
    }
}

/// The laboratory's names of the methods of a server, as the skeleton has them.
fn in_go(text: &str) -> String {
    text.replace("`start`", "`Start`").replace("`state`", "`GetState`")
}

impl Wording for GoRaft {
    fn renamed_checks(&self) -> &'static [(&'static str, &'static CheckInfo)] {
        &[]
    }

    fn violation(&self, mut found: Violation) -> Violation {
        let all = ADVICE.iter().filter(|(checks, words, part, _)| {
            checks.contains(&&*found.check) && found.detail.contains(words) && *part <= self.part
        });
        if let advice @ [_, ..] = &*Vec::from_iter(all.map(|(.., advice)| *advice)) {
            found.lesson = advice.join(" ");
        }
        found.lesson = in_go(&found.lesson) + &self.replaced_files(&found).unwrap_or_default();
        let module = &self.checkout.module;
        let ours = ["labrpc/", "shardlab/"].map(|package| format!("  {module}/{package}"));
        let is_ours = |line: &str| {
            line.starts_with("  reflect/") || ours.iter().any(|start| line.starts_with(start))
        };
        let lines = Vec::from_iter(found.detail.lines().filter(|line| !is_ours(line)));
        found.detail = in_go(&self.checkout.with_paths(&lines.join("\n")));
        found
    }

    fn sentence(&self, text: String) -> String {
        in_go(&text).replace("disk: synced the directory", "saves its state")
    }

    fn message(&self, _: &MessageSummary) -> Option<String> {
        None
    }

    /// `GetState` does not tell the vote, and a save is one step.
    fn is_familiar(&self, text: &str) -> bool {
        text != "vote" && !text.contains("persister.next")
    }
}
