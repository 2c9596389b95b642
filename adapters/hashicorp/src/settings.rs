//! The configuration of the guest, from the knobs of a plan and from settings that the swarm draws.

use sim::prelude::{Env, Knobs};
use sim::system::OwnSetting;

pub const TIMEOUT: OwnSetting = OwnSetting::new(
    "hashicorp.call_timeout",
    &[2, 1, 2, 10],
    "the transport waits this many election timeouts for a reply",
);

pub const ALL: &[OwnSetting] = &[
    TIMEOUT,
    OwnSetting::new("hashicorp.trailing_logs", &[10_240, 0, 3, 10, 30], "`Config.TrailingLogs`"),
    OwnSetting::new(
        "hashicorp.lease_percent",
        &[100, 50],
        "`Config.LeaderLeaseTimeout`, as a share of the election timeout",
    ),
    OwnSetting::new(
        "hashicorp.fast_path",
        &[0, 0, 1, 2],
        "heartbeats bypass the main loop 0: at a follower in their term, 1: always, as in \
         `NetworkTransport`, 2: never",
    ),
    OwnSetting::new(
        "hashicorp.transfer_attempts",
        &[1, 1, 3],
        "how often the operator tries a transfer of leadership",
    ),
    OwnSetting::new(
        "hashicorp.guard_appends",
        &[1, 0],
        "1: the transport drops entries and snapshots of a term that the server no longer leads",
    ),
    OwnSetting::new(
        "hashicorp.guard_snapshots",
        &[1, 1, 0],
        "1: the store refuses a snapshot that adds nothing, and the transport acknowledges it",
    ),
    OwnSetting::new(
        "hashicorp.apply_delay_millis",
        &[0, 0, 2, 10],
        "the longest time that `ApplyBatch` takes",
    ),
    OwnSetting::new(
        "hashicorp.persist_delay_millis",
        &[0, 0, 20, 300],
        "the longest time that `FSMSnapshot.Persist` takes",
    ),
];

/// The variables of the guest.
pub fn environment(env: &Env, knobs: &Knobs) -> Vec<String> {
    let numbers = [
        ("me", env.id().0.into()),
        // The library derives its range of timeouts, and the interval of its heartbeats.
        ("election_nanos", knobs.election.min.0.as_nanos() as u64),
        ("commit_nanos", knobs.heartbeat.0.as_nanos() as u64),
        ("max_entries", knobs.max_entries.unwrap_or(64).min(1_024).into()),
        ("max_inflight", knobs.max_inflight.into()),
        ("GOMEMLIMIT", 96 << 20),
    ];
    let numbers = numbers.into_iter().chain(ALL.iter().map(|it| (it.name, it.get(env))));
    let numbers = numbers.chain(knobs.pre_vote.then_some(("pre_vote", 1)));
    // Most guests end before they need a collection.
    numbers.map(|(name, value)| format!("{name}={value}")).chain(["GOGC=off".into()]).collect()
}
