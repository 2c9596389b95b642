//! Divergence: one leader after another is cut off while its clients continue, so that the logs
//! contain conflicting entries of many terms.
//!
//! Targets conflict detection and truncation of follower logs (§5.3), and elections with long,
//! outdated logs (§5.4.1).

use super::{NemesisSteps, it};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "divergence",
    about: "leaders are cut off, keep appending entries, and return with divergent logs",
    install: |builder, plan, _| {
        let companions = builder.rng.below(2) as u32;
        let side = it().or(Selector::Followers.any(companions));
        let soon = DurationRange::of(
            SimDuration::millis(5),
            SimDuration::millis(builder.rng.in_range(20..=400)),
        );
        let away = DurationRange::of(
            SimDuration::millis(300),
            SimDuration::millis(builder.rng.in_range(800..=4_000)),
        );
        let rest = SimDuration::millis(builder.rng.in_range(100..=1_500));
        let cut = if builder.rng.chance(500_000) {
            Action::DisconnectFromServers(it())
        } else {
            Action::Partition(vec![side])
        };
        let then = [(soon, cut), (away, Action::Heal)];
        plan.whenever(TriggerEvent::Elected, rest, 900_000, then);
    },
    ..Feature::NEMESIS
};
