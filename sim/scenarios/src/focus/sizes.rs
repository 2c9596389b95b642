//! Data grows and shrinks across small limits, while servers restart, catch up and move keys.
//!
//! Targets the code for a second page, piece or batch, and what remains when the data fits into
//! fewer of them again.

use super::bulk::{make_data_travel, put};
use crate::feature::Feature;
use crate::kv::add_steady_client;
use crate::nemesis::frequent_snapshots;
use crate::small_limits;
use kvapi::{MAX_BATCH_BYTES, MAX_KEY, MAX_VALUE};
use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{Engines, KvOp, Op, Plan, PlannedOp};
use sim_model::system::ring::RingQuorums;

pub(super) const FOCUS: Feature = Feature {
    name: "sizes",
    about: "data grows and shrinks across small limits, while servers restart and catch up",
    install,
    ..Feature::FOCUS
};

fn install(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    make_data_travel(builder, plan, SimDuration::secs(1), duration);
    if builder.abilities.snapshots {
        frequent_snapshots(builder, plan);
    }
    if builder.abilities.engines {
        choose_engines(builder, plan);
        if builder.abilities.transactions && builder.rng.chance(100_000) {
            return cross_fixed_limits(plan, duration);
        }
    }
    small_limits::lower(builder, plan);
    let rng = &mut builder.rng;
    if builder.ring.is_some() {
        plan.knobs.ring.round_bytes = size_between(rng, 2_000, 16_000) as u32;
        add_steady_client(plan, duration, fill_and_empty(rng, 60, true));
        // Without hints and reads, only anti-entropy brings these keys to a home that was away.
        let strict = KvOp::UseQuorums(RingQuorums { r: plan.knobs.ring.n, w: 1, sloppy: false });
        let puts = (0..120).map(|nth| put(format!("once{nth}"), nth, 0));
        add_steady_client(
            plan,
            SimDuration(duration.0 / 2),
            [strict].into_iter().chain(puts).collect(),
        );
    } else if builder.is_store {
        add_steady_client(plan, duration, fill_and_empty(rng, 24, false));
        plan.knobs.change_log_bytes = size_between(rng, 500, 3_000) as u32;
        let pages = (0..60).map(|_| read_page(rng, builder.abilities.transactions)).collect();
        add_steady_client(plan, duration, pages);
    }
    for op in plan.clients.iter_mut().flat_map(|client| &mut client.ops) {
        if let Op::Write { size, .. } = op {
            *size = size_between(rng, 16, 300) as u32;
        }
    }
}

fn choose_engines(builder: &mut PlanBuilder, plan: &mut Plan) {
    let rng = &mut builder.rng;
    let knobs = &mut plan.knobs;
    knobs.engines =
        *rng.pick(&[Engines::Memory, Engines::Disk, Engines::Disk, Engines::Alternating]);
    if knobs.engines != Engines::Memory {
        // A commit to a file costs the simulator as much time as a hundred messages.
        knobs.snapshot_bytes = Some(size_between(rng, 1_500, 4_000) as u32);
    }
    knobs.cache_bytes = *rng.pick(&[0, 16 << 10, 1 << 20]);
    knobs.buffer_bytes = size_between(rng, 3_000, 20_000) as u32;
    knobs.chunk = size_between(rng, 128, 4_000) as u32;
    if rng.chance(500_000) {
        plan.set(settings::SCRUB_PAUSE_MILLIS.name, rng.in_range(500..=3_000));
        plan.set(settings::SCRUB_STEP_BYTES.name, size_between(rng, 100, 2_000));
    }
}

/// Writes keys and deletes them again, in turns. Half of them share a shard. In a ring, a write
/// replaces only what its client has read, so there it `reads_first`.
fn fill_and_empty(rng: &mut Rng, most_keys: u64, reads_first: bool) -> Vec<KvOp> {
    let keys = rng.in_range(most_keys / 3..=most_keys);
    let mut ops = Vec::new();
    for nth in 0..100 {
        let number = nth % keys;
        let key = format!("s{number}{}", if number.is_multiple_of(2) { "{s}" } else { "" });
        if (nth / keys).is_multiple_of(2) {
            ops.push(put(key, nth, size_between(rng, 4, 400)));
        } else if rng.chance(800_000) {
            ops.extend(reads_first.then(|| KvOp::Get { key: key.clone() }));
            ops.push(KvOp::Delete { key });
        }
    }
    ops
}

fn read_page(rng: &mut Rng, can_watch: bool) -> KvOp {
    let prefix = (*rng.pick(&["", "s"])).into();
    let limit = *rng.pick(&[3, 100, 100]);
    match rng.below(6) {
        0 => KvOp::Scan { prefix, limit },
        1..4 if can_watch => KvOp::Watch { prefix, store_of: Some("s".into()), from_now: false },
        _ => KvOp::NextPage { limit },
    }
}

/// The largest key, value and reply belong to the interface of a store, and a block of checksums
/// to the format of the disk engine. They are no settings, so the data has to be as large.
fn cross_fixed_limits(plan: &mut Plan, duration: SimDuration) {
    let key = "z".repeat(MAX_KEY);
    let append = |value: &str| KvOp::Append { key: key.clone(), value: value.into() };
    let read = KvOp::txn(vec![PlannedOp::get(&key); MAX_BATCH_BYTES / MAX_VALUE + 1]);
    let write = put(key.clone(), 0, MAX_VALUE as u64 - 2);
    let delete = KvOp::Delete { key: key.clone() };
    let ops = vec![write, append("1"), append("2"), read, delete];
    add_steady_client(plan, SimDuration(duration.0 / 2), ops);
    plan.unset(settings::SCRUB_PAUSE_MILLIS.name);
    let knobs = &mut plan.knobs;
    (knobs.chunk, knobs.shard_chunk, knobs.transfer_rate) = (300_000, 300_000, None);
    (knobs.snapshot_bytes, knobs.buffer_bytes) = (Some(20_000), 1 << 20);
    plan.sampled.push("instead of small limits: the largest key, value and reply".into());
}
