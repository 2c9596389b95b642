//! The scenarios of our lab 3, without the demands that the course at MIT does not make.

use crate::checkout::GoCheckout;
use Selector::All;
use labrpc::sim::Effect;
use sim::oracle::{Symptom, Violation};
use sim::plan::Step;
use sim::prelude::*;
use sim::scenario::Origin;

/// The course has no cluster of one server, and most solutions count votes only in replies.
pub(crate) fn scenarios(part: &str) -> impl Iterator<Item = &'static Scenario> {
    let own = super::targeted::of_part(part);
    tester::raft_scenarios(part).filter(|it| it.name != "3b-single-server").chain(own)
}

/// Whether a violation is only a warning: it is about speed or progress, in a scenario that is no
/// test of this checkout. A checkout without tests counts as one of the latest year.
pub(crate) fn is_excused(checkout: &GoCheckout, scenario: &str, violation: &Violation) -> bool {
    let is_about_progress = match &*violation.check {
        "progress" | "convergence" | "message-count" | "disk-size" | "budget-exceeded" => true,
        "agreement" => violation.facts.symptom == Some(Symptom::Late),
        _ => false,
    };
    let mut all = ["3A", "3B", "3C", "3D"].into_iter().flat_map(scenarios);
    let Some(found) = all.find(|it| it.name == scenario) else { return false };
    let name = scenario.split('-').skip(1).collect::<String>();
    let is_of_year = checkout.tests.is_empty() || checkout.tests.contains(&name);
    is_about_progress && (found.origin != Origin::Course || !is_of_year)
}

pub(crate) fn adapt(plan: &mut Plan) {
    plan.sampled.push("servers: S1 has `me` 0, S2 has `me` 1, and so on".into());
    // A leader may send entries only with its heartbeats, so a hasty client would never succeed.
    plan.knobs.attempt_timeout = Knobs::default().attempt_timeout;
    let (scenario, unhurried) = (&*plan.scenario, SimDuration::secs(30));
    plan.script.retain_mut(|step| {
        match (scenario, step) {
            // The course's tester looks for an agreement only every 20 ms. Without this pause, a
            // leader repeats more entries than the course's limit assumes.
            ("3b-rpc-bytes", step @ Step::Agree { .. }) => *step = with_pauses(step.clone()),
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
            (_, Step::Do(action)) => adapt_fault(action),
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

pub(crate) fn adapt_fault(action: &mut Action) {
    match action {
        // A jump must outlast the student's timeout.
        Action::ClockJump { by, .. } => *by = SimDuration::secs(3),
        // The course has no one-way messages.
        Action::CrashAt { effect: effect @ Effect::Send, .. } => *effect = Effect::Reply,
        _ => {}
    }
}

fn with_pauses(mut step: Step) -> Step {
    let Step::Agree { count, .. } = &mut step else { return step };
    Step::Repeat {
        times: std::mem::replace(count, 1),
        steps: vec![step, Step::Sleep(SimDuration::millis(20))],
    }
}
