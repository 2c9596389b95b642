//! Short runs in which only a minority of followers is faulty, so no command needs an election.
//!
//! Other scenarios allow many seconds for a command. That hides a leader that waits for a faulty
//! follower until some timeout. Here each command has the longest election timeout that the seed
//! has drawn, before a system adapts it.

use crate::feature::{Aspect, Feature, Lab};
use crate::messages::sent;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, Plan, Selector, Step};

pub(super) const FOCUS: Feature = Feature {
    name: "faulty-minority",
    about: "a minority of followers is faulty, and each command must commit within an election timeout",
    labs: &[Lab::Raft],
    needs: |it| it.abilities.snapshots && it.abilities.efficient,
    weight: 3,
    excludes: &[Aspect::Cluster, Aspect::Limits, Aspect::RareDecisions],
    install: |builder, plan, _| *plan = draw(builder),
    ..Feature::FOCUS
};

fn draw(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 3, 5]);
    let mut plan = builder.plan_with_sampled_knobs(servers);
    let rng = &mut builder.rng;
    plan.knobs.snapshot_every = *rng.pick(&[None, Some(5), Some(20)]);
    let (within, leader) = (plan.knobs.election.max, || Selector::bound("first leader"));
    plan.agree(Selector::All).sleep(within).agree(Selector::All);
    plan.bind("first leader", Selector::Leader);
    plan.bind("minority", Selector::Followers.any(servers / 2));
    for round in 0..rng.in_range(1..=3) {
        let name = format!("faulty {round}");
        let count = rng.in_range(1..=(servers / 2).into()) as u32;
        plan.bind(&name, Selector::bound("minority").any(count));
        let fault = fault(rng, &plan, name);
        plan.act(fault);
        let command = Step::Agree { count: 1, size: 16, via: leader(), on: leader(), within };
        let steps = vec![command, Step::Sleep(SimDuration::millis(*rng.pick(&[1, 20, 100])))];
        plan.then(Step::Repeat { times: rng.in_range(10..=30) as u32, steps });
    }
    plan
}

/// A fault of the servers with this name that cannot depose the leader.
fn fault(rng: &mut Rng, plan: &Plan, name: String) -> Action {
    let who = Selector::bound(&name);
    // Otherwise, a follower that misses heartbeats may force an election (thesis 9.6).
    let is_protected = plan.knobs.pre_vote && plan.knobs.check_quorum;
    match rng.below(if is_protected { 6 } else { 3 }) {
        0 => Action::Crash { who, power: true },
        1 => Action::Pause(who),
        2 => Action::Cut { from: who, to: Selector::All },
        3 => Action::Cut { from: Selector::All, to: who },
        4 => Action::StallDisk { who, span: SimDuration::millis(rng.in_range(500..=5_000)) },
        _ => sent(who, Selector::All).delay(name, DurationRange::millis(200, 3_000)),
    }
}
