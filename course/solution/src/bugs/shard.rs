//! The planted bugs of parts 5A to 5C.

use shardlab_labs::PlantedBug;

pub const BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "frozen-shard-served",
        part: "5A",
        about: "A group still executes gets and puts on a shard that it has frozen.",
        scenario: "5a-many-clerks-unreliable",
        check: "linearizability",
    },
    PlantedBug {
        name: "wrong-group-hides-lost-put",
        part: "5A",
        about: "The clerk of a group reports `WrongGroup` although an earlier attempt may have \
                succeeded.",
        scenario: "5a-many-clerks",
        check: "error-justified",
    },
    PlantedBug {
        name: "version-error-after-move",
        part: "5A",
        about: "The clerk of the store forgets an unanswered put when it turns to another group.",
        scenario: "5a-many-clerks",
        check: "error-justified",
    },
    PlantedBug {
        name: "snapshot-omits-ownership",
        part: "5A",
        about: "A snapshot restores the keys, but not which shards the group serves.",
        scenario: "5a-shutdown",
        check: "one-owner",
    },
    PlantedBug {
        name: "deleted-shard-keeps-keys",
        part: "5A",
        about: "A group marks a shard as deleted, but keeps its keys.",
        scenario: "5a-delete",
        check: "disk-size",
    },
    PlantedBug {
        name: "freeze-stops-whole-group",
        part: "5A",
        about: "A group refuses all keys while one of its shards is frozen.",
        scenario: "5a-progress-join",
        check: "availability",
    },
    PlantedBug {
        name: "group-clerk-never-gives-up",
        part: "5A",
        about: "The clerk of a group retries forever, even if the group has left.",
        scenario: "5a-join-leave",
        check: "availability",
    },
    PlantedBug {
        name: "config-put-with-version-0",
        part: "5A",
        about: "The controller puts each configuration with version 0, and ignores the error.",
        scenario: "5a-join",
        check: "config-sequence",
    },
    PlantedBug {
        name: "delete-forgets-number",
        part: "5A",
        about: "A group deletes the number of a shard's latest move together with its keys.",
        scenario: "5a-repeated-steps",
        check: "step-effect",
    },
    PlantedBug {
        name: "published-before-moves",
        part: "5A",
        about: "The controller publishes a configuration before it moves the shards.",
        scenario: "5a-progress-join",
        check: "move-order",
    },
    PlantedBug {
        name: "controller-skips-silent-group",
        part: "5B",
        about: "The controller skips a shard whose group does not answer.",
        scenario: "5b-group-down",
        check: "one-owner",
    },
    PlantedBug {
        name: "delete-before-install",
        part: "5B",
        about: "The controller deletes a shard at the old owner before it installs it at the new \
                one.",
        scenario: "5b-recover-controller",
        check: "move-order",
    },
    PlantedBug {
        name: "successor-skips-moves",
        part: "5B",
        about: "A new controller publishes the next configuration without moving the remaining \
                shards.",
        scenario: "5b-recover-controller",
        check: "one-owner",
    },
    PlantedBug {
        name: "next-stored-after-moves",
        part: "5B",
        about: "The controller stores the next configuration only after it has moved the shards.",
        scenario: "5b-recover-controller",
        check: "intent-stored",
    },
    PlantedBug {
        name: "repeated-freeze-refused",
        part: "5B",
        about: "A group answers a repeated freeze as if the move were complete.",
        scenario: "5b-recover-controller",
        check: "one-owner",
    },
    PlantedBug {
        name: "next-overwritten",
        part: "5C",
        about: "A controller replaces the next configuration of a rival with its own.",
        scenario: "5c-concurrent",
        check: "one-winner",
    },
    PlantedBug {
        name: "maybe-counts-as-posted",
        part: "5C",
        about: "A controller assumes that it has won if its put of the next configuration ends \
                with `Maybe`.",
        scenario: "5c-concurrent",
        check: "one-winner",
    },
    PlantedBug {
        name: "install-repeats",
        part: "5C",
        about: "A group installs a shard again if the request has the number that it has seen \
                last.",
        scenario: "5c-partition-join",
        check: "linearizability",
    },
    PlantedBug {
        name: "freeze-not-fenced",
        part: "5C",
        about: "A group freezes a shard for a configuration that is older than its own.",
        scenario: "5c-partition-recovery",
        check: "one-owner",
    },
    PlantedBug {
        name: "current-overwritten",
        part: "5C",
        about: "A controller reads the version of the current configuration only just before it \
                replaces it.",
        scenario: "5c-partition-recovery",
        check: "config-sequence",
    },
    PlantedBug {
        name: "delete-not-fenced",
        part: "5C",
        about: "A group deletes a frozen shard for a request with an older number.",
        scenario: "5c-late-delete",
        check: "one-owner",
    },
    PlantedBug {
        name: "late-controller-never-returns",
        part: "5C",
        about: "A controller keeps calling a group that has left, although its change is over.",
        scenario: "5c-group-gone",
        check: "availability",
    },
];
