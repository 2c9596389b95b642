//! Power failure: several or all servers lose power within 5 ms of a reply to a client or of a
//! commit.
//!
//! Targets replies that are sent before a majority has made the entry durable.

use super::{NOW, NemesisSteps};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "power-fail",
    about: "several or all servers lose power right after a reply or a commit",
    install: |builder, plan, _| {
        let who = [
            Selector::All,
            Selector::Up.any(plan.servers / 2 + 1),
            Selector::Leader.or(Selector::Followers.any(1)),
        ];
        let who = builder.rng.pick(&who).clone();
        let event = *builder.rng.pick(&[TriggerEvent::Answered, TriggerEvent::Committed]);
        let after = *builder.rng.pick(&[
            NOW,
            DurationRange::of(SimDuration::ZERO, SimDuration::millis(1)),
            DurationRange::of(SimDuration::ZERO, SimDuration::millis(5)),
        ]);
        let back = DurationRange::of(
            SimDuration::ZERO,
            SimDuration::millis(*builder.rng.pick(&[5, 300, 1_500])),
        );
        let then =
            [(after, Action::Crash { who, power: true }), (back, Action::Restart(Selector::All))];
        plan.whenever(
            event,
            SimDuration::millis(builder.rng.in_range(1_000..=4_000)),
            builder.rng.in_range(50_000..=500_000) as u32,
            then,
        );
    },
    ..Feature::NEMESIS
};
