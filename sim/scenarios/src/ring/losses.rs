//! What the swarm draws for a ring with state engines: damaged checkpoints, old copies of files,
//! and members that are lost for good.

use super::features::in_first_half;
use crate::small_limits::vary_engine;
use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::faults::in_sequence;
use sim_model::plan::{Action, KvOp, Plan, Selector};

/// The records of a disk engine begin after its two headers.
const HEADERS: u64 = 8 << 10;

pub(super) fn sample_storage(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("engines of the ring");
    if builder.supports(settings::RING_ENGINES.name) && rng.chance(500_000) {
        plan.set(settings::RING_ENGINES.name, *rng.pick(&[1, 1, 2]));
        plan.set(settings::RING_BUFFER_BYTES.name, size_between(&mut rng, 2_000, 32_000));
        vary_engine(builder, plan);
    }
    if builder.supports(settings::RING_OLD_COPIES.name) {
        plan.set(settings::RING_OLD_COPIES.name, 1);
    }
}

/// Draws a member, and a time in microseconds.
fn victim(rng: &mut Rng, plan: &Plan, length: SimDuration) -> (u32, u64) {
    let members = plan.servers - plan.knobs.ring.spares;
    (rng.in_range(1..=members.into()) as u32, in_first_half(rng, length).0.as_micros() as u64)
}

/// The server may still run when the others remove it, and it returns in the end.
pub(super) fn lose_member(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    // A member that leaves unseen by the removal could take the ring below N nodes.
    let leaves = plan.faults.iter().filter(|fault| {
        matches!(fault.action, Action::Invoke { op: KvOp::SetVirtualNodes { count: 0, .. }, .. })
    });
    if plan.servers - plan.knobs.ring.spares <= plan.knobs.ring.n + leaves.count() as u32 {
        return;
    }
    let (server, at) = victim(rng, plan, length);
    let who = Selector::s(server);
    let loss = match rng.chance(700_000) {
        true => Action::Crash { who, power: true },
        false => Action::DisconnectFromServers(who),
    };
    in_sequence(&mut plan.faults)(at, loss);
    let removal = KvOp::SetVirtualNodes { server, count: 0, range: None };
    plan.set(settings::RING_LOST_SERVER.name, server.into());
    plan.invoke_at(SimDuration::micros(at + size_between(rng, 10_000, 3_000_000)), removal);
}

pub(super) fn damage_checkpoint(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let (server, at) = victim(rng, plan, length);
    let who = Selector::s(server);
    let (file, offset) = match plan.settings.get(settings::RING_ENGINES.name) {
        Some(_) => ("state-", HEADERS + size_between(rng, 64, 4_000)),
        None => ("snap-", rng.below(200)),
    };
    plan.knobs.ring.rewrite_bytes = 1_000;
    let mut then = in_sequence(&mut plan.faults);
    then(2_000_000 + at, Action::Crash { who: who.clone(), power: true });
    then(0, Action::Corrupt { who: who.clone(), file: file.into(), offset, safely: false });
    then(rng.below(500_000), Action::Restart(who));
}

pub(super) fn restore_late(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let (server, at) = victim(rng, plan, length);
    let who = Selector::s(server);
    let mut then = in_sequence(&mut plan.faults);
    then(at, Action::TakeImage { who: who.clone(), name: "early".into() });
    then(length.0.as_micros() as u64 - at, Action::Crash { who: who.clone(), power: true });
    then(0, Action::RollBack { who: who.clone(), to: "early".into(), safely: false });
    then(rng.below(300_000), Action::Restart(who));
}

pub(super) fn lose_disk(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let (server, at) = victim(rng, plan, length);
    let who = Selector::s(server);
    let loss = match rng.chance(500_000) {
        true => Action::Wipe { who: who.clone(), safely: false },
        false => Action::RollBack { who: who.clone(), to: "old".into(), safely: false },
    };
    let mut then = in_sequence(&mut plan.faults);
    then(at, Action::TakeImage { who: who.clone(), name: "old".into() });
    then(rng.below(2 * at), Action::Crash { who: who.clone(), power: true });
    then(0, loss);
    then(rng.below(1_000_000), Action::Restart(who));
}
