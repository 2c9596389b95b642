//! The planted bugs of part 5D.

use shardlab_labs::PlantedBug;

pub const BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "old-lease-not-awaited",
        part: "5D",
        about: "A new leader serves at once, while the lease of the old leader still runs.",
        scenario: "5d-lease-partitions",
        check: "linearizability",
    },
    PlantedBug {
        name: "lease-never-expires",
        part: "5D",
        about: "A leader answers reads for as long as it believes that it leads.",
        scenario: "5d-lease-partitions",
        check: "linearizability",
    },
    PlantedBug {
        name: "lease-ignores-drift",
        part: "5D",
        about: "A new leader waits for one lease on its own clock, without a margin for drift.",
        scenario: "5d-lease-clocks",
        check: "linearizability",
    },
    PlantedBug {
        name: "each-get-renews-lease",
        part: "5D",
        about: "The leader appends an entry for each get.",
        scenario: "5d-lease-reads",
        check: "message-count",
    },
    PlantedBug {
        name: "range-skips-first-key",
        part: "5D",
        about: "A range query omits the key that equals its prefix.",
        scenario: "5d-range",
        check: "linearizability",
    },
    PlantedBug {
        name: "range-read-key-by-key",
        part: "5D",
        about: "A clerk reads the values of a range with one get for each key.",
        scenario: "5d-range",
        check: "range-atomic",
    },
    PlantedBug {
        name: "read-locks-released-early",
        part: "5D",
        about: "A group releases the locks for reads when it votes, not when the transaction ends.",
        scenario: "5d-txn-contention",
        check: "serializability",
    },
    PlantedBug {
        name: "commit-without-all-votes",
        part: "5D",
        about: "The coordinator ignores the vote of a group from which it needs no reads.",
        scenario: "5d-txn-contention",
        check: "serializability",
    },
    PlantedBug {
        name: "aborts-across-groups",
        part: "5D",
        about: "The coordinator aborts each transaction that has more than one group.",
        scenario: "5d-txn-basic",
        check: "progress",
    },
    PlantedBug {
        name: "announced-before-decided",
        part: "5D",
        about: "The coordinator announces a commit to other groups before the home has stored it.",
        scenario: "5d-txn-client-crashes",
        check: "serializability",
    },
    PlantedBug {
        name: "participant-aborts-alone",
        part: "5D",
        about: "A group that has voted aborts after a timeout, without asking the home.",
        scenario: "5d-txn-client-crashes",
        check: "serializability",
    },
    PlantedBug {
        name: "abandoned-locks-stay",
        part: "5D",
        about: "No server ends the transaction of a client that has crashed.",
        scenario: "5d-txn-client-crashes",
        check: "progress",
    },
    PlantedBug {
        name: "home-decision-ignored",
        part: "5D",
        about: "A slow coordinator announces its commit, although the home has stored an abort.",
        scenario: "5d-txn-client-stalls",
        check: "serializability",
    },
    PlantedBug {
        name: "snapshot-without-prepared",
        part: "5D",
        about: "A snapshot has the lists and the outcomes, but not the prepared transactions.",
        scenario: "5d-txn-snapshots",
        check: "serializability",
    },
];
