//! What the swarm draws for a ring with state engines: damaged checkpoints, old copies of files,
//! and members that are lost for good.

use labrpc::Rng;
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::faults::in_sequence;
use sim_model::kit::small_limits::{size_between, vary_engine};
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

pub(super) fn sample_losses(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("losses of the ring");
    let ring = &plan.knobs.ring;
    let members = plan.servers - ring.spares;
    let server = rng.in_range(1..=members.into()) as u32;
    // A member that leaves unseen by the removal could take the ring below N nodes.
    let leaves = plan.faults.iter().filter(|fault| {
        matches!(fault.action, Action::Invoke { op: KvOp::SetVirtualNodes { count: 0, .. }, .. })
    });
    let can_spare_one = members > ring.n + leaves.count() as u32;
    match rng.below(10) {
        0..=2 if builder.supports(settings::RING_LOST_SERVER.name) && can_spare_one => {
            lose_member(&mut rng, plan, server);
        }
        3..=4 if builder.supports(settings::RING_ENGINES.name) => {
            damage_checkpoint(&mut rng, plan, server)
        }
        5 if builder.supports(settings::RING_OLD_COPIES.name) => {
            restore_late(&mut rng, plan, server)
        }
        _ => {}
    }
}

/// The server may still run when the others remove it, and it returns in the end.
fn lose_member(rng: &mut Rng, plan: &mut Plan, server: u32) {
    let who = Selector::s(server);
    let at = rng.in_range(1_000_000..=7_000_000);
    plan.sampled.push(format!("faults: {who} is lost, and the others remove it"));
    let loss = match rng.chance(700_000) {
        true => Action::Crash { who, power: true },
        false => Action::DisconnectFromServers(who),
    };
    in_sequence(&mut plan.faults)(at, loss);
    let removal = KvOp::SetVirtualNodes { server, count: 0, range: None };
    plan.set(settings::RING_LOST_SERVER.name, server.into());
    plan.invoke_at(SimDuration::micros(at + size_between(rng, 10_000, 3_000_000)), removal);
}

fn damage_checkpoint(rng: &mut Rng, plan: &mut Plan, server: u32) {
    let who = Selector::s(server);
    plan.sampled.push(format!("faults: the checkpoint of {who} is damaged"));
    let (file, offset) = match plan.settings.get(settings::RING_ENGINES.name) {
        Some(_) => ("state-", HEADERS + size_between(rng, 64, 4_000)),
        None => ("snap-", rng.below(200)),
    };
    plan.knobs.ring.rewrite_bytes = 1_000;
    let mut then = in_sequence(&mut plan.faults);
    then(rng.in_range(3_000_000..=10_000_000), Action::Crash { who: who.clone(), power: true });
    then(0, Action::Corrupt { who: who.clone(), file: file.into(), offset, safely: false });
    then(rng.below(500_000), Action::Restart(who));
}

/// Near the end, so that few clients overwrite what returns.
fn restore_late(rng: &mut Rng, plan: &mut Plan, server: u32) {
    let who = Selector::s(server);
    plan.sampled.push(format!("faults: {who} returns late with an old disk"));
    let mut then = in_sequence(&mut plan.faults);
    let at = rng.in_range(1_000_000..=7_000_000);
    then(at, Action::TakeImage { who: who.clone(), name: "early".into() });
    then(11_500_000 - at, Action::Crash { who: who.clone(), power: true });
    then(0, Action::RollBack { who: who.clone(), to: "early".into(), safely: false });
    then(rng.below(300_000), Action::Restart(who));
}
