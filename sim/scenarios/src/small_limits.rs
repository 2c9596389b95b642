//! Lowers the limits of pages, pieces, batches and queues, so that the little data of a run crosses
//! them.

use crate::feature::{Aspect, Feature};
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{Engines, Plan};

pub(crate) const FEATURES: &[Feature] = &[
    Feature {
        name: "small-limits",
        about: "pages, batches and queues are so small that the data of a run fills them",
        needs: |it| {
            [OF_RAFT, OF_SERVICES, OF_SHARDS, OF_RINGS].iter().any(|rows| has_any(it, rows))
        },
        percent: 50,
        changes: &[Aspect::Limits],
        install: |builder, plan, _| lower(builder, plan),
        ..Feature::FAULT
    },
    Feature {
        name: "short-queues",
        about: "links have a limited bandwidth, and drop what their queues cannot take",
        needs: |it| it.supports(settings::LINK_QUEUE_BYTES.name),
        percent: 25,
        changes: &[Aspect::Limits],
        install: |builder, plan, _| {
            let rng = &mut builder.rng;
            let rate = *plan.net.bandwidth.get_or_insert(size_between(rng, 250_000, 2_500_000));
            plan.set(settings::LINK_QUEUE_BYTES.name, size_between(rng, 200, 16_000));
            plan.sampled.push(format!("links of {rate} bytes/s"));
        },
        ..Feature::FAULT
    },
    RARE_DECISIONS,
];

pub(crate) const RARE_DECISIONS: Feature = Feature {
    name: "rare-decisions",
    about: "about half of the decisions that are legal but rare become frequent",
    needs: |it| has_any(it, OF_RARE_DECISIONS),
    percent: 45,
    changes: &[Aspect::RareDecisions],
    install: |builder, plan, _| {
        for &(name, least, most) in OF_RARE_DECISIONS {
            // The settings of a focus take precedence.
            if builder.rng.chance(500_000) && !plan.settings.contains_key(name) {
                plan.set(name, size_between(&mut builder.rng, least, most));
            }
        }
    },
    ..Feature::FAULT
};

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
const OF_RARE_DECISIONS: LimitRanges = &[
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

fn has_any(builder: &PlanBuilder, ranges: LimitRanges) -> bool {
    ranges.iter().any(|(name, ..)| builder.supports(name))
}

/// Lowers most limits. Some stay, because one small limit can keep data away from another. Call
/// this function after the choice of the disk.
pub(crate) fn lower(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("small limits");
    let parts = [
        (OF_RAFT, builder.ring.is_none()),
        (OF_FAST_DISKS, builder.ring.is_none() && plan.disk.sync.max <= SimDuration::millis(5)),
        (OF_SERVICES, builder.abilities.own_state),
        (OF_SHARDS, plan.groups > 1),
        (OF_RINGS, builder.ring.is_some()),
    ];
    for &(name, least, most) in parts.iter().filter(|part| part.1).flat_map(|part| part.0) {
        if rng.chance(800_000) && builder.supports(name) {
            plan.set(name, size_between(&mut rng, least, most));
        }
    }
    if builder.abilities.engines && builder.supports(settings::EXPORTS.name) && rng.chance(500_000)
    {
        // A repair waits until the export for an earlier one has expired, or counts as abandoned.
        plan.set(settings::EXPORTS.name, 1);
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

/// Most disk engines get a deep index and many segments. None may damage its file.
pub(crate) fn vary_engine(builder: &PlanBuilder, plan: &mut Plan) {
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
