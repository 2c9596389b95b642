//! Code that misuses the interface of the lab gets a finding that says how.

use sim::runner::{Record, RunReport, run_plan};
use sim::scenario::Suite;
use std::fs;
use std::process::Command;
use std::sync::LazyLock;
use tempfile::TempDir;

const START: &str =
    "\trf.mu.Lock()\n\tdefer rf.mu.Unlock()\n\tif rf.role != leader {\n\t\treturn -1";
const APPENDED: &str = "\tif bug != \"start-not-persisted\"";

/// The name of a bug, a line of `raft.go`, and the code to insert before it.
const CHANGES: [[&str; 3]; 11] = [
    // No goroutine of a server may save while another one does.
    [
        "saves-without-lock",
        "\trf.persister.Save(buffer.Bytes(), rf.snapshot)",
        "go func() { savers++; rf.persister.Save(nil, nil); if savers--; savers > 0 { panic(\"race\") } }()",
    ],
    [
        "old-term",
        "\treturn rf.currentTerm, rf.role == leader",
        "if rf.role == leader { return 0, true }",
    ],
    [
        "negative-index",
        "\t\tmessage.CommandValid, message.CommandIndex =",
        "defer func() { message.CommandIndex = -1 }()",
    ],
    ["flood", APPENDED, "for i := 0; i < 6000; i++ { rf.broadcast() }"],
    ["slow-start", START, "defer time.Sleep(110 * time.Millisecond)"],
    [
        "polling-start",
        START,
        "done := false
         go func() { time.Sleep(time.Millisecond); rf.mu.Lock(); done = true; rf.mu.Unlock() }()
         for seen := false; !seen; { rf.mu.Lock(); seen = done; rf.mu.Unlock() }",
    ],
    [
        "polling-beside-a-lock",
        START,
        "done, other := false, new(sync.Mutex)
         go func() { other.Lock(); time.Sleep(time.Millisecond); rf.mu.Lock(); done = true; rf.mu.Unlock(); other.Unlock() }()
         time.Sleep(time.Microsecond)
         for seen := false; !seen; { rf.mu.Lock(); seen = done; rf.mu.Unlock() }",
    ],
    ["endless-start", START, "defer time.Sleep(time.Hour)"],
    ["refusing-start", START, "term, _ := rf.GetState(); return -1, term, false"],
    ["wrong-index", APPENDED, "return rf.lastIndex() + 1, rf.currentTerm, true"],
    [
        "erases-snapshot",
        "\trf.persister.Save(buffer.Bytes(), rf.snapshot)",
        "defer func() { rf.snapshot = nil }()",
    ],
];

static CHANGED: LazyLock<Option<(TempDir, Vec<Suite>)>> = LazyLock::new(|| {
    let copy = testkit::tool::has_go()
        .then(|| tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")))?
        .unwrap();
    assert!(Command::new("cp").args(["-r", "go/."]).arg(copy.path()).status().unwrap().success());
    let mut code = fs::read_to_string("go/raft1/raft.go").unwrap();
    let mut bugs = fs::read_to_string("go/shardlab-bugs.txt").unwrap();
    for [bug, line, change] in CHANGES {
        assert!(code.contains(line), "{line}");
        code = code.replacen(line, &format!("if bug == \"{bug}\" {{ {change} }}\n{line}"), 1);
        bugs += &format!("{bug}: a change\n");
    }
    fs::write(copy.path().join("raft1/raft.go"), code + "\nvar savers int\n").unwrap();
    fs::write(copy.path().join("shardlab-bugs.txt"), bugs).unwrap();
    let suites = go_labs::select(copy.path()).unwrap();
    Some((copy, suites))
});

/// `None` without Go.
fn run(scenario: &str, bug: &str, record: Record) -> Option<RunReport> {
    let (_, suites) = CHANGED.as_ref()?;
    let (suite, scenario) =
        suites.iter().find_map(|it| Some((it, it.scenario(scenario)?))).unwrap();
    Some(run_plan(&suite.system, &suite.plan(scenario, 0, Some(bug)), record))
}

fn key_events(report: &RunReport) -> String {
    let timeline = report.timeline();
    let story = sim::timeline::Story::of(&timeline, None).within(|it| it.len() <= 8);
    story.into_iter().map(|at| timeline.sentence(at) + "\n").collect()
}

#[test]
fn each_misuse_is_named() {
    for [bug, check, detail] in [
        ["old-term", "lab-interface", "goes back from"],
        ["negative-index", "lab-interface", "applies the index -1"],
        ["flood", "message-count", "over 10000 calls in a second"],
        ["endless-start", "progress", "`Start` does not return in time"],
        ["refusing-start", "progress", "says that it leads, but `Start` accepts no command"],
        ["wrong-index", "agreement", "but the command is committed at #"],
    ] {
        let Some(report) = run("3b-basic-agree", bug, Record::Nothing) else { return };
        let violation = report.violation().expect(bug);
        assert!(violation.check == check && violation.detail.contains(detail), "{violation:?}");
    }
}

#[test]
fn a_slow_start_passes_as_in_the_course() {
    let Some(report) = run("3b-basic-agree", "slow-start", Record::Nothing) else { return };
    assert_eq!(report.violation(), None);
}

#[test]
fn a_loop_that_polls_without_a_pause_passes_as_in_the_course() {
    for bug in ["polling-start", "polling-beside-a-lock"] {
        let Some(report) = run("3b-basic-agree", bug, Record::Nothing) else { return };
        assert_eq!(report.violation(), None, "{bug}");
    }
}

#[test]
fn a_report_names_the_replaced_persister_and_what_it_did() {
    let Some(report) = run("3d-snapshot-install", "erases-snapshot", Record::Everything) else {
        return;
    };
    let (lesson, events) = (&report.violation().unwrap().lesson, key_events(&report));
    assert!(lesson.contains("tester1/persister.go"), "{lesson}");
    assert!(events.contains("erases the saved one") || events.contains("is empty"), "{events}");
}

#[test]
fn a_report_names_the_line_at_which_two_goroutines_send() {
    let Some(report) = run("3b-concurrent-starts", "apply-in-goroutines", Record::Everything)
    else {
        return;
    };
    let code =
        fs::read_to_string(CHANGED.as_ref().unwrap().0.path().join("raft1/raft.go")).unwrap();
    let line = code.lines().position(|it| it.contains("go func() { applyCh")).unwrap() + 1;
    let events = key_events(&report);
    assert!(events.contains(&format!("raft1/raft.go:{line}")), "{events}");
}

#[test]
fn a_report_names_the_switch_of_goroutines_that_a_race_needs() {
    let Some(report) = run("3b-unreliable-logs", "saves-without-lock", Record::Everything) else {
        return;
    };
    let events = key_events(&report);
    assert!(events.contains("another goroutine overtakes one before it executes Save"), "{events}");
}
