//! Defines the areas of the repository, and what the files in each area may import and do.
//!
//! A new file in the directory of a lab must be pure until this file lists it as something else.

/// An area of the repository.
#[derive(Clone, Copy, Debug)]
pub struct Area {
    /// Prefixes of the paths in this area. `*` matches one name. The first matching area applies.
    places: &'static [&'static str],
    /// The entries of [`WATCHED`] that the area may import.
    pub may_name: &'static [&'static str],
    pub world: World,
    /// Whether the area may print. Libraries must not.
    pub prints: bool,
}

/// Whether code runs inside a simulation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum World {
    /// Pure functions and state machines without I/O: the protocols.
    Pure,
    /// Runs inside a simulation, so it gets time, randomness and I/O from its environment.
    Simulated,
    /// Runs outside simulations: command lines, campaigns and tests.
    Outside,
}

/// Crates and modules whose import is restricted. If two match a path, the longer one applies.
pub const WATCHED: &[&str] = &[
    "clap",
    "foreign",
    "futures",
    "history",
    "indicatif",
    "labgob",
    "labrpc",
    "labrpc::net",
    "labrpc::sim",
    "madsim",
    "rand",
    "rand_chacha",
    "rcgen",
    "rustls",
    "wincode",
    "server",
    "shardlab",
    "sim",
    "sim::campaign",
    "sim::cli",
    "sim::runner",
    "sim::scenario",
    "sim_model",
    "sim_scenarios",
    "tokio",
    "tokio_rustls",
    "tokio_util",
];

/// For an area whose only limit is the manifest of its package, which Cargo enforces.
const ANY_DEPENDENCY: &[&str] = WATCHED;

const INSIDE: Area = Area { places: &[], may_name: &[], world: World::Simulated, prints: false };
const AROUND: Area = Area { places: &[], may_name: &[], world: World::Outside, prints: false };

const AREAS: &[Area] = &[
    // The codec, the only package that may use wincode.
    Area { places: &["labgob/src/"], may_name: &["labgob", "wincode"], ..INSIDE },
    Area { places: &["labgob/"], may_name: &["labgob"], prints: true, ..AROUND },
    // The environment of a node. Only `sim` uses madsim, only `net` uses tokio, and only `env.rs`
    // knows both backends. `net` runs on real machines, so nothing in it is simulated.
    Area {
        places: &["labrpc/src/net/tls.rs"],
        may_name: &["labrpc", "labrpc::net", "rustls", "tokio", "tokio_rustls", "tokio_util"],
        ..AROUND
    },
    Area {
        places: &["labrpc/src/net/"],
        may_name: &["labgob", "labrpc", "labrpc::net", "tokio", "tokio_util", "futures"],
        ..AROUND
    },
    Area {
        places: &["labrpc/src/sim/"],
        may_name: &["labgob", "labrpc", "labrpc::sim", "madsim", "futures"],
        ..INSIDE
    },
    Area {
        places: &["labrpc/src/env.rs", "labrpc/src/inspection.rs", "labrpc/src/pending_call.rs"],
        may_name: &["labgob", "labrpc", "labrpc::net", "labrpc::sim", "futures"],
        ..INSIDE
    },
    Area {
        places: &["labrpc/src/persister/mod.rs"],
        may_name: &["labgob", "labrpc", "labrpc::sim", "futures"],
        ..INSIDE
    },
    // A request contains the connection for its reply.
    Area { places: &["labrpc/src/message.rs"], may_name: &["labrpc", "labrpc::net"], ..INSIDE },
    Area { places: &["labrpc/src/rng.rs"], may_name: &["labrpc", "rand", "rand_chacha"], ..INSIDE },
    Area { places: &["labrpc/src/"], may_name: &["labgob", "labrpc", "futures"], ..INSIDE },
    // Users' nodes may call madsim.
    Area {
        places: &["labrpc/tests/it/madsim_calls.rs"],
        may_name: &["labrpc", "labrpc::sim", "madsim", "futures"],
        ..AROUND
    },
    Area {
        places: &["labrpc/"],
        may_name: &[
            "futures",
            "labgob",
            "labrpc",
            "labrpc::net",
            "labrpc::sim",
            "rcgen",
            "tokio",
            "tokio_rustls",
            "tokio_util",
        ],
        prints: true,
        ..AROUND
    },
    // The vocabulary of the stores, and the protocols, which also run in simulations.
    Area { places: &["lib/kvapi/"], world: World::Pure, ..INSIDE },
    Area { places: &["lib/protocols/src/"], may_name: &["futures"], ..INSIDE },
    Area { places: &["lib/protocols/"], may_name: ANY_DEPENDENCY, prints: true, ..AROUND },
    // Conversions from text to text. Its module `history` is not the package of that name.
    Area { places: &["lib/migrate/"], may_name: &["history"], ..INSIDE },
    // Histories. This package imports little, because both clients and checkers use it.
    Area { places: &["lib/history/"], may_name: &["history"], ..INSIDE },
    // Timelines. Both the simulator and real nodes make them, so this package knows neither.
    Area { places: &["lib/timeline/"], may_name: &["labrpc"], ..INSIDE },
    // The simulator, which does not know the systems under test. Layers from top to bottom: command
    // line, campaigns, runs, oracle.
    Area {
        places: &["sim/src/cli/", "sim/src/check_history/"],
        may_name: ANY_DEPENDENCY,
        prints: true,
        ..AROUND
    },
    Area {
        places: &["sim/src/campaign/progress.rs"],
        may_name: &["sim", "sim::campaign", "indicatif"],
        prints: true,
        ..AROUND
    },
    Area {
        places: &["sim/src/campaign/", "sim/src/explain/", "sim/src/zoo/", "sim/src/testing.rs"],
        may_name: &[
            "labgob",
            "labrpc",
            "labrpc::sim",
            "sim",
            "sim::campaign",
            "sim::runner",
            "sim::scenario",
            "sim_model",
        ],
        ..AROUND
    },
    // In the shrinker, only these two files execute plans or show progress.
    Area {
        places: &["sim/triage/src/shrink/progress.rs"],
        may_name: &["indicatif"],
        prints: true,
        ..AROUND
    },
    Area {
        places: &["sim/triage/src/shrink/runner.rs", "sim/src/shrink.rs"],
        may_name: &["labrpc", "labrpc::sim", "sim", "sim::campaign", "sim_model"],
        ..AROUND
    },
    Area {
        places: &[
            "sim/go/src/library/build.rs",
            "sim/go/src/library/command.rs",
            "sim/go/src/build.rs",
        ],
        may_name: ANY_DEPENDENCY,
        prints: true,
        ..AROUND
    },
    Area {
        places: &[
            "sim/check/src/",
            "sim/go/src/",
            "sim/library/src/",
            "sim/model/src/",
            "sim/oracle/src/",
            "sim/posix/src/",
            "sim/runner/src/",
            "sim/scenarios/src/",
            "sim/streams/src/",
            "sim/wasm/src/guest/",
            "sim/src/history/",
            "sim/src/lib.rs",
            "sim/src/prelude.rs",
            "sim/src/scenario.rs",
        ],
        may_name: ANY_DEPENDENCY,
        ..INSIDE
    },
    Area {
        places: &["sim/src/", "sim/triage/src/shrink/"],
        may_name: &["labgob", "labrpc", "labrpc::sim", "sim", "sim_model", "futures"],
        ..INSIDE
    },
    Area { places: &["sim/triage/"], may_name: &["labrpc", "labrpc::sim", "sim_model"], ..AROUND },
    // Real nodes run the labs on the `net` backend.
    Area {
        places: &["server/src/cluster/certificate_authority.rs"],
        may_name: &["labrpc", "labrpc::net", "rcgen", "server"],
        ..AROUND
    },
    // A gateway knows the client of the cluster and nothing below it. It has sockets of its own.
    Area {
        places: &["server/src/gateway/", "server/src/node/listeners.rs"],
        may_name: &["futures", "labrpc", "labrpc::net", "server", "shardlab", "tokio"],
        ..AROUND
    },
    // A client needs a tokio runtime, also in tests.
    Area {
        places: &["server/src/client/clerks_tests.rs"],
        may_name: &["futures", "server", "tokio"],
        ..AROUND
    },
    Area { places: &["server/src/runtime.rs"], may_name: &["futures", "tokio"], ..AROUND },
    Area {
        places: &["server/src/"],
        may_name: &["futures", "history", "labgob", "labrpc", "labrpc::net", "server", "shardlab"],
        ..AROUND
    },
    Area { places: &["server/"], may_name: ANY_DEPENDENCY, prints: true, ..AROUND },
    // The command uses the labs, the simulator and real nodes.
    Area {
        places: &["cli/src/"],
        may_name: &[
            "clap",
            "futures",
            "labrpc",
            "labrpc::net",
            "server",
            "shardlab",
            "sim",
            "sim::cli",
            "tokio",
        ],
        prints: true,
        ..AROUND
    },
    Area { places: &["cli/", "lib/userio/"], may_name: ANY_DEPENDENCY, prints: true, ..AROUND },
    // The labs. Drivers wait for events, adapters know the simulator, and all other files are pure.
    Area { places: &["src/lib.rs"], may_name: &["shardlab"], ..INSIDE },
    Area { places: &["src/suites.rs"], may_name: &["shardlab", "sim_scenarios"], ..INSIDE },
    // The oracle checks the storage code of the labs with this decoder. So the decoder must not use
    // that code.
    Area {
        places: &["src/raft/lab/disk_decoder.rs"],
        may_name: &["labrpc", "sim_model"],
        world: World::Pure,
        ..INSIDE
    },
    // The records of Raft's log. The other files in this folder read and write them.
    Area {
        places: &["src/raft/storage/mod.rs"],
        may_name: &["labgob", "labrpc", "shardlab"],
        world: World::Pure,
        ..INSIDE
    },
    Area {
        places: &["src/*/lab.rs", "src/*/lab/", "src/bug_macros.rs", "src/bugs/mod.rs"],
        may_name: &["labgob", "labrpc", "labrpc::sim", "shardlab", "sim_model", "futures"],
        ..INSIDE
    },
    Area {
        places: &[
            "src/*/mod.rs",
            "src/*/node.rs",
            "src/*/driver.rs",
            "src/*/driver/",
            "src/*/bugs/in_driver.rs",
            "src/*/bugs/clerk.rs",
            "src/*/bugs/migration.rs",
            "src/pacing/transfer_log.rs",
            "src/*/servers.rs",
            "src/*/server.rs",
            "src/*/server/",
            "src/*/server_config.rs",
            "src/*/clerk.rs",
            "src/*/clerk/",
            "src/rsm/wall_clock.rs",
            "src/*/operations/",
            "src/operations/",
            "src/*/transaction/batch.rs",
            "src/*/transaction/coordinator.rs",
            "src/*/transaction/mod.rs",
            "src/*/transaction/reader.rs",
            "src/*/transaction/recovery.rs",
            "src/*/reconciler.rs",
            "src/*/migration.rs",
            "src/*/migration/",
            "src/*/store/ticker.rs",
            "src/*/recovery.rs",
            "src/*/download.rs",
            "src/*/storage/",
            "src/engine/disk.rs",
            "src/engine/disk/",
            "src/engine/space_tests.rs",
            "src/engine/tests.rs",
            "src/pacing/replies.rs",
        ],
        may_name: &["labgob", "labrpc", "shardlab", "futures"],
        ..INSIDE
    },
    Area {
        places: &["src/"],
        may_name: &["labgob", "labrpc", "shardlab"],
        world: World::Pure,
        ..INSIDE
    },
    // The course. A solution knows only the facade, and the facade knows nothing of the tests.
    Area { places: &["course/solution/", "tests/foreign/submission/"], may_name: &[], ..INSIDE },
    Area {
        places: &["course/labs/"],
        may_name: &["labgob", "labrpc", "labrpc::sim", "futures"],
        ..INSIDE
    },
    Area { places: &["course/macros/"], ..AROUND },
    Area { places: &["course/std/"], may_name: &["labrpc", "labrpc::sim"], prints: true, ..AROUND },
    Area {
        places: &[
            "course/tester/src/lib.rs",
            "course/tester/src/preflight/",
            "course/tester/src/sandbox.rs",
            "course/tester/src/worker.rs",
            "course/tester/examples/",
            "course/tester/tests/",
            "course/tools/",
            "sim/maelstrom/",
        ],
        may_name: ANY_DEPENDENCY,
        prints: true,
        ..AROUND
    },
    Area {
        places: &["course/tester/src/"],
        may_name: &["futures", "labgob", "labrpc", "labrpc::sim", "sim", "sim::scenario"],
        ..INSIDE
    },
    // Development tasks work on the text of the source.
    Area { places: &["scripts/xtask/"], may_name: &[], prints: true, ..AROUND },
    // A second Raft, as a reader would write it. It does not know the first.
    Area {
        places: &["tests/foreign/src/main.rs"],
        may_name: &["foreign", "sim", "sim::cli", "sim::scenario"],
        prints: true,
        ..AROUND
    },
    Area {
        places: &["tests/foreign/src/"],
        may_name: &["foreign", "labgob", "labrpc", "labrpc::sim", "sim", "futures"],
        ..INSIDE
    },
    Area { places: &["tests/foreign/"], may_name: ANY_DEPENDENCY, prints: true, ..AROUND },
    Area { places: &["tests/testkit/src/tool.rs"], may_name: &[], prints: true, ..AROUND },
    // Properties of the decoders. The tests of labrpc include some of them, the tests of shardlab
    // the others.
    Area { places: &["tests/testkit/"], may_name: &[], ..AROUND },
    Area { places: &["tests/fuzz/"], may_name: ANY_DEPENDENCY, ..AROUND },
    // Other people's libraries. Their controls and tests run without the simulator.
    Area {
        places: &[
            "adapters/controls/",
            "adapters/*/src/main.rs",
            "adapters/*/tests/",
            "adapters/*/src/build.rs",
            "adapters/go-labs/src/checkout.rs",
            "adapters/go-labs/src/files.rs",
            "adapters/go-labs/src/imports.rs",
            "adapters/go-labs/src/overlay.rs",
            "adapters/tokio/build.rs",
            "adapters/tokio/benches/",
            "adapters/tokio/src/os/",
            "adapters/tokio/src/testing/",
            "adapters/tonic-store/build.rs",
        ],
        may_name: ANY_DEPENDENCY,
        prints: true,
        ..AROUND
    },
    Area { places: &["adapters/"], may_name: ANY_DEPENDENCY, ..INSIDE },
    // Compares our client with the client of another system.
    Area { places: &["scripts/etcd/"], may_name: ANY_DEPENDENCY, prints: true, ..AROUND },
    Area {
        places: &["tests/", "examples/", "sim/"],
        may_name: ANY_DEPENDENCY,
        prints: true,
        ..AROUND
    },
];

/// The area of a Rust file.
pub fn of(path: &str) -> Option<Area> {
    AREAS.iter().find(|area| area.places.iter().any(|place| fits(path, place))).copied()
}

fn fits(path: &str, place: &str) -> bool {
    match place.split_once('*') {
        None => path.starts_with(place),
        Some((before, after)) => {
            path.strip_prefix(before).and_then(|rest| rest.split_once('/')).is_some_and(
                |(_, rest)| after.strip_prefix('/').is_some_and(|after| rest.starts_with(after)),
            )
        }
    }
}

#[test]
fn a_new_file_of_a_lab_is_pure_until_it_is_listed() {
    let world = |path: &str| of(path).map(|area| area.world);
    assert_eq!(world("src/raft/core.rs"), Some(World::Pure));
    assert_eq!(world("src/shardkv/new.rs"), Some(World::Pure));
    assert_eq!(world("src/raft/driver/node.rs"), Some(World::Simulated));
    assert_eq!(world("cli/src/main.rs"), Some(World::Outside));
    assert_eq!(world("attic/old.rs"), None);
}
