//! Tests the search with a tester that does not run plans.

use super::*;
use labrpc::sim::{DurationRange, NetConditions};
use sim_model::plan::{
    Action, Client, Condition, Fault, Knobs, OnTimeout, Op, Selector, Step, Trigger, TriggerEvent,
};

/// A tester that asks a predicate which plans fail.
struct Fake {
    fails: fn(&Plan) -> bool,
    guard: FairnessGuard,
    seen: SimDuration,
    asked: u32,
    budget: u32,
}

impl Tester for Fake {
    fn first(&mut self, _: &str, candidates: &[Plan], _: u32) -> Option<(usize, Plan)> {
        let budget = self.budget;
        let found = candidates.iter().position(|plan| {
            assert_eq!(plan.check(), Ok(()), "candidates are valid");
            self.asked += 1;
            self.asked <= budget && (self.fails)(plan)
        })?;
        Some((found, candidates[found].clone().with(|it| it.schedule = 3)))
    }

    fn violation_time(&self) -> SimDuration {
        self.seen
    }

    fn guard(&self) -> FairnessGuard {
        self.guard
    }

    fn is_spent(&self) -> bool {
        self.asked >= self.budget
    }
}

fn crash(n: u32) -> Action {
    Action::Crash { who: Selector::s(n), power: false }
}

/// A large plan with faults, triggers, clients, steps and settings.
fn large() -> Plan {
    let mut plan = Plan::new("x", 1, 5);
    plan.sampled = vec!["much".into()];
    plan.faults = (0..60)
        .map(|n| Fault { at: SimDuration::millis(200 * n), action: crash(1 + n as u32 % 5) })
        .collect();
    plan.triggers = vec![
        Trigger::on(
            TriggerEvent::Elected,
            [(DurationRange::ZERO, crash(2)), (DurationRange::ZERO, Action::Heal)]
        );
        4
    ];
    let ops = vec![Op::Write { after: SimDuration::millis(9), size: 16 }; 50];
    plan.clients = vec![Client { talks_to: Selector::All, from: SimDuration::ZERO, ops }; 6];
    plan.knobs = Knobs { max_entries: Some(1), max_inflight: 2, ..Knobs::default() };
    plan.net = NetConditions { drop: 100_000, duplicate: 5, ..NetConditions::default() };
    plan.bind("x", Selector::Leader).crash(Selector::bound("x"));
    plan.sleep(SimDuration::secs(20));
    plan.final_phase.core = Some(plan.majority_selector());
    plan
}

fn least(plan: &Plan, guard: FairnessGuard, budget: u32, fails: fn(&Plan) -> bool) -> (Plan, u32) {
    let mut tester = Fake { fails, guard, seen: SimDuration::secs(7), asked: 0, budget };
    assert!(fails(plan), "there is something to shrink");
    let least = shrink(plan, &mut tester);
    assert!(fails(&least));
    (least, tester.asked)
}

#[test]
fn a_plan_that_always_fails_becomes_empty() {
    let (least, asked) = least(&large(), FairnessGuard::None, u32::MAX, |_| true);
    let mut empty = Plan::new("x", 1, 1);
    empty.schedule = 3;
    (empty.final_phase.converge, empty.final_phase.serve) = (false, false);
    assert_eq!(least, empty);
    assert!(asked < 50, "{asked} runs");
}

#[test]
fn needed_elements_remain() {
    let fails = |plan: &Plan| {
        let crashed = |n| plan.faults.iter().any(|fault| fault.action == crash(n));
        let ops: usize = plan.clients.iter().map(|client| client.ops.len()).sum();
        crashed(2) && crashed(3) && ops >= 3 && plan.knobs.max_inflight == 2 && plan.net.drop > 0
    };
    let (least, asked) = least(&large(), FairnessGuard::None, u32::MAX, fails);
    assert_eq!((least.faults.len(), least.triggers.len(), least.servers), (2, 0, 3));
    assert_eq!((least.clients.len(), least.clients[0].ops.len()), (1, 3));
    assert_eq!(least.knobs, Knobs { max_inflight: 2, ..Knobs::default() });
    assert_eq!(least.net, NetConditions { drop: 100_000, ..NetConditions::default() });
    assert_eq!((least.script, least.sampled), (vec![], vec![]));
    assert!(asked < 400, "{asked} runs");
}

#[test]
fn a_binding_without_uses_can_remain() {
    let is_bound =
        |plan: &Plan| plan.script.iter().any(|step| matches!(step, Step::Do(Action::Bind { .. })));
    let (least, _) = least(&large(), FairnessGuard::None, u32::MAX, is_bound);
    assert_eq!(least.script, [Step::Do(Action::Bind { name: "x".into(), who: Selector::Leader })]);
}

#[test]
fn a_single_response_of_a_trigger_can_be_removed() {
    let heals = |plan: &Plan| {
        plan.triggers
            .iter()
            .any(|trigger| trigger.then.iter().any(|reaction| reaction.action == Action::Heal))
    };
    let (least, _) = least(&large(), FairnessGuard::None, u32::MAX, heals);
    assert_eq!(least.triggers.len(), 1);
    assert_eq!(least.triggers[0].then.len(), 1);
}

#[test]
fn a_spent_budget_ends_the_search_with_the_smallest_plan_so_far() {
    let fails = |plan: &Plan| plan.faults.len() >= 7;
    let (few, asked) = least(&large(), FairnessGuard::None, 12, fails);
    assert!(
        few.faults.len() < 60 && asked <= 12 + BATCH as u32,
        "{} faults, {asked} runs",
        few.faults.len()
    );
    assert_eq!(least(&large(), FairnessGuard::None, u32::MAX, fails).0.faults.len(), 7);
}

/// Healing actions stay, and a script with expectations is cut only at its end.
#[test]
fn without_a_control_run_a_plan_stays_fair() {
    let mut plan = large();
    plan.faults.push(Fault { at: SimDuration::secs(1), action: Action::Heal });
    plan.wait_leader(Selector::All);
    plan.sleep(SimDuration::secs(1));
    let waits =
        |plan: &Plan| plan.script.iter().any(|step| matches!(step, Step::WaitLeader { .. }));
    let (careful, _) = least(&plan, FairnessGuard::KeepRemedies, u32::MAX, waits);
    assert_eq!(careful.script.len(), plan.script.len() - 1);
    assert!(
        careful.faults.iter().all(|fault| fault.action == Action::Heal)
            && careful.faults.len() == 1
    );
    assert_eq!((careful.servers, &careful.knobs), (plan.servers, &plan.knobs));
    let (careless, _) = least(&plan, FairnessGuard::ControlRun, u32::MAX, waits);
    assert_eq!((careless.script.len(), careless.faults.len()), (1, 0));

    // An expected condition may need a fault.
    let event = Condition::Down(Selector::All);
    plan.script.insert(
        0,
        Step::Await {
            condition: event,
            within: SimDuration::secs(5),
            on_timeout: OnTimeout::Violation,
        },
    );
    let (careful, _) = least(&plan, FairnessGuard::KeepRemedies, u32::MAX, waits);
    assert_eq!(careful.faults, plan.faults);
}

#[test]
fn a_few_runs_remove_the_kinds_of_faults_that_a_failure_does_not_need() {
    let mut plan = large();
    let is_crash = |it: &Fault| matches!(it.action, Action::Crash { .. });
    for fault in plan.faults.iter_mut().step_by(2) {
        fault.action = Action::Pause(Selector::s(1));
    }
    let (least, _) = least(&plan, FairnessGuard::None, 10, |plan| {
        plan.faults.iter().filter(|it| matches!(it.action, Action::Crash { .. })).count() == 30
    });
    assert!(least.faults.iter().all(is_crash), "{:?}", least.faults);
}
