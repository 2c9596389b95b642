//! What a student reads about a failure, with the names of the Go labs.
//!
//! These checks see a mistake only by its effect, so each lesson lists the usual causes.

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

/// Checks, the first part to which the advice applies, and the advice.
const ADVICE: &[(&[&str], &str, &str)] = &[
    (
        &["election-safety"],
        "3A",
        "Compare the votes that each leader received. A server votes once in a term, a majority is \
         more than half, and a reply counts only while the server is a candidate in the term of \
         its request.",
    ),
    (&["election-safety"], "3C", "`currentTerm` and `votedFor` must be saved before a reply."),
    (
        &["progress", "agreement"],
        "3A",
        "If no server campaigns, look at the ticker. If terms rise without a leader, check that \
         timeouts are random, that each `Call` has its own goroutine, and that a new term clears \
         `votedFor`.",
    ),
    (
        &["progress", "agreement"],
        "3B",
        "If there is a leader, follow its requests to one follower: a refusal must lower \
         `nextIndex`, a majority must raise `commitIndex`, and each committed entry must reach \
         `applyCh`.",
    ),
    (&["progress"], "3D", "A follower whose next entry is trimmed needs `InstallSnapshot`."),
    (
        &["message-count"],
        "3A",
        "A leader sends at most ten heartbeats a second, and each resets the election timer of its \
         follower. The timeout must be several times as long.",
    ),
    (
        &["message-count"],
        "3B",
        "Send only the entries from `nextIndex` on, and at most one new request for a refusal.",
    ),
    (
        &["committed-immutable"],
        "3A",
        "A committed entry was lost, or an entry was committed too early. A voter compares last \
         terms before lengths. A follower truncates only at a conflict. A leader sets `matchIndex` \
         from the request, and counts copies only for entries of its own term (Figure 8).",
    ),
    (&["committed-immutable"], "3C", "Call `persist` after each change of the log."),
    (
        &["apply-order"],
        "3A",
        "The first entry has index 1. Let one goroutine send all messages to `applyCh`, in order.",
    ),
    (
        &["apply-order", "snapshot-matches-log"],
        "3D",
        "Each save must include the current snapshot. After a restart, the service has that \
         snapshot and expects the entry after it. A snapshot must never take the service back.",
    ),
    (
        &["budget-exceeded"],
        "3A",
        "Look for a loop with too short a pause: `time.Sleep(100)` lasts 100 nanoseconds.",
    ),
    (&["disk-size"], "3A", "`Snapshot` must discard the log up to its index, and save the rest."),
    (
        &["panic"],
        "3A",
        "The first line of the stack in your own files is the place. The last events show the \
         message that led there.",
    ),
];

impl Wording for GoRaft {
    fn renamed_checks(&self) -> &'static [(&'static str, &'static CheckInfo)] {
        &[]
    }

    fn violation(&self, mut found: Violation) -> Violation {
        let all = ADVICE.iter().filter(|it| it.0.contains(&&*found.check) && it.1 <= self.part);
        if let advice @ [_, ..] = &*Vec::from_iter(all.map(|(.., advice)| *advice)) {
            found.lesson = advice.join(" ");
        }
        let (module, prefix) = (&self.checkout.module, &self.checkout.prefix);
        let ours = ["labrpc/", "shardlab/"].map(|package| format!("  {module}/{package}"));
        let is_ours = |line: &str| {
            line.starts_with("  reflect/") || ours.iter().any(|start| line.starts_with(start))
        };
        let lines = Vec::from_iter(found.detail.lines().filter(|line| !is_ours(line)));
        found.detail = (lines.join("\n"))
            .replace(&format!("\n  {module}/"), &format!("\n  {prefix}"))
            .replace(&format!("({module}/"), &format!("({prefix}"));
        found
    }

    fn sentence(&self, text: String) -> String {
        text.replace("disk: synced the directory", "saves its state")
    }

    fn message(&self, _: &MessageSummary) -> Option<String> {
        None
    }

    /// `GetState` does not tell the vote, and a save is one step.
    fn is_familiar(&self, text: &str) -> bool {
        text != "vote" && !text.contains("persister.next")
    }
}
