//! Procedures, ready workloads and assertions, with a small broker in which bugs can be planted.

use crate::go_servers::{copy_of, edit, lab};
use std::path::Path;

const BROKER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../sim/go/broker");

/// Runs a command with a changed description, and restores that.
#[track_caller]
fn with_change(home: &Path, [old, new]: [&str; 2], line: &str, code: i32, expected: &[&str]) {
    edit(home, "shardlab.toml", old, new);
    lab(home, line, code, expected);
    edit(home, "shardlab.toml", new, old);
}

fn check_workloads(home: &Path) {
    let scenarios = "no-faults kills power-failures restart failpoints swarm";
    lab(home, &format!("run {scenarios} --seeds 3 --check-determinism"), 0, &["0 of 18 runs"]);
    for (bug, scenario, expected) in [
        ("log-in-memory", "restart", ["VIOLATED log-offsets", "inconsistent offsets"]),
        ("set-in-memory", "restart", ["VIOLATED complete-set", "(first host s1) lacks"]),
        ("lock-in-memory", "restart", ["VIOLATED fencing", "had got"]),
        ("lock-is-shared", "no-faults", ["VIOLATED fencing", "got the lock while"]),
        ("shutdown-panics", "restart", ["VIOLATED panic", "the journal is closed already"]),
    ] {
        let run = format!("run {scenario} --seeds 10 --max-failures 1 --no-save");
        with_change(home, ["none", bug], &run, 1, &expected);
    }
}

const UPGRADE: &str = "[procedures.upgrade]
steps = ['stop', 'start', 'Inspect']
rolling = true
then.environment.VERSION = 'two-{id}'
then.files.edition = 'new'
[procedures.replace]
steps = ['kill', 'wipe', 'start']
[procedures.remove]
steps = ['stop']
nodes = '2'
[procedures]";

fn check_procedures(home: &Path) {
    let restart = "replay restart --trace";
    lab(home, restart, 0, &["STOP with SIGTERM", "shuts down cleanly", "STOPPED", "START"]);
    with_change(home, ["none", "shutdown-hangs"], restart, 0, &["KILL with SIGKILL"]);
    let fired = ["killed at the failpoint beforeWrite", "armed to delay", "beforeWrite fired"];
    lab(home, "replay failpoints --trace", 0, &fired);

    edit(home, "shardlab.toml", "[procedures]", UPGRADE);
    lab(home, "run", 2, &["`procedures.remove` acts on the nodes `2`"]);
    edit(home, "shardlab.toml", "nodes = 1", "nodes = 2");
    // The servers do not replicate, so only locks can stay, and even their tokens repeat.
    edit(home, "shardlab.toml", "\"log\", \"set\", ", "");
    let replay = |name: &str| format!("replay {name} --trace --disable fencing");
    let upgraded = ["new version two-1 recovers 2", "new version two-2", "s1 answers"];
    lab(home, &replay("upgrade"), 0, &upgraded);
    let trace = lab(home, &replay("replace"), 0, &["KILL with SIGKILL", "WIPE"]);
    assert!(trace.split_once("WIPE").unwrap().1.contains("recovers 0 lists"), "{trace}");
    let trace = lab(home, &replay("remove"), 0, &["STOPPED"]);
    assert!(!trace.split_once("STOPPED").unwrap().1.contains("recovers"), "{trace}");
    let never = ["['stop']", "['stop', 'Inspect']"];
    with_change(home, never, &replay("remove"), 1, &["`Inspect` of s2 fails for 60s"]);
}

/// It has the interface and the output of the real SDK.
const SDK: [(&str, &str); 3] = [
    ("go.mod", "module github.com/antithesishq/antithesis-sdk-go\ngo 1.21"),
    (
        "internal/emit.go",
        r#"package internal
import "os"
var File, _ = os.OpenFile(os.Getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), os.O_RDWR|os.O_CREATE, 0644)
func init() { if File.Truncate(0) != nil { File = nil } }"#,
    ),
    (
        "assert/assert.go",
        r#"package assert
import ("fmt"; "github.com/antithesishq/antithesis-sdk-go/internal")
const record = `{"antithesis_assert":{"hit":true,"condition":%v,"message":%q,"assert_type":%q,
"display_type":%q,"details":{"n":7},"location":{"file":"a.go","begin_line":3}}}`
func Always(holds bool, message string, _ any) {
    fmt.Fprintf(internal.File, record, holds, message, "always", "Always")
}
func Sometimes(holds bool, message string, _ any) {
    fmt.Fprintf(internal.File, record, holds, message, "sometimes", "Sometimes")
}"#,
    ),
];

const ASSERTIONS: &str = r#"package main
import "github.com/antithesishq/antithesis-sdk-go/assert"
func init() {
    assert.Always(bug != "broken", "The broker is sound", nil)
    assert.Sometimes(false, "The journal is torn", nil)
    onError = func() { assert.Always(false, "The disk works", nil) }
}"#;

fn check_assertions(home: &Path) {
    let store = home.join("my store");
    for (name, text) in SDK {
        let file = store.join("sdk").join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
    std::fs::write(store.join("assertions.go"), ASSERTIONS).unwrap();
    let sdk = "github.com/antithesishq/antithesis-sdk-go";
    edit(
        home,
        "go.mod",
        "go 1.21",
        &format!("go 1.21\nrequire {sdk} v0.0.0\nreplace {sdk} => ./sdk"),
    );
    let run = "run pauses --seeds 1 --no-save --disable fencing";
    lab(home, run, 0, &["The broker is sound in 1", "reached the situation `The journal is torn`"]);
    let report =
        ["VIOLATED sdk-assertion", "violates assert.Always: The broker is sound", "a.go:3"];
    with_change(home, ["none", "broken"], run, 1, &report);
    let excused = ["after a fault of its disk, S", "violates assert.Always: The disk works"];
    lab(home, "replay failed-syncs --trace --disable fencing", 0, &excused);
}

/// One test does all three, so that the programs are built as seldom as possible.
#[test]
fn workloads_procedures_and_assertions_each_expose_their_bugs() {
    let Some(home) = copy_of(Path::new(BROKER)) else { return };
    check_workloads(home.path());
    check_procedures(home.path());
    check_assertions(home.path());
}
