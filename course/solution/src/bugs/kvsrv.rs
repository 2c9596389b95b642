//! The planted bugs of lab 2.

use shardlab_labs::PlantedBug;

pub const BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "put-creates-any-key",
        part: "2",
        about: "A put creates a missing key, whatever version it names.",
        scenario: "2-reliable-put",
        check: "linearizability",
    },
    PlantedBug {
        name: "every-refusal-is-maybe",
        part: "2",
        about: "The clerk returns `Maybe` even if its first attempt is refused.",
        scenario: "2-reliable-put",
        check: "error-justified",
    },
    PlantedBug {
        name: "refused-retry-is-failure",
        part: "2",
        about: "The clerk returns `Version` if a retransmission is refused.",
        scenario: "2-unreliable-net",
        check: "error-justified",
    },
    PlantedBug {
        name: "maybe-means-acquired",
        part: "2",
        about: "The lock takes `Maybe` for success.",
        scenario: "2-lock-many-clients-unreliable",
        check: "mutual-exclusion",
    },
    PlantedBug {
        name: "maybe-means-not-acquired",
        part: "2",
        about: "The lock takes `Maybe` for failure, and then waits for itself.",
        scenario: "2-lock-one-client-unreliable",
        check: "operation-returns",
    },
    PlantedBug {
        name: "one-key-for-all-locks",
        part: "2",
        about: "All locks share one key, whatever their names are.",
        scenario: "2-lock-nested",
        check: "operation-returns",
    },
    PlantedBug {
        name: "missing-key-is-maybe",
        part: "2",
        about: "The clerk returns `Maybe` for any error of a retransmission, also for `NoKey`.",
        scenario: "2-late-messages",
        check: "error-justified",
    },
];
