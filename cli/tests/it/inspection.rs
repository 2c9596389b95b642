//! `debug`, and the reports that show where a run is blocked and which disk faults it has met.

use crate::commands::refused;
use crate::go_labs::{files, shell, solution_with};
use crate::go_servers::{copy_of, edit, lab};
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Runs a command, and expects these parts in its output, whatever the gaps between their words.
#[track_caller]
fn expect(home: &Path, command: &str, code: i32, parts: &[&str]) -> String {
    let output = shell(home, &format!("\"$0\" {command}"), code);
    let words = Vec::from_iter(output.split_whitespace()).join(" ");
    parts.iter().for_each(|it| assert!(words.contains(it), "no `{it}` in:\n{output}"));
    output
}

/// The number of the first event whose line in a whole trace has this text.
fn event_with(home: &Path, run: &str, text: &str) -> u64 {
    let trace = expect(home, &format!("replay {run} --trace=all"), 0, &[text]);
    let line = trace.lines().find(|line| line.contains(text)).unwrap();
    line.split_whitespace().next().unwrap()[1..].parse().unwrap()
}

/// The number of the line of a file that has this text.
fn line_with(file: &Path, text: &str) -> usize {
    std::fs::read_to_string(file).unwrap().lines().position(|it| it.contains(text)).unwrap() + 1
}

#[test]
fn the_state_is_that_of_the_chosen_event() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let elected = event_with(home, "kv-basic", "becomes LEADER");
    let state = |at| expect(home, &format!("debug kv-basic --at e{at} --only state"), 0, &[]);
    let leads =
        |at| state(at).lines().any(|it| it.split_whitespace().take(2).eq(["role", "leader"]));
    assert_eq!([leads(elected - 1), leads(elected)], [false, true]);
    let parts =
        ["S1, state:", "machine", "sessions", "S1, stacks:", "started at src/rsm/server.rs:"];
    let all = expect(home, "debug kv-basic --node s1", 0, &parts);
    assert!(all.contains("S1, files:") && !all.contains("S2, "), "{all}");
}

#[test]
fn an_export_has_the_files_with_or_without_their_unsynced_changes() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let export = |at: u64, options: &str| {
        let name = format!("{at}{options}").replace(' ', "");
        expect(home, &format!("debug basic-agree --at {at} --export {name} {options}"), 0, &[]);
        files(home.join(name)).values().map(Vec::len).sum::<usize>()
    };
    let elected = event_with(home, "basic-agree", "becomes LEADER");
    let trace = expect(home, "replay basic-agree --trace=all", 0, &[]);
    let writes = trace.lines().filter_map(|line| {
        let bytes = line.split_once("disk: wrote ")?.1.split(' ').next()?.parse::<usize>().ok()?;
        Some((line.split_whitespace().next()?[1..].parse::<u64>().ok()?, bytes))
    });
    let (write, bytes) = writes.into_iter().find(|(at, _)| *at > elected).unwrap();
    assert_eq!(export(write, ""), export(write - 1, "") + bytes);
    assert_eq!(export(write, "--synced"), export(write - 1, "--synced"));

    let before = files(home.into());
    expect(home, &format!("debug basic-agree --export {write}"), 2, &["exists"]);
    assert_eq!(files(home.into()), before);
}

#[test]
fn a_server_is_whole_in_the_middle_of_a_checkpoint_and_just_before_its_crash() {
    let (home, run) = (tempfile::tempdir().unwrap(), "kv-power-failure-in-a-checkpoint");
    let trace = expect(home.path(), &format!("replay {run} --trace=json"), 0, &[]);
    let events = Vec::from_iter(trace.lines().skip(1).map(|it| {
        let event: serde_json::Value = serde_json::from_str(it).unwrap();
        ["id", "node", "text"].map(|key| event[key].as_str().unwrap_or_default().to_owned())
    }));
    let is_crash_point = |pair: &&[[String; 3]]| {
        pair[0][1] == pair[1][1] && pair[0][2].contains("state-") && pair[1][2].starts_with("CRASH")
    };
    let last_steps = Vec::from_iter(events.windows(2).filter(is_crash_point).take(3));
    assert!(!last_steps.is_empty());
    for [at, node, _] in last_steps.into_iter().map(|pair| &pair[0]) {
        let parts = ["sessions", "started at src/rsm/server.rs:", "started at src/rsm/storage/"];
        expect(home.path(), &format!("debug {run} --at {at} --node {node}"), 0, &parts);
    }
}

#[test]
fn what_does_not_exist_is_refused() {
    refused(&["debug", "basic-agree", "--at", "e999999"], &["no event e999999", "ends at e"]);
    refused(&["debug", "basic-agree", "--at", "e0"], &["no event e0"]);
    refused(&["view", "basic-agree", "--at", "e999999"], &["no event e999999", "ends at e"]);
    refused(&["view", "basic-agree", "--at", "e1", "--format", "json"], &["only a page"]);
    refused(&["debug", "basic-agree", "--node", "S99"], &["S99"]);
    refused(&["debug", "kv-basic", "--node", "C1", "--only", "files"], &["C1 shows no files"]);
}

#[test]
#[cfg(feature = "zoo")]
fn both_kinds_of_report_show_a_failed_sync_and_what_a_power_failure_has_lost() {
    let run = "replay tests/plans/log-only-in-the-cache-after-a-failed-sync.json \
               --bug cached-log-trusted";
    for style in ["", "--last-events"] {
        let report = expect(ROOT.as_ref(), &format!("{run} {style}"), 1, &[]);
        let (_, key_events) = report.split_once("Key events").unwrap();
        assert!(key_events.contains("DISK ERROR: fails to sync log-"), "{report}");
    }
    let trace = "replay kv-power-failure-in-a-checkpoint --trace=json";
    expect(ROOT.as_ref(), trace, 0, &["with unsynced writes; loses ", " bytes of log-"]);
}

#[test]
#[cfg(feature = "zoo")]
fn a_mistake_of_a_state_machine_is_not_blamed_on_raft_or_on_the_server() {
    let home = tempfile::tempdir().unwrap();
    let run = "replay shard-write-behind-a-configuration --bug serve-after-handoff";
    let report = expect(home.path(), run, 1, &["reply-matches-log", "FROZEN", "handoff.rs:"]);
    assert!(!report.contains("--> src/raft") && !report.contains("--> src/rsm"), "{report}");
    let run = "run kv-many-small-snapshots --bug dedup-not-in-snapshot --no-save";
    assert!(!expect(home.path(), run, 1, &["snapshot-matches-log"]).contains("-->"));
}

#[test]
#[cfg(feature = "zoo")]
fn a_report_names_the_fields_in_which_replicas_differ() {
    let home = tempfile::tempdir().unwrap();
    for (run, parts) in [
        (
            "kv-many-small-snapshots --bug dedup-not-in-snapshot",
            ["its new snapshot", " sessions.table["],
        ),
        ("kv-expiry-after-a-restart --bug ttl-not-in-snapshot", ["its new snapshot", "deadline"]),
        (
            "5a-shutdown --bug snapshot-omits-ownership",
            ["restored from a snapshot", "GroupMachine.shards["],
        ),
    ] {
        let report = expect(home.path(), &format!("run {run} --no-save"), 1, &["The state at #"]);
        let (_, difference) = report.split_once("The state at #").unwrap();
        let difference = Vec::from_iter(difference.split_whitespace()).join(" ");
        assert!(parts.iter().all(|it| difference.contains(it)), "{report}");
    }
    for run in [
        "kv-read-at-a-deposed-leader --bug local-read",
        "5c-partition-recovery --bug freeze-not-fenced",
    ] {
        let report = expect(home.path(), &format!("run {run} --no-save"), 1, &[]);
        assert!(!report.contains("The state at #"), "{report}");
    }
    expect(home.path(), "debug 4b-basic --node S1 --only state", 0, &["MapMachine { map:"]);
}

#[test]
fn a_go_server_is_compared_with_its_state_before_a_restart() {
    if !testkit::tool::has_go() {
        return;
    }
    let report = |run: &str, parts: &[&str]| {
        expect(
            ROOT.as_ref(),
            &format!("run {run} --no-save --go adapters/go-labs/go-2024"),
            1,
            parts,
        )
    };
    let lost = ["(restored from a snapshot)", ".Writes[", " is missing "];
    let text = report("4c-restart-before-retry --bug writes-not-in-snapshot", &lost);
    assert!(!text.contains(".Values["), "{text}");
    let text =
        report("4b-overwritten-requests --bug reply-by-index", &["Find the first wrong answer"]);
    assert!(!text.contains("The state at #"), "{text}");
}

#[test]
fn a_clerk_in_a_go_server_and_a_state_that_lags_are_no_difference() {
    let Some(home) = copy_of(&Path::new(ROOT).join("adapters/go-labs/go-2024")) else { return };
    let home = home.path();
    let server = "kvraft/server.go";
    let replica = "replica/replica.go";
    let run = "run 4b-overwritten-requests --bug reply-by-index --no-save --go 'my store'";
    edit(home, server, "\ttable   Table", "\ttable Table\nown *Clerk");
    edit(
        home,
        server,
        "KVServer{table: NewTable()}",
        "KVServer{table: NewTable(), own: MakeClerk(servers)}",
    );
    let queue = "queue := make(chan []raftapi.ApplyMsg, 1000)
        go func() { for message := range applyCh { queue <- []raftapi.ApplyMsg{message} } }()
        go func() { for batch := range queue { message := batch[0]; time.Sleep(time.Millisecond)";
    for loops in ["go func() {\n\t\tfor message := range applyCh {", queue] {
        edit(home, replica, "go func() {\n\t\tfor message := range applyCh {", loops);
        let report = expect(home, run, 1, &["VIOLATED linearizability"]);
        assert!(!report.contains("The state at #"), "{report}");
    }
}

#[test]
fn a_stuck_rust_service_shows_its_handlers_and_its_clerk() {
    let home = tempfile::tempdir().unwrap();
    let run = "run 4b-one-partition --bug clerk-stays-with-silent-server --no-save";
    expect(home.path(), run, 1, &["Blocked at the end:", ": ReplicatedClerk::execute"]);
    let run = "run 4a-leader-partition --bug submit-ignores-new-term --no-save";
    expect(home.path(), run, 1, &["Blocked at the end:", ": ReplicatedStateMachine::submit"]);
}

#[test]
fn the_steps_of_a_ring_and_the_calls_of_clerks_have_their_lines() {
    let home = tempfile::tempdir().unwrap();
    for (run, start, file) in [
        ("ring-basic", "has ", "src/ring/coordinator.rs:"),
        ("kv-basic", "", "src/rsm/clerk.rs:"),
        ("4b-basic", "Execute reply", "course/solution/src/kvraft.rs:"),
    ] {
        let trace = expect(home.path(), &format!("replay {run} --trace=json"), 0, &[]);
        let mut events = trace.lines().skip(1).map(|it| serde_json::from_str(it).unwrap());
        let is_located = |event: serde_json::Value| {
            let [text, source, kind] =
                ["text", "source", "kind"].map(|it| event[it].as_str().unwrap_or_default());
            kind != "send" && text.starts_with(start) && source.starts_with(file)
        };
        assert!(events.any(is_located), "{run}");
    }
}

#[test]
fn a_go_struct_shows_its_arrays_and_maps_with_the_lines_that_wrote_them() {
    let fields = "type Raft struct { tally [3]int; shards [2]struct{ keys map[string][]int }";
    let answer = "\treturn rf.currentTerm, rf.role == leader";
    // Without the space that gofmt adds, a hook must not merge with the keyword.
    let writes = format!(
        "for range(rf.shards[0].keys) {{}}\nrf.tally[1] = 7\nrf.shards[1].keys = map[string][]int{{\"k\": {{8}}}}\n{answer}"
    );
    let file = "raft1/raft.go";
    let edits = [[file, "type Raft struct {", fields], [file, answer, &writes]];
    let Some(home) = solution_with(&edits) else { return };
    let (home, run) = (home.path(), "3a-initial-election --go go");
    let events = ["sets Raft.tally to [0 7 0]", "sets Raft.shards[1].keys to 1 keys"];
    expect(home, &format!("replay {run} --trace=all"), 0, &events);
    let line = line_with(&home.join("go").join(file), "keys = ");
    let shards = format!(
        "Raft.shards [struct {{ keys: nil }}, struct {{ keys: {{\"k\": [8]}} }}] [go/{file}:{line}]"
    );
    expect(home, &format!("debug {run} --node S2"), 0, &[&shards, "in Raft.applier (go/raft1/"]);
}

#[test]
fn a_deadlocked_coordinator_shows_its_locks_and_its_state() {
    let Some(home) = copy_of(&Path::new(ROOT).join("adapters/go-labs/go-mapreduce")) else {
        return;
    };
    let (home, file) = (home.path(), "mr/coordinator.go");
    edit(home, file, "\tmu      sync.Mutex", "\tmu, outer sync.Mutex");
    let pause = "if c.maps.finished > 1 { time.Sleep(2 * time.Second) }";
    let done =
        format!("{pause}\nc.outer.Lock() // in Done\nc.outer.Unlock()\n\tif bug(\"coordinator-ex");
    edit(home, file, "\tif bug(\"coordinator-ex", &done);
    let ask = "reply *Task) error {\nc.outer.Lock()\ndefer c.outer.Unlock()\nc.mu.Lock() // in Ask";
    edit(home, file, "reply *Task) error {\n\tc.mu.Lock()", ask);
    let blocked = ["Done", "Ask"].map(|name| {
        let line = line_with(&home.join("my store").join(file), &format!("// in {name}"));
        format!("Coordinator.{name} (my store/{file}:{line}) waits for a lock that was taken at")
    });
    let run = "1-word-count --go 'my store'";
    let coordinator = "The coordinator at the end: Coordinator.";
    let parts = [&*blocked[0], &blocked[1], "idle for ", "This is a deadlock", coordinator];
    expect(home, &format!("replay {run}"), 1, &parts);
    expect(home, &format!("replay {run} --trace=all"), 1, &["sets Coordinator.maps.finished to 2"]);
    expect(
        home,
        &format!("debug {run} --only state"),
        0,
        &["Coordinator.maps phase { tasks: [progress { task:"],
    );
}

#[test]
fn a_stuck_go_server_shows_its_goroutines_and_inspecting_changes_no_run() {
    let Some(home) = copy_of(&Path::new(ROOT).join("examples/go-store")) else { return };
    let home = home.path();
    edit(home, "main.go", "\t\"strings\"\n)", "\t\"strings\"\n\t\"sync\"\n)\nvar gate sync.Mutex");
    edit(home, "main.go", "\t\tkey := r.URL", "gate.Lock() // stays taken\n\t\tkey := r.URL");
    let line = line_with(&home.join("my store/main.go"), "stays taken");
    let place = format!("(my store/main.go:{line})");
    let blocked = format!("{place} waits for a lock");
    let run = "run no-faults --seeds 1 --disable no-errors --json plain.json";
    lab(home, run, 1, &["VIOLATED availability", "Blocked at the end:", &blocked]);
    assert!(shell(home, "cat failures/*/stacks.txt", 0).contains(&place));
    let digest = shell(home, "sed -n 's/.*Digest of the run: //p' failures/*/story.txt", 0);
    assert!(shell(home, "cat plain.json", 0).contains(&format!("\"{}\"", digest.trim())));

    lab(home, "debug no-faults --at e1 --only stacks", 2, &["shows any stacks"]);
    lab(
        home,
        "debug failures/* --only stacks --node S1",
        0,
        &["S1, stacks:", "in main (my store/"],
    );
}
