//! Leaders change, servers restart and shards move, one at a time. Every operation must succeed.
//!
//! Targets mistakes after which a service stops to serve. A run without work violates no check of
//! safety, and under heavy faults its failed operations are no surprise.

use super::activities::data_move;
use crate::feature::{Aspect, Feature, STORES};
use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::dsl::ScriptSteps;
use sim_model::plan::{Action, Knobs, Plan, ReadMode, Selector, Step};

pub(super) const FOCUS: Feature = Feature {
    name: "steady-work",
    about: "leaders change, servers restart and shards move, one at a time; every operation must succeed",
    labs: STORES,
    excludes: &[Aspect::Limits, Aspect::EdgeCases],
    install: |builder, plan, duration| {
        make_clients_patient(plan);
        plan.knobs.noop = builder.abilities.noop;
        plan.knobs.reads = *builder.rng.pick(&[ReadMode::Index, ReadMode::Log]);
        plan.knobs.max_pending = Some(builder.rng.in_range(2..=8) as u32);
        for _ in 0..duration.0.as_secs() / 2 {
            plan.sleep_millis(builder.rng.in_range(500..=1_500));
            plan.script.extend(data_move(builder, plan).map(Step::Do));
            plan.act(match builder.rng.below(6) {
                0 => Action::Crash { who: Selector::All.any(1), power: true },
                1 => Action::Transfer { to: Selector::Followers },
                _ => Action::DisconnectFromServers(Selector::Leader),
            });
            plan.sleep_millis(1_000).act(Action::Heal).restart(Selector::All);
        }
        plan.await_clients().expect_failures(0);
    },
    ..Feature::FOCUS
};

/// Removes the reasons for which an operation may fail in a healthy cluster.
fn make_clients_patient(plan: &mut Plan) {
    let usual = Knobs::default();
    plan.knobs.operation_timeout = SimDuration::secs(30);
    plan.knobs.max_sessions = usual.max_sessions;
    plan.unset(labrpc::settings::STALLED_COORDINATORS.name);
    plan.clients.iter_mut().for_each(|client| client.talks_to = Selector::All);
}
