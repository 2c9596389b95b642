//! A part of the focus on damage: a ring loses a member for good, or one returns on an old copy.

use labrpc::settings;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, KvOp, Plan, Selector};
use sim_model::system::MessageClass::{AntiEntropy, Handoff, ReadRepair, Replicate};
use sim_model::system::ring::{RingKnobs, RingQuorums};

/// The loss of S1 is the only fault, so all promises hold. A further
/// client has keys that no later write repairs. Returns false if this seed has no such loss.
pub(super) fn lose_only_one(builder: &mut PlanBuilder, plan: &mut Plan) -> bool {
    let mut rng = builder.separate_rng("the only loss");
    let is_removal = match rng.below(3) {
        0 if builder.supports(settings::RING_LOST_SERVER.name) => true,
        1 if builder.supports(settings::RING_OLD_COPIES.name) => false,
        _ => return false,
    };
    let who = Selector::s(1);
    let quorums = RingQuorums { r: 2, w: 2, sloppy: false };
    let RingKnobs { zones, rewrite_bytes, .. } = plan.knobs.ring;
    plan.knobs.ring = RingKnobs { quorums, zones, rewrite_bytes, ..RingKnobs::default() };
    plan.servers = plan.servers.clamp(4, 6);
    plan.sampled.push(format!("instead: {} members, N = 3, {quorums}", plan.servers));
    plan.clients.push(idle_client(who.clone().not()));
    let client = plan.clients.len() as u32;
    let on_all_keys = |plan: &mut Plan, op: fn(String) -> KvOp| {
        (0..24).for_each(|nth| _ = plan.invoke(client, op(format!("cold{nth}"))));
        plan.sleep_millis(1_500);
    };
    let put = |key| KvOp::Put { key, value: "v".into() };
    let get = |key| KvOp::Get { key };
    plan.sleep_millis(rng.in_range(1_000..=3_000));
    if is_removal {
        // Some writes remain on one home, which cannot copy them.
        plan.lose("lag", Replicate, Selector::All, Selector::s(2));
        for (name, class) in [("copy", Handoff), ("trees", AntiEntropy), ("repair", ReadRepair)] {
            plan.lose(name, class, Selector::All, Selector::All);
        }
        on_all_keys(plan, put);
        plan.set(settings::RING_LOST_SERVER.name, 1);
        plan.power_off(who);
        plan.invoke(client, KvOp::SetVirtualNodes { server: 1, count: 0, range: None });
        (0..3).for_each(|_| on_all_keys(plan, get));
    } else {
        on_all_keys(plan, put);
        plan.act(Action::TakeImage { who: who.clone(), name: "early".into() });
        on_all_keys(plan, get);
        on_all_keys(plan, |key| KvOp::Delete { key });
        plan.power_off(who.clone());
        plan.act(Action::RollBack { who: who.clone(), to: "early".into(), safely: false });
        plan.restart(who).sleep_millis(2_000);
    }
    true
}
