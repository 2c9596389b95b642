//! What the procedures of an operator promise, in any store.

use sim_model::checks::CheckInfo;

/// The checks of procedures.
pub const OPERATION_CHECKS: &[CheckInfo] = &[
    CheckInfo::external(
        "backup-complete",
        "A backup that reports success has each write that was acknowledged before it began, and \
         no value that was replaced or deleted before then. A restore that reports success has \
         stored all of it. The same holds for a scan, as far as its quorum reaches",
        "this program",
        "Find a key that is missing or wrong. For a backup or a scan, compare the servers that \
         answered with those that acknowledged the write, and check the borders of pages. For a \
         restore, follow each part to its servers.",
    ),
    CheckInfo::external(
        "procedure-outcome",
        "A procedure that reports success has done what it says. One that refuses has stopped no \
         server, and one that fails leaves none stopped. None gives up the last copy of an \
         acknowledged write, unless the operator accepts that",
        "this program",
        "A procedure must check all that it can before its first effect, and wait for the last \
         server that matters. Find the replies on which it has based its decision.",
    ),
    CheckInfo::external(
        "watch-timely",
        "A watcher learns of each change once and in bounded time, or gets an error. It gets \
         `progress` only if it has each change that was acknowledged before its previous event",
        "this program",
        "Silence is no evidence. Find the last answer that the watch has got from the shard of the \
         key, and what it has told the watcher since then.",
    ),
    CheckInfo::external(
        "change-keeps-majority",
        "A leader starts no change of the voters that needs a server which was already down when \
         the operator asked for the change",
        "thesis 4.2.1",
        "A change is in force before it is committed, so a group cannot undo one that lacks a \
         majority. An earlier reply does not show that a server still runs.",
    ),
];
