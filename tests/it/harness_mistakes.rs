//! Known mistakes in simulation harnesses, which hide bugs or cause false reports. For each
//! mistake, a test fails if this laboratory makes it.
//!
//! These tests execute whole runs. Unit tests cover the parts: unknown outcomes in
//! `sim/check/src/lin/tests`, random number streams in `labrpc/src/rng.rs`, and lost writes in
//! `labrpc/src/sim/disk_tests.rs`.

use crate::common::bare_world::{S1, S2, boot_fn, start, world};
use labrpc::Env;
use labrpc::sim::{
    CrashTiming, DiskConditions, Effect, NetConditions, SimCommand, SimDuration, SimHandle,
};
use sim::history::{At, History, Outcome, Reply};
use sim::lin;
use sim::plan::{
    Action, Client, Condition, FinalPhase, KvOp, OnTimeout, Op, Plan, RuleAction, Selector, Step,
};
use sim::runner::{Record, RunReport, run_plan};
use sim::system::MessageClass;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A client appends a value and never receives the reply, although the service executes the
/// command. Another client then reads the value.
fn run_with_lost_reply(seed: u64) -> RunReport {
    let mut plan = Plan::new("custom", seed, 3);
    plan.suite = "kvraft".into();
    plan.knobs.operation_timeout = SimDuration::secs(4);
    let (key, value) = ("k".to_string(), "0;".to_string());
    let kv = |after, op| Op::Kv { after, op };
    let writes = vec![
        kv(SimDuration::ZERO, KvOp::Put { key: key.clone(), value }),
        kv(SimDuration::secs(10), KvOp::Append { key: key.clone(), value: "1;".into() }),
    ];
    let reads = vec![kv(SimDuration::ZERO, KvOp::Get { key })];
    let client = |from, ops| Client { talks_to: Selector::All, from, ops };
    plan.clients = vec![client(SimDuration::secs(5), writes), client(SimDuration::secs(30), reads)];
    let (name, classes) = ("lost".to_string(), vec![MessageClass::ClientReply]);
    let (from, to, action) = (Selector::All, Selector::All, RuleAction::Drop);
    plan.sleep(SimDuration::secs(12));
    plan.act(Action::Rule {
        name: name.clone(),
        from,
        to,
        classes,
        chance: None,
        skip: 0,
        take: None,
        action,
    });
    plan.sleep(SimDuration::secs(13))
        .act(Action::RemoveRule(name))
        .then(Step::AwaitClients { within: SimDuration::secs(20) });
    assert_eq!(plan.check(), Ok(()));
    run_plan(&shardlab::suites::kvraft().system, &plan, Record::Nothing)
}

fn is_linearizable(history: &History) -> bool {
    match lin::check(history, &lin::Kv, lin::Limits::default()) {
        lin::Verdict::Unknown(why) => panic!("the checker gave up on a small history: {why}"),
        verdict => verdict.is_ok(),
    }
}

/// An operation with an unknown outcome stays open in the history, and the run passes. Recording it
/// as failed, or omitting it, would make a correct service look wrong.
#[test]
fn an_unknown_outcome_is_neither_a_failure_nor_omitted() {
    for seed in 0..5 {
        let report = run_with_lost_reply(seed);
        assert_eq!(report.violation(), None, "seed {seed}");
        let history = report.history;
        let [put, append, get] = history.operations.as_slice() else {
            panic!("seed {seed}: {history:?}")
        };
        assert!(matches!(put.outcome, Outcome::Ok { .. }), "seed {seed}: {put:?}");
        assert_eq!(append.outcome, Outcome::Unknown, "seed {seed}");
        let Outcome::Ok { reply: Reply::Value { value: Some(value), .. }, .. } = &get.outcome
        else {
            panic!("seed {seed}: {get:?}")
        };
        assert_eq!(value.as_ref(), b"0;1;", "seed {seed}: the append was not executed");
        assert!(is_linearizable(&history), "seed {seed}");

        let mut as_failed = history.clone();
        let at = At { nth: append.invoked.nth + 1, ..append.invoked };
        as_failed.operations[1].outcome = Outcome::Fail { at };
        assert!(
            !is_linearizable(&as_failed),
            "seed {seed}: a timeout recorded as a failure passes the check"
        );
        let mut omitted = history;
        omitted.operations.remove(1);
        assert!(!is_linearizable(&omitted), "seed {seed}: an omitted append passes the check");
    }
}

/// The numbers that S2 draws, one each millisecond, while S1 draws `other_draws` numbers each
/// millisecond.
fn draws_of_s2(seed: u64, other_draws: u32) -> Vec<u64> {
    let (draws, _, _) = world(seed, NetConditions::default(), move |lab| async move {
        let draws = Arc::new(Mutex::new(Vec::new()));
        let shared = draws.clone();
        let (second, millisecond) = (Duration::from_secs(1), Duration::from_millis(1));
        start(
            &lab,
            S1,
            boot_fn(move |env| async move {
                let mut rng = env.rng("election");
                for _ in 0..20 {
                    (0..other_draws).for_each(|_| _ = rng.below(1_000));
                    env.sleep(millisecond).await;
                }
            }),
        );
        let own = boot_fn(move |env: Env| {
            let shared = shared.clone();
            async move {
                let mut rng = env.rng("election");
                for _ in 0..10 {
                    shared.lock().expect("the lock is not poisoned").push(rng.below(1 << 40));
                    env.sleep(millisecond).await;
                }
            }
        });
        start(&lab, S2, own);
        lab.sleep(second).await;
        std::mem::take(&mut *draws.lock().expect("the lock is not poisoned"))
    });
    draws
}

/// Each node has its own random stream. With one shared stream, removing a draw of one node would
/// change the later draws of all others, and failing runs would be hard to shrink.
#[test]
fn the_draws_of_one_node_do_not_affect_another() {
    let alone = draws_of_s2(3, 0);
    assert_eq!(alone.len(), 10);
    assert_eq!(draws_of_s2(3, 1), alone);
    assert_eq!(draws_of_s2(3, 7), alone);
    assert_ne!(draws_of_s2(4, 0), alone, "the draws do not depend on the seed");
}

/// The content of a file after a crash. The node had synced the first word but not the second.
fn content_after_crash(keep: u32, power: bool) -> Vec<u8> {
    let (found, _, _) = world(1, NetConditions::default(), move |lab: SimHandle| async move {
        let found = Arc::new(Mutex::new(Vec::new()));
        let shared = found.clone();
        let node = boot_fn(move |env: Env| {
            let shared = shared.clone();
            async move {
                let disk = env.disk();
                if let Ok(content) = disk.read("f").await {
                    *shared.lock().expect("the lock is not poisoned") = content;
                    return;
                }
                disk.append("f", b"synced".to_vec()).await.expect("the disk has no faults");
                disk.sync("f").await.expect("the disk has no faults");
                disk.sync_dir().await.expect("the disk has no faults");
                disk.append("f", b"+not".to_vec()).await.expect("the disk has no faults");
                std::future::pending::<()>().await;
            }
        });
        lab.add_node(S1, DiskConditions { keep, tear: 0, ..DiskConditions::default() }, node);
        lab.execute(SimCommand::Boot { node: S1 });
        lab.sleep(Duration::from_secs(1)).await;
        lab.execute(SimCommand::Crash { node: S1, power });
        lab.execute(SimCommand::Boot { node: S1 });
        lab.sleep(Duration::from_secs(1)).await;
        std::mem::take(&mut *found.lock().expect("the lock is not poisoned"))
    });
    found
}

/// A simulated disk that keeps all writes in a power failure would never test whether a server
/// syncs.
#[test]
fn a_power_failure_loses_unsynced_writes_and_a_process_crash_does_not() {
    assert_eq!(content_after_crash(0, true), b"synced");
    assert_eq!(content_after_crash(0, false), b"synced+not");
    assert_eq!(content_after_crash(1_000_000, true), b"synced+not");
}

/// Runs a plan of the suite `raft`, which must pass.
fn passes(plan: &Plan) -> RunReport {
    assert_eq!(plan.check(), Ok(()));
    let report = run_plan(&shardlab::suites::raft().system, plan, Record::Nothing);
    assert_eq!(report.violation(), None, "seed {}", plan.seed);
    report
}

/// A server crashes before it syncs an entry. Then a bit flips in the previous entry, which was
/// durable. The record of the unsynced entry says that the previous entry was durable, so the
/// server must refuse to start. An oracle that ignores unsynced writes would mistake the damage for
/// a torn write, and report the refusal as a violation.
#[test]
fn damage_before_an_unsynced_write_is_not_mistaken_for_a_torn_write() {
    for seed in 0..5 {
        let (mut plan, victim) = (Plan::new("custom", seed, 3), Selector::s(2));
        // The last durable entry is so large that it contains the damaged byte.
        plan.agree_many(3, 16, Selector::All).agree_many(1, 2_000, Selector::All);
        plan.sleep(SimDuration::millis(50)).act(Action::CrashAt {
            who: victim.clone(),
            effect: Effect::Sync,
            on: "log-".into(),
            nth: 1,
            edge: CrashTiming::Before,
            power: false,
            back_after: None,
        });
        plan.agree(victim.clone().not()).then(Step::Await {
            condition: Condition::Down(victim.clone()),
            within: SimDuration::secs(5),
            on_timeout: OnTimeout::Violation,
        });
        let (who, file) = (victim.clone(), "log-".into());
        plan.act(Action::Corrupt { who, file, offset: 1_500, safely: false })
            .restart(victim.clone());
        plan.then(Step::ExpectRecoveryRefused(victim));
        plan.final_phase = FinalPhase { converge: false, ..FinalPhase::default() };
        passes(&plan);
    }
}

/// The plan corrupts two of three disks, and then puts them back to an earlier image. If the
/// laboratory still considered the disks corrupted, it would leave both servers down at the end,
/// and could not check whether the cluster recovers.
#[test]
fn a_corrupted_disk_that_is_replaced_is_tested_again() {
    let victims = Selector::s(2).or(Selector::s(3));
    let mut plan = Plan::new("custom", 1, 3);
    plan.agree(Selector::All).sleep(SimDuration::millis(50));
    plan.take_image(victims.clone(), "intact").crash(victims.clone());
    plan.act(Action::Corrupt {
        who: victims.clone(),
        file: "log-".into(),
        offset: 20,
        safely: false,
    });
    plan.roll_back(victims, "intact");
    assert_eq!(passes(&plan).unreached, [""; 0]);
}

/// The checks that detect missing syncs without the help of a power failure.
#[cfg(feature = "zoo")]
const DISK_CHECKS: [&str; 5] =
    ["persist-before-send", "election-safety", "replication-match", "commit-quorum", "convergence"];

/// A server that never syncs passes on a disk that keeps all writes, and fails on a disk that loses
/// unsynced writes, for every seed.
#[cfg(feature = "zoo")]
#[test]
fn a_missing_sync_is_detected_because_the_disk_loses_unsynced_writes() {
    let suite = shardlab::suites::raft();
    let scenario = suite.scenario("power-lost-by-all").expect("the suite has the scenario");
    for seed in 0..10 {
        let mut plan = suite.plan(scenario, seed, Some("no-fsync"));
        plan.disabled_checks = DISK_CHECKS.map(String::from).into();
        let on = |keep| {
            let mut plan = plan.clone();
            plan.disk.keep = keep;
            run_plan(&suite.system, &plan, Record::Nothing)
        };
        let report = on(plan.disk.keep);
        let violation = report.violation().map(|violation| violation.check.as_str());
        assert_eq!(violation, Some("vote-once"), "seed {seed}: a server must forget its vote");
        assert_eq!(on(1_000_000).violation(), None, "seed {seed}");
    }
}

/// Some violations are transient: at the end of the run nothing is wrong. With the checks of single
/// events disabled, the same run passes, which proves that these checks detected the violation when
/// it happened.
#[cfg(feature = "zoo")]
#[test]
fn a_transient_violation_is_detected_when_it_happens() {
    let suite = shardlab::suites::raft();
    let scenario = suite.scenario("basic-agree").expect("the suite has the scenario");
    for (bug, checks) in [
        // The write becomes durable a moment later.
        ("vote-not-durable", &["persist-before-send"] as &[&str]),
        ("ack-before-durable", &["persist-before-send"]),
        // The entry is committed a moment later.
        ("apply-uncommitted", &["commit-quorum", "index-order"]),
    ] {
        for seed in 0..5 {
            let mut plan = suite.plan(scenario, seed, Some(bug));
            let failing = run_plan(&suite.system, &plan, Record::Nothing);
            let violation = failing
                .violation()
                .unwrap_or_else(|| panic!("no check detects {bug} with seed {seed}"));
            assert!(
                checks.contains(&violation.check.as_str()),
                "{bug}, seed {seed}: {}",
                violation.check
            );
            plan.disabled_checks = checks.iter().map(ToString::to_string).collect();
            let complete = run_plan(&suite.system, &plan, Record::Nothing);
            assert_eq!(
                complete.violation(),
                None,
                "{bug}, seed {seed}: the violation must be transient"
            );
            let (at, end) = (violation.event, complete.events);
            assert!(
                0 < at && at == failing.events && at < end / 2,
                "{bug}, seed {seed}: detected at event {at} of {end}"
            );
        }
    }
}

#[test]
fn a_refusal_during_a_transfer_is_not_blamed_for_a_later_stall() {
    let mut plan = Plan::new("custom", 1, 3);
    plan.agree(Selector::All).bind("old", Selector::Leader);
    plan.act(Action::Transfer { to: Selector::Followers.any(1) });
    let (via, on, within) = (Selector::bound("old"), Selector::All, SimDuration::secs(2));
    plan.then(Step::Agree { count: 1, size: 16, via, on, within });
    let report = run_plan(&shardlab::suites::raft().system, &plan, Record::Nothing);
    let detail = &report.violation().expect("the command has no leader to go to").detail;
    assert!(detail.contains("; none of {S1} leads"), "{detail}");
}
