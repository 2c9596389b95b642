//! Runs are deterministic: the plan alone determines the digest, even in another process or with a
//! trace. The regression plans of fixed bugs pass.

use sim::lin::{Limits, Verdict};
use sim::oracle::Mark;
use sim::plan::Plan;
use sim::runner::run_plan;
use sim::runner::{Record, RunSummary};
use sim::scenario::{Scenario, Suite};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// Proves that a regression plan still covers its situation.
enum Proof {
    /// With this planted bug, this check fails.
    Bug(&'static str, &'static str),
    /// The run reaches this coverage mark.
    Mark(Mark),
    /// Without hints, the linearizability checker needs much memory for the history.
    HardHistory,
    /// The trace has the second text after the first.
    Order(&'static str, &'static str),
}

/// The regression plans. Code changes can alter a run so that its situation no longer occurs. Such
/// a plan would always pass and test nothing, so each one has a proof.
const KEPT: &[(&str, Proof)] = &[
    ("clients-fill-the-disk", Proof::Bug("free-room-ignored", "room-kept")),
    ("one-copy-of-the-header-is-unreadable", Proof::Bug("unreadable-header-is-fatal", "progress")),
    ("disk-error-arrives-after-the-faults-end", Proof::Order("PHASE converge", "STOPS")),
    ("last-group-leaves-during-the-ending", Proof::Order("PHASE serve", "the last group has left")),
    ("shard-moves-as-all-disks-fill", Proof::Order("fill all disks", "a shard moves while all")),
    ("old-member-outruns-an-unknown-candidate", Proof::Bug("vote-for-members-only", "progress")),
    ("log-compacted-while-follower-catches-up", Proof::Mark(Mark::SnapshotSent)),
    ("full-log-refuses-the-first-command-of-a-term", Proof::Mark(Mark::OldTermCommittedIndirectly)),
    ("reads-repeat-the-chunks-of-a-snapshot", Proof::Mark(Mark::SnapshotSent)),
    (
        "budget-ends-each-descent-of-anti-entropy",
        Proof::Bug("merkle-child-skipped", "replica-convergence"),
    ),
    ("rejections-fill-a-narrow-link-with-copies", Proof::Mark(Mark::ReadConfirmed)),
    ("scrub-reads-a-replaced-engine", Proof::Mark(Mark::SnapshotSent)),
    ("truncation-across-many-terms", Proof::Mark(Mark::ConflictTruncated)),
    ("truncation-durable-after-new-commit", Proof::Mark(Mark::ConflictTruncated)),
    ("ack-of-earlier-term-after-truncation", Proof::Mark(Mark::ConflictTruncated)),
    ("election-won-in-an-old-term", Proof::Mark(Mark::LateDelivery)),
    ("leader-removed-before-followers-learn", Proof::Bug("leaving-server-keeps-still", "progress")),
    (
        "snapshot-chunk-requested-and-discarded",
        Proof::Bug("older-local-snapshot-wins", "snapshot-matches-log"),
    ),
    ("read-completed-during-crash", Proof::Mark(Mark::ReadConfirmed)),
    ("read-confirmed-by-stale-rejection", Proof::Bug("stale-round-confirms-reads", "read-index")),
    ("repeated-reads-fill-the-log", Proof::Bug("each-retry-is-logged", "progress")),
    ("retries-fill-the-log", Proof::Bug("each-retry-is-logged", "retry-storm")),
    ("snapshot-applied-before-durable", Proof::Bug("stale-install-rolls-back", "apply-order")),
    ("snapshot-abandoned-and-not-resent", Proof::Mark(Mark::SnapshotSent)),
    ("snapshot-durable-before-term", Proof::Bug("snapshot-before-term", "log-well-formed")),
    ("waiting-chunk-is-no-sign-of-a-leader", Proof::Mark(Mark::SnapshotSent)),
    ("old-log-kept-beside-an-engine", Proof::Mark(Mark::SnapshotSent)),
    ("ticks-race-with-removals", Proof::Mark(Mark::TickAfterRemoval)),
    ("log-only-in-the-cache-after-a-failed-sync", Proof::Bug("cached-log-trusted", "recovery")),
    (
        "header-only-in-the-cache-after-a-failed-sync",
        Proof::Bug("cached-header-trusted", "recovery"),
    ),
    ("repair-older-than-the-damaged-engine", Proof::Mark(Mark::Repaired)),
    ("abandoned-chunks-use-up-the-transfer-rate", Proof::Mark(Mark::SnapshotSent)),
    ("history-with-many-unknown-outcomes", Proof::HardHistory),
    ("burst-after-disk-stall", Proof::Mark(Mark::ApplyBurst)),
    (
        "inflight-window-full-of-lost-requests",
        Proof::Bug("snapshot-never-sent-when-idle", "progress"),
    ),
    (
        "old-disk-accepted-after-a-start-alone",
        Proof::Bug("boot-number-trusted", "leader-completeness"),
    ),
    ("second-process-votes-for-a-server", Proof::Bug("outdated-peers-heard", "election-safety")),
    ("follower-stuck-after-its-log-was-cut", Proof::Bug("lost-entries-still-counted", "progress")),
    (
        "follower-stuck-after-its-last-write-was-damaged",
        Proof::Bug("lost-entries-still-counted", "progress"),
    ),
    (
        "committed-entries-lost-to-an-old-disk",
        Proof::Bug("outdated-peers-heard", "leader-completeness"),
    ),
    (
        "committed-entries-lost-to-an-empty-disk",
        Proof::Bug("outdated-peers-heard", "leader-completeness"),
    ),
    ("entries-wait-for-a-full-disk", Proof::Order("INSTALLS snapshot", "appends #25@T2")),
    ("tick-waits-for-a-full-log", Proof::Mark(Mark::KeyExpired)),
    ("leader-of-a-left-group-is-unlisted", Proof::Order("members: S5 S6 S8", "deleted")),
    ("scan-follows-a-failed-mget", Proof::Order("PAUSED", "returns: unknown outcome")),
    ("progress-without-an-answer", Proof::Bug("progress-without-answer", "watch-timely")),
    ("disk-fills-during-a-log-write", Proof::Bug("log-write-ignores-free-space", "room-kept")),
    ("join-waits-for-full-nodes", Proof::Bug("move-waits-for-hints", "availability")),
    ("full-home-does-not-confirm-its-copy", Proof::Bug("full-node-drops-known-copy", "room-kept")),
    ("leader-with-a-hung-disk", Proof::Bug("hung-leader-stays", "service")),
    ("reads-keep-a-hung-leader-busy", Proof::Bug("hung-leader-stays", "progress")),
    ("follower-needs-a-snapshot-of-a-hung-leader", Proof::Bug("hung-leader-stays", "progress")),
    (
        "follower-needs-the-archive-of-a-hung-leader",
        Proof::Order("serve while each sync", "transfers leadership to"),
    ),
    ("repeated-deletions-delay-a-shard", Proof::Order("INSTALLED", "deleted")),
    ("slow-leader-after-a-partition", Proof::Bug("hung-leader-stays", "service")),
    ("leader-with-a-slow-disk", Proof::Bug("clerk-never-waits-longer", "service")),
    ("stamps-fill-a-full-disk", Proof::Order("is nearly full", "collect")),
    ("handover-to-a-full-server", Proof::Bug("handover-trusts-old-reports", "service")),
    ("election-on-full-disks", Proof::Bug("full-follower-refuses-noop", "service")),
    ("follower-frees-space-on-a-full-disk", Proof::Order("fill each disk", "written")),
    ("followers-regain-free-space", Proof::Bug("full-disk-remembered", "service")),
    ("survivor-beats-newer-backup", Proof::Bug("survivor-beats-newer-backup", "backup-complete")),
    ("old-copy-after-rejoin", Proof::Bug("rejoin-keeps-stamp", "no-resurrection")),
    ("removal-drops-last-copies", Proof::Bug("removal-drops-last-copies", "procedure-outcome")),
    ("replacements-overlap", Proof::Bug("replace-before-peers-equal", "procedure-outcome")),
    ("replace-stops-before-check", Proof::Bug("replace-stops-before-check", "procedure-outcome")),
    (
        "backup-misses-silent-fallbacks",
        Proof::Bug("backup-misses-silent-fallbacks", "backup-complete"),
    ),
    (
        "join-overtakes-a-replacement",
        Proof::Order("`cluster replace S7 (by S8)` succeeds", "group 2 adopts configuration 2"),
    ),
    ("full-learner-beside-a-full-voter", Proof::Order("PHASE endure", "PHASE restart")),
    ("refused-copy-on-a-full-disk", Proof::Order("is nearly full", "REFUSES to start: the disk")),
    ("small-rounds-move-many-keys", Proof::Order("PHASE converge", "is no longer a home")),
    ("more-writers-than-sessions-at-a-slow-leader", Proof::Order("each sync of", "PHASE restart")),
    ("locking-read-loses-its-session", Proof::Order("evicts client session", "returns: ok")),
    (
        "restore-evicts-its-own-sessions",
        Proof::Order("has lost client session", "`cluster restore` succeeds"),
    ),
];

fn load_plan(name: &str) -> Plan {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/plans").join(format!("{name}.json"));
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let plan = Plan::from_json(&text);
    plan.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn regression_plans_pass_and_still_cover_their_situations() {
    let suites = shardlab::suites::all();
    for (name, proof) in KEPT {
        let mut plan = load_plan(name);
        let suite = suites.iter().find(|suite| suite.name == plan.suite).expect("the suite exists");
        let report = run_plan(&suite.system, &plan, Record::Nothing);
        if let Some(violation) = report.violation() {
            panic!("{name}: {} {}", violation.check, violation.detail);
        }
        assert!(report.recording.is_none(), "{name}");
        match proof {
            Proof::Mark(mark) => {
                assert!(report.marks[*mark as usize] > 0, "{name}: {mark:?} is not reached")
            }
            Proof::Order(first, second) => {
                let mut replay = Command::new(env!("CARGO_BIN_EXE_shardlab"));
                replay.args(["replay", &format!("../tests/plans/{name}.json"), "--trace"]);
                let trace = String::from_utf8(replay.output().unwrap().stdout).unwrap();
                assert!(trace.split_once(first).is_some_and(|it| it.1.contains(second)), "{trace}");
            }
            Proof::HardHistory => {
                let verdict = sim::check_store(&report.history, Limits { memory: 32 << 20 });
                assert!(matches!(verdict, Verdict::Unknown(_)), "{name}: {verdict}");
            }
            Proof::Bug(..) if !cfg!(feature = "zoo") => {}
            Proof::Bug(bug, check) => {
                plan.bug = Some((*bug).into());
                let report = run_plan(&suite.system, &plan, Record::Nothing);
                let seen = report.violation().map(|violation| violation.check.as_str());
                assert_eq!(seen, Some(*check), "{name} with {bug}");
            }
        }
    }
}

/// A change of the simulator, or of a collection, must not change a run by accident.
#[test]
fn each_regression_plan_keeps_its_digest() {
    let (suites, names) =
        (shardlab::suites::all(), BTreeSet::from_iter(KEPT.iter().map(|it| it.0)));
    let line = |name: &str| {
        let plan = load_plan(name);
        let suite = suites.iter().find(|suite| suite.name == plan.suite).expect("the suite exists");
        format!("{:016x} {name}\n", run_plan(&suite.system, &plan, Record::Nothing).digest)
    };
    let (file, digests) =
        ("../tests/plan-digests.txt", String::from_iter(names.into_iter().map(line)));
    if std::env::var_os("UPDATE_PAGES").is_some() {
        std::fs::write(file, &digests).unwrap();
    }
    let kept = std::fs::read_to_string(file).unwrap();
    let changed = Vec::from_iter(digests.lines().filter(|line| !kept.contains(line)));
    assert!(digests == kept, "if these runs must change, set UPDATE_PAGES=1: {changed:#?}");
}

#[test]
fn every_regression_plan_has_a_proof() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/plans");
    let files = std::fs::read_dir(folder).expect("the folder exists");
    let found: BTreeSet<String> = files
        .map(|file| file.expect("the file is readable").file_name().to_string_lossy().into_owned())
        .collect();
    assert_eq!(found, KEPT.iter().map(|(name, _)| format!("{name}.json")).collect());
}

fn scenarios() -> Vec<(Arc<Suite>, Scenario)> {
    let suites = shardlab::suites::all().into_iter().chain(course::reference_suites());
    let of = |suite: Arc<Suite>| {
        suite.scenarios.clone().into_iter().map(move |scenario| (suite.clone(), scenario))
    };
    suites.map(Arc::new).flat_map(of).collect()
}

#[test]
fn generated_plans_are_valid() {
    for (suite, scenario) in scenarios() {
        // Some features meet only rarely, and a plan that is not valid cannot be replayed.
        let seeds = if scenario.is_hunted() { 1_000 } else { 20 };
        for seed in 0..seeds {
            assert_eq!(
                suite.plan(&scenario, seed, None).check(),
                Ok(()),
                "{} {seed}",
                scenario.name
            );
        }
    }
}

#[test]
fn a_plan_survives_a_round_trip_through_json() {
    for (suite, scenario) in scenarios() {
        let plan = suite.plan(&scenario, 5, None);
        let back = Plan::parse(&plan.to_json()).expect("generated plans are valid");
        assert_eq!(plan, back, "{}", scenario.name);
    }
}

/// Runs all scenarios with the command. Returns the results by scenario and seed.
fn runs_of_command(seeds: &str) -> BTreeMap<(String, u64), RunSummary> {
    let file = crate::commands::unused_path("digests.json");
    let ended = Command::new(env!("CARGO_BIN_EXE_shardlab"))
        .args(["run", "--quiet", "--seeds", seeds, "--jobs", "2", "--json"])
        .arg(&file)
        .output()
        .expect("the program starts");
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stdout));
    let text = std::fs::read_to_string(&file).expect("the command writes its results");
    let runs = text.lines().map(|line| serde_json::from_str(line).expect("each line is a result"));
    runs.map(|run: RunSummary| ((run.scenario.clone(), run.seed), run)).collect()
}

/// One repetition changes the process, the order and the recording at once. If it differs,
/// `run --check-determinism` shows whether the process is the cause.
#[test]
fn a_digest_depends_on_the_seed_but_not_on_the_process_the_order_or_a_recording() {
    let theirs = runs_of_command("3..5");
    assert_eq!(theirs.len(), scenarios().len() * 2);
    for (suite, scenario) in scenarios().into_iter().rev() {
        let name = scenario.name;
        let [other, same] = [3, 4].map(|seed| &theirs[&(name.into(), seed)]);
        assert_ne!(other.digest, same.digest, "{name}");
        let ours = run_plan(&suite.system, &suite.plan(&scenario, 4, None), Record::Everything);
        let (digest, run) = (format!("{:016x}", ours.digest), ours.timeline());
        assert_eq!((&digest, ours.events), (&same.digest, same.events), "{name}");
        assert_eq!(run.skipped + run.events.len() as u64, ours.events, "{name}");
    }
}
