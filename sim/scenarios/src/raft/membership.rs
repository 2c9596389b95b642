//! Membership scenarios: failed servers are replaced, learners catch up, and leaders are removed.

use super::chaos;
use crate::feature::{Aspect, Feature, Lab};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, s};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Fault, Plan, Selector, Step};

const REQUIREMENTS: &[Requirement] = &[Requirement::MembershipChanges];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "membership-dead-server",
        "A server crashes and is replaced under load; it must do no harm when it returns.",
        dead_server,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "membership-one-to-five",
        "A cluster grows from one server to five and shrinks again under load; each change must complete.",
        one_to_five,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "membership-leaders-go",
        "Each leader is removed and a spare is added; the cluster must keep committing commands.",
        leaders_removed,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "membership-learner-far-behind",
        "A spare joins a cluster that has committed many entries; the spare must catch up while the log grows.",
        far_behind,
    )
    .requires(&[Requirement::MembershipChanges, Requirement::Snapshots]),
    Scenario::extended(
        "membership-removed-unheard",
        "A disconnected server is removed and returns; it must not depose the leader.",
        removed_while_disconnected,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "membership-chaos",
        "The desired voters change every few seconds under sampled faults; the cluster must stay safe.",
        membership_chaos,
    )
    .requires(REQUIREMENTS),
];

/// Makes the first `voters` servers of a plan the initial members. The others are spares.
fn with_spares(builder: &mut PlanBuilder, mut plan: Plan, voters: u32) -> Plan {
    plan.voters = Some(voters);
    if !plan.knobs.pre_vote && !plan.knobs.check_quorum {
        plan.knobs.check_quorum = builder.rng.chance(500_000);
    }
    enable_requirements(&mut plan);
    plan
}

/// Enables the settings that membership changes require.
pub(crate) fn enable_requirements(plan: &mut Plan) {
    plan.voters = plan.voters.map(|voters| voters.clamp(1, plan.servers));
    // Without a no-op a leader may have to wait for a command before it can change the membership.
    plan.knobs.noop = true;
    // With neither pre-vote nor check-quorum, a removed server that does not know of its removal
    // deposes one leader after another (thesis 4.2.3).
    plan.knobs.pre_vote |= !plan.knobs.check_quorum;
}

fn dead_server(builder: &mut PlanBuilder) -> Plan {
    let voters = *builder.rng.pick(&[3, 3, 5]);
    let plan = builder.plan_with_knobs(voters + 1);
    let mut plan = with_spares(builder, plan, voters);
    plan.clients = builder.clients(3, 60, Selector::All, true);
    let spare = s(voters + 1);
    plan.check_one_leader().agree(Selector::Members);
    let dead = builder
        .rng
        .pick(&[Selector::Leader, Selector::Followers.and(spare.clone().not()).any(1)])
        .clone();
    plan.bind("dead", dead).crash(Selector::bound("dead"));
    plan.reconfigure(Selector::bound("dead").not()).await_reconfigured().agree(Selector::Members);
    plan.restart(Selector::bound("dead")).sleep(SimDuration::secs(2)).agree(Selector::Members);
    plan
}

fn one_to_five(builder: &mut PlanBuilder) -> Plan {
    let plan = builder.plan_with_knobs(5);
    let mut plan = with_spares(builder, plan, 1);
    plan.clients = builder.clients(3, 100, Selector::All, true);
    plan.check_one_leader();
    for count in [3, 5, 4, 2, 1] {
        plan.reconfigure(Selector::All.any(count)).await_reconfigured().agree(Selector::Members);
    }
    plan
}

fn leaders_removed(builder: &mut PlanBuilder) -> Plan {
    let voters = builder.rng.in_range(2..=4) as u32;
    let plan = builder.plan_with_knobs(voters + 1);
    let mut plan = with_spares(builder, plan, voters);
    plan.clients = builder.clients(3, 100, Selector::All, true);
    plan.check_one_leader();
    for _ in 0..6 {
        plan.wait_leader(Selector::All);
        plan.reconfigure(Selector::Leader.not().any(voters))
            .await_reconfigured()
            .agree(Selector::Members);
    }
    plan
}

fn far_behind(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_snapshots(4);
    plan.knobs.chunk = *builder.rng.pick(&[16, 64, 1_000]);
    plan.knobs.snapshot_ballast = *builder.rng.pick(&[0, 500, 5_000]);
    let mut plan = with_spares(builder, plan, 3);
    plan.clients = builder.clients(4, 100, Selector::All, true);
    plan.check_one_leader().agree_many(60, 16, Selector::Members);
    plan.reconfigure(Selector::All).await_reconfigured().agree(Selector::All);
    plan
}

fn removed_while_disconnected(builder: &mut PlanBuilder) -> Plan {
    let plan = builder.plan_with_knobs(5);
    let mut plan = with_spares(builder, plan, 4);
    plan.check_one_leader().agree(Selector::Members);
    plan.bind(
        "away",
        builder.rng.pick(&[Selector::Leader, Selector::All.and(s(5).not()).any(1)]).clone(),
    );
    let away = Selector::bound("away");
    plan.disconnect(away.clone())
        .reconfigure(away.clone().not())
        .await_reconfigured()
        .agree(Selector::Members);
    // The server has time for many campaigns.
    plan.sleep(SimDuration::secs(3)).connect(away).sleep(SimDuration::secs(1));
    plan.then(Step::ExpectStableTerm { span: SimDuration::secs(3) }).agree(Selector::Members);
    plan
}

fn membership_chaos(builder: &mut PlanBuilder) -> Plan {
    let snapshots = builder.abilities.snapshots && builder.rng.chance(500_000);
    let mut plan = chaos::chaos(builder, snapshots);
    add_changes(builder, &mut plan, chaos::DURATION);
    plan
}

/// Changes the desired voters from time to time, whether or not the previous change has completed.
fn change_voters(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    let every = builder.rng.in_range(300_000..=4_000_000);
    let mut at = builder.rng.below(every);
    while at < duration.0.as_micros() as u64 {
        let count = builder.rng.in_range(1..=u64::from(plan.servers)) as u32;
        let of =
            [Selector::All, Selector::All, Selector::Leader.not(), Selector::Up, Selector::Members];
        let voters = builder.rng.pick(&of).clone().any(count);
        let mut push = |at, action| plan.faults.push(Fault { at: SimDuration::micros(at), action });
        if builder.rng.chance(300_000) {
            // The leader starts its change while isolated, and another leader may overwrite the
            // change. Then the desired voters change again.
            let (name, back) =
                (format!("alone {at}"), at + builder.rng.in_range(300_000..=2_000_000));
            let alone = Selector::bound(&name);
            push(at, Action::Bind { name, who: Selector::Leader });
            push(at, Action::DisconnectFromServers(alone.clone()));
            push(back - 100_000, Action::Reconfigure { voters: Selector::Members });
            push(back, Action::Connect(alone));
        }
        push(at + 1, Action::Reconfigure { voters });
        at += builder.rng.in_range(every / 3..=every * 2);
    }
}

pub(crate) const FEATURE: Feature = Feature {
    name: "changing-voters",
    about: "an administrator wants other voters again and again, without waiting for the last change",
    labs: &[Lab::Raft],
    needs: |it| it.abilities.membership,
    percent: 20,
    changes: &[Aspect::Faults, Aspect::Members],
    excludes: &[Aspect::Members],
    install: add_changes,
    ..Feature::NEMESIS
};

/// Adds spares and membership changes to a plan.
fn add_changes(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    let voters = plan.servers.saturating_sub(builder.rng.in_range(1..=3) as u32).max(1);
    *plan = with_spares(builder, std::mem::take(plan), voters);
    plan.final_phase.core = plan.default_core_servers();
    change_voters(builder, plan, duration);
}
