//! The planted bugs of lab 4.

use shardlab_labs::PlantedBug;

pub const BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "only-awaited-ops-applied",
        part: "4A",
        about: "A server executes an operation only if a call waits for it.",
        scenario: "4a-basic",
        check: "agreement",
    },
    PlantedBug {
        name: "result-matched-by-index",
        part: "4A",
        about: "A call takes the result of whatever entry appears at its index.",
        scenario: "4a-leader-partition",
        check: "submit-result",
    },
    PlantedBug {
        name: "submit-ignores-new-term",
        part: "4A",
        about: "A call keeps waiting for its index after the term has changed.",
        scenario: "4a-leader-partition",
        check: "submit-returns",
    },
    PlantedBug {
        name: "replaced-call-skips-op",
        part: "4A",
        about: "A server skips a command if another call waits for its index.",
        scenario: "4a-two-leaders",
        check: "same-order",
    },
    PlantedBug {
        name: "submit-watches-role",
        part: "4A",
        about: "A call of an earlier term keeps waiting if its server leads again.",
        scenario: "4a-leader-returns",
        check: "submit-returns",
    },
    PlantedBug {
        name: "get-skips-log",
        part: "4B",
        about: "A server that believes that it leads answers a get from its own state.",
        scenario: "4b-one-partition",
        check: "linearizability",
    },
    PlantedBug {
        name: "wrong-leader-means-not-executed",
        part: "4B",
        about: "The clerk assumes that a put has no effect after `WrongLeader`.",
        scenario: "4b-leader-changes",
        check: "error-justified",
    },
    PlantedBug {
        name: "clerk-stays-with-silent-server",
        part: "4B",
        about: "After a timeout, the clerk tries the same server again.",
        scenario: "4b-one-partition",
        check: "progress",
    },
    PlantedBug {
        name: "clerk-pauses-first",
        part: "4B",
        about: "The clerk pauses before its first round of attempts, not after it.",
        scenario: "4b-speed",
        check: "speed",
    },
    PlantedBug {
        name: "clerk-never-pauses",
        part: "4B",
        about: "The clerk begins its next round of attempts at once.",
        scenario: "4b-no-leader",
        check: "message-count",
    },
    PlantedBug {
        name: "snapshot-before-apply",
        part: "4C",
        about: "A snapshot has the index of an entry that it does not contain.",
        scenario: "4c-rsm-install",
        check: "snapshot-state",
    },
    PlantedBug {
        name: "only-leader-snapshots",
        part: "4C",
        about: "Only the leader takes snapshots.",
        scenario: "4c-snapshot-size",
        check: "disk-size",
    },
    PlantedBug {
        name: "snapshot-not-restored",
        part: "4C",
        about: "The state machine never receives the snapshots that Raft delivers.",
        scenario: "4c-snapshot-rpc",
        check: "linearizability",
    },
    PlantedBug {
        name: "snapshot-after-each-command",
        part: "4C",
        about: "A server takes a snapshot after each command, whatever the size of the log.",
        scenario: "4c-rsm-snapshot",
        check: "snapshot-due",
    },
];
