//! The combination of knobs that real nodes always have. Independent draws would almost never give
//! all of them at once.

use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Knobs, Plan, ReadMode};

/// The share of the seeds, in parts per million. Some faults then need other knobs, and set them.
const SEEDS: u32 = 400_000;

/// For some seeds, enables all that real nodes enable. The sizes stay so small that a run reaches
/// them. Other people's stores keep their knobs, because they may lack these mechanisms.
pub(crate) fn enable_what_nodes_enable(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("knobs of real nodes");
    if !builder.has_extended_ops || !rng.chance(SEEDS) {
        return;
    }
    let drawn = plan.knobs.clone();
    plan.knobs = Knobs {
        pre_vote: true,
        check_quorum: true,
        noop: true,
        empty_heartbeats: true,
        retransmit_votes: true,
        max_inflight: 8,
        max_entries: drawn.max_entries.filter(|most| *most > 2),
        reads: ReadMode::Index,
        snapshot_bytes: drawn.snapshot_bytes.or(Some(4_000)),
        change_log_bytes: drawn.change_log_bytes.max(500),
        retained_log_bytes: *rng.pick(&[300, 2_000]),
        transfer_rate: Some(*rng.pick(&[1_000_000, 500_000_000])),
        ..drawn
    };
    plan.sampled.push("knobs: all that real nodes enable".into());
}
