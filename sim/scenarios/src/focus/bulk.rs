//! What the focuses with much data share: their writes, and the faults that make data travel.

use crate::nemesis::{NemesisSteps, crash, later};
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, KvOp, Plan, Selector};

/// Writes a value of about `size` bytes, which `nth` makes unique.
pub(super) fn put(key: String, nth: u64, size: u64) -> KvOp {
    KvOp::Put { key, value: format!("{nth}{}", "_".repeat(size as usize)) }
}

/// Between two times, servers restart from their files and fall behind, and keys change owners.
pub(super) fn make_data_travel(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    from: SimDuration,
    until: SimDuration,
) {
    let leader = if builder.ring.is_some() { Selector::All } else { Selector::Leader };
    for at in builder.times(SimDuration(until.0 - from.0), DurationRange::millis(1_000, 3_000)) {
        let (at, rng) = (later(from, at), &mut builder.rng);
        let who = rng.pick(&[Selector::All, leader.clone()]).clone().any(plan.groups.div_ceil(2));
        let (power, restart) = (rng.chance(500_000), Action::Restart(Selector::All));
        let (fault, longest, remedy) = match rng.below(5) {
            0 => (crash(Selector::All, power), 100, restart),
            1 | 2 => (crash(who, power), 2_500, restart),
            _ => (Action::DisconnectFromServers(who), 2_500, Action::Heal),
        };
        // Often the fault interrupts the move.
        let strikes = later(at, SimDuration::millis(rng.below(300)));
        plan.at(strikes, fault);
        plan.at(later(strikes, SimDuration::millis(rng.in_range(longest / 5..=longest))), remedy);
        if plan.groups > 1 && rng.chance(500_000) {
            let groups = vec![rng.in_range(2..=plan.groups.into()) as u32];
            plan.invoke_at(at, KvOp::Leave { groups: groups.clone() });
            plan.invoke_at(strikes, KvOp::Join { groups });
        } else if builder.ring.is_some() && builder.ring_abilities.moves && rng.chance(300_000) {
            let server = rng.in_range(1..=plan.servers.into()) as u32;
            let count = *rng.pick(&[0, 2, 16]);
            plan.invoke_at(at, KvOp::SetVirtualNodes { server, count, range: None });
        }
    }
}
