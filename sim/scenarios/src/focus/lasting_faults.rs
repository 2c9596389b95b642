//! A minority has faults that last, and the others must commit a command before these faults end.
//!
//! Targets mistakes that cost only progress. Faults that end by themselves hide them.

use super::activities::allow_replacements;
use super::rounds;
use crate::feature::{Feature, Lab};
use crate::messages::sent;
use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::ScriptSteps;
use sim_model::plan::{Action, Plan, Selector};
use sim_model::system::Difference;

pub(super) const FOCUS: Feature = Feature {
    name: "lasting-faults",
    about: "a minority stays faulty, also while the members change, until the others commit a command",
    labs: &[Lab::Raft, Lab::Store, Lab::Controller],
    install: |builder, plan, length| {
        plan.servers = plan.servers.max(5);
        if builder.rng.chance(600_000) && allow_replacements(builder, plan) {
            (0..rounds(length)).for_each(|_| change_members(builder, plan));
        } else {
            // With only one of both, Raft promises no progress if a server cannot hear the others.
            let has_both = plan.knobs.pre_vote && plan.knobs.check_quorum;
            (plan.knobs.pre_vote, plan.knobs.check_quorum) = (has_both, has_both);
            (0..rounds(length)).for_each(|_| lose_minority(builder, plan));
        }
    },
    ..Feature::FOCUS
};

fn faulty() -> Selector {
    Selector::bound("faulty")
}

/// The others do not hear from the server any more.
fn silence(builder: &mut PlanBuilder, who: Selector) -> Action {
    match builder.rng.below(4) {
        0 => Action::Crash { who, power: builder.rng.chance(500_000) },
        1 => Action::Pause(who),
        2 => Action::Cut { from: who, to: Selector::All },
        _ => Action::DisconnectFromServers(who),
    }
}

fn end_faults(plan: &mut Plan) {
    plan.act(Action::Heal).act(Action::Resume(Selector::All)).restart(Selector::All);
}

fn lose_minority(builder: &mut PlanBuilder, plan: &mut Plan) {
    plan.sleep_millis(1_500).agree(Selector::All).bind("faulty", Selector::None);
    for _ in plan.majority()..plan.servers {
        let is_leader = builder.rng.chance(700_000);
        let next = || Selector::bound("next");
        plan.bind("next", if is_leader { Selector::Leader } else { faulty().not().any(1) });
        plan.bind("faulty", faulty().or(next()));
        // Followers that hold a lease would keep a deaf leader that never steps down.
        let is_kept =
            builder.dialect.has(Difference::LeaseRefusesVotes) && !plan.knobs.check_quorum;
        if (is_leader || plan.knobs.pre_vote) && !is_kept && builder.rng.chance(500_000) {
            // A deaf leader still sends heartbeats, so no timeout would depose it.
            plan.act(Action::Cut { from: Selector::All, to: next() });
            plan.act(Action::ClockJump { who: faulty().not(), by: SimDuration::secs(2) });
        } else {
            plan.act(silence(builder, next()));
        }
        plan.agree_among(2, faulty().not());
    }
    end_faults(plan);
}

/// The members change while one is silent. That member then returns, and the leader falls silent.
fn change_members(builder: &mut PlanBuilder, plan: &mut Plan) {
    let healthy = || Selector::Members.and(faulty().not());
    // With lost replies, several entries commit at once.
    plan.act(sent(Selector::All, Selector::Leader).share(600_000).lose("lossy"));
    plan.reconfigure(Selector::Leader.not().any(*builder.rng.pick(&[3, 3, 4])));
    plan.sleep_millis(1_500).remove_rule("lossy").await_reconfigured();
    plan.agree_among(1, Selector::Members).bind("faulty", Selector::Members.any(1));
    // The leader has time to notice the silence.
    plan.act(silence(builder, faulty())).agree_among(1, healthy());
    plan.sleep(plan.knobs.election.max);
    let others = [
        healthy().any(1),
        faulty().not().any(2),
        Selector::Members.not().any(2).or(healthy().any(1)).any(2),
    ];
    plan.reconfigure(faulty().or(builder.rng.pick(&others).clone())).sleep_millis(1_500);
    plan.reconfigure(Selector::None).sleep_millis(200).agree_among(1, healthy());
    plan.bind("faulty", Selector::Leader);
    end_faults(plan);
    plan.act(silence(builder, faulty())).agree_among(1, healthy());
    end_faults(plan);
}
