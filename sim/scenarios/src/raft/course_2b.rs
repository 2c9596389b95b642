//! Part 2B of the course: the log.

use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::plan::{Action, Plan, Selector, Step};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "basic-agree",
        "Three commands must be applied on all three servers.",
        basic_agree,
    ),
    Scenario::course(
        "rpc-bytes",
        "Ten large commands are committed; the servers must not send more bytes than the course allows.",
        rpc_bytes,
    ),
    Scenario::course(
        "fail-agree",
        "A follower is disconnected; the others must commit commands, and the follower must catch up.",
        fail_agree,
    ),
    Scenario::course(
        "fail-no-agree",
        "Three of five servers are disconnected; nothing may be committed until they return.",
        fail_no_agree,
    ),
    Scenario::course(
        "concurrent-starts",
        "Several commands are proposed at once; all of them must be committed.",
        concurrent_starts,
    ),
    Scenario::course(
        "rejoin",
        "A leader with uncommitted entries is disconnected and returns; it must adopt the new leader's log.",
        rejoin,
    ),
    Scenario::course(
        "backup",
        "Followers collect long divergent logs; each new leader must repair them quickly.",
        backup,
    ),
    Scenario::course(
        "count",
        "Elections, commits, and idle periods must not need more messages than the course allows.",
        count,
    ),
];

fn basic_agree(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    plan.agree_many(3, 16, Selector::All);
    plan
}

fn rpc_bytes(builder: &mut PlanBuilder) -> Plan {
    // The course allows each command once for each of the three servers, and 50,000 bytes for the
    // rest.
    let mut plan = builder.plan(3);
    plan.agree(Selector::All).act(Action::Count("start".into()));
    plan.agree_many(10, 5_000, Selector::All);
    plan.then(Step::ExpectCount {
        since: "start".into(),
        classes: vec![],
        at_most: None,
        at_least: None,
        bytes: Some(3 * 10 * 5_000 + 50_000),
    });
    plan
}

fn fail_agree(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let away = Selector::bound("away");
    plan.agree(Selector::All).check_one_leader();
    plan.bind("away", Selector::Followers.any(1)).disconnect(away.clone());
    plan.agree_among(2, away.clone().not())
        .sleep(ELECTION_TIMEOUT)
        .agree_among(2, away.clone().not());
    plan.connect(away).agree(Selector::All).sleep(ELECTION_TIMEOUT).agree(Selector::All);
    plan
}

fn fail_no_agree(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    let (leader, away) = (Selector::bound("leader"), Selector::bound("away"));
    plan.agree(Selector::All).check_one_leader().bind("leader", Selector::Leader);
    plan.bind("away", Selector::Followers.any(3)).disconnect(away.clone());
    plan.propose(leader, 1, "alone")
        .sleep(SimDuration::secs(2))
        .then(Step::ExpectNotCommitted { tag: "alone".into() });
    // The entry may be lost if one of the returning servers leads, or committed if the old leader
    // continues.
    plan.connect(away).check_one_leader();
    plan.propose(Selector::Leader, 1, "after").agree(Selector::All);
    plan
}

fn concurrent_starts(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    plan.check_one_leader().propose(Selector::Leader, 5, "burst");
    plan.then(Step::ExpectCommitted {
        tag: "burst".into(),
        on: Selector::All,
        within: SimDuration::secs(5),
    });
    plan
}

fn rejoin(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let (first, second) = (Selector::bound("first"), Selector::bound("second"));
    plan.agree(Selector::All).check_one_leader().bind("first", Selector::Leader);
    plan.disconnect(first.clone()).propose(first.clone(), 3, "lost");
    plan.agree_among(1, first.clone().not()).bind("second", Selector::Leader);
    plan.disconnect(second.clone()).connect(first).agree_among(1, second.clone().not());
    plan.connect(second).agree(Selector::All);
    plan.then(Step::ExpectNotCommitted { tag: "lost".into() });
    plan
}

fn backup(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    let names = ["first", "mate", "second", "other"];
    let [first, mate, second, other] = names.map(Selector::bound);
    plan.agree(Selector::All).check_one_leader().bind("first", Selector::Leader);
    plan.bind("mate", Selector::Followers.any(1));
    let pair = first.clone().or(mate.clone());
    // A leader and one follower collect entries that cannot be committed.
    plan.disconnect(pair.clone().not()).propose(first.clone(), 50, "lost-1").sleep_millis(500);
    // The other three servers commit entries without them.
    plan.disconnect(pair.clone()).connect(pair.clone().not()).agree_among(50, pair.clone().not());
    // One of the three is disconnected, and the other two collect entries that cannot be committed.
    plan.bind("second", Selector::Leader);
    plan.bind("other", pair.clone().or(second.clone()).not().any(1)).disconnect(other.clone());
    plan.propose(second, 50, "lost-2").sleep_millis(500);
    // Now the majority consists of the two servers with the oldest logs and a server that has all
    // committed entries.
    plan.disconnect(Selector::All).connect(pair.clone().or(other.clone()));
    plan.agree_among(50, pair.or(other));
    plan.connect(Selector::All).agree(Selector::All);
    for tag in ["lost-1", "lost-2"] {
        plan.then(Step::ExpectNotCommitted { tag: tag.into() });
    }
    plan
}

fn count(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.act(Action::Count("election".into())).check_one_leader().sleep_millis(50);
    plan.expect_messages("election", 1, 30);
    plan.agree(Selector::All).act(Action::Count("agreement".into()));
    plan.propose(Selector::Leader, 10, "ten");
    plan.then(Step::ExpectCommitted {
        tag: "ten".into(),
        on: Selector::All,
        within: SimDuration::secs(5),
    });
    // The course counts requests. Here each reply is a separate message.
    plan.expect_messages("agreement", 1, 2 * (10 + 1 + 3) * 3);
    plan.sleep_millis(200).act(Action::Count("idle".into())).sleep(ELECTION_TIMEOUT);
    plan.expect_messages("idle", 1, 2 * 3 * 20);
    plan
}
