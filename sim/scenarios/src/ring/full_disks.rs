//! Lets other programs fill the disks of some members, whatever the operators do meanwhile.

use super::load::DURATION;
use labrpc::settings;
use labrpc::sim::DiskConditions;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::faults::in_sequence;
use sim_model::plan::{Action, Plan, Selector};
use sim_model::{Procedure, RingProcedure};

/// The free space that a server keeps, in bytes.
const MARGIN: u64 = 16 << 10;

/// Call this function when the plan has its operators and its other faults.
pub(super) fn add_to_some(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("full disks");
    if !rng.chance(250_000) {
        return;
    }
    plan.set(settings::ROOM_MARGIN_BYTES.name, MARGIN);
    plan.set(settings::DISK_ROOM_LEFT.name, rng.in_range(MARGIN / 2..=MARGIN * 5 / 4));
    // A server that changes its engine needs space for a second copy in order to start.
    if plan.settings.get(settings::RING_ENGINES.name) == Some(&2) {
        plan.set(settings::RING_ENGINES.name, 1);
    }
    // These two fail without free space. The others wait for it.
    for command in plan.operators.iter_mut().flat_map(|operator| &mut operator.commands) {
        use RingProcedure::{Leave, Restore};
        command.expect_success &=
            !matches!(command.run, Procedure::Ring(Leave { .. } | Restore { .. }));
    }
    let count = rng.in_range(1..=3) as u32;
    let who = Selector::s(plan.servers).not().any(count);
    let full = DiskConditions { capacity: Some(0), ..plan.disk.clone() };
    let free = Action::Disk { who: Selector::All, conditions: plan.disk.clone() };
    let duration = DURATION.0.as_micros() as u64;
    let from = rng.in_range(500_000..=duration / 2);
    plan.sampled.push(format!("faults: other programs fill {count} of the disks"));
    let mut then = in_sequence(&mut plan.faults);
    then(from, Action::Disk { who, conditions: full });
    then(rng.in_range(duration / 4..=duration - from), free);
}
