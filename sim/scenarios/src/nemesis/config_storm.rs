//! Configuration storm: shard configurations often change before the previous migration is
//! complete. Shards are exchanged, move away and back, or move to their current owner; all groups
//! leave and join again. Servers crash right after a step of a migration.
//!
//! Targets migration steps that belong to an older configuration, run twice, or stop when the
//! leader that started them crashes.

use super::{AFTER_ELECTION, BEFORE_TIMEOUT, NOW, NemesisSteps, TWO_ROUND_TRIPS, crash, it};
use crate::feature::{Feature, Lab};
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, KvOp, Plan, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "config-storm",
    about: "configurations change faster than shards move, and servers crash during migrations",
    labs: &[Lab::Shards],
    install: |builder, plan, duration| {
        let pace = DurationRange::of(
            SimDuration::millis(20),
            SimDuration::millis(builder.rng.in_range(100..=1_500)),
        );
        for at in builder.times(duration, pace) {
            for op in changes(builder, plan) {
                plan.at(at, Action::Invoke { client: 1, op });
                // The groups adopt one configuration at a time, so they may end with a backlog.
                plan.final_phase.within.0 += SimDuration::millis(100).0;
            }
        }
        let events = [
            TriggerEvent::ShardFrozen,
            TriggerEvent::ShardInstalled,
            TriggerEvent::ConfigAdopted,
            TriggerEvent::ShardDeleted,
        ];
        let event = *builder.rng.pick(&events);
        let after = *builder.rng.pick(&[NOW, TWO_ROUND_TRIPS]);
        let back = *builder.rng.pick(&[BEFORE_TIMEOUT, AFTER_ELECTION]);
        let power = builder.rng.chance(500_000);
        let then = [(after, crash(it(), power)), (back, Action::Restart(it()))];
        plan.whenever(event, SimDuration::millis(400), 200_000, then);
    },
    ..Feature::NEMESIS
};

/// Returns one configuration change, or several that belong together.
fn changes(builder: &mut PlanBuilder, plan: &Plan) -> Vec<KvOp> {
    // Group 1 is the controller.
    let group = |builder: &mut PlanBuilder| builder.rng.in_range(2..=u64::from(plan.groups)) as u32;
    let shard = |builder: &mut PlanBuilder| builder.rng.below(plan.knobs.shards.into()) as u32;
    let all: Vec<u32> = (2..=plan.groups).collect();
    let (one, other, which) = (group(builder), group(builder), shard(builder));
    let move_shard = |shard, group| KvOp::Move { shard, group };
    match builder.rng.below(8) {
        0 => vec![KvOp::Leave { groups: vec![one] }],
        1 => vec![KvOp::Leave { groups: vec![one] }, KvOp::Join { groups: vec![one] }],
        2 => vec![KvOp::Leave { groups: all.clone() }, KvOp::Join { groups: all }],
        3 => vec![KvOp::Join { groups: all }],
        // The shard moves away and back.
        4 => vec![move_shard(which, one), move_shard(which, other), move_shard(which, one)],
        // Two shards move, possibly in opposite directions.
        5 => vec![move_shard(which, one), move_shard(shard(builder), other)],
        _ => vec![move_shard(which, one)],
    }
}
