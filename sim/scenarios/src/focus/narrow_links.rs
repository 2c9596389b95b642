//! Links carry a few Mbit/s, and large values use about a fifth of that. First a follower has to
//! catch up meanwhile, without an election. Then bursts, restarts and moves overflow the queues.
//!
//! Targets messages without a limit, timers that ignore progress, and the loss of a burst's tail.

use super::bulk::{make_data_travel, put};
use crate::feature::{Feature, Lab};
use crate::kv::add_client;
use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{Condition, Knobs, KvOp, OnTimeout, Op, Plan, Selector, Step};
use std::time::Duration;

pub(super) const FOCUS: Feature = Feature {
    name: "narrow-links",
    about: "large values and snapshots fill links of a few Mbit/s, and their queues overflow",
    // A controller has no large values, and a simple Raft need not limit its messages.
    labs: &[Lab::Raft, Lab::Store, Lab::Shards, Lab::Ring],
    needs: |it| {
        (it.ring.is_some() || it.supports(settings::APPEND_BYTES.name))
            && it.supports(settings::LINK_QUEUE_BYTES.name)
    },
    weight: 2,
    install,
    ..Feature::FOCUS
};

/// The script has ended by this time, so other faults may begin.
const CALM: SimDuration = SimDuration::secs(15);
/// The least time that the bursts need.
const BURSTS: Duration = Duration::from_secs(3);

fn install(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    let rate = *builder.rng.pick(&[250_000, 250_000, 375_000, 500_000]);
    // A value, a chunk or a piece occupies a link for about 25 ms.
    let size = rate / 40;
    plan.net.bandwidth = Some(rate);
    let queue_bytes = size_between(&mut builder.rng, 2 * size, 16 * size);
    plan.set(settings::LINK_QUEUE_BYTES.name, queue_bytes);
    plan.sampled.push(format!("links of {rate} bytes/s, values of about {size} bytes"));
    let mut calm = SimDuration::secs(1);
    let mut end = duration;
    if builder.ring.is_some() {
        plan.knobs.ring.round_bytes = size_between(&mut builder.rng, 8 * size, 32 * size) as u32;
    } else {
        (calm, end) = (CALM, SimDuration(CALM.0 + duration.0.clamp(BURSTS, 2 * BURSTS)));
        choose_knobs(builder, plan, size);
        catch_up(&mut builder.rng, plan);
    }
    let writes = end.0.as_secs() * 8;
    add_writer(builder, plan, SimDuration::ZERO, (writes, SimDuration::millis(70)), size);
    let burst = builder.rng.in_range(calm.0.as_secs()..=end.0.as_secs() - 3);
    for _ in 0..4 {
        add_writer(builder, plan, SimDuration::secs(burst), (6, SimDuration::ZERO), size);
    }
    make_data_travel(builder, plan, calm, end);
}

/// Limits that fit the links: each message is far faster than a heartbeat.
fn choose_knobs(builder: &mut PlanBuilder, plan: &mut Plan, size: u64) {
    let rng = &mut builder.rng;
    // The cost of a run grows with the copies of the data.
    plan.servers = if plan.groups == 1 { 3 } else { plan.servers };
    plan.set(settings::APPEND_BYTES.name, size);
    plan.set(settings::PAGE_BYTES.name, size);
    plan.set(settings::SNAPSHOT_PATIENCE.name, rng.in_range(5..=7));
    let knobs = &mut plan.knobs;
    let usual = Knobs::default();
    let size = size as u32;
    (knobs.election, knobs.heartbeat) = (usual.election, usual.heartbeat);
    (knobs.attempt_timeout, knobs.max_sessions) = (usual.attempt_timeout, usual.max_sessions);
    (knobs.chunk, knobs.shard_chunk, knobs.transfer_rate) = (size, size, None);
    // A pre-vote would hide that a follower has missed its heartbeats.
    (knobs.pre_vote, knobs.max_entries) = (false, None);
    if builder.is_store {
        (knobs.snapshot_bytes, knobs.buffer_bytes) = (Some(12 * size), usual.buffer_bytes);
        // Both stores share their transfers. So one mostly sends its log, the other snapshots.
        let sends_log = rng.chance(if plan.groups == 1 { 850_000 } else { 150_000 });
        knobs.retained_log_bytes = size * if sends_log { 100 } else { 8 };
    } else {
        knobs.snapshot_every = rng.chance(900_000).then_some(15);
        knobs.snapshot_ballast = size * rng.in_range(30..=40) as u32;
        // Otherwise a follower that lacks one entry may need the next snapshot too.
        plan.set(settings::RAFT_RETAINED_BYTES.name, (12 * size).into());
    }
}

fn catch_up(rng: &mut Rng, plan: &mut Plan) {
    let who = || Selector::bound("late");
    let within = SimDuration::secs(7);
    let group = Selector::Group(plan.groups.min(2));
    plan.sleep(SimDuration::secs(2)).wait_leader(Selector::All);
    plan.bind("late", group.and(Selector::Followers).any(1)).crash(who());
    plan.sleep(SimDuration::millis(rng.in_range(3_000..=3_700))).restart(who());
    plan.sleep(SimDuration::millis(200))
        .then(Step::ExpectStableTerm { span: SimDuration::secs(2) });
    let condition = Condition::CaughtUp(who());
    let on_timeout = OnTimeout::Violation;
    plan.then(Step::Await { condition, within, on_timeout });
}

/// Adds a client with `count` large writes, each `after` a pause.
fn add_writer(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    from: SimDuration,
    (count, after): (u64, SimDuration),
    size: u64,
) {
    let first = plan.clients.len() as u64 * 1_000;
    let mut ops = Vec::new();
    for nth in first..first + count {
        let key = format!("wide{}", nth % 16);
        let size = builder.rng.in_range(size / 2..=size * 3 / 2);
        if builder.ring.is_some() {
            // Otherwise each write would add a sibling.
            ops.push(Op::Kv { after: SimDuration::ZERO, op: KvOp::Get { key: key.clone() } });
        } else if !builder.is_store {
            ops.push(Op::Write { after, size: size as u32 });
            continue;
        }
        ops.push(Op::Kv { after, op: put(key, nth, size) });
    }
    add_client(plan, from, ops);
}
