//! The swarms reach the rare situations that their faults are meant to cause.

use sim::oracle::Mark;
use sim::plan::Plan;
use sim::runner::Record;
use sim::scenario::{Origin, Suite};
use sim::testing::execute_plan;
use sim_model::kit::builder::{FocusChoice, PlanBuilder};

/// The plans of a suite's swarm that have sampled `choice`.
fn plans_with(suite: &Suite, choice: &str, bug: Option<&str>) -> impl Iterator<Item = Plan> {
    let swarm = suite.scenarios.iter().find(|scenario| scenario.origin == Origin::Swarm);
    let swarm = swarm.expect("each suite has a swarm scenario");
    let has_choice = move |plan: &Plan| plan.sampled.iter().any(|sampled| sampled.contains(choice));
    (0..1_000).map(move |seed| suite.plan(swarm, seed, bug)).filter(has_choice)
}

/// The usual faults of each seed, whether or not a focus replaces them in a hunt.
fn unfocused_plans(suite: &Suite) -> impl Iterator<Item = Plan> {
    let swarm = suite.scenarios.iter().find(|scenario| scenario.origin == Origin::Swarm).unwrap();
    (0..1_000).map(|seed| {
        let mut builder = PlanBuilder::new(swarm.name, seed, &suite.system);
        builder.focus = FocusChoice::Only("none");
        suite.plan_by(builder, swarm, None)
    })
}

/// Executes the first plans that have sampled `choice`. At most `runs` of them must together reach
/// all marks.
fn assert_reached(suite: &Suite, choice: &str, runs: usize, marks: &[Mark]) {
    assert_reached_by(suite, choice, plans_with(suite, choice, None).take(runs), marks);
}

fn assert_reached_by(
    suite: &Suite,
    choice: &str,
    plans: impl Iterator<Item = Plan>,
    marks: &[Mark],
) {
    let mut missing = marks.to_vec();
    for plan in plans {
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        assert_eq!(report.violation(), None, "{}, seed {}", suite.name, plan.seed);
        missing.retain(|mark| report.marks[*mark as usize] == 0);
    }
    assert!(missing.is_empty(), "{}: no run with `{choice}` reaches {missing:?}", suite.name);
}

#[test]
fn the_swarm_of_every_suite_replaces_servers() {
    let marks = [
        Mark::LearnerPromoted,
        Mark::LeaderRemovedItself,
        Mark::RemovedWhileDown,
        Mark::DamagedVoterRemoved,
        Mark::RemovedServerCampaigned,
        Mark::RemovedServerReturned,
    ];
    for suite in shardlab::suites::on_raft() {
        assert_reached(&suite, "then replacements", 10, &marks);
    }
}

#[test]
fn the_swarm_of_every_suite_loses_durable_data() {
    for suite in shardlab::suites::on_raft() {
        let choice = "the end of their logs";
        let plans = unfocused_plans(&suite).filter(|plan| plan.sampled.concat().contains(choice));
        assert_reached_by(&suite, choice, plans.take(5), &[Mark::LostEntriesReported]);
        assert_reached(&suite, "focus lost-data", 5, &[Mark::LostEntriesReported]);
        assert_reached(&suite, "an old or empty disk", 5, &[Mark::OutdatedServerRefused]);
    }
}

#[test]
fn the_swarms_of_the_stores_repair_damaged_logs() {
    for suite in [shardlab::suites::kvraft(), shardlab::suites::shardkv()] {
        assert_reached(&suite, "damage to the log", 3, &[Mark::LogLost, Mark::Repaired]);
    }
}

#[cfg(feature = "zoo")]
#[test]
fn the_swarm_detects_the_bugs_that_need_a_damaged_log_or_a_larger_state() {
    let suite = shardlab::suites::kvraft();
    for (choice, bug, check) in [
        ("damage to the log", "repair-without-barrier", "leader-completeness"),
        ("larger values", "partial-snapshot-kept", "snapshot-matches-log"),
    ] {
        let is_detected = plans_with(&suite, choice, Some(bug)).any(|plan| {
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            report.violation().is_some_and(|violation| violation.check == check)
        });
        assert!(is_detected, "no run with `{choice}` detects {bug}");
    }
}

#[test]
fn the_swarm_of_the_sharded_store_strains_sessions_scans_snapshots_leases_and_moves() {
    let suite = shardlab::suites::all().into_iter().find(|suite| suite.name == "shardkv").unwrap();
    for (choice, mark) in [
        ("client sessions", Mark::EvictedClientReturned),
        ("edge cases for scans", Mark::ScanTruncated),
        ("nemesis snapshot-chunks", Mark::ChunkOfDeposedLeader),
        ("nemesis lease-race", Mark::LeaseUnderMaximalDrift),
        ("nemesis interrupted-move", Mark::RestartBeforeDeletion),
        ("leadership transfers", Mark::TransferGivenUp),
    ] {
        assert_reached(&suite, choice, 10, &[mark]);
    }
}

#[test]
fn the_swarms_of_the_stores_expire_keys_abort_transactions_and_watch() {
    let both =
        [Mark::KeyExpired, Mark::TransactionAborted, Mark::WatchCompacted, Mark::ProtocolReply];
    let choice = "60 % of their writes with a time to live, 2000 bytes";
    let all = [&both[..], &[Mark::WatchAcrossLeaders]].concat();
    assert_reached(&shardlab::suites::kvraft(), choice, 3, &all);
    let all = [&both[..], &[Mark::KeyExpiredAfterMove, Mark::WatchAcrossMove]].concat();
    assert_reached(&shardlab::suites::shardkv(), choice, 5, &all);
}

/// The first of these seeds with which the swarm detects a bug. It must pass without the bug.
#[cfg(feature = "zoo")]
fn first_detection(suite: &Suite, bug: &str, seeds: u64) -> Option<u64> {
    use sim::runner::run_plan;
    let fails = |plan: &Plan| run_plan(&suite.system, plan, Record::Nothing).violation().is_some();
    // Most of these bugs need a focus, and some a command. Those seeds go first.
    let needs_command = ["rename-", "flush-"].iter().any(|command| bug.starts_with(command));
    let needed = if needs_command { "commands of Redis" } else { "focus " };
    let is_likely = |plan: &Plan| {
        for (swarm, words) in [("disk", ["room", "full-store"]), ("replica", ["cut-", "tickets"])] {
            if plan.scenario.ends_with(&format!("{swarm}-swarm")) {
                return words.iter().any(|word| bug.contains(word));
            }
        }
        !plan.operators.is_empty() || plan.sampled.iter().any(|choice| choice.contains(needed))
    };
    let swarms = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Swarm);
    let of_seed = |seed| swarms.clone().map(move |swarm| suite.plan(swarm, seed, Some(bug)));
    let plans = |likely| (0..seeds).flat_map(of_seed).filter(move |it| is_likely(it) == likely);
    let mut plan = plans(true).chain(plans(false)).find(fails)?;
    plan.bug = None;
    assert!(!fails(&plan), "{bug}, {} seed {}", plan.scenario, plan.seed);
    Some(plan.seed)
}

/// All bugs take minutes, so without `SHARDLAB_SEEDS` only the first of each suite is hunted.
#[cfg(feature = "zoo")]
#[test]
fn a_hunt_of_150_seeds_detects_bugs_without_a_targeted_scenario() {
    let count = if std::env::var_os("SHARDLAB_SEEDS").is_some() { usize::MAX } else { 1 };
    let mut missed = Vec::new();
    for suite in shardlab::suites::all() {
        let bugs = suite.system.bugs().into_iter().filter(|bug| bug.directed.is_none());
        missed.extend(
            bugs.take(count)
                .map(|bug| bug.name)
                .filter(|bug| first_detection(&suite, bug, 150).is_none()),
        );
    }
    assert_eq!(missed, [""; 0]);
}

#[cfg(feature = "zoo")]
#[test]
fn a_hunt_detects_the_bugs_that_need_a_lasting_fault_a_stale_chunk_or_lost_data() {
    for bug in [
        "timer-reset-by-stale-rpc",
        "stale-chunk-accepted",
        "vote-forgets-lost-entries",
        "campaign-without-lost-entries",
        "loss-forgotten-too-early",
        "boot-number-trusted",
        "unreachable-voters-accepted",
    ] {
        assert!(first_detection(&shardlab::suites::raft(), bug, 1_000).is_some(), "{bug}");
    }
}
