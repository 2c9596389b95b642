//! The solution in `go/raft1` passes, and each of its planted mistakes fails.

use sim::plan::Plan;
use sim::runner::{Record, run_plan};
use sim::scenario::Suite;
use sim::shrink::{Options, Runner, shrink};
use sim::timeline::Excerpt;
use sim::timeline::{EventKind, TimelineEvent};
use std::sync::LazyLock;
use std::time::Duration;

static SUITES: LazyLock<Option<Vec<Suite>>> =
    LazyLock::new(|| testkit::tool::has_go().then(|| go_labs::select("go".as_ref()).unwrap()));

/// The bug, a scenario, the check that fails, and a part of the detail.
const MISTAKES: &[[&str; 4]] = &[
    ["misspelled-method", "3a-initial-election", "lab-interface", "`Raft.requestVote`"],
    ["busy-wait", "3a-initial-election", "endless-loop", "Raft.applier"],
    ["heartbeat-keeps-timer", "3a-initial-election", "message-count", "the term changed"],
    ["return-without-unlock", "3a-many-elections", "deadlock", "taken at go/raft1/election.go"],
    ["votes-twice", "3a-two-candidates", "election-safety", ""],
    ["late-votes-count", "3a-vote-of-old-term", "election-safety", ""],
    ["old-vote-kept", "3a-vote-of-old-term", "election-safety", ""],
    ["half-is-majority", "3a-split-votes", "election-safety", ""],
    ["start-without-term", "3b-basic-agree", "lab-interface", "(1, -1, true)"],
    ["follower-takes-command", "3b-basic-agree", "lab-interface", "does not lead"],
    ["longest-log-wins", "3b-rejoin", "committed-immutable", ""],
    ["index-beyond-log", "3b-fail-agree", "panic", "\n  go/raft1/replication.go:"],
    ["always-truncates", "3b-overtaken-request", "committed-immutable", ""],
    ["match-from-own-log", "3b-overtaken-reply", "committed-immutable", ""],
    ["overlap-counts-twice", "3b-overtaken-reply", "committed-immutable", ""],
    ["refusals-add-up", "3b-overtaken-refusal", "panic", ""],
    ["apply-in-goroutines", "3b-concurrent-starts", "apply-order", ""],
    ["commits-old-term", "3c-overwritten-majority", "committed-immutable", ""],
    ["start-not-persisted", "3c-persist-3", "committed-immutable", ""],
    ["entries-not-persisted", "3c-only-copy", "committed-immutable", ""],
    ["vote-not-persisted", "3c-second-candidate", "election-safety", ""],
    ["apply-under-lock", "3d-snapshot-basic", "deadlock", "channel, while it holds the lock"],
    ["log-never-trimmed", "3d-snapshot-install", "disk-size", ""],
    ["snapshot-not-read", "3d-snapshot-init", "apply-order", ""],
    ["installs-old-snapshot", "3d-overtaken-snapshot", "panic", ""],
    ["state-without-lock", "3a-initial-election", "data-race", "read `rf.currentTerm` (go/"],
    ["arguments-reused", "3a-initial-election", "data-race", "encodes a value (go/raft1/"],
    ["entries-alias-log", "3b-rejoin", "data-race", "has encoded that memory (go/raft1/"],
    ["save-after-unlock", "3b-basic-agree", "data-race", "has written `persister` (go/raft1/"],
];

/// The tests of the command find these, which need delays at locks.
const OF_DELAYS: [&str; 2] = ["relock-before-vote", "relock-before-heartbeat"];

#[test]
fn both_correct_designs_pass_each_scenario() {
    for suite in SUITES.iter().flatten() {
        for (scenario, design) in
            suite.scenarios.iter().flat_map(|it| [(it, None), (it, Some("patient"))])
        {
            let report = run_plan(&suite.system, &suite.plan(scenario, 0, design), Record::Nothing);
            assert_eq!(report.violation(), None, "{}, {design:?}", scenario.name);
            assert_eq!(report.not_checked, [""; 0]);
        }
    }
}

#[test]
fn each_mistake_is_found_replayed_and_shrunk() {
    let Some(suites) = &*SUITES else { return };
    let planted = suites[0].system.bugs().into_iter().map(|bug| bug.name);
    // Those of the services follow.
    let planted = planted.take_while(|name| *name != "get-without-lock");
    assert!(planted.eq(MISTAKES.iter().map(|[bug, ..]| *bug).chain(OF_DELAYS)));
    for [bug, scenario, check, detail] in MISTAKES {
        let (suite, scenario) =
            suites.iter().find_map(|it| Some((it, it.scenario(scenario)?))).unwrap();
        let run = |plan: &Plan| run_plan(&suite.system, plan, Record::Nothing);
        let plans = (0..200).map(|seed| suite.plan(scenario, seed, Some(bug)));
        let mut runs = plans.map(|plan| (run(&plan), plan));
        let found = runs.find(|(it, _)| it.violation().is_some_and(|it| it.check == *check));
        let (report, plan) = found.expect(bug);
        let recorded = run_plan(&suite.system, &plan, Record::Everything);
        let blocked = sim::timeline::threads::blocked(&recorded.timeline());
        let text = report.violation().unwrap().detail.clone() + &blocked.concat();
        assert!(text.contains(detail), "{bug}: {text}");
        assert_eq!(recorded.digest, report.digest, "{bug}");

        let hang_after = Duration::from_secs(900);
        let options = Options { jobs: 1, budget: 8, time: None, hang_after, quiet: true };
        let smaller = shrink(&plan, &mut Runner::new(&suite.system, &plan, options).unwrap());
        assert_eq!(smaller.module.as_deref(), suite.system.module());
        assert_eq!(run(&smaller).violation().expect(bug).check, *check);
    }
}

#[test]
fn the_arrow_and_the_lesson_name_what_the_run_proves() {
    let Some(suites) = &*SUITES else { return };
    // The bug, a scenario, the code at the arrow, and a part of the lesson.
    for [bug, scenario, code, lesson] in [
        ["votes-twice", "3a-two-candidates", "reply.VoteGranted = ", "votes for both"],
        ["late-votes-count", "3a-vote-of-old-term", "rf.role = leader", "votes of 1 of 3"],
        ["longest-log-wins", "3b-rejoin", "reply.VoteGranted = ", "more up to date"],
        ["always-truncates", "3b-overtaken-request", "rf.log = append(", "drops #"],
        ["match-from-own-log", "3b-overtaken-reply", "rf.matchIndex[server], ", "only 1 of 3"],
        ["commits-old-term", "3c-overwritten-majority", "rf.commitIndex = ", "Figure 8"],
        ["entries-not-persisted", "3c-only-copy", "rf.log = append(", "Call `persist`"],
        ["vote-not-persisted", "3c-second-candidate", "", "`readPersist`"],
        ["heartbeat-keeps-timer", "3a-initial-election", "", "must reset"],
    ] {
        let (suite, scenario) =
            suites.iter().find_map(|it| Some((it, it.scenario(scenario)?))).unwrap();
        let plans = (0..3).map(|seed| suite.plan(scenario, seed, Some(bug)));
        let mut runs = plans.map(|it| run_plan(&suite.system, &it, Record::Everything).timeline());
        let timeline = runs.find(|it| it.violation.is_some()).expect(bug);
        let line = Excerpt::of(&timeline).map_or(String::new(), |it| {
            std::fs::read_to_string(it.file).unwrap().lines().nth(it.line - 1).unwrap().into()
        });
        assert!(line.contains(code) && line.is_empty() == code.is_empty(), "{bug}: {line}");
        let said = timeline.violation.unwrap().lesson;
        assert!(said.contains(lesson), "{bug}: {said}");
    }
}

#[test]
fn each_call_reply_save_apply_and_field_has_its_line() {
    let Some(suites) = &*SUITES else { return };
    let plan = suites[1].plan(suites[1].scenario("3b-basic-agree").unwrap(), 0, None);
    let timeline = run_plan(&suites[1].system, &plan, Record::Everything).timeline();
    for (kind, words, code) in [
        (EventKind::Send, "RequestVote, ", ".Call("),
        (EventKind::Receive, "RequestVote reply", ".Call("),
        (EventKind::Send, "VoteGranted:true", "reply.VoteGranted = "),
        (EventKind::Disk, "saves its state", "rf.persist()"),
        (EventKind::Step, "applies #", "applyCh <- "),
        (EventKind::Detail, "sets Raft.commitIndex to 2", "rf.commitIndex = index"),
        (EventKind::Detail, "sets Raft.log to 3 long, ending in {Term:", "rf.log = append("),
    ] {
        let events = timeline.events.iter().filter(|it| it.kind == kind && it.text.contains(words));
        let line = |event: &TimelineEvent| {
            let (file, line) = event.source.as_ref().expect(words).split_once(':').unwrap();
            let source = std::fs::read_to_string(file).unwrap();
            source.lines().nth(line.parse::<usize>().unwrap() - 1).unwrap().to_owned()
        };
        let lines = Vec::from_iter(events.map(line));
        assert!(
            !lines.is_empty() && lines.iter().all(|it| it.contains(code)),
            "{words}: {lines:?}"
        );
    }
}

#[test]
fn the_codec_agrees_with_gob() {
    if testkit::tool::has_go() {
        let mut go = std::process::Command::new("go");
        let test =
            go.args(["test", "-vet=off", "./shardlab/codec"]).current_dir("go").output().unwrap();
        assert!(test.status.success(), "{test:?}");
    }
}
