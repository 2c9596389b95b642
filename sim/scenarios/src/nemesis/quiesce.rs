//! Quiescence: clients pause while servers restart and links recover. The servers must catch up
//! without new commands.
//!
//! Targets work that only a new command or request triggers.

use super::{NemesisSteps, later};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector};

pub(super) const NEMESIS: Feature = Feature {
    name: "quiesce",
    about: "clients pause while servers restart and links are restored",
    install: |builder, plan, duration| {
        for at in builder.times(duration, DurationRange::millis(3_000, 8_000)) {
            let silence = SimDuration::millis(builder.rng.in_range(1_000..=3_000));
            plan.at(at, Action::PauseClients(silence));
            let who =
                if builder.rng.chance(400_000) { Selector::All } else { Selector::All.any(1) };
            let soon = later(at, SimDuration::millis(builder.rng.in_range(50..=600)));
            plan.at(soon, Action::Heal);
            plan.at(soon, Action::Crash { who, power: builder.rng.chance(500_000) });
            plan.at(
                later(soon, SimDuration::millis(builder.rng.in_range(0..=400))),
                Action::Restart(Selector::All),
            );
        }
    },
    ..Feature::NEMESIS
};
