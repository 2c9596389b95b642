//! Nemeses: combinations of faults, each aimed at one kind of mistake. Independent random faults
//! seldom create the situation in which such a mistake has an effect.
//!
//! Each nemesis has its own file. The head of the file describes the situation, and then the
//! mistakes that the nemesis targets. Each is a feature of the [swarms](crate::swarm).

mod config_storm;
mod crash_on_effect;
mod divergence;
mod double_vote;
mod fig8;
mod interrupted_move;
mod laggard;
mod leader_hunter;
mod leadership_flap;
mod lease_race;
mod lease_skew;
mod lost_after_ack;
mod minority_pair;
mod power_fail;
mod quiesce;
mod restarted_leader;
mod snapshot_chunks;
mod topologies;

use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, Fault, Plan, Selector, Trigger, TriggerEvent};
use std::ops::RangeInclusive;

pub(crate) const NEMESES: &[Feature] = &[
    fig8::NEMESIS,
    crash_on_effect::NEMESIS,
    leader_hunter::NEMESIS,
    double_vote::NEMESIS,
    leadership_flap::NEMESIS,
    minority_pair::NEMESIS,
    restarted_leader::NEMESIS,
    divergence::NEMESIS,
    laggard::NEMESIS,
    topologies::NEMESIS,
    quiesce::NEMESIS,
    config_storm::NEMESIS,
    power_fail::NEMESIS,
    lease_skew::NEMESIS,
    interrupted_move::NEMESIS,
    snapshot_chunks::NEMESIS,
    lease_race::NEMESIS,
    lost_after_ack::NEMESIS,
];

/// Selects the server that the event of a trigger concerns.
pub(crate) fn it() -> Selector {
    Selector::bound("it")
}

/// Selects the second server of the event.
pub(crate) fn other() -> Selector {
    Selector::bound("other")
}

/// No delay.
pub(crate) const NOW: DurationRange = DurationRange::ZERO;
/// Up to two round trips on the default network.
pub(crate) const TWO_ROUND_TRIPS: DurationRange =
    DurationRange::of(SimDuration::ZERO, SimDuration::millis(8));
/// Shorter than any election timeout.
pub(crate) const BEFORE_TIMEOUT: DurationRange =
    DurationRange::of(SimDuration::ZERO, SimDuration::millis(20));
/// Usually longer than an election.
pub(crate) const AFTER_ELECTION: DurationRange = DurationRange::millis(300, 1_500);

pub(crate) fn crash(who: Selector, power: bool) -> Action {
    Action::Crash { who, power }
}

pub(crate) fn remove_rule(name: &str) -> Action {
    Action::RemoveRule(name.into())
}

pub(crate) fn release(name: &str) -> Action {
    Action::Release(name.into())
}

/// Transfers the leadership from time to time. Without this, a stable cluster has few elections,
/// and triggers on elections seldom fire.
pub(crate) fn transfer_leadership(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    duration: SimDuration,
) {
    for at in builder.times(duration, DurationRange::millis(1_500, 5_000)) {
        plan.at(at, Action::Transfer { to: Selector::Followers.any(1) });
    }
}

/// Makes the service take snapshots, in most plans frequently.
pub(crate) fn frequent_snapshots(builder: &mut PlanBuilder, plan: &mut Plan) {
    if builder.abilities.own_state {
        plan.knobs.snapshot_bytes = Some(*builder.rng.pick(&[200, 500, 1_000]));
    } else {
        plan.knobs = plan.knobs.clone().sample_snapshots(&mut builder.rng);
    }
}

pub(crate) fn draw_clock_rates(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    ppm: RangeInclusive<u32>,
) {
    let rates = u64::from(*ppm.start())..=u64::from(*ppm.end());
    let with_rate = |node| (node, builder.rng.in_range(rates.clone()) as u32);
    plan.clocks = plan.all_servers().into_iter().map(with_rate).collect();
}

pub(crate) trait NemesisSteps {
    /// Schedules an action.
    fn at(&mut self, at: SimDuration, action: Action);

    /// Adds a trigger. `cooldown` is the minimum time between two events that the trigger acts on,
    /// and `chance` is in parts per million.
    fn whenever(
        &mut self,
        on: TriggerEvent,
        cooldown: SimDuration,
        chance: u32,
        then: impl IntoIterator<Item = (DurationRange, Action)>,
    );
}

impl NemesisSteps for Plan {
    fn at(&mut self, at: SimDuration, action: Action) {
        self.faults.push(Fault { at, action });
    }

    fn whenever(
        &mut self,
        on: TriggerEvent,
        cooldown: SimDuration,
        chance: u32,
        then: impl IntoIterator<Item = (DurationRange, Action)>,
    ) {
        self.triggers.push(Trigger { cooldown, chance: Some(chance), ..Trigger::on(on, then) });
    }
}

pub(crate) fn later(at: SimDuration, by: SimDuration) -> SimDuration {
    SimDuration(at.0 + by.0)
}
