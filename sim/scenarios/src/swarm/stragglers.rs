//! Short runs in which the cluster moves on, while a leader and one follower stay behind.
//!
//! A leader soon notices that it was replaced, so late messages rarely find it in its old term.
//! Here its clock is slow, which must not affect safety. The clients stop early, because further
//! commands would free a follower that is stuck.

use crate::feature::{Aspect, Feature, Lab};
use crate::messages::sent;
use crate::raft::membership::enable_requirements;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{Action, Client, Condition, OnTimeout, Op, Plan, RuleAction, Selector, Step};

fn old() -> Selector {
    Selector::bound("old leader")
}

fn straggler() -> Selector {
    Selector::bound("straggler")
}

pub(super) const FOCUS: Feature = Feature {
    name: "stragglers",
    about: "late messages reach a follower, and a replaced leader with a slow clock",
    labs: &[Lab::Raft],
    needs: |it| it.abilities.snapshots,
    weight: 12,
    excludes: &[Aspect::Cluster, Aspect::Limits],
    install: |builder, plan, _| *plan = draw(builder),
    ..Feature::FOCUS
};

fn draw(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 4, 5, 5]);
    let mut plan = builder.plan_with_sampled_knobs(servers);
    let (rng, abilities) = (&mut builder.rng, &builder.abilities);
    plan.knobs.snapshot_every = *rng.pick(&[None, None, Some(2), Some(5)]);
    plan.agree(Selector::Members).bind("old leader", Selector::Leader);
    if servers == 4 && abilities.membership {
        add_learner(&mut plan);
    } else {
        plan.bind("straggler", Selector::Followers.any(1));
    }
    if abilities.reads && rng.chance(600_000) {
        let ops = vec![Op::Read { after: SimDuration::millis(150) }; 30];
        let reader = |talks_to| Client { talks_to, from: SimDuration::ZERO, ops: ops.clone() };
        plan.clients.extend((1..=servers).map(Selector::s).map(reader));
        let ops = vec![Op::Write { after: SimDuration::millis(100), size: 16 }; 10];
        plan.clients.push(Client { talks_to: Selector::All, from: SimDuration::ZERO, ops });
    }
    plan.agree_many(rng.in_range(1..=5) as u32, 16, old()).sleep(some_time(rng, 400));

    let mut cures = fall_behind(rng, &mut plan);
    if abilities.transfer && rng.chance(200_000) {
        plan.act(Action::Transfer { to: straggler() });
    }
    plan.propose(old(), rng.in_range(1..=3) as u32, "").sleep(some_time(rng, 400));
    if rng.chance(700_000) {
        // Only messages from before the election stay held.
        for end in cures.extract_if(.., |it| matches!(it, Action::RemoveRule(_))) {
            plan.act(end);
        }
        cures.extend(replace_leader(rng, &mut plan));
    }
    while !cures.is_empty() {
        if abilities.reads {
            plan.act(Action::Read { from: old() }).sleep_millis(5);
        }
        // Mostly, what is late arrives before the news of the election.
        let next = if rng.chance(500_000) { 0 } else { rng.below(cures.len() as u64) as usize };
        plan.act(cures.remove(next)).sleep(some_time(rng, 1_500));
    }
    plan.act(Action::ClockRate { who: Selector::All, ppm: 1_000_000 });
    plan
}

/// Between 20 milliseconds and this many, with all orders of magnitude alike.
fn some_time(rng: &mut Rng, longest: u64) -> SimDuration {
    SimDuration::millis(size_between(rng, 20, longest))
}

/// The last server joins, but the operator gives up before it may vote.
fn add_learner(plan: &mut Plan) {
    plan.voters = Some(plan.servers - 1);
    enable_requirements(plan);
    plan.bind("straggler", Selector::s(plan.servers)).disconnect(straggler());
    plan.act(Action::Reconfigure { voters: Selector::All }).sleep_millis(200);
    plan.act(Action::Reconfigure { voters: Selector::None }).connect(straggler());
    plan.sampled.push("the straggler is a learner".into());
}

/// Adds a rule for all messages of these links, and returns the action that removes it.
fn add_rule(
    plan: &mut Plan,
    name: &str,
    links: (Selector, Selector),
    action: RuleAction,
) -> Action {
    plan.act(sent(links.0, links.1).rule(name, action));
    Action::RemoveRule(name.into())
}

/// Returns the actions that end the fault.
fn fall_behind(rng: &mut Rng, plan: &mut Plan) -> Vec<Action> {
    if rng.chance(800_000) {
        let ppm = *rng.pick(&[100_000, 200_000]);
        plan.act(Action::ClockRate { who: straggler(), ppm });
    }
    let links = match rng.below(5) {
        0 => (old(), straggler()),
        1 | 2 => (straggler(), old()),
        _ => (Selector::All, old()),
    };
    let (what, cures) = match rng.below(6) {
        0 | 1 => {
            let end = add_rule(plan, "late", links, RuleAction::Hold);
            ("messages are held", vec![end, Action::Release("late".into())])
        }
        2 => {
            let again = RuleAction::Duplicate(DurationRange::millis(1_000, 3_000));
            ("messages arrive again much later", vec![add_rule(plan, "twice", links, again)])
        }
        3 => ("messages are lost", vec![add_rule(plan, "lost", links, RuleAction::Drop)]),
        _ => {
            plan.disconnect(straggler()).sleep_millis(rng.below(3_000));
            let to_old = Action::Restore { from: old(), to: straggler() };
            ("the straggler is cut off", vec![to_old])
        }
    };
    plan.sampled.push(what.into());
    cures
}

/// The others elect a leader, which commits a command. Returns the actions that end the fault.
fn replace_leader(rng: &mut Rng, plan: &mut Plan) -> Vec<Action> {
    let behind = if plan.servers > 3 { old().or(straggler()) } else { old() };
    let others = || behind.clone().not();
    plan.act(Action::ClockRate { who: old(), ppm: 100_000 });
    plan.act(Action::ClockRate { who: others(), ppm: 1_000_000 });
    plan.act(Action::Cut { from: behind.clone(), to: others() });
    // Unlike a cut, a rule spares the messages that are on their way.
    let mut cures = vec![add_rule(plan, "no news", (others(), old()), RuleAction::Drop)];
    if plan.servers > 3 {
        plan.act(Action::Cut { from: others(), to: straggler() });
    }
    plan.propose(old(), 1, "");
    let (condition, within) = (Condition::LeaderAmong(others()), SimDuration::secs(3));
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::Continue });
    plan.propose(others(), 1, "").sleep(some_time(rng, 500));
    cures.push(Action::Restore { from: old(), to: others() });
    plan.sampled.push("the leader is replaced while its clock is slow".into());
    cures
}
