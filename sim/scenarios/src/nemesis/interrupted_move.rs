//! Interrupted move: a whole group or its leader crashes right after a shard has arrived at its new
//! owner, and restarts within a few seconds. At the crash, the previous owner has usually not
//! deleted its copy yet.
//!
//! Targets moves that only the leader that started them can finish, and copies that are deleted too
//! early or never.

use super::{AFTER_ELECTION, BEFORE_TIMEOUT, NOW, NemesisSteps, TWO_ROUND_TRIPS, crash, later};
use crate::feature::{Feature, Lab};
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, KvOp, Selector, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "interrupted-move",
    about: "whole groups or their leaders crash right after a shard has arrived at its new owner",
    labs: &[Lab::Shards],
    install: |builder, plan, duration| {
        // A group leaves and joins again, so that several shards move at once. Group 1 is the
        // controller.
        let groups = 2..=u64::from(plan.groups);
        for at in builder.times(duration, DurationRange::millis(2_000, 5_000)) {
            let groups = vec![builder.rng.in_range(groups.clone()) as u32];
            let back = later(at, SimDuration::millis(builder.rng.in_range(500..=1_500)));
            let leave = KvOp::Leave { groups: groups.clone() };
            plan.at(at, Action::Invoke { client: 1, op: leave });
            plan.at(back, Action::Invoke { client: 1, op: KvOp::Join { groups } });
        }
        // The event happens in the group that is the new owner. A random group is often the
        // previous owner.
        let new_owner = Selector::bound("group");
        let any = Selector::Group(builder.rng.in_range(groups) as u32);
        let who = [new_owner.clone(), new_owner.and(Selector::Leader), any];
        let who = builder.rng.pick(&who).clone();
        let power = builder.rng.chance(500_000);
        let after = *builder.rng.pick(&[NOW, TWO_ROUND_TRIPS]);
        let long = DurationRange::millis(1_500, 3_000);
        let back = *builder.rng.pick(&[BEFORE_TIMEOUT, AFTER_ELECTION, long]);
        let stopped = Selector::bound("stopped");
        let then = [
            (after, Action::Bind { name: "stopped".into(), who }),
            (NOW, crash(stopped.clone(), power)),
            (back, Action::Restart(stopped)),
        ];
        // A restarted server applies its log again, which repeats the event. The cooldown limits
        // the effect.
        plan.whenever(TriggerEvent::ShardInstalled, SimDuration::secs(2), 700_000, then);
    },
    ..Feature::NEMESIS
};
