//! What the procedures of an operator promise, in any store.

use sim_model::checks::CheckInfo;

/// The checks of procedures.
pub const OPERATION_CHECKS: &[CheckInfo] = &[
    CheckInfo::external(
        "backup-complete",
        "A successful backup contains every write acknowledged before it began, and no value that \
         was replaced or deleted before then. A successful restore stores the whole backup. A scan \
         gives the same guarantee, within the limits of its quorum",
        "this program",
        "Find a key that is missing or wrong. For a backup or a scan, compare the servers that \
         answered with those that acknowledged the write, and check the page boundaries. For a \
         restore, follow each part to its servers.",
    ),
    CheckInfo::external(
        "procedure-outcome",
        "An operator procedure that reports success has done its job. It stops no server if it \
         refuses to run, and leaves none stopped if it fails. It never discards the last copy of \
         an acknowledged write without the operator's consent",
        "this program",
        "A procedure must check everything it can before it changes anything, and must wait for \
         every server that matters. Find the replies that it based its decision on.",
    ),
    CheckInfo::external(
        "watch-timely",
        "A watcher learns of each change once and in bounded time, or gets an error. It gets \
         `progress` only if it has each change that was acknowledged before its previous event",
        "this program",
        "A silent shard may still have changes to report. Find the last reply that the watch \
         received from the key's shard, and what it told the watcher after that.",
    ),
    CheckInfo::external(
        "change-keeps-majority",
        "A leader never starts a membership change that depends on a server that was already down \
         when the operator requested it",
        "thesis 4.2.1",
        "A membership change takes effect before it is committed, so a group cannot undo one that \
         leaves it without a majority. An old reply does not prove that a server is still running.",
    ),
];
