//! `--go` rejects what the course's own tests reject in the checkout's year.

use crate::go_labs::{shell, solution_with};
use std::path::Path;

fn lab(home: &Path, line: &str, code: i32) -> String {
    shell(home, &format!("\"$0\" {line} --go go"), code)
}

/// Gives a package of the copied solution a file of tests with this code.
fn write_tests(home: &Path, package: &str, code: &str) {
    let file = home.join("go").join(package).join("course_test.go");
    let name = package.rsplit('/').next().unwrap().trim_end_matches('1');
    std::fs::write(file, format!("package {name}\r\n{code}\r\n")).unwrap();
}

#[test]
fn the_default_seeds_try_each_order_of_the_held_messages() {
    let Some(home) = solution_with(&[]) else { return };
    let run = |line: &str, code| lab(home.path(), &format!("run {line} --no-save"), code);
    assert!(run("3a-vote-of-old-term 3a-even-split", 0).contains("0 of 14 runs failed"));
    assert!(run("3a-vote-of-old-term --seeds 2", 0).contains("0 of 2 runs failed"));
    assert!(run("3a-vote-of-old-term --bug old-vote-kept", 1).contains("election-safety"));
    assert!(
        run("3b-overtaken-reply --bug overlap-counts-twice", 1).contains("committed-immutable")
    );
}

#[test]
fn a_scenario_that_never_reaches_its_situation_is_no_pass() {
    // With this name, no rule can tell a snapshot from other requests.
    let file = "raft1/replication.go";
    let edits =
        [[file, "Raft.InstallSnapshot", "Raft.Jump"], [file, ") InstallSnapshot(", ") Jump("]];
    let Some(home) = solution_with(&edits) else { return };
    let report = lab(home.path(), "run 3d-overtaken-snapshot", 3);
    assert!(report.contains("NOT TESTED, since no run reached its situation: 3d-over"), "{report}");
}

#[test]
fn a_raft_that_breaks_only_a_limit_of_the_course_fails_its_test() {
    // One build has all these mistakes. The environment selects one.
    let mistakes = [
        ["no-op", "3b-basic-agree", "at index 1"],
        ["term-zero", "3a-initial-election", "without a term of at least 1"],
        ["slow-election", "3a-initial-election", "within 5s"],
        ["slow-apply", "3b-basic-agree", "within 2s"],
        ["slow-repair", "3c-figure-8-unreliable", "within 10s"],
        ["snapshot-in-state", "3d-snapshot-basic", "disk-size"],
    ];
    let listed = String::from_iter(mistakes.map(|[bug, ..]| format!("{bug}: A mistake.\n")));
    let edits = [
        ["shardlab-bugs.txt", "", &listed],
        [
            "raft1/election.go",
            "go rf.sendHeartbeats",
            "if bug == \"no-op\" { rf.log = append(rf.log, Entry{rf.currentTerm, 0}) }
            go rf.sendHeartbeats",
        ],
        [
            "raft1/raft.go",
            "return rf.currentTerm,",
            "if bug == \"term-zero\" { return 0, rf.role == leader }\nreturn rf.currentTerm,",
        ],
        [
            "raft1/election.go",
            "rf.deadline =",
            "if bug == \"slow-election\" { timeout += 6 * time.Second }\nrf.deadline =",
        ],
        [
            "raft1/raft.go",
            "default:\n\t\t\trf.mu.Unlock()",
            "default:\nrf.mu.Unlock()
            if bug == \"slow-apply\" && message.CommandIndex > 3 { time.Sleep(3 * time.Second) }",
        ],
        [
            "raft1/replication.go",
            "rf.nextIndex[server] = reply.Retry",
            "if bug == \"slow-repair\" { rf.nextIndex[server]--; return }
            rf.nextIndex[server] = reply.Retry",
        ],
        [
            "raft1/raft.go",
            "if bug == \"save-after",
            "if bug == \"snapshot-in-state\" { buffer.Write(rf.snapshot) }\nif bug == \"save-after",
        ],
    ];
    let Some(home) = solution_with(&edits) else { return };
    for [bug, scenario, cause] in mistakes {
        let report =
            lab(home.path(), &format!("run {scenario} --bug {bug} --seeds 1 --no-save"), 1);
        assert!(report.contains(cause), "{report}");
    }
}

#[test]
fn progress_is_required_everywhere_and_other_limits_only_in_their_years() {
    let edits = [["raft1/election.go", "rf.isMajority(*votes)", "*votes == len(rf.peers)"]];
    let Some(home) = solution_with(&edits) else { return };
    let home = home.path();
    let report = lab(home, "run 3a-stale-leader --seeds 1 --no-save", 1);
    assert!(report.contains("VIOLATED  progress"), "{report}");
    for (test, counts_bytes) in [("TestRPCBytes2B", true), ("TestBasicAgree2B", false)] {
        write_tests(home, "raft1", &format!("func {test}(t *testing.T) {{}}"));
        assert_eq!(lab(home, "plan 3b-rpc-bytes", 0).contains("expect-count"), counts_bytes);
    }
    for factor in [2, 8] {
        write_tests(home, "kvraft1", &format!("func f() {{ if sz > {factor}*maxraftstate {{}} }}"));
        let plan = lab(home, "plan 4c-snapshot-size", 0).replace(' ', "");
        assert!(plan.contains(&format!("\"log\":{factor}000")), "{plan}");
    }
}

#[test]
fn calls_must_return_after_kill_if_the_tests_of_the_checkout_call_it() {
    let kill = "func (rf *Raft) Kill() {
        rf.mu.Lock(); defer rf.mu.Unlock()
        if bug == \"never-snapshots\" { rf.currentTerm, rf.role = -1, follower
        } else if bug != \"patient\" { rf.observeTerm(rf.currentTerm + 1) }
    }
    func (rf *Raft) GetState";
    let Some(home) = solution_with(&[["raft1/raft.go", "func (rf *Raft) GetState", kill]]) else {
        return;
    };
    let (home, line) = (home.path(), "run 4a-kill --seeds 1 --no-save");
    lab(home, line, 2);
    write_tests(home, "kvraft1/rsm", "func TestShutdown4A(t *testing.T) {}");
    lab(home, line, 0);
    // This name only selects the other way to end the term.
    lab(home, &format!("{line} --bug never-snapshots"), 0);
    assert!(lab(home, &format!("{line} --bug patient"), 1).contains("still waits"));
}
