//! The swarms reach the rare situations that their faults are meant to cause.

use sim::oracle::Mark;
use sim::plan::Plan;
use sim::runner::Record;
use sim::scenario::{Suite, swarm};
use sim::testing::execute_plan;

/// The plans of a suite's swarm that have sampled `choice`.
fn plans_with(suite: &Suite, choice: &str, bug: Option<&str>) -> impl Iterator<Item = Plan> {
    let swarm = suite.scenarios.iter().find(|scenario| scenario.is_hunted());
    let swarm = swarm.expect("each suite has a swarm scenario");
    let has_choice = move |plan: &Plan| plan.sampled.iter().any(|sampled| sampled.contains(choice));
    (0..5_000).map(move |seed| suite.plan(swarm, seed, bug)).filter(has_choice)
}

/// Executes the first plans that have sampled `choice`. At most `runs` of them must together reach
/// all marks.
fn assert_reached(suite: &Suite, choice: &str, runs: usize, marks: &[Mark]) {
    let mut missing = marks.to_vec();
    for plan in plans_with(suite, choice, None).take(runs) {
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
        assert_reached(&suite, "replacements:", 25, &marks);
    }
}

#[test]
fn the_swarm_of_every_suite_loses_durable_data() {
    for suite in shardlab::suites::on_raft() {
        assert_reached(&suite, "truncated-logs:", 5, &[Mark::LostEntriesReported]);
        assert_reached(&suite, "lost-data:", 5, &[Mark::LostEntriesReported]);
        assert_reached(&suite, "lost-disk:", 8, &[Mark::OutdatedServerRefused]);
    }
}

#[test]
fn the_swarms_of_the_stores_repair_damaged_logs() {
    for suite in [shardlab::suites::kvraft(), shardlab::suites::shardkv()] {
        assert_reached(&suite, "damaged-log:", 6, &[Mark::LogLost, Mark::Repaired]);
    }
}

#[cfg(feature = "zoo")]
#[test]
fn the_swarm_detects_the_bugs_that_need_a_damaged_log_or_a_larger_state() {
    let suite = shardlab::suites::kvraft();
    for (choice, bug, check) in [
        ("damaged-log:", "repair-without-barrier", "leader-completeness"),
        ("large-state:", "partial-snapshot-kept", "snapshot-matches-log"),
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
        ("few-sessions:", Mark::EvictedClientReturned),
        ("edge cases for scans", Mark::ScanTruncated),
        ("snapshot-chunks", Mark::ChunkOfDeposedLeader),
        ("lease-race", Mark::LeaseUnderMaximalDrift),
        ("interrupted-move", Mark::RestartBeforeDeletion),
        ("leadership transfers", Mark::TransferGivenUp),
    ] {
        assert_reached(&suite, choice, 20, &[mark]);
    }
}

#[test]
fn the_swarms_of_the_stores_expire_keys_abort_transactions_and_watch() {
    let both =
        [Mark::KeyExpired, Mark::TransactionAborted, Mark::WatchCompacted, Mark::ProtocolReply];
    let choice = "60 % of their writes with a time to live, 2000 bytes";
    let all = [&both[..], &[Mark::WatchAcrossLeaders]].concat();
    assert_reached(&shardlab::suites::kvraft(), choice, 8, &all);
    let all = [&both[..], &[Mark::KeyExpiredAfterMove, Mark::WatchAcrossMove]].concat();
    assert_reached(&shardlab::suites::shardkv(), choice, 15, &all);
}

#[test]
fn each_lab_has_one_swarm_in_which_all_compatible_features_meet_early() {
    for suite in shardlab::suites::all() {
        assert_eq!(suite.scenarios.iter().filter(|it| it.is_hunted()).count(), 1, "{}", suite.name);
        assert_ne!(swarm::unmet_pairs(&suite, 0..10), [[""; 2]; 0], "{}", suite.name);
        for first in [0, 1 << 40] {
            let unmet = swarm::unmet_pairs(&suite, first..first + 5_000);
            assert_eq!(unmet, [[""; 2]; 0], "{}", suite.name);
        }
    }
}

/// The shrinker tries such plans.
#[test]
fn the_strict_ending_passes_if_a_sharded_store_has_only_its_controller() {
    let suite = shardlab::suites::shardkv();
    let mut plan = Plan::new("only-a-controller", 0, 3);
    plan.suite = suite.name.into();
    plan.clients.push(sim::scenario::dsl::idle_client(sim::plan::Selector::All));
    plan.set(labrpc::settings::STRICT_CHECKS.name, 1);
    assert_eq!(execute_plan(&suite.system, &plan, Record::Nothing).violation(), None);
}

/// The first failure of the swarm with this bug. The same plan must pass without the bug.
#[cfg(feature = "zoo")]
fn first_detection(suite: &Suite, bug: &str, seeds: usize) -> Option<String> {
    let run = |plan: &Plan| sim::runner::run_plan(&suite.system, plan, Record::Nothing);
    let failure = |plan: Plan| Some((run(&plan).violation()?.check.clone(), plan));
    let (check, plan) = plans_with(suite, "", Some(bug)).take(seeds).find_map(failure)?;
    let without_bug = run(&Plan { bug: None, ..plan });
    assert_eq!(without_bug.violation(), None, "{bug}, seed {}", without_bug.seed);
    Some(check)
}

#[cfg(feature = "zoo")]
#[test]
fn the_swarms_notice_a_broken_rule_before_it_does_damage() {
    use shardlab::suites::{kvraft, raft};
    for (suite, bug, check) in [
        (raft(), "timer-reset-by-refusal", "election-timeout"),
        (raft(), "timer-kept-after-vote", "election-timeout"),
        (raft(), "vote-rejects-if-either-greater", "vote-refusal"),
        (kvraft(), "follower-index-unconfirmed", "read-confirmed"),
        (kvraft(), "lease-from-receipt", "lease"),
        (kvraft(), "lease-ignores-drift", "lease"),
        (kvraft(), "lease-after-transfer", "lease"),
        (kvraft(), "restarted-voter-votes", "lease"),
    ] {
        assert_eq!(first_detection(&suite, bug, 1_000).as_deref(), Some(check), "{bug}");
    }
}

/// All bugs take minutes, so without `SHARDLAB_SEEDS` only the first of each suite is hunted.
#[cfg(feature = "zoo")]
#[test]
fn a_hunt_of_3000_seeds_detects_bugs_without_a_targeted_scenario() {
    let count = if std::env::var_os("SHARDLAB_SEEDS").is_some() { usize::MAX } else { 1 };
    let mut missed = Vec::new();
    for suite in shardlab::suites::all() {
        let bugs = suite.system.bugs().into_iter().filter(|bug| bug.directed.is_none());
        missed.extend(
            bugs.take(count)
                .map(|bug| bug.name)
                .filter(|bug| first_detection(&suite, bug, 3_000).is_none()),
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
        assert!(first_detection(&shardlab::suites::raft(), bug, 3_000).is_some(), "{bug}");
    }
}
