//! Lowers the limits of pages, pieces, batches and queues, so that the little data of a run crosses
//! them.

use crate::builder::{FocusChoice, PlanBuilder};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::plan::{Engines, Plan};

/// Settings, each with the least and the greatest value that a swarm draws.
type LimitRanges = &'static [(&'static str, u64, u64)];

const OF_RAFT: LimitRanges = &[
    ("append_bytes", 16, 1_000),
    ("backlog_bytes", 500, 4_000),
    ("snapshot_patience", 3, 10),
    ("log_rewrite_bytes", 64, 2_000),
];
/// Each of these multiplies the syncs of a checkpoint. A slow disk would not keep the log short.
const OF_FAST_DISKS: LimitRanges =
    &[("snapshot_frame_bytes", 100, 2_000), ("engine_sync_bytes", 4_000, 40_000)];
const OF_SERVICES: LimitRanges = &[
    ("head_piece_bytes", 16, 256),
    ("stream_mark_bytes", 16, 1_000),
    ("copy_chunk_bytes", 4, 500),
    ("waiting_retries", 1, 2),
    ("page_items", 1, 8),
    ("page_bytes", 8, 400),
    ("config_interval", 1, 8),
];
const OF_SHARDS: LimitRanges =
    &[("shard_window", 1, 3), ("shard_deletions", 1, 2), ("shard_search_bytes", 64, 1_000)];
const OF_RINGS: LimitRanges = &[
    ("ring_inputs", 1, 3),
    ("ring_listed_keys", 1, 4),
    ("ring_collection_bytes", 30, 300),
    ("ring_load_reports", 1, 2),
    ("ring_object_bytes", 200, 600),
    ("ring_handoff_bytes", 160, 1_000),
    ("ring_offered_keys", 1, 4),
];

/// The seeds before this one keep the limits of real nodes.
const FIRST_SEED: u64 = 7;

/// Draws a size. Each power of two is about equally likely.
pub fn size_between(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let from = least << rng.below(u64::from((most / least).ilog2()) + 1);
    rng.in_range(from..=most.min(2 * from))
}

/// Lowers most limits. Some stay, because one small limit can keep data away from another. Call
/// this function after the choice of the disk.
pub fn lower(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("small limits");
    let parts = [
        (OF_RAFT, builder.ring.is_none()),
        (OF_FAST_DISKS, builder.ring.is_none() && plan.disk.sync.max <= SimDuration::millis(5)),
        (OF_SERVICES, builder.abilities.own_state),
        (OF_SHARDS, plan.groups > 1),
        (OF_RINGS, builder.ring.is_some()),
    ];
    for &(name, least, most) in parts.iter().filter(|part| part.1).flat_map(|part| part.0) {
        if rng.chance(if builder.is_focused { 900_000 } else { 700_000 }) && builder.supports(name)
        {
            plan.set(name, size_between(&mut rng, least, most));
        }
    }
    if builder.abilities.engines && builder.supports("exports") && rng.chance(500_000) {
        // A repair waits until the export for an earlier one has expired.
        plan.set("exports", 1).set("export_lease_millis", rng.in_range(1_500..=4_000));
    }
    if builder.ring.is_none() && builder.supports("append_bytes") && rng.chance(400_000) {
        plan.knobs.max_pending = Some(size_between(&mut rng, 1, 16) as u32);
    }
    if builder.abilities.engines && builder.supports("stale_snapshot_bytes") {
        plan.set("stale_snapshot_bytes", size_between(&mut rng, 64, 4_000));
    }
}

/// Most disk engines get a deep index and many segments. Some must first convert their files.
pub fn vary_engine(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("layout of the engine");
    for (name, least, most, chance) in [
        ("engine_segment_bytes", 256, 4_000, 850_000),
        ("engine_node_bytes", 32, 400, 850_000),
        ("earlier_engine_boots", 1, 3, 120_000),
    ] {
        let is_of_ring = builder.ring.is_some() && name.starts_with("engine_");
        let applies = plan.knobs.engines != Engines::Memory || is_of_ring;
        if applies && builder.supports(name) && rng.chance(chance) {
            plan.set(name, size_between(&mut rng, least, most));
        }
    }
}

/// For some seeds, lowers the limits or narrows the links of a plan that has all its other faults.
pub fn add_to_some(builder: &PlanBuilder, plan: &mut Plan) {
    if builder.seed < FIRST_SEED || builder.focus != FocusChoice::BySeed {
        return;
    }
    let mut rng = builder.separate_rng("limits and links");
    if rng.chance(500_000) {
        lower(builder, plan);
    }
    if rng.chance(250_000) && builder.supports("link_queue_bytes") {
        let rate = *plan.net.bandwidth.get_or_insert(size_between(&mut rng, 250_000, 2_500_000));
        plan.set("link_queue_bytes", size_between(&mut rng, 200, 16_000));
        plan.sampled.push(format!("links of {rate} bytes/s with short queues"));
    }
}
