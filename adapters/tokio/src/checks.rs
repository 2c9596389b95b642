//! The checks of a service, besides those of the runner.

use sim_model::checks::CheckInfo;

const GUIDE: &str = "docs/how-to/test-a-tokio-service.md";

pub(crate) const AVAILABILITY: &CheckInfo = &CheckInfo::external(
    "availability",
    "When all faults have ended, reads and writes succeed, whichever host a client tries first",
    GUIDE,
    "If the scenario `no-faults` fails too, compare the addresses of servers and client: a server \
     must listen at more than `localhost`. If only the leader serves, the client must try all its \
     hosts.",
);
pub(crate) const QUORUM_ANSWERS: &CheckInfo = &CheckInfo::external(
    "quorum-answers",
    "While a quorum of servers is healthy and connected, it answers within `available_within`",
    GUIDE,
    "Find what still waits for the faulty server: a call without a timeout, a leader that does not \
     step down, or a client that stays with it. If your service needs more than a majority of its \
     servers, call `quorum`. If it takes longer to fail over, raise `available_within`. If a \
     leader may keep leading while its disk hangs, add `HungDisks` to `does_not_survive`.",
);
pub(crate) const REAL_WORK: &CheckInfo = &CheckInfo::external(
    "real-work",
    "Without faults, a write succeeds during the load, and each server talks to another one",
    GUIDE,
    "Runs with faults would pass and prove nothing. If the servers start slowly, begin the `load` \
     later. If they never talk by design, call `independent_servers`.",
);
pub(crate) const SERVER_RUNS: &CheckInfo = &CheckInfo::external(
    "server-runs",
    "A server neither returns nor exits, unless it has got SIGTERM",
    GUIDE,
    "A server must start from whatever a crash leaves on its disk, and \
     while its peers are down. If it only spawns tasks, await them.",
);
pub(crate) const STAYS_SIMULATED: &CheckInfo = &CheckInfo::external(
    "stays-simulated",
    "Each system call of a node is simulated",
    GUIDE,
    "No fault reaches the real machine, so a pass would prove nothing. Turn off the feature that \
     makes this call. If a file is not part of the service's state, name it with `allow_real_path`.",
);
pub(crate) const ENDLESS_LOOP: &CheckInfo = &CheckInfo::external(
    "endless-loop",
    "A thread makes a system call within 20 seconds of CPU time",
    GUIDE,
    "Threads take turns only at system calls, so a loop that waits for another thread must sleep, \
     yield or block. If the work is just large, optimize the build.",
);
pub(crate) const NO_ERRORS: &CheckInfo = &CheckInfo::external(
    "no-errors",
    "Without faults, each operation succeeds",
    GUIDE,
    "Even a healthy network delivers a message in pieces, and interleaves clients. If the servers \
     start slowly, begin the `load` later. If the service refuses some requests by design, call \
     `allow_errors_without_faults`.",
);
