//! The combination of knobs that real nodes always have. Independent draws would almost never give
//! all of them at once.

use crate::feature::Feature;
use labrpc::Rng;
use sim_model::plan::{Knobs, Plan, ReadMode};

pub(crate) const FEATURE: Feature = Feature {
    name: "node-knobs",
    about: "all that real nodes enable is on, with sizes so small that a run reaches them",
    // Other people's stores may lack these mechanisms.
    needs: |it| it.has_extended_ops,
    percent: 40,
    install: |builder, plan, _| enable_what_nodes_enable(&mut builder.rng, plan),
    ..Feature::WORKLOAD
};

fn enable_what_nodes_enable(rng: &mut Rng, plan: &mut Plan) {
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
}
