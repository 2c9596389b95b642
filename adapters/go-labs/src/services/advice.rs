//! The advice for each failure of a service.
//!
//! From lab 4 on, almost any mistake can cause a wrong result or a stall. A guess would often blame
//! correct code, so the advice for these only says how to look.

use crate::labs::Design;
use crate::lessons::Advice;

pub(crate) fn of(design: Design, part: &str) -> impl Iterator<Item = &'static Advice> {
    let own = if design == Design::Until2024 { LAB_2_OF_2024 } else { LAB_2_SINCE_2025 };
    (part == "2").then_some(own).into_iter().chain(OF_ALL_LABS)
}

const WRONG_RESULT: &[&str] = &["linearizability"];
const NO_RESULT: &[&str] = &["progress", "availability", "operation-returns", "agreement"];

const OF_ALL_LABS: &[Advice] = &[
    (WRONG_RESULT, "", "4A", tester::lessons::AFTER_WRONG_RESULT),
    (NO_RESULT, "", "4A", tester::lessons::AFTER_STALL),
    (
        NO_RESULT,
        "makes no calls",
        "2",
        "The clerk is waiting for something other than a call, such as a lock or a channel.",
    ),
    (&["election-safety"], "", "4A", "The mistake is in Raft. Run `hunt 3` to find it."),
    (&["disk-size"], "at most 0 ", "4A", "Take no snapshot while `maxraftstate` is -1."),
    (
        &["disk-size"],
        "the log of",
        "4A",
        "After each command, every server (followers too) must compare Raft's state size with \
         `maxraftstate` and call `Snapshot` if needed.",
    ),
    (
        &["disk-size"],
        "the disk of",
        "5A",
        "`debug` shows what the server still stores. If that includes the keys of a shard that has \
         moved, follow the steps of that move in the trace.",
    ),
    (
        &["speed"],
        "",
        "4A",
        "Time is simulated, so only waiting counts. Follow one put through the trace, and find the \
         gap. Does its entry leave the leader at once, and does the answer follow its commit at \
         once?",
    ),
    (
        &["deadlock"],
        "from `applyCh`",
        "4A",
        "Find the goroutine that reads `applyCh`, and what it waits for. If that is a lock, find \
         its holder.",
    ),
    (
        &["lab-interface"],
        "does not try again",
        "2",
        "A clerk returns only `OK`, `ErrNoKey`, and for a put `ErrVersion` and `ErrMaybe`. A server \
         must set `reply.Err` on each path.",
    ),
    (
        &["lab-interface"],
        "parameter",
        "2",
        "shardlab calls the skeleton's functions, and cannot see your changes to the tester.",
    ),
    (
        &["budget-exceeded", "message-count"],
        "",
        "2",
        "Look at the end of the trace for what repeats: a retry or a poll without a pause.",
    ),
    (
        &["panic"],
        "",
        "2",
        "The first line of the stack in your own files is where it panics. The mistake can also be \
         in a caller, or in code that has changed the data before.",
    ),
    (
        &["operation-returns"],
        "acquire",
        "2",
        "After `ErrMaybe`, a client may hold the lock without knowing it: get the key, and compare.",
    ),
    (
        &["config-sequence"],
        "was moved to",
        "5A",
        "`Move` makes a new configuration in which the group has the shard. It must not rebalance.",
    ),
];

const LAB_2_SINCE_2025: &Advice = &(
    &["linearizability", "error-justified"],
    "",
    "2",
    "A server compares the version and writes in one step. A clerk returns `ErrVersion` only \
         for its first attempt, and `ErrMaybe` for a later one.",
);

const LAB_2_OF_2024: &Advice = &(
    WRONG_RESULT,
    "",
    "2",
    "If an append appears twice, the server failed to detect a duplicate request. If one is \
         missing, two requests have the same id.",
);
