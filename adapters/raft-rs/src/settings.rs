//! The configuration of raft-rs, from the knobs of a plan and from settings that the swarm draws.

use raft::{Config, NO_LIMIT, ReadOnlyOption};
use sim::prelude::{Env, Knobs};
use sim::system::OwnSetting;
use std::time::Duration;

const BATCH_APPEND: OwnSetting =
    OwnSetting::new("raft-rs.batch_append", &[0, 0, 0, 1], "`Config::batch_append`");
const SKIP_BROADCAST: OwnSetting =
    OwnSetting::new("raft-rs.skip_bcast_commit", &[0, 0, 1], "`Config::skip_bcast_commit`");
const PRIORITIES: OwnSetting = OwnSetting::new(
    "raft-rs.priorities",
    &[1, 1, 1, 1, 1, 1, 1, 1, 2, 3],
    "`Config::priority` is the id of a server modulo this number",
);
const UNCOMMITTED: OwnSetting = OwnSetting::new(
    "raft-rs.max_uncommitted_size",
    &[0, 0, 400],
    "`Config::max_uncommitted_size`; 0: no limit",
);
const COMMITTED: OwnSetting = OwnSetting::new(
    "raft-rs.max_committed_size",
    &[0, 0, 1, 200],
    "`Config::max_committed_size_per_ready`; 0: no limit",
);
pub const JOINT: OwnSetting = OwnSetting::new(
    "raft-rs.joint",
    &[0, 1, 2],
    "0: one voter at a time; a joint change is left by 1: the library, 2: the application",
);
pub const DEMOTE: OwnSetting =
    OwnSetting::new("raft-rs.demote", &[0, 0, 1], "1: a voter becomes a learner before it leaves");
pub const STEP_DOWN: OwnSetting = OwnSetting::new(
    "raft-rs.step_down",
    &[1, 1, 1, 0],
    "1: the application demotes a leader that is not a voter",
);
pub const HOLD: OwnSetting = OwnSetting::new(
    "raft-rs.hold_messages",
    &[1, 1, 1, 1, 1, 1, 1, 0],
    "1: the application holds the messages of a leader until its term is durable",
);
pub const UNREACHABLE: OwnSetting = OwnSetting::new(
    "raft-rs.unreachable_percent",
    &[0, 0, 0, 3],
    "the share of messages after which the transport calls `report_unreachable`",
);
pub const FOLLOWER_READS: OwnSetting =
    OwnSetting::new("raft-rs.follower_reads", &[0, 0, 1], "1: followers also call `read_index`");
pub const RETAINED: OwnSetting = OwnSetting::new(
    "raft-rs.retained_entries",
    &[0, 0, 3, 20],
    "entries that the log keeps although a snapshot covers them",
);
pub const APPLY_DELAY: OwnSetting = OwnSetting::new(
    "raft-rs.apply_delay_millis",
    &[0, 0, 0, 5, 30],
    "the longest time for which committed entries wait for the service",
);
pub const LEASE_READS: OwnSetting = OwnSetting::new(
    "raft-rs.lease_reads",
    &[0, 1],
    "1: `ReadOnlyOption::LeaseBased`; drawn only with check quorum, exact clocks and no pauses",
);
pub const REQUESTS: OwnSetting = OwnSetting::new(
    "raft-rs.request_snapshot",
    &[0, 0, 0, 0, 0, 0, 30, 200],
    "a follower calls `request_snapshot` at one in this many ticks; 0: never",
);
pub const GUARD_REQUESTS: OwnSetting = OwnSetting::new(
    "raft-rs.guard_requests",
    &[1, 1, 0],
    "1: a follower requests a snapshot only while its whole log is committed",
);

pub const ALL: &[OwnSetting] = &[
    BATCH_APPEND,
    SKIP_BROADCAST,
    PRIORITIES,
    UNCOMMITTED,
    COMMITTED,
    JOINT,
    DEMOTE,
    STEP_DOWN,
    HOLD,
    UNREACHABLE,
    FOLLOWER_READS,
    RETAINED,
    APPLY_DELAY,
    LEASE_READS,
    REQUESTS,
    GUARD_REQUESTS,
];

const HEARTBEAT_TICKS: u32 = 4;
/// About the encoded size of an entry with a small command.
const ENTRY_BYTES: u64 = 30;

pub fn tick(knobs: &Knobs) -> Duration {
    knobs.heartbeat.0 / HEARTBEAT_TICKS
}

pub fn config(env: &Env, knobs: &Knobs, applied: u64) -> Config {
    let ticks = |span: Duration| span.as_nanos().div_ceil(tick(knobs).as_nanos()) as usize;
    // The first tick of a timeout can come at once.
    let election_tick = ticks(knobs.election.min.0) + 1;
    let limit = |it: OwnSetting| Some(it.get(env)).filter(|it| *it > 0).unwrap_or(NO_LIMIT);
    let message = knobs.max_entries.map_or(NO_LIMIT, |it| u64::from(it) * ENTRY_BYTES);
    let id = env.id().0.into();
    Config {
        id,
        applied,
        election_tick,
        // The limit is exclusive. With a single timeout, votes can split without end.
        max_election_tick: ticks(knobs.election.max.0).max(election_tick + 1) + 1,
        heartbeat_tick: HEARTBEAT_TICKS as usize,
        max_size_per_msg: message.min(limit(UNCOMMITTED)),
        max_inflight_msgs: knobs.max_inflight as usize,
        check_quorum: knobs.check_quorum,
        pre_vote: knobs.pre_vote,
        read_only_option: match LEASE_READS.get(env) {
            0 => ReadOnlyOption::Safe,
            _ => ReadOnlyOption::LeaseBased,
        },
        skip_bcast_commit: SKIP_BROADCAST.get(env) == 1,
        batch_append: BATCH_APPEND.get(env) == 1,
        priority: (id % PRIORITIES.get(env)) as i64,
        max_uncommitted_size: limit(UNCOMMITTED),
        max_committed_size_per_ready: limit(COMMITTED),
        ..Config::default()
    }
}
