//! `--go` as a student uses it, with a checkout in the layout of 2021.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOLUTION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../adapters/go-labs/go");

/// Executes a line in a shell, where `$0` is the program. Returns all output.
#[track_caller]
pub fn shell(home: &Path, line: &str, code: i32) -> String {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", line, env!("CARGO_BIN_EXE_shardlab")]).env_remove("CARGO");
    let output = shell.current_dir(home).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}\n{text}");
    text
}

/// The files of the course's tester would not compile. The Raft prints each vote.
fn old_checkout() -> Option<tempfile::TempDir> {
    let home =
        (cfg!(feature = "wasm") && testkit::tool::has_go()).then(tempfile::tempdir)?.unwrap();
    let read = |name: &str| std::fs::read_to_string(Path::new(SOLUTION).join(name)).unwrap();
    let ported = |name| {
        (read(name).replace("\t\"6.5840/raftapi\"\n\ttester \"6.5840/tester1\"\n", ""))
            .replace("6.5840", "6.824")
            .replace("raftapi.Raft", "*Raft")
            .replace("raftapi.", "")
            .replace("tester.", "")
            .replace("Save(", "SaveStateAndSnapshot(")
            .replace("args.CandidateId, true", "args.CandidateId, true; println(\"my vote\")")
    };
    let api = read("raftapi/raftapi.go").replace("package raftapi", "package raft");
    let install = "func (*Raft) CondInstallSnapshot(int, int, []byte) bool { panic(\"asked\") }";
    for (name, text) in [
        ("go.mod", "module 6.824\r\n\r\ngo 1.15\r\nrequire absent.invalid/x v1.0.0\r\n".into()),
        ("shardlab-bugs.txt", read("shardlab-bugs.txt")),
        ("labrpc/network.go", "package labrpc\ntype ClientEnd missing".into()),
        ("raft/config.go", "package raft\nvar x = missing.CondInstallSnapshot()".into()),
        ("raft/persister.go", "package raft\ntype Persister missing".into()),
        ("raft/server.go", api.replace("type Raft ", "type unused ") + install),
        ("raft/raft.go", ported("raft1/raft.go")),
        ("raft/election.go", ported("raft1/election.go")),
        ("raft/replication.go", ported("raft1/replication.go")),
    ] {
        let file = home.path().join("my labs/src").join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
    Some(home)
}

pub fn files(path: PathBuf) -> BTreeMap<PathBuf, Vec<u8>> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| files(entry.unwrap().path())).collect(),
        Err(_) => [(path.clone(), std::fs::read(path).unwrap())].into(),
    }
}

#[test]
fn a_student_gets_from_an_unchanged_checkout_to_the_line_of_a_mistake() {
    let Some(home) = old_checkout() else { return };
    let (home, before) = (home.path(), files(home.path().join("my labs")));
    let lab = |line: &str, code| shell(home, &format!("\"$0\" {line}"), code);
    let passed = lab("hunt 3A 3B 3C --go 'my labs/src/raft' --seeds 2 --check-determinism", 0);
    assert!(passed.contains("0 of 6 runs failed") && !passed.contains("NOT CHECKED"), "{passed}");
    assert!(lab("replay 3d-snapshot-install --go 'my labs'", 1).contains("panicked: asked"));

    let report = lab("run 3a-two-candidates --go 'my labs' --bug relock-before-vote --no-save", 1);
    assert!(report.contains("which grants the vote"), "{report}");
    let report = lab("run 3b-fail-agree --go 'my labs' --bug index-beyond-log --seeds 1", 1);
    assert!(report.contains("  my labs/src/raft/replication.go:134  "), "{report}");
    let pasted = |label| report.lines().find_map(|line| line.trim().strip_prefix(label)).unwrap();
    let trace = shell(home, &format!("{} --trace", pasted("Replay:")), 1);
    assert!(trace.contains("my vote") && trace.contains("Term:1 VoteGranted:true"), "{trace}");
    assert!(trace.contains("applies #1"), "{trace}");
    shell(home, &pasted("Replay:").replace(" replay ", " view "), 0);
    assert_eq!(files(home.join("my labs")), before);

    // The original prints nothing, and has the same run.
    let saved = "replay failures/3b-fail-agree-0-panic";
    let original = lab(&format!("{saved} --go '{SOLUTION}'"), 1);
    let digest = |text: &str| text.split_once("digest ").unwrap().1[..16].to_owned();
    assert_eq!(digest(&original), digest(&trace));
    assert!(original.contains("note: the plan is for the module"), "{original}");
    assert!(lab(saved, 2).contains("name the program with --go"));
}

#[test]
fn a_check_that_a_lock_no_longer_protects_is_found_and_shrunk_to_that_lock() {
    let Some(home) = old_checkout() else { return };
    let lab =
        |line: &str, code| shell(home.path(), &format!("\"$0\" {line} --go '{SOLUTION}'"), code);
    let report = lab("run 3a-unreliable-elections --bug relock-before-vote --seeds 50", 1);
    let words = Vec::from_iter(report.split_whitespace()).join(" ");
    assert!(words.contains("without a new look at `rf.votedFor`"), "{report}");
    let saved = files(home.path().join("failures")).into_keys().next().unwrap();
    let saved = saved.parent().unwrap().display();
    let shrunk = lab(&format!("shrink '{saved}' --out small.json"), 0);
    assert!(shrunk.contains("delays at 1 lock"), "{shrunk}");
    let plan = std::fs::read_to_string(home.path().join("small.json")).unwrap();
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    let place = serde_json::json!({"function": "raft.Raft.RequestVote", "nth": 2});
    assert_eq!(plan["lock_delays"][0]["before"], place);
    assert_eq!(plan["format"], 4);
    assert!(lab("replay small.json", 1).contains("VIOLATED  election-safety"));
    lab("run 3c-figure-8-unreliable --bug relock-before-heartbeat --seeds 50 --no-save", 1);
    // In this rare run, the deposed leader panics right after its delay.
    let deposed = lab("run 3b-unreliable-logs --bug relock-before-heartbeat --seeds 389..390", 1);
    let last_event =
        deposed.lines().rfind(|line| line.starts_with("    e") && line.contains(": ")).unwrap();
    assert!(last_event.contains("delayed before a lock"), "{deposed}");
}

#[test]
fn a_checkout_without_a_module_runs_and_may_read_its_persister() {
    let Some(home) = old_checkout() else { return };
    let root = home.path().join("my labs/src");
    std::fs::remove_file(root.join("go.mod")).unwrap();
    for (file, content) in files(root.join("raft")) {
        let code = String::from_utf8(content).unwrap().replace("6.824/labrpc", "../labrpc");
        std::fs::write(file, code.replace("6.824/", "")).unwrap();
    }
    let size = "package raft\nfunc size(p *Persister) int { return len(p.raftstate) }";
    std::fs::write(root.join("raft/size.go"), size).unwrap();
    let line = "\"$0\" run 3a-initial-election --go 'my labs' --bug state-without-lock --no-save";
    let report = shell(home.path(), line, 1);
    assert!(
        report.contains("data-race") && report.contains("(my labs/src/raft/raft.go:"),
        "{report}"
    );
    shell(home.path(), &format!("{line} --disable data-race"), 0);

    // An error in a file with such imports has its own place, too.
    std::fs::write(root.join("raft/size.go"), "package raft\nimport \"labrpc\"").unwrap();
    let error = shell(home.path(), line, 2);
    assert!(error.contains("my labs/src/raft/size.go:2:8: "), "{error}");
}

#[test]
fn a_method_that_a_student_has_added_to_the_persister_saves() {
    let Some(home) = old_checkout() else { return };
    let root = home.path().join("my labs/src/raft");
    let persister = "package raft\nimport \"sync\"\ntype Persister struct{ mu sync.Mutex }\n\
        func (ps *Persister) Keep(state, snapshot []byte) {\n\
        ps.mu.Lock(); defer ps.mu.Unlock(); ps.raftstate, ps.snapshot = state, snapshot\n}\n";
    std::fs::write(root.join("persister.go"), persister).unwrap();
    let code = std::fs::read_to_string(root.join("raft.go")).unwrap();
    std::fs::write(root.join("raft.go"), code.replace("SaveStateAndSnapshot(", "Keep(")).unwrap();
    shell(home.path(), "\"$0\" run 3c-persist-1 --go 'my labs' --seeds 1", 0);
}

#[test]
fn a_lost_wake_up_in_a_service_is_found_with_the_line_at_which_its_handler_waits() {
    let Some(home) = old_checkout() else { return };
    let lab = |line: &str| {
        let report = shell(home.path(), &format!("\"$0\" {line} --seeds 40 --go '{SOLUTION}'"), 1);
        Vec::from_iter(report.split_whitespace()).join(" ")
    };
    let report = lab("run 4b-basic --bug relock-before-waiting --no-save");
    assert!(report.contains("has not answered kvraft."), "{report}");
    assert!(
        report.contains(": RSM.Submit (") && report.contains("), called by KVServer."),
        "{report}"
    );
    assert!(report.contains("waits in a select") && report.contains("idle for "), "{report}");
    let report = lab("run 2-put-concurrent --bug relock-before-put");
    assert!(report.contains("new look at `kv.table`") && report.contains("Smaller:"), "{report}");
}

/// A copy of our solution in the directory `go`, in which each file has a text replaced.
pub fn solution_with(edits: &[[&str; 3]]) -> Option<tempfile::TempDir> {
    let home = old_checkout()?;
    shell(home.path(), &format!("cp -R '{SOLUTION}' go"), 0);
    for [name, old, new] in edits {
        let file = home.path().join("go").join(name);
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.contains(old), "{name}");
        std::fs::write(file, text.replacen(old, new, 1)).unwrap();
    }
    Some(home)
}

#[test]
fn two_locks_in_opposite_orders_end_in_a_deadlock_that_names_both() {
    let (snapshot, submit) =
        ("rsm.rf.Snapshot(message.CommandIndex, rsm.sm.Snapshot())", "\tif err, result");
    let Some(home) = solution_with(&[
        ["kvraft1/rsm/rsm.go", snapshot, &format!("rsm.mu.Lock(); {snapshot}; rsm.mu.Unlock()")],
        [
            "kvraft1/rsm/rsm.go",
            "{ return rsm.rf }",
            "{\nrsm.mu.Lock()\ndefer rsm.mu.Unlock()\nreturn rsm.rf\n}",
        ],
        [
            "kvraft1/server.go",
            submit,
            &format!("kv.mu.Lock(); kv.rsm.Raft(); kv.mu.Unlock()\n{submit}"),
        ],
    ]) else {
        return;
    };
    let report = shell(home.path(), "\"$0\" run 4C --go go --max-failures 1 --no-save", 1);
    let words = Vec::from_iter(report.split_whitespace()).join(" ");
    for function in ["RSM.Raft (go/kvraft1/rsm/rsm.go:", "KVServer.Snapshot (go/kvraft1/server.go:"]
    {
        assert!(words.contains("VIOLATED deadlock") && words.contains(function), "{report}");
    }
    assert_eq!(words.matches("while it holds the lock from go/kvraft1/").count(), 2, "{report}");
    assert!(words.contains("which waits while it holds a lock"), "{report}");
}

#[test]
fn a_late_registration_fails_with_its_cause_if_the_course_restarts_processes() {
    let (file, register) = ("kvraft1/server.go", "\tlabgob.Register(rpc.PutArgs{})\n");
    let late = format!("{register}\tvar _ *tester.TesterClnt\n\treturn []any");
    let edits = [[file, register, ""], [file, "\treturn []any", &late]];
    let Some(home) = solution_with(&edits) else { return };
    let line = "\"$0\" replay 4b-persist-partition --seed 0 --go go --last-events";
    let report = shell(home.path(), line, 1);
    assert!(report.contains("labgob: gob: name not registered"), "{report}");
}

#[test]
fn controllers_may_share_a_variable_and_make_calls_in_their_constructor() {
    let (file, first) = ("shardkv1/shardctrler/shardctrler.go", "sck.store.Put(\"current\", first");
    let Some(home) = solution_with(&[
        [file, "\nvar bug", "\nvar key string\nvar bug"],
        [file, first, &format!("key = \"current\"; {first}")],
        [file, "sck.read(\"current\")", "sck.read(key)"],
        [
            file,
            "return &Shard",
            "for i := 0; i < 9; i++ { kvsrv.MakeClerk(clnt, \"server-0-0\").Get(\"k\") }\nreturn &Shard",
        ],
    ]) else {
        return;
    };
    shell(home.path(), "\"$0\" run 5b-recover-controller --go go --no-save", 0);
}

#[test]
fn the_skeleton_with_leases_runs_part_5a_and_says_why_no_later_one() {
    let file = "shardkv1/shardctrler/shardctrler.go";
    let query = "Query() (*shardcfg.ShardConfig, rpc.Tversion) { return sck.Latest(), 1 }\n\
        func (sck *ShardCtrler) Latest()";
    let Some(home) = solution_with(&[
        [file, "*tester.Clnt)", "*tester.Clnt, leases bool)"],
        [file, "Query()", query],
        [file, "sck.Query()", "sck.Latest()"],
        ["shardkv1/client.go", "sck.Query()", "sck.Latest()"],
    ]) else {
        return;
    };
    shell(home.path(), "\"$0\" run 5a-join --go go --seeds 1", 0);
    let error = shell(home.path(), "\"$0\" run 5C --go go", 2);
    assert!(error.contains("have leases; name the parts") && error.lines().count() == 1, "{error}");
}

#[test]
fn a_raft_may_use_the_timeout_of_its_tests_and_a_call_of_linux() {
    let Some(home) = old_checkout() else { return };
    let write = |name: &str, code: &str| {
        let file = home.path().join("my labs/src/raft").join(name);
        std::fs::write(file, format!("package raft\n{code}\n")).unwrap();
    };
    let line = "\"$0\" run 3a-initial-election --go 'my labs' --bug state-without-lock --no-save";
    write("a_test.go", "const RaftElectionTimeout = 1000 * time.Millisecond\nconst mine = 1");
    write("idle.go", "import \"6.824/labrpc\"\nvar _ = labrpc.MakeServer().AddService");
    write("more.go", "import \"syscall\"\nvar _, _ = RaftElectionTimeout, syscall.Flock");
    assert!(shell(home.path(), line, 1).contains("VIOLATED  data-race"));
    write("more.go", "var _ = mine");
    assert!(
        shell(home.path(), line, 2).contains("move `mine` out of `my labs/src/raft/a_test.go`")
    );
}

#[test]
fn an_error_of_the_encoder_is_a_key_event() {
    let edits = [["kvraft1/server.go", "\tlabgob.Register(rpc.PutArgs{})\n", ""]];
    let Some(home) = solution_with(&edits) else { return };
    let report = shell(home.path(), "\"$0\" replay 4b-basic --seed 0 --go go", 1);
    assert!(report.contains("`Encode` fails: gob: type not registered"), "{report}");
}

#[test]
fn a_raft_may_have_the_message_of_2016_and_an_index_of_its_own() {
    let Some(home) = old_checkout() else { return };
    let edit = |file: &str, script: &str| {
        shell(home.path(), &format!("sed -i.old '{script}' 'my labs/src/raft/{file}'"), 0)
    };
    edit("server.go", "s/CommandValid/valid/; s/CommandIndex/Index/");
    edit("raft.go", "s/CommandValid/valid/; s/CommandIndex/Index/");
    // Such a leader needs a majority without itself for an entry of an old term.
    edit("replication.go", "s/copies := 1/copies := 0/");
    edit(
        "raft.go",
        "s/^\trf.log = append(rf.log, Entry.*/&; rf.matchIndex[rf.me] = rf.lastIndex()/",
    );
    let line = "\"$0\" run 3c-overwritten-majority --go 'my labs' --no-save";
    shell(home.path(), line, 0);
    let report = shell(home.path(), &format!("{line} --bug commits-old-term"), 1);
    assert!(report.contains("committed-immutable"), "{report}");
}

#[test]
fn a_lock_of_2025_may_have_one_key_and_a_race_hides_no_other_failure() {
    let lock = "kvsrv1/lock/lock.go";
    let get = "func MakeLock(";
    let shared = "func MakeLock(ck kvtest.IKVClerk, _ string) *Lock { return named(ck, \"l\") }";
    let edits = [
        [lock, get, &format!("{shared}\nfunc named(")],
        ["kvsrv1/client.go", "bug != \"refused-retry-is-certain\"", "false"],
        ["kvsrv1/server.go", "bug != \"get-without-lock\"", "false"],
    ];
    let Some(home) = solution_with(&edits) else { return };
    let tests = "package lock\nfunc TestOneClientReliable(t *testing.T) {}\n";
    std::fs::write(home.path().join("go/kvsrv1/lock/lock_test.go"), tests).unwrap();
    shell(home.path(), "\"$0\" run 2-lock-one-client --go go --disable data-race", 0);
    let line = "\"$0\" run 2-put-concurrent-unreliable --go go --seeds 12 --no-save";
    let report = shell(home.path(), line, 1);
    assert!(report.contains("2 distinct failures") && report.contains("12 of 12 runs"), "{report}");
    for check in ["data-race", "error-justified"] {
        assert_eq!(report.matches(&format!("\nVIOLATED  {check}")).count(), 1, "{report}");
    }
}

#[test]
fn servers_of_2024_share_their_counters_and_create_their_logs_once() {
    let Some(home) = old_checkout() else { return };
    shell(home.path(), &format!("cp -RL '{SOLUTION}-2024' go"), 0);
    let edit = |file: &str, script: &str| {
        shell(home.path(), &format!("sed -i.old '{script}' go/shardctrler/{file}"), 0)
    };
    edit("client.go", "s/id: rand.Int63()/id: clerks.Add(1)/; /math.rand/d");
    // A query counts as the latest request of its clerk too, which needs distinct ids.
    let counts = "h.changes[args.Clerk] = max(h.changes[args.Clerk], args.Seq)";
    edit("server.go", &format!("s/if args.Verb == .Query. {{/& {counts}/"));
    let code = "package shardctrler\nimport (\"os\"; \"sync/atomic\")\nvar clerks atomic.Int64\n\
        func init() {\n\
        if _, err := os.OpenFile(\"log\", os.O_CREATE|os.O_EXCL, 0); err != nil { panic(err) }\n}\n";
    std::fs::write(home.path().join("go/shardctrler/ids.go"), code).unwrap();
    shell(home.path(), "\"$0\" run 5b-snapshot --go go --seeds 1 --no-save", 0);
}

#[test]
fn a_restless_clerk_is_slowed_down() {
    let edits = [["shardkv1/client.go", "50 * time.Millisecond", "0"]];
    let Some(home) = solution_with(&edits) else { return };
    let line = "\"$0\" replay 5a-shutdown --seed 0 --bug owners-not-restored --trace --go go";
    let report = shell(home.path(), line, 1);
    // Nothing shows which line has made the group refuse.
    assert!(!report.contains("  --> "), "{report}");
    let refusals = report.matches("-> C1 shardgrp.Get").count();
    assert!((200..1_500).contains(&refusals), "{refusals}");
}

#[test]
fn without_a_part_all_that_is_written_and_compiles_is_run() {
    let Some(home) = old_checkout() else { return };
    let (root, lab) = (home.path().join("my labs/src"), "\"$0\" hunt --go 'my labs' --seeds 1");
    let write = |name: &str, code: &str| {
        std::fs::create_dir_all(root.join(name)).unwrap();
        std::fs::write(root.join(name).join("server.go"), code).unwrap();
    };
    write("kvraft", "package raftkv\nfunc f() { rf.Start(missing) }");
    write("shardmaster", "package shardmaster\n// rf.Start(op)");
    write("mr", "package mr\nfunc Worker() { mapf(missing) }");
    let server = std::fs::read_to_string(root.join("raft/server.go")).unwrap();
    write("raft", &server.replace("panic(\"asked\")", "return true"));
    let output = shell(home.path(), lab, 2);
    assert!(output.contains("since you have started a later lab: 1\n"), "{output}");
    assert!(
        output.contains("SKIPPED unless named, since the code looks unwritten: 4C, 5A"),
        "{output}"
    );
    assert!(output.contains("0 of 4 runs failed"), "{output}");
    assert!(
        output.contains("\n  my labs/src/kvraft/server.go:2:21: undefined: missing"),
        "{output}"
    );

    std::fs::remove_dir_all(&root).unwrap();
    write("raft", "package raft");
    assert!(shell(home.path(), lab, 2).contains("each suite is skipped"));
}

#[test]
fn what_is_missing_or_wrong_is_one_line() {
    if !cfg!(feature = "wasm") {
        assert!(shell(".".as_ref(), "\"$0\" run 3A --go .", 2).contains("`--features wasm`"));
    }
    let Some(home) = old_checkout() else { return };
    std::fs::write(home.path().join("my labs/src/raft/new.go"), "package raft\nvar _ = x").unwrap();
    for (line, cause) in [
        ("\"$0\" run 3A --go nowhere", "cannot read the directory `nowhere`"),
        ("\"$0\" run 3A --go .", "none of `src/mr`, `src/raft1` and `src/raft`"),
        ("\"$0\" run 2A --go 'my labs'", "it has 3A, 3B, 3C, 3D for Raft"),
        ("PATH=/nowhere \"$0\" run 3A --go 'my labs'", "install Go 1.21 or later"),
        ("\"$0\" run 3A --go 'my labs'", "my labs/src/raft/new.go:2:9: undefined: x; move `x`"),
    ] {
        let error = shell(home.path(), line, 2);
        assert!(error.contains(cause) && error.lines().count() == 1, "{error}");
    }
}
