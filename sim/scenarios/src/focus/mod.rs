//! A focus is a nemesis that has a run to itself.
//!
//! Some situations take many steps, or a fault that lasts. Other faults would interrupt them, or
//! make a loss of data unsafe. So for some seeds, a swarm draws its cluster and its load as usual,
//! and then one focus instead of all its faults.

mod activities;
mod bulk;
mod damage;
mod downtime;
mod failed_syncs;
mod lasting_faults;
mod lost_data;
mod narrow_links;
mod only_loss;
mod pairs;
mod single_copies;
mod sizes;
mod slowness;
mod stale_messages;
mod steady_work;

use labrpc::sim::SimDuration;
use sim_model::kit::builder::{FocusChoice, PlanBuilder};
use sim_model::plan::{Action, Plan, SETTINGS};

pub(crate) struct Focus {
    pub name: &'static str,
    /// What the focus does to the cluster.
    pub about: &'static str,
    /// Its share of the focused runs of this system, relative to the others. 0: it does not apply.
    pub weight: fn(&PlanBuilder) -> u64,
    /// Completes a plan that has servers, knobs and clients. The clients are active for about this
    /// duration. If the script stays empty, it sleeps as long.
    pub install: fn(&mut PlanBuilder, &mut Plan, SimDuration),
}

pub(crate) const FOCUSES: &[Focus] = &[
    sizes::FOCUS,
    damage::FOCUS,
    lost_data::FOCUS,
    stale_messages::FOCUS,
    pairs::FOCUS,
    single_copies::FOCUS,
    lasting_faults::FOCUS,
    steady_work::FOCUS,
    failed_syncs::FOCUS,
    narrow_links::FOCUS,
    slowness::FOCUS,
    downtime::FOCUS,
];

/// Of each `PERIOD` seeds, the last `FOCUSED` have a focus.
const PERIOD: u64 = 14;
const FOCUSED: u64 = 7;
/// 2^64 divided by the golden ratio. Its multiples spread evenly, so that each focus gets its share
/// even of a short campaign.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// The focus of this seed, if it has one.
pub(crate) fn choose(builder: &PlanBuilder) -> Option<&'static Focus> {
    let shares = |focus: &'static Focus| (0..(focus.weight)(builder)).map(move |_| focus);
    let shares = Vec::from_iter(FOCUSES.iter().flat_map(shares));
    if let FocusChoice::Only(name) = builder.focus {
        return shares.into_iter().find(|focus| focus.name == name);
    }
    let in_period = (builder.seed % PERIOD).checked_sub(PERIOD - FOCUSED)?;
    let nth = builder.seed / PERIOD * FOCUSED + in_period;
    let at = (u128::from(nth.wrapping_mul(GOLDEN)) * shares.len() as u128) >> 64;
    shares.get(at as usize).copied()
}

/// Completes the plan with the focus of this seed. Returns false if the seed has none.
pub(crate) fn install(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) -> bool {
    let Some(focus) = choose(builder) else { return false };
    builder.is_focused = true;
    // Some loads come with faults of their own.
    plan.faults.retain(|fault| matches!(fault.action, Action::Invoke { .. }));
    plan.sampled.push(format!("focus {}: {}", focus.name, focus.about));
    (focus.install)(builder, plan, duration);
    sim_model::kit::small_limits::vary_engine(builder, plan);
    for setting in SETTINGS {
        if !builder.supports(setting.name) {
            plan.unset(setting.name);
        }
    }
    if plan.script.is_empty() {
        plan.sleep(duration);
    }
    true
}
