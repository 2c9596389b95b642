//! Part 2C of the course: persistence and unreliable networks.

use crate::messages::sent;
use labrpc::sim::{DurationRange, LatencyTail, NetConditions, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
use sim_model::kit::dsl::commit;
use sim_model::plan::{Action, Client, Op, Plan, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "persist-1",
        "Servers crash and restart, all at once and one by one; they must keep committing commands.",
        persist_1,
    ),
    Scenario::course(
        "persist-2",
        "Changing majorities of five servers crash and restart; each majority must commit commands.",
        persist_2,
    ),
    Scenario::course(
        "persist-3",
        "The leader and a follower crash while the third server is away; the leader and the third server must continue.",
        persist_3,
    ),
    Scenario::course(
        "figure-8",
        "Leaders repeatedly crash soon after a proposal; committed entries must survive (Figure 8).",
        figure_8,
    ),
    Scenario::course(
        "unreliable-agree",
        "Five clients write on a network that loses one in ten messages; all commands must be committed.",
        unreliable_agree,
    ),
    Scenario::course(
        "figure-8-unreliable",
        "Leaders are repeatedly disconnected on a lossy, reordering network; committed entries must survive.",
        figure_8_unreliable,
    ),
    Scenario::course(
        "reliable-churn",
        "Servers crash and disconnect at random under load; committed entries must survive.",
        |builder| churn(builder, false),
    ),
    Scenario::course(
        "unreliable-churn",
        "Servers crash and disconnect on a lossy network under load; committed entries must survive.",
        |builder| churn(builder, true),
    ),
];

fn crash_and_restart(plan: &mut Plan, who: Selector) {
    plan.crash(who.clone()).restart(who);
}

fn persist_1(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let (first, second, third) =
        (Selector::bound("first"), Selector::bound("second"), Selector::bound("third"));
    plan.agree(Selector::All);
    crash_and_restart(&mut plan, Selector::All);
    plan.agree(Selector::All).check_one_leader().bind("first", Selector::Leader);
    crash_and_restart(&mut plan, first);
    plan.agree(Selector::All).check_one_leader().bind("second", Selector::Leader);
    plan.crash(second.clone()).agree_among(1, second.clone().not()).restart(second);
    plan.agree(Selector::All).check_one_leader();
    plan.bind("third", Selector::Followers.any(1)).crash(third.clone());
    plan.agree_among(1, third.clone().not()).restart(third).agree(Selector::All);
    plan
}

fn persist_2(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    for round in 0..5 {
        let names = ["leader", "two", "rest"].map(|name| format!("{name}-{round}"));
        let [leader, two, rest] = names.clone().map(|name| Selector::bound(&name));
        plan.agree(Selector::All).check_one_leader().bind(&names[0], Selector::Leader);
        plan.bind(&names[1], Selector::Followers.any(2)).crash(two.clone());
        plan.agree_among(1, two.clone().not());
        plan.bind(&names[2], leader.or(two.clone()).not().any(1)).crash(two.clone().not());
        plan.restart(two.clone()).sleep(ELECTION_TIMEOUT).restart(rest.clone());
        plan.agree_among(1, two.or(rest)).restart(Selector::All);
    }
    plan.agree(Selector::All);
    plan
}

fn persist_3(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    let (leader, away) = (Selector::bound("leader"), Selector::bound("away"));
    plan.agree(Selector::All).check_one_leader().bind("leader", Selector::Leader);
    plan.bind("away", Selector::Followers.any(1)).disconnect(away.clone());
    plan.agree_among(1, away.clone().not());
    let mate = leader.clone().or(away.clone()).not();
    plan.bind("mate", mate).crash(away.clone().not()).connect(away.clone()).restart(leader.clone());
    plan.agree_among(1, leader.or(away)).restart(Selector::bound("mate")).agree(Selector::All);
    plan
}

/// The course's long reordering: two thirds of all replies arrive 200 to 2,200 ms late.
fn reorder_replies(builder: &PlanBuilder, plan: &mut Plan) {
    let late = DurationRange::millis(200, 2_200);
    if !builder.knows_replies {
        // Without known message kinds, the network model can still recognize the replies of calls.
        let tail = LatencyTail { ppm: 666_666, delay: late };
        plan.act(Action::Net(NetConditions { reply_tails: vec![tail], ..unreliable_network() }));
        return;
    }
    // In a protocol of one-way messages, replies are recognized by their kind.
    plan.act(Action::Net(unreliable_network()));
    plan.act(
        sent(Selector::All, Selector::All)
            .of([MessageClass::VoteReply, MessageClass::AppendReply, MessageClass::InstallReply])
            .share(666_666)
            .delay("late replies", late),
    );
}

/// The pauses of the course: mostly a few milliseconds, and in one of ten cases up to half an
/// election timeout.
fn pause(builder: &mut PlanBuilder) -> SimDuration {
    let most = if builder.rng.chance(100_000) { 500_000 } else { 13_000 };
    SimDuration::micros(builder.rng.below(most))
}

fn figure_8(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    let leader = Selector::bound("leader");
    plan.agree_among(1, Selector::All);
    for _ in 0..1_000 {
        plan.propose(Selector::Leader, 1, "round").bind("leader", Selector::Leader);
        let pause = pause(builder);
        plan.sleep(pause).crash(leader.clone());
        // A majority keeps running. The seed picks the servers that return.
        plan.act(Action::KeepRunning { at_least: 3 });
    }
    plan.restart(Selector::All).agree(Selector::All);
    plan
}

fn figure_8_unreliable(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    plan.net = unreliable_network();
    let leader = Selector::bound("leader");
    plan.agree_among(1, Selector::All);
    for round in 0..1_000 {
        if round == 200 {
            reorder_replies(builder, &mut plan);
        }
        plan.propose(Selector::Up, 1, "round").bind("leader", Selector::Leader);
        let pause = pause(builder);
        plan.sleep(pause);
        if builder.rng.chance(500_000) {
            plan.disconnect(leader.clone());
        }
        plan.act(Action::KeepConnected { at_least: 3 });
    }
    plan.connect(Selector::All).act(Action::RemoveRule("late replies".into()));
    // With one entry in each request, a long backlog takes a while on this network.
    plan.then(commit(1, Selector::All, Selector::All, SimDuration::secs(120)));
    plan
}

fn clients(count: u32, ops: u32, after: SimDuration) -> Vec<Client> {
    let write = Op::Write { after, size: 16 };
    let client =
        Client { talks_to: Selector::All, from: SimDuration::ZERO, ops: vec![write; ops as usize] };
    vec![client; count as usize]
}

fn unreliable_agree(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    plan.net = unreliable_network();
    // Clients that retry faster than a slow cluster replies would overload it.
    plan.knobs.attempt_timeout = SimDuration::secs(2);
    plan.clients = clients(5, 50, SimDuration::ZERO);
    plan.then(Step::AwaitClients { within: SimDuration::secs(120) });
    plan.act(Action::Net(Default::default())).agree(Selector::All);
    plan
}

fn churn(builder: &mut PlanBuilder, is_unreliable: bool) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    if is_unreliable {
        plan.net = unreliable_network();
    }
    plan.clients = clients(3, 200, SimDuration::millis(20));
    for _ in 0..20 {
        let [one, two, three] = [(); 3].map(|()| Selector::s(builder.rng.in_range(1..=5) as u32));
        if builder.rng.chance(200_000) {
            plan.disconnect(one);
        }
        if builder.rng.chance(500_000) {
            plan.restart(two.clone()).connect(two);
        }
        if builder.rng.chance(200_000) {
            plan.crash(three);
        }
        plan.sleep(SimDuration::millis(700));
    }
    plan.sleep(ELECTION_TIMEOUT).act(Action::Net(Default::default()));
    plan.restart(Selector::All).connect(Selector::All).agree(Selector::All);
    plan
}
