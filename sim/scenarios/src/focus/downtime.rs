//! All servers are down or paused for longer than keys have left to live, while shards move.
//!
//! Targets a store that serves such keys again, and one that lets a wrong clock expire them early.

use super::activities::data_move;
use crate::feature::{Feature, Lab};
use labrpc::settings;
use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{idle_client, s};
use sim_model::plan::{
    Action, Client, Knobs, KvOp, Op, Plan, PlannedOp, PlannedTtl, Selector, Step,
};

pub(super) const FOCUS: Feature = Feature {
    name: "downtime",
    about: "all servers are down for seconds while keys expire; one wall clock may be wrong",
    labs: &[Lab::Shards],
    needs: |it| it.supports(settings::PUNCTUAL_EXPIRY.name),
    weight: 12,
    install,
    ..Feature::FOCUS
};

const KEYS: u64 = 6;

fn install(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    plan.knobs.noop = builder.abilities.noop;
    plan.knobs.max_pending = Knobs::default().max_pending;
    let rng = &mut builder.rng;
    let op = |millis, op| Op::Kv { after: SimDuration::millis(millis), op: KvOp::txn([op]) };
    let set = |nth: u64| {
        let ttl = PlannedTtl::millis(rng.in_range(1_000..=5_000));
        op(400, PlannedOp::set(&format!("t{}", nth % KEYS), &format!("t{nth};"), ttl))
    };
    let sets = (0..20).map(set).collect();
    let gets = (0..100).map(|nth| op(100, PlannedOp::get(&format!("t{}", nth % KEYS)))).collect();
    // An outage often falls between one of these writes and its first tick. Wherever it
    // interrupts the client, the client reads that key again before it overwrites it.
    let renewal = |nth: u64| {
        let key = |offset: u64| format!("lease{}", (nth + offset) % 3);
        let set = PlannedOp::set(&key(0), &format!("l{nth};"), PlannedTtl::millis(500));
        [set, PlannedOp::get(&key(2)), PlannedOp::get(&key(1))].map(|it| op(10, it))
    };
    let renewals = (0..300).flat_map(renewal).collect();
    plan.clients
        .extend([sets, gets, renewals].map(|ops| Client { ops, ..idle_client(Selector::All) }));
    let has_wrong_clock = rng.chance(400_000);
    if has_wrong_clock {
        plan.set(settings::WALL_CLOCK_STEPS.name, rng.in_range(1..=2));
    } else {
        plan.set(settings::PUNCTUAL_EXPIRY.name, 1);
        plan.servers = *rng.pick(&[1, 1, 3]);
    }
    let nth = rng.below(plan.servers.into()) as usize;
    for _ in 0..duration.0.as_secs().div_ceil(5) {
        plan.sleep_millis(builder.rng.in_range(1_500..=3_000));
        for group in (1..=plan.groups).filter(|_| has_wrong_clock) {
            let who = s(plan.group_servers(group)[nth].0);
            plan.act(Action::ClockJump { who: who.clone(), by: SimDuration::secs(60) });
            plan.act(Action::Transfer { to: who });
        }
        plan.script.extend(data_move(builder, plan).map(Step::Do));
        plan.sleep_millis(builder.rng.below(300));
        plan.act(match builder.rng.below(3) {
            0 => Action::Pause(Selector::All),
            _ => Action::Crash { who: Selector::All, power: true },
        });
        plan.sleep_millis(builder.rng.in_range(2_000..=5_000));
        plan.act(Action::Resume(Selector::All)).restart(Selector::All);
    }
    plan.sleep_millis(1_000);
}
