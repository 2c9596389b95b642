//! Chaos scenarios: sampled sizes, knobs, networks, disks, and faults, all at once.

use crate::conditions::{CLOCK_RATES, DISKS, NETWORK, STOPPING};
use crate::conditions::{add_conditions, add_random_faults};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::ScriptSteps;
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Plan, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "chaos",
        "Sizes, knobs, network, disks, and faults are drawn from the seed; the cluster must stay safe and recover.",
        |builder| chaos(builder, false),
    ),
    Scenario::extended(
        "chaos-snapshot",
        "Chaos with snapshots; the cluster must stay safe and recover.",
        |builder| chaos(builder, true),
    )
    .requires(&[Requirement::Snapshots]),
];

/// Faults begin within this time from the start of the run.
pub(super) const DURATION: SimDuration = SimDuration::secs(12);

pub(crate) fn chaos(builder: &mut PlanBuilder, snapshots: bool) -> Plan {
    let servers = *builder.rng.pick(&[3, 3, 5, 5, 5, 1, 2, 4, 7]);
    let mut plan = if snapshots {
        builder.plan_with_snapshots(servers)
    } else {
        builder.plan_with_knobs(servers)
    };
    add_conditions(builder, &mut plan, [(NETWORK, 100), (DISKS, 100), (CLOCK_RATES, 30)]);
    let clients = builder.rng.in_range(2..=6) as u32;
    plan.clients = builder.clients(clients, 100, Selector::All, true);
    plan.clients.extend(builder.clients(1, 100, Selector::s(1), true));
    // Each kind is present in half of the plans, because other faults can hide a bug.
    add_random_faults(builder, &mut plan, DURATION, 500_000, STOPPING);
    plan.sleep(DURATION);
    plan.recover_majority_first();
    plan
}
