//! The configuration of the guest, from the knobs of a plan and from settings that the swarm draws.

use sim::prelude::{Env, Knobs};
use sim::system::OwnSetting;
use std::time::Duration;

pub(crate) const JOINT: OwnSetting = OwnSetting::new(
    "etcd-raft.joint",
    &[0, 1, 2],
    "0: one voter at a time; a joint change is left by 1: the library, 2: the application",
);
pub(crate) const DEMOTE: OwnSetting = OwnSetting::new(
    "etcd-raft.demote",
    &[0, 0, 1],
    "1: a voter becomes a learner before it leaves",
);

pub(crate) const ALL: &[OwnSetting] = &[
    JOINT,
    DEMOTE,
    OwnSetting::new("etcd-raft.async_writes", &[0, 1], "`Config.AsyncStorageWrites`, since 3.6"),
    OwnSetting::new(
        "etcd-raft.max_inflight_bytes",
        &[0, 0, 200],
        "`Config.MaxInflightBytes`, since 3.6; 0: no limit",
    ),
    OwnSetting::new(
        "etcd-raft.max_uncommitted_size",
        &[0, 0, 400],
        "`Config.MaxUncommittedEntriesSize`; 0: no limit",
    ),
    OwnSetting::new(
        "etcd-raft.max_committed_size",
        &[0, 0, 1, 200],
        "`Config.MaxCommittedSizePerReady`; 0: no limit",
    ),
    OwnSetting::new(
        "etcd-raft.guard_changes",
        &[1, 1, 1, 0],
        "1: the application drops its waiting entries as soon as the library accepts a snapshot",
    ),
    OwnSetting::new(
        "etcd-raft.hold_messages",
        &[1, 1, 1, 0],
        "1: with asynchronous writes, a candidate requests no votes until its term is durable",
    ),
    OwnSetting::new(
        "etcd-raft.repeat_changes",
        &[0, 0, 1],
        "1: the operator proposes each change twice, so the library must refuse one",
    ),
    OwnSetting::new(
        "etcd-raft.unreachable_percent",
        &[0, 0, 0, 3],
        "the share of messages after which the transport calls `ReportUnreachable`",
    ),
    OwnSetting::new("etcd-raft.follower_reads", &[0, 1], "1: followers also call `ReadIndex`"),
    OwnSetting::new(
        "etcd-raft.retained_entries",
        &[0, 0, 3, 20],
        "entries that the log keeps although a snapshot covers them",
    ),
    OwnSetting::new(
        "etcd-raft.apply_delay_millis",
        &[0, 0, 0, 5, 30],
        "the longest time for which committed entries wait for the service",
    ),
];

const HEARTBEAT_TICKS: u32 = 2;
/// About the encoded size of an entry with a small command.
const ENTRY_BYTES: u64 = 30;

pub(crate) fn tick(knobs: &Knobs) -> Duration {
    knobs.heartbeat.0 / HEARTBEAT_TICKS
}

/// The shortest election timeout. Its first tick can come at once.
pub(crate) fn election_ticks(knobs: &Knobs) -> u32 {
    knobs.election.min.0.as_nanos().div_ceil(tick(knobs).as_nanos().max(1)) as u32 + 1
}

/// The variables of the guest.
pub(crate) fn environment(env: &Env, knobs: &Knobs) -> Vec<String> {
    let numbers = [
        ("me", env.id().0.into()),
        ("boot", env.boot().0.into()),
        ("election_nanos", knobs.election.min.0.as_nanos() as u64),
        ("election_ticks", election_ticks(knobs).into()),
        ("heartbeat_ticks", HEARTBEAT_TICKS.into()),
        ("message_bytes", knobs.max_entries.map_or(0, |it| u64::from(it) * ENTRY_BYTES)),
        ("max_inflight", knobs.max_inflight.into()),
        ("inputs_per_ready", knobs.inputs_per_ready.unwrap_or(0).into()),
        ("check_quorum", knobs.check_quorum.into()),
        ("pre_vote", knobs.pre_vote.into()),
        // Most guests end before they need a collection.
        ("GOGC", 800),
    ];
    let numbers = numbers.into_iter().chain(ALL.iter().map(|it| (it.name, it.get(env))));
    numbers.map(|(name, value)| format!("{name}={value}")).collect()
}
