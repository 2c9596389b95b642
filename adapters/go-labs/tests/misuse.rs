//! Code that misuses the interface of the lab gets a finding that says how.

use sim::runner::{Record, run_plan};
use std::fs;
use std::process::Command;

/// A line of `raft.go`, the code to insert before it, the check, and a part of the detail.
const MISUSES: [[&str; 4]; 3] = [
    [
        "\treturn rf.currentTerm, rf.role == leader",
        "if rf.role == leader { return 0, true }",
        "lab-interface",
        "goes back from",
    ],
    [
        "\t\tmessage.CommandValid, message.CommandIndex =",
        "defer func() { message.CommandIndex = -1 }()",
        "lab-interface",
        "applies the index -1",
    ],
    [
        "\tif bug != \"start-not-persisted\"",
        "for i := 0; i < 6000; i++ { rf.broadcast() }",
        "message-count",
        "over 10000 calls in a second",
    ],
];

#[test]
fn each_misuse_is_named() {
    if !testkit::tool::has_go() {
        return;
    }
    let copy = tempfile::tempdir().unwrap();
    assert!(Command::new("cp").args(["-r", "go/."]).arg(copy.path()).status().unwrap().success());
    let mut code = fs::read_to_string("go/raft1/raft.go").unwrap();
    for (n, [line, misuse, ..]) in MISUSES.iter().enumerate() {
        code = code.replacen(line, &format!("if bug == \"m{n}\" {{ {misuse} }}\n{line}"), 1);
    }
    fs::write(copy.path().join("raft1/raft.go"), code).unwrap();
    fs::write(copy.path().join("shardlab-bugs.txt"), "m0: term\nm1: index\nm2: calls\n").unwrap();

    let suite = &go_labs::select(copy.path()).unwrap()[1];
    let scenario = suite.scenario("3b-basic-agree").unwrap();
    for (n, [.., check, detail]) in MISUSES.iter().enumerate() {
        let plan = suite.plan(scenario, 0, Some(&format!("m{n}")));
        let report = run_plan(&suite.system, &plan, Record::Nothing);
        let violation = report.violation().expect(detail);
        assert!(violation.check == *check && violation.detail.contains(detail), "{violation:?}");
    }
}
