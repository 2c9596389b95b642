//! Several groups in one run: the oracle judges each group separately, and names the group in which
//! it finds a violation.

mod system;

use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use labrpc::{NodeId, Rng};
use shardlab::kvraft::lab::ShardlabKv;
use shardlab::raft::lab::ShardlabRaft;
use shardlab::rsm::lab::SimAdapter;
use sim::oracle::{MARKS, Mark};
use sim::plan::{
    Action, Client, Condition, Fault, FinalPhase, Knobs, KvOp, OnTimeout, Op, Plan, Selector, Step,
    Trigger, TriggerEvent,
};
use sim::runner::{Record, RunReport};
use sim::testing::execute_plan;
use system::{Flaw, Groups};

const GROUPS: u32 = 3;
const SERVERS: u32 = 3;

fn plan(name: &str, seed: u64) -> Plan {
    Plan::new(name, seed, SERVERS).with(|it| it.groups = GROUPS)
}

fn run(plan: &Plan, flaw: Flaw) -> RunReport {
    assert_eq!(plan.check(), Ok(()));
    execute_plan(&Groups::of(ShardlabRaft, flaw), plan, Record::Nothing)
}

/// Group 1 gets a third voter, group 2 replaces one of its voters, and group 3 keeps its two
/// voters.
#[test]
fn each_group_gets_its_own_voters() {
    let mut plan = plan("voters-of-groups", 1);
    plan.voters = Some(2);
    plan.knobs.pre_vote = true;
    plan.wait_leader(all_servers());
    let voters = Selector::Group(1).or(Selector::s(5)).or(Selector::s(6));
    plan.act(Action::Reconfigure { voters });
    plan.then(Step::Await {
        condition: Condition::Reconfigured,
        within: SimDuration::secs(10),
        on_timeout: OnTimeout::Violation,
    });
    assert_eq!(passes(&plan).marks[Mark::LearnerPromoted as usize], 2);
}

/// Asserts that the plan passes, that all planned situations occurred, and that every check had the
/// information that it needs.
fn passes(plan: &Plan) -> RunReport {
    let report = run(plan, Flaw::None);
    if let Some(violation) = report.violation() {
        panic!("{} {}: {} {}", plan.scenario, plan.seed, violation.check, violation.detail);
    }
    assert_eq!(
        (&report.unreached[..], &report.not_checked[..]),
        (&[][..], &[][..]),
        "{} {}",
        plan.scenario,
        plan.seed
    );
    report
}

/// The check that detects the flaw, and its report.
fn detected_by(plan: &Plan, flaw: Flaw) -> (String, String) {
    let report = run(plan, flaw);
    let violation = report.violation().unwrap_or_else(|| panic!("no check detects {flaw:?}"));
    (violation.check.clone(), violation.detail.clone())
}

fn all_servers() -> Selector {
    Selector::All
}

fn leader_of(group: u32) -> Selector {
    Selector::Group(group).and(Selector::Leader)
}

fn client(rng: &mut Rng, talks_to: Selector) -> Client {
    let mut op = || {
        let after = SimDuration::millis(rng.in_range(20..=200));
        if rng.chance(200_000) { Op::Read { after } } else { Op::Write { after, size: 40 } }
    };
    Client { talks_to, from: SimDuration::ZERO, ops: (0..60).map(|_| op()).collect() }
}

/// Duration of the faults in milliseconds.
const DURATION: u64 = 8_000;

/// A random fault, and the action that ends the fault. `None` if no action has to end it.
fn fault(rng: &mut Rng) -> (Action, Option<Action>) {
    let group = Selector::Group(rng.in_range(1..=u64::from(GROUPS)) as u32);
    let leader = group.clone().and(Selector::Leader);
    let one = group.clone().any(1);
    match rng.below(8) {
        0 => (Action::Crash { who: leader, power: true }, Some(Action::Restart(all_servers()))),
        1 => (
            Action::Crash { who: group, power: true },
            Some(Action::KeepRunning { at_least: SERVERS }),
        ),
        2 => (
            Action::Crash { who: all_servers().any(4), power: false },
            Some(Action::Restart(all_servers())),
        ),
        3 => (
            Action::DisconnectFromServers(leader),
            Some(Action::KeepConnected { at_least: SERVERS }),
        ),
        4 => (Action::Partition(vec![one.or(Selector::Leader)]), Some(Action::Heal)),
        5 => (
            Action::DisconnectFromServers(Selector::MostDivergent),
            Some(Action::Connect(all_servers())),
        ),
        6 => (Action::Transfer { to: Selector::Followers }, None),
        _ => (Action::Pause(Selector::Behind), Some(Action::Resume(all_servers()))),
    }
}

/// A plan with crashes, partitions and clients in all groups.
fn chaos(seed: u64) -> Plan {
    let mut plan = plan("chaos-of-groups", seed);
    let mut rng = Plan::rng(&plan.scenario, seed);
    plan.knobs = Knobs { check_quorum: rng.chance(500_000), ..Knobs::default() };
    if rng.chance(500_000) {
        plan.knobs = plan.knobs.sample_snapshots(&mut rng);
    }
    plan.net = NetConditions { drop: 20_000, duplicate: 20_000, ..NetConditions::default() };
    plan.clients = (1..=GROUPS).map(|group| client(&mut rng, Selector::Group(group))).collect();
    plan.clients.push(client(&mut rng, all_servers()));
    let mut at = 500;
    while at < DURATION {
        let (action, undo) = fault(&mut rng);
        plan.faults.push(Fault { at: SimDuration::millis(at), action });
        plan.faults.extend(undo.map(|action| Fault {
            at: SimDuration::millis(at + rng.in_range(100..=1_500)),
            action,
        }));
        at += rng.in_range(200..=1_000);
    }
    plan.sleep(SimDuration::millis(DURATION));
    plan.final_phase = FinalPhase { core: Some(plan.majority_selector()), ..FinalPhase::default() };
    plan
}

#[test]
fn groups_tolerate_crashes_and_partitions_at_the_same_time() {
    let mut marks = vec![0; MARKS.len()];
    for seed in 0..20 {
        let report = passes(&chaos(seed));
        // The commits of all groups count, including those of the final phase.
        assert!(report.commits > 60, "seed {seed}: {} entries", report.commits);
        marks.iter_mut().zip(&report.marks).for_each(|(sum, count)| *sum += count);
    }
    for mark in
        [Mark::LeaderDeposed, Mark::ConflictTruncated, Mark::SnapshotSent, Mark::ReadConfirmed]
    {
        assert!(marks[mark as usize] > 0, "no run reaches {mark:?}");
    }
    assert!(marks[Mark::Elected as usize] >= 20 * GROUPS);
}

#[test]
fn a_trigger_can_select_the_group_of_its_event() {
    let mut plan = plan("restarted-group", 7);
    let group = Selector::bound("group");
    let restart = [
        (DurationRange::ZERO, Action::Crash { who: group.clone(), power: false }),
        (DurationRange::millis(5, 10), Action::Restart(group)),
    ];
    plan.triggers = vec![Trigger { take: Some(1), ..Trigger::on(TriggerEvent::Elected, restart) }];
    plan.sleep(SimDuration::secs(5));
    let restarts = passes(&plan).marks[Mark::RestartedFast as usize];
    assert_eq!(restarts, SERVERS, "only the servers of one group restart");
}

#[test]
fn recording_does_not_change_a_run_of_several_groups() {
    let plan = chaos(1);
    let recorded = execute_plan(&Groups::of(ShardlabRaft, Flaw::None), &plan, Record::Everything);
    assert_eq!(recorded.digest, run(&plan, Flaw::None).digest);
    assert_eq!(recorded.servers, GROUPS * SERVERS);
    for group in 1..=GROUPS {
        let leads = |event: &sim::timeline::TimelineEvent| {
            plan.group_of(NodeId(event.lane as u32)) == Some(group)
                && event.sets("role") == Some("leader")
        };
        assert!(
            recorded.timeline().events.iter().any(leads),
            "the trace has no leader of group {group}"
        );
    }
}

/// Steps and relative selectors apply to each group separately.
#[test]
fn a_script_can_address_groups() {
    let mut plan = plan("script-of-groups", 1);
    plan.wait_leader(all_servers()).agree(all_servers());
    // Isolate one of the three leaders. Its group elects another leader; the other groups keep
    // theirs.
    plan.bind("old", leader_of(2)).disconnect(Selector::bound("old")).propose(
        Selector::bound("old"),
        2,
        "lost",
    );
    plan.then(Step::Await {
        condition: Condition::Stored { tag: "lost".into(), on: Selector::bound("old") },
        within: SimDuration::secs(2),
        on_timeout: OnTimeout::Violation,
    });
    plan.wait_leader(Selector::bound("old").not()).agree(Selector::bound("old").not());
    // The log of the old leader diverges from the entries that its group has committed. No other
    // log of the group does.
    plan.bind("divergent", Selector::Group(2).and(Selector::MostDivergent));
    plan.act(Action::Connect(Selector::bound("divergent"))).agree(all_servers());
    plan.then(Step::ExpectNotCommitted { tag: "lost".into() });
    // A group without connections has no leader after a while. The other groups keep theirs.
    plan.disconnect(Selector::Group(3)).propose(Selector::Group(1), 1, "kept");
    plan.then(Step::ExpectCommitted {
        tag: "kept".into(),
        on: all_servers(),
        within: SimDuration::secs(2),
    });
    plan.knobs.check_quorum = true;
    plan.then(Step::ExpectNoLeader { of: Selector::Group(3), after: SimDuration::secs(3) });
    plan.wait_leader(Selector::Group(1).or(Selector::Group(2)));
    plan.act(Action::KeepConnected { at_least: 2 }).sleep(SimDuration::secs(2));
    plan.act(Action::Heal).wait_leader(all_servers());
    // Restart two servers of each group.
    plan.crash(all_servers())
        .act(Action::KeepRunning { at_least: 2 })
        .wait_leader(Selector::Up)
        .agree(Selector::Up);
    plan.restart(all_servers())
        .agree(all_servers())
        .then(Step::ExpectStableTerm { span: SimDuration::secs(1) });
    passes(&plan);
    let recorded = execute_plan(&Groups::of(ShardlabRaft, Flaw::None), &plan, Record::Everything);
    let restarted =
        recorded.timeline().events.into_iter().filter(|event| event.text == "BOOT no. 2");
    let groups: Vec<u32> =
        restarted.filter_map(|event| plan.group_of(NodeId(event.lane as u32))).collect();
    let count = |of: &[u32]| [1, 2, 3].map(|group| of.iter().filter(|it| **it == group).count());
    assert_eq!(
        (count(&groups[..6]), count(&groups[6..])),
        ([2; 3], [1; 3]),
        "two servers of each group restart first, then the third"
    );
}

/// Leadership moves within the group of each selected server.
#[test]
fn a_leadership_transfer_stays_within_its_group() {
    let mut plan = plan("transfer-in-groups", 1);
    plan.wait_leader(all_servers()).agree(all_servers());
    plan.bind("targets", Selector::Group(1).or(Selector::Group(3)).and(Selector::Followers));
    plan.bind("old", Selector::Leader);
    plan.act(Action::Transfer { to: Selector::bound("targets") }).sleep(SimDuration::millis(200));
    let targets_of = |group| Selector::Group(group).and(Selector::bound("targets"));
    let old_of = |group| Selector::Group(group).and(Selector::bound("old"));
    plan.wait_leader(targets_of(1).or(targets_of(3)).or(old_of(2)));
    let report = passes(&plan);
    assert_eq!(report.marks[Mark::TransferStarted as usize], 2);
}

#[test]
fn the_core_may_omit_a_crashed_group() {
    let mut plan = plan("core-without-a-group", 1);
    plan.wait_leader(all_servers()).crash(Selector::Group(2));
    plan.final_phase.core = Some(Selector::Group(1).any(2).or(Selector::Group(3).any(2)));
    passes(&plan);
    // Three servers drawn from all groups may be a minority of some group. Then the run cannot
    // expect progress there, and reports this.
    plan.final_phase.core = Some(all_servers().any(3));
    let unmet: Vec<String> = (0..5)
        .flat_map(|seed| run(&plan.clone().with(|it| it.seed = seed), Flaw::None).unreached)
        .collect();
    let is_reported =
        |what: &String| what.starts_with("recover: ") && what.ends_with("are no majority");
    assert!(!unmet.is_empty() && unmet.iter().all(is_reported), "{unmet:?}");
}

#[test]
fn a_bug_is_reported_in_its_group() {
    if !cfg!(feature = "zoo") {
        return;
    }
    for group in 1..=GROUPS {
        let mut plan = plan("bug-in-a-group", 1);
        plan.wait_leader(all_servers()).agree_many(3, 16, all_servers());
        plan.crash(Selector::Leader).wait_leader(Selector::Up);
        for (bug, by) in
            [("vote-not-durable", "persist-before-send"), ("no-fsync", "persist-before-send")]
        {
            let (check, detail) = detected_by(&plan, Flaw::Bug(group, bug));
            assert!(
                check == by && detail.starts_with(&format!("group {group}: ")),
                "{bug}: {check}: {detail}"
            );
        }
    }
}

/// Two healthy groups do not hide a group without a leader.
#[test]
fn a_group_that_never_elects_a_leader_is_detected() {
    let mut plan = plan("no-leader-in-a-group", 1);
    plan.final_phase.core = Some(plan.majority_selector());
    for group in 1..=GROUPS {
        let (check, detail) = detected_by(&plan, Flaw::NoElections(group));
        let among = |node: &NodeId| detail.contains(&node.to_string());
        let named = plan
            .all_servers()
            .into_iter()
            .filter(among)
            .all(|node| plan.group_of(node) == Some(group));
        assert!(
            check == "progress" && detail.contains("no leader among") && named,
            "{check}: {detail}"
        );
    }
    plan.final_phase.core = None;
    let (check, detail) = detected_by(&plan, Flaw::NoElections(2));
    assert!(
        check == "convergence" && detail.contains("in group 2 there is no leader"),
        "{check}: {detail}"
    );
    plan.wait_leader(all_servers());
    let (check, detail) = detected_by(&plan, Flaw::NoElections(3));
    assert!(
        check == "progress" && detail.contains("no leader among {S7 S8 S9}"),
        "{check}: {detail}"
    );
}

#[test]
fn a_group_that_does_not_converge_is_detected() {
    let mut plan = plan("apart-in-a-group", 1);
    for (node, group) in [(NodeId(2), 1), (NodeId(5), 2), (NodeId(9), 3)] {
        let (check, detail) = detected_by(&plan, Flaw::NeverApplies(node));
        let why = format!("in group {group} {node} has applied #0");
        assert!(check == "convergence" && detail.contains(&why), "{check}: {detail}");
    }
    // Without the convergence check, the final commands detect the flaw.
    plan.final_phase.converge = false;
    let (check, detail) = detected_by(&plan, Flaw::NeverApplies(NodeId(5)));
    assert!(check == "progress" && detail.contains("after all faults"), "{check}: {detail}");
}

#[test]
fn a_server_that_joins_the_wrong_group_is_detected() {
    let (check, detail) = detected_by(&chaos(3), Flaw::WrongGroup(NodeId(4)));
    assert!(detail.contains("S4"), "{check}: {detail}");
}

#[test]
fn a_group_that_floods_the_others_is_detected() {
    let mut plan = plan("flood", 1);
    plan.sleep(SimDuration::secs(10));
    passes(&plan);
    let (check, detail) = detected_by(&plan, Flaw::Storm(2));
    let is_reported =
        detail.starts_with("group 2: ") && detail.contains("messages to other groups");
    assert!(check == "resources" && is_reported, "{check}: {detail}");
}

/// A plan with clients of a key/value service in two groups. Each group has its own keys.
fn kv_plan(seed: u64) -> Plan {
    let mut plan = Plan::new("kv-in-groups", seed, SERVERS);
    plan.suite = "kvraft".into();
    plan.groups = 2;
    let mut rng = Plan::rng(&plan.scenario, seed);
    for number in 0..4 {
        let group = number % 2 + 1;
        let key = format!("key of {group}");
        let op = |rng: &mut Rng, nth| {
            let op = match rng.below(2) {
                0 => KvOp::Get { key: key.clone() },
                _ => KvOp::Append { key: key.clone(), value: format!("{number}.{nth} ") },
            };
            Op::Kv { after: SimDuration::millis(rng.in_range(10..=100)), op }
        };
        let ops = (0..40).map(|nth| op(&mut rng, nth)).collect();
        plan.clients.push(Client {
            talks_to: Selector::Group(group),
            from: SimDuration::ZERO,
            ops,
        });
    }
    for at in [1_000, 2_000, 3_000] {
        let partition = Action::Partition(vec![Selector::Leader]);
        plan.faults.push(Fault { at: SimDuration::millis(at), action: partition });
        plan.faults.push(Fault { at: SimDuration::millis(at + 700), action: Action::Heal });
    }
    plan.net = NetConditions { drop_reply: 100_000, ..NetConditions::default() };
    plan.then(Step::AwaitClients { within: SimDuration::secs(60) });
    plan
}

/// Each group is an independent store, and the oracle compares its replies with its log.
#[test]
fn groups_can_be_independent_key_value_stores() {
    for seed in 0..5 {
        let plan = kv_plan(seed);
        assert_eq!(plan.check(), Ok(()));
        let report =
            execute_plan(&Groups::of(SimAdapter(ShardlabKv), Flaw::None), &plan, Record::Nothing);
        assert_eq!(report.violation(), None, "seed {seed}");
        assert!(report.not_checked.is_empty(), "seed {seed}");
        assert_eq!(report.history.operations.len(), 160, "seed {seed}");
    }
}

#[test]
fn a_wrong_reply_in_one_group_is_detected() {
    if !cfg!(feature = "zoo") {
        return;
    }
    let wrong_reply = |seed, disabled: &[&str]| {
        let mut plan = kv_plan(seed);
        plan.disabled_checks = disabled.iter().copied().map(String::from).collect();
        let report = execute_plan(
            &Groups::of(SimAdapter(ShardlabKv), Flaw::Bug(2, "no-dedup")),
            &plan,
            Record::Nothing,
        );
        let violation = report.violation().cloned();
        violation.map(|violation| (violation.check, violation.detail))
    };
    for (disabled, by, word) in [
        (&[][..], "reply-matches-log", "of group 2"),
        (&["reply-matches-log"][..], "linearizability", "key of 2"),
    ] {
        let found: Vec<(String, String)> =
            (0..5).filter_map(|seed| wrong_reply(seed, disabled)).collect();
        assert!(!found.is_empty(), "`{by}` does not detect no-dedup");
        for (check, detail) in found {
            assert!(check == by && detail.contains(word), "{check}: {detail}");
        }
    }
}
