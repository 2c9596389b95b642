//! The scenarios of our lab 3, without the demands that the course at MIT does not make.

use crate::checkout::GoCheckout;
use Selector::{All, Leader};
use labrpc::sim::Effect;
use sim::oracle::Violation;
use sim::plan::{Condition, OnTimeout, Step};
use sim::prelude::*;
use sim::scenario::Origin;

/// No check sees the votes and logs of a Go server. So these scenarios drive two rare mistakes to
/// their effect, whatever the timeouts are.
const PERSISTENCE: &[Scenario] = &[
    Scenario::extended(
        "3c-second-candidate",
        "A voter restarts, and meets another candidate of the same term; it must refuse.",
        second_candidate,
    ),
    Scenario::extended(
        "3c-overwritten-majority",
        "An entry of an old term reaches a majority, and is overwritten; no server may apply it.",
        overwritten_majority,
    ),
];

/// The course has no cluster of one server, and most solutions count votes only in replies.
pub fn scenarios(part: &str) -> impl Iterator<Item = &'static Scenario> {
    let own = if part == "3C" { PERSISTENCE } else { &[] };
    tester::raft_scenarios(part).filter(|it| it.name != "3b-single-server").chain(own)
}

/// Why a violation is only a warning: it is about speed or progress, in a scenario that is no test
/// of this checkout. A checkout without tests counts as one of the latest year.
pub fn excuse(
    checkout: &GoCheckout,
    scenario: &str,
    violation: &Violation,
) -> Option<&'static str> {
    let is_about_progress = match &*violation.check {
        "progress" | "convergence" | "message-count" | "disk-size" | "budget-exceeded" => true,
        "agreement" => {
            ["was not applied", "different terms"].iter().any(|it| violation.detail.contains(it))
        }
        _ => false,
    };
    let (part, name) = scenario.split_once('-').filter(|_| is_about_progress)?;
    let part = ["3A", "3B", "3C", "3D"].into_iter().find(|it| it.eq_ignore_ascii_case(part))?;
    let origin = scenarios(part).find(|it| it.name == scenario)?.origin;
    let is_of_year = checkout.tests.is_empty() || checkout.tests.contains(&name.replace('-', ""));
    (origin != Origin::Course || !is_of_year)
        .then_some("the tests of your course lack that scenario")
}

pub fn adapt(plan: &mut Plan) {
    plan.sampled.push("servers: S1 has `me` 0, S2 has `me` 1, and so on".into());
    // A leader may send entries only with its heartbeats, so a hasty client would never succeed.
    plan.knobs.attempt_timeout = Knobs::default().attempt_timeout;
    let (scenario, unhurried) = (&*plan.scenario, SimDuration::secs(30));
    plan.script.retain_mut(|step| {
        match (scenario, step) {
            // The course's tester looks for an agreement only every 20 ms. Without this pause, a
            // leader repeats more entries than the course's limit assumes.
            ("3b-rpc-bytes", step @ Step::Agree { .. }) => *step = with_pauses(step.clone()),
            // A jump must outlast the student's timeout.
            (_, Step::Do(Action::ClockJump { by, .. })) => *by = SimDuration::secs(3),
            // The course allows 30 calls, and each has two messages.
            ("3b-count", Step::ExpectCount { since, at_most, .. }) if since == "election" => {
                *at_most = Some(60);
            }
            // A delay at a lock can give the cluster another leader.
            ("3b-quick-repair", Step::Agree { within, via, .. }) => {
                (*within, *via) = (unhurried, All);
            }
            ("3b-steady-load", Step::ExpectCommitted { within, .. }) => *within = unhurried,
            ("3b-quick-repair", Step::ExpectCount { .. })
            | ("3b-late-reply", Step::ExpectCommitted { .. }) => return false,
            // The course has no one-way messages.
            (_, Step::Do(Action::CrashAt { effect: effect @ Effect::Send, .. })) => {
                *effect = Effect::Reply
            }
            _ => {}
        }
        true
    });
    if let Some(every) =
        plan.knobs.snapshot_every.filter(|_| scenario.starts_with("3d-snapshot-install"))
    {
        // The course allows 2,000 bytes for ten entries. The state may repeat the snapshot.
        let at_most = u64::from(2_000 + 100 * every + 2 * plan.knobs.snapshot_ballast);
        plan.script.push(Step::ExpectDiskUsage { on: All, at_most, within: unhurried });
    }
    if ["3b-quick-repair", "3b-steady-load", "3b-late-reply"].contains(&scenario) {
        plan.waived
            .push("the speed of repairs and commits: the course allows slower designs".into());
    }
}

fn with_pauses(mut step: Step) -> Step {
    let Step::Agree { count, .. } = &mut step else { return step };
    Step::Repeat {
        times: std::mem::replace(count, 1),
        steps: vec![step, Step::Sleep(SimDuration::millis(20))],
    }
}

fn three_servers(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.final_phase.converge = false;
    plan
}

fn second_candidate(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, late, first) =
        (three_servers(builder), Selector::s(3), Selector::bound("first"));
    let (voter, moment) = (first.clone().or(late.clone()).not(), SimDuration::millis(10));
    plan.sleep(moment).crash(late.clone()).lose("heartbeats", MessageClass::Append, All, All);
    plan.wait_leader(All).bind("first", Leader).disconnect(first).crash(voter.clone());
    plan.hold("request", MessageClass::VoteRequest, late.clone(), voter.clone()).restart(late);
    let (condition, within) =
        (Condition::Held { rule: "request".into(), count: 1 }, SimDuration::secs(5));
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::SkipRest });
    plan.restart(voter).sleep(moment).release("request").sleep(SimDuration::millis(300));
    plan
}

/// Figure 8 with three servers.
fn overwritten_majority(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, [first, second]) =
        (three_servers(builder), ["first", "second"].map(Selector::bound));
    plan.agree(All).check_one_leader().lose("entries", MessageClass::Append, All, All);
    plan.bind("first", Leader).propose(first.clone(), 1, "old").crash(first.clone());
    plan.wait_leader(All).bind("second", Leader).propose(second.clone(), 1, "new");
    plan.crash(second.clone()).remove_rule("entries").restart(first.clone()).wait_leader(All);
    plan.sleep(SimDuration::secs(1)).crash(first.clone()).restart(second);
    plan.agree_among(1, first.not());
    plan
}
