//! The checks that each described system has, besides those of the runner.

use sim::oracle::CheckInfo;
use sim_wasm::GUEST_CHECKS;

pub(crate) const REAL_WORK: &CheckInfo = &CheckInfo::external(
    "real-work",
    "Without faults, a write succeeds during the load, and each server talks to another one",
    "docs/reference/go-servers.md",
    "Runs with faults would pass and prove nothing. Read the servers' logs with `--trace`. If they \
     start slowly, raise `client.start`. If they join before the first one leads, set \
     `server.head_start`. If they are independent by design, add `--disable real-work`.",
);

/// The laboratory's check of this name, in the terms of such a system.
pub(crate) const AVAILABILITY: &CheckInfo = &CheckInfo::external(
    "availability",
    "When all faults have ended, reads and writes succeed, whichever host a client tries first",
    "docs/reference/go-servers.md",
    "Read the servers' logs with `--trace`. If the scenario `no-faults` fails too, compare the \
     addresses of servers and client: a server must listen at more than `localhost`. If only the \
     leader serves, the client must try all its hosts. An answer such as \"empty\" is a \
     result, and no error.",
);

pub(crate) fn built_in() -> impl Iterator<Item = &'static CheckInfo> {
    GUEST_CHECKS.into_iter().chain([REAL_WORK])
}
