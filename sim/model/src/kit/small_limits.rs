//! Lowers the limits of pages, pieces, batches and queues, so that the little data of a run crosses
//! them.

use crate::kit::builder::{FocusChoice, PlanBuilder};
use crate::plan::{Engines, Plan};
use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::SimDuration;

/// Settings, each with the least and the greatest value that a swarm draws.
type LimitRanges = &'static [(&'static str, u64, u64)];

const OF_RAFT: LimitRanges = &[
    (settings::APPEND_BYTES.name, 16, 1_000),
    (settings::BACKLOG_BYTES.name, 500, 4_000),
    (settings::SNAPSHOT_PATIENCE.name, 3, 10),
    (settings::LOG_REWRITE_BYTES.name, 64, 2_000),
];
/// Each of these multiplies the syncs of a checkpoint. A slow disk would not keep the log short.
const OF_FAST_DISKS: LimitRanges = &[
    (settings::SNAPSHOT_FRAME_BYTES.name, 100, 2_000),
    (settings::ENGINE_SYNC_BYTES.name, 4_000, 40_000),
];
const OF_SERVICES: LimitRanges = &[
    (settings::HEAD_PIECE_BYTES.name, 16, 256),
    (settings::STREAM_MARK_BYTES.name, 16, 1_000),
    (settings::COPY_CHUNK_BYTES.name, 4, 500),
    (settings::WAITING_RETRIES.name, 1, 2),
    (settings::PAGE_ITEMS.name, 1, 8),
    (settings::PAGE_BYTES.name, 8, 400),
    (settings::CONFIG_INTERVAL.name, 1, 8),
];
const OF_SHARDS: LimitRanges = &[
    (settings::SHARD_WINDOW.name, 1, 3),
    (settings::SHARD_DELETIONS.name, 1, 2),
    (settings::SHARD_SEARCH_BYTES.name, 64, 1_000),
];
const OF_RINGS: LimitRanges = &[
    (settings::RING_INPUTS.name, 1, 3),
    (settings::RING_LISTED_KEYS.name, 1, 4),
    (settings::RING_COLLECTION_BYTES.name, 30, 300),
    (settings::RING_LOAD_REPORTS.name, 1, 2),
    (settings::RING_OBJECT_BYTES.name, 200, 600),
    (settings::RING_HANDOFF_BYTES.name, 160, 1_000),
    (settings::RING_OFFERED_KEYS.name, 1, 4),
];

/// Limits that real nodes seldom reach, hashes that seldom collide, and the chances of decisions
/// that are legal at any time.
const RARE_DECISIONS: LimitRanges = &[
    (settings::TRANSFER_LOG_BYTES.name, 32, 500),
    (settings::ARCHIVE_SEGMENT_ENTRIES.name, 1, 8),
    (settings::LOG_PAGE_BYTES.name, 1, 500),
    (settings::HEAD_SUM_MASK.name, 1, 127),
    (settings::SCAN_SHARE_KEYS.name, 1, 2),
    (settings::QUERIES_PER_REPLICA.name, 1, 4),
    (settings::NEEDLESS_REFUSALS.name, 10_000, 100_000),
    (settings::EARLY_CHECKPOINTS.name, 10_000, 200_000),
    (settings::DUPLICATE_BACKGROUND_COMMANDS.name, 100_000, 1_000_000),
    (settings::RESTARTED_MIGRATIONS.name, 20_000, 200_000),
    (settings::EXPIRED_EXPORTS.name, 20_000, 200_000),
    (settings::FORGOTTEN_LEADERS.name, 20_000, 300_000),
    (settings::REPEATED_REQUESTS.name, 100_000, 800_000),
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
pub fn lower(builder: &mut PlanBuilder, plan: &mut Plan) {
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
    if builder.abilities.engines && builder.supports(settings::EXPORTS.name) && rng.chance(500_000)
    {
        // A repair waits until the export for an earlier one has expired.
        plan.set(settings::EXPORTS.name, 1);
        plan.set(settings::EXPORT_LEASE_MILLIS.name, rng.in_range(1_500..=4_000));
    }
    if builder.ring.is_none()
        && builder.supports(settings::APPEND_BYTES.name)
        && rng.chance(400_000)
    {
        plan.knobs.max_pending = Some(size_between(&mut rng, 1, 16) as u32);
    }
    if builder.abilities.engines && builder.supports(settings::STALE_SNAPSHOT_BYTES.name) {
        plan.set(settings::STALE_SNAPSHOT_BYTES.name, size_between(&mut rng, 64, 4_000));
    }
}

/// Makes about half of the rare decisions frequent, each independently of the others.
pub fn make_rare_decisions_frequent(builder: &PlanBuilder, plan: &mut Plan) {
    for &(name, least, most) in RARE_DECISIONS {
        let mut rng = builder.separate_rng(name);
        if rng.chance(500_000) && builder.supports(name) {
            plan.set(name, size_between(&mut rng, least, most));
        }
    }
}

/// Most disk engines get a deep index and many segments. None may damage its file.
pub fn vary_engine(builder: &PlanBuilder, plan: &mut Plan) {
    let has_engines = plan.knobs.engines != Engines::Memory || builder.ring.is_some();
    if has_engines && builder.supports(settings::REPAIR_NEEDS_DAMAGE.name) {
        plan.set(settings::REPAIR_NEEDS_DAMAGE.name, 1);
    }
    let mut rng = builder.separate_rng("layout of the engine");
    for (name, least, most) in [
        (settings::ENGINE_SEGMENT_BYTES.name, 256, 4_000),
        (settings::ENGINE_NODE_BYTES.name, 32, 400),
    ] {
        if has_engines && builder.supports(name) && rng.chance(850_000) {
            plan.set(name, size_between(&mut rng, least, most));
        }
    }
}

/// For some seeds, gives small limits, narrow links or rare decisions to a plan that has all its
/// other faults.
pub fn add_to_some(builder: &mut PlanBuilder, plan: &mut Plan) {
    if builder.seed < FIRST_SEED || builder.focus != FocusChoice::BySeed {
        return;
    }
    let mut rng = builder.separate_rng("limits and links");
    if rng.chance(500_000) {
        lower(builder, plan);
    }
    if rng.chance(250_000) && builder.supports(settings::LINK_QUEUE_BYTES.name) {
        let rate = *plan.net.bandwidth.get_or_insert(size_between(&mut rng, 250_000, 2_500_000));
        plan.set(settings::LINK_QUEUE_BYTES.name, size_between(&mut rng, 200, 16_000));
        plan.sampled.push(format!("links of {rate} bytes/s with short queues"));
    }
    if builder.separate_rng("rare decisions").chance(200_000) {
        make_rare_decisions_frequent(builder, plan);
    }
}
