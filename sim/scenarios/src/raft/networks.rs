//! Extended scenarios: partial partitions, unusual cluster sizes, clocks, message delays, and
//! leaders that are replaced.

use crate::messages::sent;
use labrpc::NodeId;
use labrpc::sim::{DurationRange, LatencyTail, NetConditions, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, commit};
use sim_model::kit::faults::outages;
use sim_model::kit::waivers::{Expectation, WaivableSteps};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, FinalPhase, Plan, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "single-server",
        "A cluster of one server crashes twice; it must recover every committed command.",
        single_server,
    ),
    Scenario::extended(
        "even-clusters",
        "Two or four servers are split into halves; neither half may commit anything.",
        even_clusters,
    ),
    Scenario::extended(
        "one-way-partition",
        "A server can only send or only receive; the others must keep committing commands.",
        one_way_partition,
    ),
    Scenario::extended(
        "bridge",
        "Two pairs of servers are connected only through the fifth server; the cluster must make progress.",
        bridge,
    ),
    Scenario::extended(
        "ring-of-majorities",
        "Each of five servers reaches only its two neighbors; the cluster must make progress.",
        ring,
    ),
    Scenario::extended(
        "rejoin-quietly",
        "Two followers return after a long absence; with pre-vote the term must not change.",
        rejoin_quietly,
    ),
    Scenario::extended(
        "dead-minority",
        "A minority, including the leader, crashes for good; the others must keep committing commands.",
        dead_minority,
    ),
    Scenario::extended(
        "paused-leader",
        "The leader is paused for up to four seconds and resumes; it must not serve stale data.",
        paused_leader,
    ),
    Scenario::extended(
        "crooked-clocks",
        "Clocks run at half to double speed and jump; the cluster must stay safe and make progress.",
        crooked_clocks,
    ),
    Scenario::extended(
        "leader-transfer",
        "Leadership moves under load, even to lagging followers; no committed entry may be lost.",
        leader_transfer,
    )
    .requires(&[Requirement::LeadershipTransfer]),
    Scenario::extended(
        "duplicated-messages",
        "One in five messages arrives twice, sometimes seconds apart; duplicates must have no effect.",
        duplicated_messages,
    ),
    Scenario::extended(
        "heavy-tails",
        "Some messages take seconds, longer than an election; the cluster must stay safe.",
        heavy_tails,
    ),
    Scenario::extended(
        "bouncing-leadership",
        "Leaders are cut off with uncommitted entries and lead again later; logs must stay consistent.",
        bouncing_leadership,
    ),
    Scenario::extended(
        "stale-reads",
        "Clients read from deposed and restarted leaders; no read may return stale data.",
        stale_reads,
    )
    .requires(&[Requirement::ConfirmedReads]),
];

fn single_server(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_snapshots(1);
    plan.agree_many(5, 16, Selector::All);
    for power in [false, true] {
        plan.act(Action::Crash { who: Selector::All, power }).restart(Selector::All).agree_many(
            5,
            16,
            Selector::All,
        );
    }
    plan
}

fn even_clusters(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[2, 4]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.clients = builder.clients(3, 30, Selector::All, true);
    let half = Selector::bound("half");
    plan.agree(Selector::All).bind("half", Selector::All.any(servers / 2));
    plan.act(Action::Partition(vec![half.clone()]))
        .propose(Selector::Up, 2, "split")
        .sleep(SimDuration::secs(3));
    plan.act(Action::Heal).agree(Selector::All).agree(Selector::All);
    // In an even cluster, half of the servers are not a majority.
    plan.bind("away", Selector::All.any(servers / 2)).crash(Selector::bound("away"));
    plan.sleep(SimDuration::secs(1))
        .propose(Selector::Up, 1, "too-few")
        .sleep(SimDuration::secs(1));
    // So far, the clients have hardly ever had a majority to serve them.
    plan.restart(Selector::All).agree(Selector::All).sleep(SimDuration::secs(3));
    plan
}

fn one_way_partition(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    let victim = Selector::bound("victim");
    let who =
        if builder.rng.chance(500_000) { Selector::Leader } else { Selector::Followers.any(1) };
    let rest = victim.clone().not();
    plan.agree(Selector::All).wait_leader(Selector::All).bind("victim", who);
    let is_deaf = builder.rng.chance(500_000);
    let (from, to) =
        if is_deaf { (rest.clone(), victim.clone()) } else { (victim.clone(), rest.clone()) };
    plan.act(Action::Cut { from, to }).propose(Selector::Leader, 3, "during");
    // Without check-quorum, a leader that receives nothing keeps sending heartbeats. A follower
    // that cannot send stays a follower.
    plan.sleep(SimDuration::secs(2));
    let agree = commit(3, rest.clone(), rest, SimDuration::secs(20));
    plan.expect(Expectation::ProgressUnderPartialCuts, agree);
    plan.sleep(SimDuration::secs(1)).act(Action::Heal).agree(Selector::All);
    plan
}

fn bridge(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    let middle = Selector::bound("middle");
    plan.agree(Selector::All).wait_leader(Selector::All);
    plan.bind("middle", Selector::All.any(1)).bind("left", middle.clone().not().any(2));
    let left = Selector::bound("left");
    plan.bind("right", left.clone().or(middle.clone()).not());
    let right = Selector::bound("right");
    plan.act(Action::Cut { from: left.clone(), to: right.clone() })
        .act(Action::Cut { from: right, to: left });
    // Every possible leader reaches a majority, which includes the middle server.
    let agree = commit(10, Selector::All, middle, SimDuration::secs(20));
    plan.expect(Expectation::ProgressUnderPartialCuts, agree);
    plan.sleep(SimDuration::secs(3)).act(Action::Heal).agree(Selector::All);
    plan
}

fn ring(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    plan.agree(Selector::All).wait_leader(Selector::All);
    for n in 1..=5u32 {
        let opposite = [(n + 1) % 5 + 1, (n + 2) % 5 + 1].map(Selector::s);
        for other in opposite {
            plan.act(Action::Cut { from: Selector::s(n), to: other });
        }
    }
    // The leader and its two neighbors are a majority.
    let agree = commit(10, Selector::All, Selector::Leader, SimDuration::secs(20));
    plan.expect(Expectation::ProgressUnderPartialCuts, agree);
    plan.sleep(SimDuration::secs(3)).act(Action::Heal).agree(Selector::All);
    plan
}

fn rejoin_quietly(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    let away = Selector::bound("away");
    plan.agree(Selector::All).wait_leader(Selector::All).bind("away", Selector::Followers.any(2));
    plan.disconnect(away.clone()).sleep(SimDuration::secs(5)).agree_among(5, away.clone().not());
    plan.connect(away.clone());
    if plan.knobs.pre_vote {
        // With pre-vote the returning servers have not advanced their terms, so no leader steps
        // down.
        plan.then(Step::ExpectStableTerm { span: SimDuration::secs(3) });
    }
    plan.agree(Selector::All);
    plan
}

fn dead_minority(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5, 7]);
    let mut plan = builder.plan_with_knobs(servers);
    let minority = servers - plan.majority();
    plan.clients = builder.clients(3, 60, Selector::All, true);
    plan.agree(Selector::All).wait_leader(Selector::All);
    let first = Selector::bound("first");
    plan.bind("first", Selector::Leader).propose(first.clone(), 2, "last-words");
    plan.bind("dead", first.clone().or(first.not().any(minority - 1)));
    let dead = Selector::bound("dead");
    let power = builder.rng.chance(500_000);
    plan.act(Action::Crash { who: dead.clone(), power }).agree_among(5, dead.clone().not());
    plan.sleep(SimDuration::secs(3)).agree_among(5, dead.not());
    // The crashed servers stay down until the end.
    plan.final_phase = FinalPhase {
        core: Some(Selector::Up),
        converge: false,
        serve: false,
        ..FinalPhase::default()
    };
    plan
}

fn paused_leader(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.clients = builder.clients(4, 80, Selector::All, true);
    let leader = Selector::bound("leader");
    plan.agree(Selector::All);
    for _ in 0..4 {
        let pause = SimDuration::millis(builder.rng.in_range(100..=4_000));
        plan.wait_leader(Selector::All)
            .bind("leader", Selector::Leader)
            .act(Action::Pause(leader.clone()));
        plan.sleep(pause).act(Action::Resume(leader.clone())).sleep_millis(300);
    }
    plan.agree(Selector::All);
    plan
}

fn crooked_clocks(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    // The rates differ by at most a factor of four, so that heartbeats from the slowest leader
    // reach the fastest follower in time.
    for node in 1..=servers {
        let ppm = *builder.rng.pick(&[500_000, 800_000, 1_000_000, 1_250_000, 2_000_000]);
        plan.clocks.push((NodeId(node), ppm as u32));
    }
    plan.knobs.heartbeat = SimDuration(plan.knobs.heartbeat.0 / 2);
    plan.clients = builder.clients(4, 80, Selector::All, true);
    plan.agree(Selector::All);
    for _ in 0..5 {
        let by = SimDuration::millis(builder.rng.in_range(50..=2_000));
        plan.sleep(SimDuration::secs(1)).act(Action::ClockJump { who: Selector::All.any(1), by });
    }
    plan.agree(Selector::All);
    plan
}

fn leader_transfer(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    plan.clients = builder.clients(3, 60, Selector::All, true);
    let away = Selector::bound("away");
    plan.agree(Selector::All).bind("away", Selector::None);
    for round in 0..8 {
        plan.wait_leader(Selector::All);
        if round % 3 == 1 {
            // Transfer to a lagging follower that is also disconnected.
            plan.bind("away", Selector::Followers.any(1)).disconnect(away.clone());
            plan.propose(Selector::Leader, 20, "ahead").sleep_millis(100);
            plan.act(Action::Transfer { to: away.clone() }).sleep_millis(100).connect(away.clone());
        } else {
            plan.act(Action::Transfer { to: Selector::Followers.any(1) });
        }
        plan.sleep_millis(builder.rng.in_range(0..=800));
    }
    plan.agree(Selector::All);
    plan
}

fn duplicated_messages(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_snapshots(servers);
    let late = |ppm, from, to| LatencyTail { ppm, delay: DurationRange::millis(from, to) };
    plan.net = NetConditions {
        duplicate: 200_000,
        drop: *builder.rng.pick(&[0, 20_000]),
        tails: vec![late(50_000, 50, 300), late(20_000, 300, 1_000), late(5_000, 1_000, 5_000)],
        ..NetConditions::default()
    };
    plan.clients = builder.clients(4, 60, Selector::All, true);
    plan.faults = outages(builder, 10, SimDuration::secs(1));
    plan.sleep(SimDuration::secs(10));
    plan.recover_majority_first();
    plan
}

fn heavy_tails(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    let tail = |ppm, from, to| LatencyTail { ppm, delay: DurationRange::millis(from, to) };
    plan.net = NetConditions {
        delay: DurationRange::of(
            SimDuration::micros(200),
            SimDuration::millis(*builder.rng.pick(&[2, 20])),
        ),
        drop: *builder.rng.pick(&[0, 10_000, 100_000]),
        tails: vec![tail(10_000, 50, 300), tail(10_000, 300, 1_000), tail(10_000, 1_000, 10_000)],
        ..NetConditions::default()
    };
    plan.clients = builder.clients(4, 80, Selector::All, true);
    plan.faults = outages(builder, 12, SimDuration::secs(1));
    plan.sleep(SimDuration::secs(12));
    plan.recover_majority_first();
    plan
}

fn bouncing_leadership(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.net.tails = vec![
        LatencyTail { ppm: 30_000, delay: DurationRange::millis(300, 1_000) },
        LatencyTail { ppm: 30_000, delay: DurationRange::millis(1_000, 4_000) },
    ];
    plan.clients = builder.clients(2, 40, Selector::All, true);
    plan.agree(Selector::All).wait_leader(Selector::All);
    let (one, two) = (Selector::bound("one"), Selector::bound("two"));
    for _ in 0..4 {
        // The first leader is disconnected with uncommitted entries, and another server takes over.
        // Then the first one returns and may lead again.
        plan.bind("one", Selector::Leader).propose(one.clone(), 3, "own").disconnect(one.clone());
        plan.propose(one.clone(), 3, "own");
        plan.wait_for(Condition::LeaderAmong(one.clone().not()), 8_000);
        plan.bind("two", Selector::Leader)
            .propose(two.clone(), 2, "own")
            .sleep_millis(builder.rng.in_range(5..=400));
        plan.connect(one.clone())
            .disconnect(two.clone())
            .sleep_millis(builder.rng.in_range(200..=1_500));
        plan.connect(two.clone()).sleep_millis(builder.rng.in_range(100..=1_000));
    }
    plan.recover_majority_first();
    plan
}

fn stale_reads(builder: &mut PlanBuilder) -> Plan {
    let servers = *builder.rng.pick(&[3, 5]);
    let mut plan = builder.plan_with_knobs(servers);
    plan.clients = builder.clients(4, 100, Selector::All, true);
    // Each of these clients contacts only one server, which may be on the minority side of a
    // partition.
    for node in 1..=servers.min(3) {
        plan.clients.extend(builder.clients(1, 60, Selector::s(node), true));
    }
    plan.agree(Selector::All);
    let old = Selector::bound("old");
    for _ in 0..5 {
        if builder.rng.chance(500_000) {
            reelect_after_restart(builder, &mut plan);
        }
        plan.wait_leader(Selector::All).bind("old", Selector::Leader);
        let cut = if builder.rng.chance(500_000) {
            Action::DisconnectFromServers(old.clone())
        } else {
            Action::Cut { from: Selector::All, to: old.clone() }
        };
        plan.act(cut);
        for _ in 0..10 {
            plan.act(Action::Read { from: Selector::All })
                .sleep_millis(builder.rng.in_range(10..=150));
        }
        plan.connect(old.clone()).act(Action::Heal).sleep_millis(builder.rng.in_range(50..=500));
        plan.act(Action::Read { from: Selector::All });
    }
    plan
}

/// A leader restarts and campaigns again. AppendEntries requests that it sent before the restart,
/// to confirm reads, may still be in flight.
fn reelect_after_restart(builder: &mut PlanBuilder, plan: &mut Plan) {
    let again = Selector::bound("again");
    plan.wait_leader(Selector::All).bind("again", Selector::Leader).act(
        sent(again.clone(), Selector::All)
            .of([MessageClass::Append])
            .share(300_000)
            .delay("slow", DurationRange::millis(200, 1_500)),
    );
    for _ in 0..3 {
        plan.act(Action::Read { from: again.clone() }).sleep_millis(builder.rng.in_range(1..=30));
    }
    plan.act(Action::RemoveRule("slow".into())).crash(again.clone()).restart(again.clone());
    plan.sleep_millis(builder.rng.in_range(5..=50))
        .act(Action::ClockJump { who: again, by: SimDuration::secs(3) });
    plan.sleep_millis(builder.rng.in_range(50..=500));
}
