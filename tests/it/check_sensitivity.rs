//! Each check that a planted bug names matters: if the check is disabled, another check detects the
//! bug later, or no check does. For the other checks, [`SECONDARY_CHECKS`] gives a reason.

use sim::oracle::all_checks;
use sim::runner::Record;
use sim::scenario::Suite;
use sim::system::BugInfo;
use std::collections::BTreeMap;

/// A check that is never the first to detect a planted bug in the bug's targeted scenario.
struct SecondaryCheck {
    check: &'static str,
    /// A bug that the check detects in the bug's scenario when all other checks are disabled.
    detects: Option<&'static str>,
    reason: &'static str,
}

const SECONDARY_CHECKS: &[SecondaryCheck] = &[
    SecondaryCheck {
        check: "vote-once",
        detects: Some("vote-not-durable"),
        reason: "other checks find a second vote earlier, in a reply or on the disk; a Raft whose disk \
              the oracle cannot follow has only this check",
    },
    SecondaryCheck {
        check: "term-catch-up",
        detects: None,
        reason: "a server that ignores a later term is safe but slow; no planted bug \
              does this",
    },
    SecondaryCheck {
        check: "index-order",
        detects: Some("vote-ignores-log"),
        reason: "it compares the indexes of one server, which become inconsistent only after another \
              violation, or in another Raft",
    },
    SecondaryCheck {
        check: "unique-entry",
        detects: Some("no-fsync"),
        reason: "two entries with the same index and term need two leaders, or a leader that lost \
              its log; other checks detect both earlier",
    },
    SecondaryCheck {
        check: "leader-append-only",
        detects: None,
        reason: "no planted bug makes a leader truncate its own log: this code has no condition that could \
              be missing",
    },
    SecondaryCheck {
        check: "acked-survives",
        detects: None,
        reason: "an acknowledged entry that is lost was not durable on a majority, or was overwritten; \
              other checks detect both earlier",
    },
    SecondaryCheck {
        check: "message-immutable",
        detects: None,
        reason: "it checks the simulated network and not the system",
    },
    SecondaryCheck {
        check: "resources",
        detects: None,
        reason: "it limits logs and messages; `retry-storm` is the first to detect the planted bug \
              that wastes entries",
    },
    SecondaryCheck {
        check: "election-timeout",
        detects: None,
        reason: "only swarms have this check; they detect the bugs of the election timer with it",
    },
    SecondaryCheck {
        check: "vote-refusal",
        detects: None,
        reason: "only swarms have this check; they detect `vote-rejects-if-either-greater` with it",
    },
    SecondaryCheck {
        check: "members-in-use",
        detects: None,
        reason: "only the adapters of libraries report their members; it detects a bug of openraft",
    },
    SecondaryCheck {
        check: "atomic-commit",
        detects: None,
        reason: "the bugs of two-phase commit have no scenario; the swarms of shardkv detect them",
    },
    SecondaryCheck {
        check: "message-count",
        detects: None,
        reason: "a limit of single scenarios; a planted bug that sends more messages is also too slow",
    },
    SecondaryCheck {
        check: "disk-size",
        detects: None,
        reason: "a limit of single scenarios; `shard-storage` detects the bug that keeps too much \
              data",
    },
    SecondaryCheck {
        check: "protocol",
        detects: None,
        reason: "the bugs of connections have no scenario; the swarms and `pipelines.rs` detect them",
    },
    SecondaryCheck {
        check: "limits",
        detects: None,
        reason: "no planted bug ignores a limit; mutants of the size checks violate it",
    },
    SecondaryCheck {
        check: "read-age",
        detects: None,
        reason: "the bugs that change the age of a read have no scenario; the swarm detects them",
    },
    SecondaryCheck {
        check: "complete-digest",
        detects: None,
        reason: "it checks the digests on which other checks rely; mutants of the digests violate it",
    },
    SecondaryCheck {
        check: "checker-inconclusive",
        detects: None,
        reason: "it reports that the linearizability checker ran out of memory, which says nothing \
              about the system",
    },
    SecondaryCheck {
        check: "panic",
        detects: None,
        reason: "it ends the run and cannot be disabled; any bug may cause it",
    },
    SecondaryCheck {
        check: "not-written",
        detects: None,
        reason: "it reports the skeleton of the course; the tests of the course violate it",
    },
    SecondaryCheck {
        check: "budget-exceeded",
        detects: None,
        reason: "it ends the run and cannot be disabled; any bug may cause it",
    },
    SecondaryCheck {
        check: "recovery-refused",
        detects: Some("snap-log-not-atomic"),
        reason: "`recovery` detects a damaged disk at the power failure, before the server refuses \
              to start from it",
    },
    SecondaryCheck {
        check: "room-kept",
        detects: None,
        reason: "the bugs of full disks have no scenario; the swarms of disks detect them",
    },
    SecondaryCheck {
        check: "service",
        detects: None,
        reason: "`hung-leader-stays` has no scenario; the strict ending of the swarms detects it",
    },
    SecondaryCheck {
        check: "read-confirmed",
        detects: None,
        reason: "`earlier-round-confirms` has no scenario; the swarms of Raft detect it",
    },
    SecondaryCheck {
        check: "lease",
        detects: None,
        reason: "only swarms have this check; they detect the bugs of leases with it",
    },
    SecondaryCheck {
        check: "leftovers",
        detects: None,
        reason: "`expired-tickets-stay` has no scenario; the swarms of replicas detect it",
    },
    SecondaryCheck {
        check: "healthy-disk",
        detects: None,
        reason: "`file-cut-under-view` has no scenario; the swarms of replicas detect it",
    },
    SecondaryCheck {
        check: "no-phantom",
        detects: None,
        reason: "no planted bug invents a value or refuses a stored write; a unit test violates it",
    },
    SecondaryCheck {
        check: "backup-complete",
        detects: None,
        reason: "the bugs of backups have no scenario; the swarms with operators detect them",
    },
    SecondaryCheck {
        check: "procedure-outcome",
        detects: None,
        reason: "the bugs of procedures have no scenario; the swarms with operators detect them",
    },
    SecondaryCheck {
        check: "watch-timely",
        detects: None,
        reason: "the bugs of watches have no scenario; `operations-swarm` detects them",
    },
    SecondaryCheck {
        check: "change-keeps-majority",
        detects: None,
        reason: "its bug has no scenario; `operations-swarm` detects it",
    },
];

/// The check that detects a bug in its scenario when the `disabled` checks are off.
fn detected_by(suite: &Suite, bug: &BugInfo, seed: u64, disabled: &[&str]) -> Option<String> {
    let (scenario, _) = bug.directed.expect("the bug has a targeted scenario");
    let scenario = suite.scenario(scenario).expect("the suite has the scenario");
    let mut plan = suite.plan(scenario, seed, Some(bug.name));
    plan.disabled_checks = disabled.iter().copied().map(String::from).collect();
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    report.violation().map(|violation| violation.check.clone())
}

/// The planted bugs, grouped by the check that must detect them.
fn bugs_by_check(suites: &[Suite]) -> BTreeMap<&'static str, Vec<(&Suite, BugInfo)>> {
    let mut by_check: BTreeMap<&'static str, Vec<(&Suite, BugInfo)>> = BTreeMap::new();
    for suite in suites {
        for bug in suite.system.bugs() {
            if let Some((_, check)) = bug.directed {
                by_check.entry(check).or_default().push((suite, bug));
            }
        }
    }
    by_check
}

/// Each check that a planted bug names is the first to detect one such bug. If the check is
/// disabled, another check detects this bug, or none does.
#[test]
fn disabling_a_named_check_changes_how_a_bug_is_detected() {
    let suites = shardlab::suites::all();
    for (check, bugs) in bugs_by_check(&suites) {
        let matters = bugs.iter().any(|(suite, bug)| {
            detected_by(suite, bug, 0, &[]).as_deref() == Some(check)
                && detected_by(suite, bug, 0, &[check]).as_deref() != Some(check)
        });
        assert!(matters, "nothing changes when `{check}` is disabled");
    }
}

/// Each check is either named by a bug or listed here with a reason.
#[test]
fn every_check_is_named_by_a_bug_or_listed_with_a_reason() {
    let suites = shardlab::suites::all();
    let by_check = bugs_by_check(&suites);
    let listed: Vec<&str> = SECONDARY_CHECKS.iter().map(|one| one.check).collect();
    let unnamed: Vec<&str> = all_checks()
        .iter()
        .map(|card| card.id)
        .filter(|check| !by_check.contains_key(check))
        .collect();
    assert_eq!(
        unnamed, listed,
        "the checks that no planted bug names (left) must be those in SECONDARY_CHECKS (right)"
    );
    assert!(
        SECONDARY_CHECKS.iter().all(|one| one.reason.len() > 20),
        "a check in SECONDARY_CHECKS has no reason"
    );
}

#[test]
fn secondary_checks_detect_their_bug_when_all_others_are_disabled() {
    let suites = shardlab::suites::all();
    for SecondaryCheck { check, detects, .. } in SECONDARY_CHECKS {
        let Some(name) = detects else { continue };
        let others: Vec<&str> = all_checks()
            .iter()
            .map(|card| card.id)
            .filter(|id| id != check && !sim::oracle::ALWAYS_ENABLED.contains(id))
            .collect();
        let by = suites.iter().find_map(|suite| {
            let bug = suite.system.bugs().into_iter().find(|bug| bug.name == *name)?;
            Some(detected_by(suite, &bug, 0, &others))
        });
        assert_eq!(by.flatten().as_deref(), Some(*check), "{name}, with only `{check}` enabled");
    }
}
