//! Topologies: partial partitions such as a bridge, a chain, and a leader that can send but not
//! receive.
//!
//! Targets elections that depose a working leader (thesis 9.6, 6.2), and deposed servers that still
//! act as leader.

use super::{NemesisSteps, later};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::dsl::nodes;
use sim_model::plan::{Action, Plan, Selector};

pub(super) const NEMESIS: Feature = Feature {
    name: "topologies",
    about: "bridges, chains, and one-way links last for seconds",
    install: |builder, plan, duration| {
        for at in builder.times(duration, DurationRange::millis(1_500, 8_000)) {
            match builder.rng.below(4) {
                0 => chain(plan, at),
                1 => plan.at(at, Action::Cut { from: Selector::All, to: Selector::Leader }),
                2 => plan.at(at, Action::Cut { from: Selector::Leader, to: Selector::All }),
                _ => bridge(plan, at),
            }
            plan.at(
                later(at, SimDuration::millis(builder.rng.in_range(500..=5_000))),
                Action::Heal,
            );
        }
    },
    ..Feature::NEMESIS
};

/// In its group, each server can communicate only with the servers before and after it.
fn chain(plan: &mut Plan, at: SimDuration) {
    for nodes in plan.all_groups() {
        for (place, node) in nodes.iter().enumerate() {
            let far = nodes.iter().enumerate().filter(|(other, _)| other.abs_diff(place) > 1);
            let far = far.map(|(_, node)| Selector::Server(*node)).reduce(Selector::or);
            let Some(far) = far else { continue };
            plan.at(at, Action::Cut { from: Selector::Server(*node), to: far });
        }
    }
}

/// Splits each group into two parts. Only the first server of the group can reach both.
fn bridge(plan: &mut Plan, at: SimDuration) {
    for group in plan.all_groups().iter().filter(|it| it.len() > 2) {
        let (left, right) = group[1..].split_at((group.len() - 1) / 2);
        plan.at(at, Action::Cut { from: nodes(left), to: nodes(right) });
        plan.at(at, Action::Cut { from: nodes(right), to: nodes(left) });
    }
}
