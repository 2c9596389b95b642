//! Part 2A of the course: elections.

use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::plan::{Plan, Selector, Step};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "initial-election",
        "Three servers run without faults; they must elect a leader and keep it.",
        initial_election,
    ),
    Scenario::course(
        "re-election",
        "Servers are disconnected and return; a majority must elect a leader, and a minority must not.",
        re_election,
    ),
    Scenario::course(
        "many-elections",
        "Three random servers of seven are disconnected ten times; the others must elect a leader each time.",
        many_elections,
    ),
];

fn initial_election(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    plan.check_one_leader().sleep_millis(500);
    plan.then(Step::ExpectStableTerm { span: SimDuration::secs(2) });
    plan.check_one_leader();
    plan
}

fn re_election(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let (first, second, other) =
        (Selector::bound("first"), Selector::bound("second"), Selector::bound("other"));
    plan.check_one_leader().bind("first", Selector::Leader).disconnect(first.clone());
    plan.wait_leader(first.clone().not());
    // The old leader returns, and the cluster still has a leader.
    plan.connect(first).sleep_millis(500).check_one_leader();
    plan.bind("second", Selector::Leader).bind("other", second.clone().not().any(1));
    plan.disconnect(second.clone().or(other.clone()));
    // No server is connected to a majority, so none may become the leader.
    let rest = second.clone().or(other.clone()).not();
    plan.then(Step::ExpectNoLeader { of: rest.or(other.clone()), after: SimDuration::secs(2) });
    plan.connect(other).wait_leader(second.clone().not());
    plan.connect(second).sleep_millis(500).check_one_leader();
    plan
}

fn many_elections(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(7);
    let out = Selector::bound("out");
    plan.check_one_leader();
    for _ in 0..10 {
        plan.bind("out", Selector::All.any(3)).disconnect(out.clone());
        plan.sleep_millis(450).wait_leader(out.clone().not()).connect(out.clone());
    }
    plan.sleep(ELECTION_TIMEOUT).check_one_leader();
    plan
}
