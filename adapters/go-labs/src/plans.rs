//! The scenarios of our lab 3, without the demands that the course at MIT does not make.

use sim::plan::Step;
use sim::prelude::*;

/// The course has no cluster of one server, and most solutions count votes only in replies.
pub fn scenarios(part: &str) -> impl Iterator<Item = &'static Scenario> {
    tester::raft_scenarios(part).filter(|it| it.name != "3b-single-server")
}

pub fn adapt(plan: &mut Plan) {
    plan.sampled.push("servers: S1 has `me` 0, S2 has `me` 1, and so on".into());
    // A leader may send entries only with its heartbeats, so a hasty client would never succeed.
    plan.knobs.attempt_timeout = Knobs::default().attempt_timeout;
    let (scenario, unhurried) = (&*plan.scenario, SimDuration::secs(30));
    plan.script.retain_mut(|step| {
        match (scenario, step) {
            // The course allows 30 calls, and each has two messages.
            ("3b-count", Step::ExpectCount { since, at_most, .. }) if since == "election" => {
                *at_most = Some(60);
            }
            ("3b-quick-repair", Step::Agree { within, .. })
            | ("3b-steady-load", Step::ExpectCommitted { within, .. }) => *within = unhurried,
            ("3b-quick-repair", Step::ExpectCount { .. })
            | ("3b-late-reply", Step::ExpectCommitted { .. }) => return false,
            _ => {}
        }
        true
    });
    if ["3b-quick-repair", "3b-steady-load", "3b-late-reply"].contains(&scenario) {
        plan.waived
            .push("the speed of repairs and commits: the course allows slower designs".into());
    }
}
