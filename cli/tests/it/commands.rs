//! The simulator's commands: exit codes, error messages, and what the documentation says about
//! them.

use std::path::{Path, PathBuf};
use std::process::Command;

pub struct Ended {
    pub code: i32,
    pub out: String,
    pub err: String,
}

fn shardlab(arguments: &[&str]) -> Ended {
    shardlab_in(Path::new(env!("CARGO_TARGET_TMPDIR")), arguments)
}

pub fn shardlab_in(dir: &Path, arguments: &[&str]) -> Ended {
    let output = Command::new(env!("CARGO_BIN_EXE_shardlab"))
        .args(arguments)
        .current_dir(dir)
        .env_remove("CARGO")
        .env_remove("COLUMNS")
        .output()
        .expect("the program starts");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("the output is text");
    Ended {
        code: output.status.code().expect("no signal ends the program"),
        out: text(output.stdout),
        err: text(output.stderr),
    }
}

/// Asserts that a command fails with a usage error: one line that contains all strings in `says`
/// and no control character.
pub fn refused(arguments: &[&str], says: &[&str]) {
    let ended = shardlab(arguments);
    assert_eq!(ended.code, 2, "{arguments:?}: {}{}", ended.out, ended.err);
    assert_eq!(ended.err.lines().count(), 1, "{arguments:?}: {}", ended.err);
    assert!(ended.err.starts_with("error: ") && !ended.err.contains("panicked"), "{}", ended.err);
    assert!(!ended.err.trim_end().contains(char::is_control), "{:?}", ended.err);
    says.iter().for_each(|part| {
        assert!(ended.err.contains(part), "{arguments:?} says `{}`, not `{part}`", ended.err)
    });
}

/// Writes the plan of `basic-agree` with seed 3 to a file, after applying `change`. Returns the
/// path.
fn plan_file(name: &str, change: impl FnOnce(String) -> String) -> PathBuf {
    let plan = shardlab(&["plan", "basic-agree", "--seed", "3"]);
    assert_eq!(plan.code, 0, "{}", plan.err);
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.json"));
    std::fs::write(&path, change(plan.out)).expect("a file can be written");
    path
}

#[test]
fn a_hunt_runs_the_swarm_and_stops_at_the_first_failure() {
    let quiet = shardlab(&["hunt", "raft", "ring", "--seeds", "4", "--quiet"]);
    assert_eq!(quiet.code, 0, "{}", quiet.err);
    assert!(quiet.out.starts_with("4 runs in each of 2 swarms\n"), "{}", quiet.out);
    assert!(quiet.out.contains("0 of 8 runs failed"), "{}", quiet.out);
    assert!(quiet.out.contains("\nfaults: ") && quiet.out.contains(" power failures, "));
    assert!(!quiet.out.contains("skipped"), "{}", quiet.out);
    let in_no_time = shardlab(&["hunt", "--for", "0s", "--quiet"]);
    assert!(in_no_time.out.contains("0 runs in"), "{}", in_no_time.out);
    assert!(in_no_time.code == 3 && in_no_time.out.contains("nothing was tested"));
    if cfg!(feature = "zoo") {
        let hunt = "hunt raft --bug vote-not-durable --seeds 50 --quiet --last-events";
        let found = shardlab(&Vec::from_iter(hunt.split(' ')));
        assert_eq!(found.code, 1, "{}", found.err);
        assert!(
            found.out.contains("Sampled from the seed:") && found.out.contains("--max-failures"),
            "{}",
            found.out
        );
    }
    refused(
        &["hunt", "rafts"],
        &["no suite `rafts`", "`raft`, `kvraft`, `shardmaster`, `shardkv`"],
    );
}

/// Returns the path of a directory that does not exist, after removing an old one.
pub fn unused_path(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    if dir.exists() {
        std::fs::remove_dir_all(&dir)
            .or_else(|_| std::fs::remove_file(&dir))
            .expect("the test may remove its files");
    }
    dir
}

#[test]
fn unknown_names_are_refused_with_similar_ones() {
    refused(
        &["run", "inital-election"],
        &["no scenario `inital-election`", "did you mean initial-election?"],
    );
    refused(&["replay", "figure8"], &["no scenario `figure8`", "figure-8"]);
    refused(
        &["run", "raft", "--bug", "vote-ignore-log"],
        &["no bug `vote-ignore-log`", "did you mean vote-ignores-log?"],
    );
    refused(
        &["run", "raft", "--disable", "election-safty"],
        &["no check `election-safty`", "election-safety"],
    );
    refused(&["run", "qqqq"], &["no scenario `qqqq`", "list scenarios"]);
    for command in ["plan", "replay", "shrink"] {
        refused(&[command, "raft"], &["`raft` is a suite", "list scenarios"]);
    }
}

#[test]
#[cfg(feature = "zoo")]
fn a_bug_of_another_suite_is_refused_with_its_suite() {
    let says = ["cannot plant `local-read` in raft", "a bug of kvraft", "list bugs"];
    let plan = plan_file("other-bug", |plan| plan);
    let file = plan.to_str().expect("text");
    for what in [["run", "raft"], ["hunt", "raft"], ["replay", "figure-8"], ["replay", file]] {
        refused(&[what[0], what[1], "--bug", "local-read"], &says);
    }
    let planted =
        plan_file("planted", |plan| plan.replacen("\"bug\": null", "\"bug\": \"local-read\"", 1));
    refused(&["replay", planted.to_str().expect("text")], &says);
}

#[test]
fn a_plan_that_does_not_parse_is_refused_with_line_and_field() {
    let path =
        plan_file("syntax", |plan| plan.replacen("\"servers\": 3", "\"servers\": \"three\"", 1));
    refused(&["replay", path.to_str().expect("text")], &["line ", "field `servers`", "three"]);
    let path = plan_file("unknown", |plan| plan.replacen("\"servers\"", "\"severs\"", 1));
    refused(&["replay", path.to_str().expect("text")], &["line ", "severs"]);
    refused(&["replay", "no-such.json"], &["cannot read `no-such.json`"]);
    let path = plan_file("trailing", |plan| plan + "{}\n");
    refused(
        &["replay", path.to_str().expect("text")],
        &["trailing.json", "line ", "the file continues after the plan"],
    );
}

/// The scenario of a plan in a file is a label: no scenario of this name need exist.
#[test]
fn a_plan_can_have_any_printable_label() {
    let named = |name: &str, label: &str| {
        plan_file(name, |plan| plan.replacen("\"basic-agree\"", &format!("\"{label}\""), 1))
    };
    let path = named("label", "my own run");
    let ended = shardlab(&["replay", path.to_str().expect("text")]);
    assert_eq!(ended.code, 0, "{}", ended.err);
    assert!(ended.out.starts_with("raft my own run, seed 3: ok"), "{}", ended.out);
    let path = named("escape", "\\u001b[31m");
    refused(&["replay", path.to_str().expect("text")], &["scenario: ", "control character"]);
    // serde quotes the unknown key.
    let path = plan_file("key", |plan| plan.replacen("\"servers\"", "\"\\u001b[31m\"", 1));
    refused(&["replay", path.to_str().expect("text")], &["unknown field", "\\u{1b}[31m"]);
}

#[test]
fn an_impossible_plan_is_refused_before_the_run() {
    let path = plan_file("impossible", |plan| {
        plan.replacen(
            "\"script\": [",
            "\"script\": [{\"do\": {\"disconnect\": \"any(4, all)\"}},",
            1,
        )
    });
    refused(
        &["replay", path.to_str().expect("text")],
        &["script[0]", "more servers than exist (3)"],
    );
    let path = plan_file("groups", |plan| {
        plan.replacen("\"servers\": 3", "\"servers\": 3, \"groups\": 2", 1)
    });
    refused(
        &["replay", path.to_str().expect("text")],
        &["groups.json", "the plan has 2 groups", "`raft` supports only one"],
    );
    let path = plan_file("invoke", |_| {
        r#"{
            "format": 1, "suite": "raft", "scenario": "custom", "seed": 1, "schedule": 1,
            "servers": 3, "clients": [{ "talks_to": "all", "ops": [] }],
            "triggers": [{ "on": "elected", "then": [
                { "action": { "invoke": { "client": 1, "op": { "get": { "key": "x" } } } } }
            ] }]
        }"#
        .into()
    });
    refused(
        &["replay", path.to_str().expect("text")],
        &["invoke.json", "needs a key/value service", "`raft` has none"],
    );
    let path =
        plan_file("suite", |plan| plan.replacen("\"suite\": \"raft\"", "\"suite\": \"rafts\"", 1));
    refused(&["replay", path.to_str().expect("text")], &["no suite `rafts`", "raft"]);
}

#[test]
fn lists_can_be_json() {
    let has = |what: &str, name: &str| {
        let listed = shardlab(&["list", what, "--json"]);
        let rows: Vec<serde_json::Value> = serde_json::from_str(&listed.out).expect("JSON");
        rows.iter().any(|row| row["name"] == name)
    };
    assert!(has("scenarios", "kv-swarm") && has("checks", "election-safety"));
    assert_eq!(has("bugs", "vote-ignores-log"), cfg!(feature = "zoo"));
}

/// A completion script must contain the commands of the simulator and those for real clusters.
#[test]
#[cfg(feature = "net")]
fn completions_contain_all_commands() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = shardlab(&["completions", shell]);
        assert_eq!(script.code, 0, "{shell}: {}", script.err);
        for command in ["replay", "check-history", "inspect", "completions", "update"] {
            assert!(script.out.contains(command), "{shell} does not know `{command}`");
        }
    }
    assert_eq!(shardlab(&["completions", "tcsh"]).code, 2);
}

#[test]
fn the_exit_code_is_0_or_1_and_a_failure_prints_its_replay_command() {
    let green = shardlab(&["run", "initial-election", "--seeds", "2", "--quiet"]);
    assert_eq!((green.code, green.err.as_str()), (0, ""));
    assert!(green.out.contains("0 of 2 runs failed"), "{}", green.out);

    let red = shardlab(&[
        "run",
        "many-elections",
        "--bug",
        "vote-ignores-log",
        "--seeds",
        "20",
        "--quiet",
    ]);
    assert_eq!(red.code, 1);
    assert!(red.out.contains("VIOLATED  leader-completeness"), "{}", red.out);
    let line = red
        .out
        .lines()
        .find_map(|line| line.trim().strip_prefix("Replay:"))
        .expect("the output has the replay command");
    let command: Vec<&str> = line.split_whitespace().skip(1).collect();
    let again = shardlab(&command);
    assert_eq!(again.code, 1, "{command:?}");
    assert!(again.out.contains("VIOLATED  leader-completeness"), "{}", again.out);
}

#[test]
fn the_first_failure_does_not_depend_on_the_number_of_workers() {
    let first = |jobs: &str| {
        let arguments = [
            "run",
            "raft",
            "--bug",
            "commit-unclamped",
            "--without-targeted",
            "--quiet",
            "--jobs",
            jobs,
        ];
        let ended = shardlab(&arguments);
        assert_eq!(ended.code, 1, "{}{}", ended.out, ended.err);
        assert!(ended.out.contains("stopped after 1 failure (--max-failures): "), "{}", ended.out);
        let failures: Vec<&str> =
            ended.out.lines().filter(|line| line.starts_with("VIOLATED")).collect();
        assert_eq!(failures.len(), 1, "{}", ended.out);
        assert!(
            ended.out.contains(&format!("FOUND  {}\n", failures[0])),
            "the failure was not reported immediately: {}",
            ended.out
        );
        failures[0].to_string()
    };
    assert_eq!(first("1"), first("3"));
}

#[test]
fn impossible_campaigns_are_refused() {
    refused(
        &["run", "--seeds", "18446744073709551615"],
        &["more than 1000000000000000 runs", "fewer seeds"],
    );
    refused(&["run", "initial-election", "--jobs", "0"], &["--jobs 0", "at least 1"]);
    let file = "no-such-directory/lines.json";
    refused(&["run", "initial-election", "--seeds", "1", "--json", file], &["cannot write", file]);
}

/// The command creates each job when a worker is free, and not all jobs before the start.
#[test]
fn a_campaign_of_any_size_starts_immediately() {
    let arguments = [
        "run",
        "many-elections",
        "--bug",
        "vote-ignores-log",
        "--seeds",
        "1000000000000",
        "--quiet",
    ];
    let ended = shardlab(&arguments);
    assert_eq!(ended.code, 1, "{}{}", ended.out, ended.err);
    assert!(ended.out.contains("of 1000000000000 runs done"), "{}", ended.out);
}

#[test]
fn a_seed_for_a_plan_in_a_file_is_refused() {
    let path = plan_file("seeded", |plan| plan);
    refused(
        &["replay", path.to_str().expect("text"), "--seed", "99"],
        &["seeded.json", "leave out --seed"],
    );
}

#[test]
fn the_option_trace_does_not_take_the_scenario_as_its_level() {
    let traced = shardlab(&["replay", "--trace", "initial-election"]);
    assert_eq!(traced.code, 0, "{}", traced.err);
    let milestones = shardlab(&["replay", "--trace=milestones", "initial-election"]);
    assert_eq!(milestones.code, 0, "{}", milestones.err);
    assert!(milestones.out.lines().count() < traced.out.lines().count(), "milestones are fewer");
}

#[test]
#[cfg(unix)]
fn the_stress_script_refuses_invalid_numbers() {
    let stress = |arguments: &[&str]| {
        let output = Command::new("bash")
            .arg("../scripts/stress.sh")
            .args(arguments)
            .output()
            .expect("bash starts");
        (output.status.code(), String::from_utf8(output.stderr).expect("the output is text"))
    };
    for arguments in [
        ["--seeds", "08"],
        ["--rounds", "99999999999999999999"],
        ["--for", "09h"],
        ["--seeds", "0"],
    ] {
        let (code, says) = stress(&arguments);
        assert_eq!(code, Some(2), "{arguments:?}: {says}");
        assert!(says.contains(&format!("stress: {} takes ", arguments[0])), "{says}");
    }
}

/// `replay` accepts the output of `plan`, and executes the same run.
#[test]
fn a_plan_in_a_file_replays() {
    let digest = |text: &str| {
        text.split("digest ").nth(1).map(|rest| rest.trim().to_string()).expect("a digest")
    };
    let path = plan_file("replay", |plan| plan);
    let (file, scenario) = (path.to_str().expect("text"), ["replay", "basic-agree", "--seed", "3"]);
    let (from_file, drawn) = (shardlab(&["replay", file]), shardlab(&scenario));
    assert_eq!((from_file.code, drawn.code), (0, 0));
    assert_eq!(digest(&from_file.out), digest(&drawn.out));
}

#[test]
fn a_failing_plan_in_a_file_prints_how_to_replay_the_file() {
    let path =
        plan_file("red", |plan| plan.replacen("\"bug\": null", "\"bug\": \"vote-not-durable\"", 1));
    let file = path.to_str().expect("text");
    let red = shardlab(&["replay", file]);
    assert_eq!(red.code, 1, "{}", red.out);
    assert!(red.out.contains(&format!("replay {file}\n")), "{}", red.out);
}

#[test]
fn the_runs_of_all_partitions_add_up_to_the_campaign() {
    let runs = |partition: &str| {
        let ended = shardlab(&[
            "run",
            "initial-election",
            "re-election",
            "--seeds",
            "5",
            "--partition",
            partition,
            "--quiet",
        ]);
        assert_eq!(ended.code, 0, "{}", ended.out);
        ended
            .out
            .split_whitespace()
            .next()
            .and_then(|count| count.parse::<u32>().ok())
            .expect("a count")
    };
    assert_eq!(runs("1/3") + runs("2/3") + runs("3/3"), 10);
}

#[test]
fn the_readme_quotes_the_output_of_its_command() {
    let readme = include_str!("../../../README.md");
    let (_, tour) = readme.split_once("```text\n").expect("the README quotes a run");
    let (quoted, _) = tour.split_once("\n```").expect("the quotation ends");
    assert!(
        readme.contains("-- run backup --bug commit-unclamped --seeds 1\n"),
        "the README runs a different command"
    );
    let red = shardlab(&["run", "backup", "--bug", "commit-unclamped", "--seeds", "1", "--quiet"]);
    assert_eq!(red.code, 1, "{}", red.err);
    // Here the program is not run by cargo, so it prints its own path. The README omits empty
    // columns.
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let own = format!("{} replay", env!("CARGO_BIN_EXE_shardlab"));
    let printed: Vec<String> = red
        .out
        .lines()
        .map(|line| words(&line.replace(&own, "cargo run --release -- replay")))
        .collect();
    for line in quoted.lines().filter(|line| line.trim() != "...") {
        let line = words(line);
        assert!(
            printed.iter().any(|printed| printed.starts_with(&line)),
            "the run does not print: {line}"
        );
    }
}

/// The smaller plan must fail too.
#[test]
fn the_seed_in_the_guide_to_shrinking_fails() {
    let guide = include_str!("../../../docs/how-to/debug-a-seed.md");
    let command = guide
        .lines()
        .find_map(|line| line.strip_prefix("shardlab shrink "))
        .expect("the guide has the command");
    let (arguments, _) = command.split_once("--out").expect("the command names its file");
    let file = unused_path("guide").with_extension("json");
    let at = file.to_str().expect("the path is text");
    let mut shrink = vec!["shrink", "--quiet", "--budget", "60", "--out", at];
    shrink.extend(arguments.split_whitespace());
    let small = shardlab(&shrink);
    assert!(small.out.contains("VIOLATED"), "{}{}", small.out, small.err);
    let again = shardlab(&["replay", at]);
    assert_eq!(again.code, 1, "{}{}", again.out, again.err);
    std::fs::remove_file(&file).expect("the test may remove its files");
}

/// The generated page also names the command that generates it.
#[test]
fn the_zoo_caches_its_measurements() {
    let folder = tempfile::tempdir().unwrap();
    let cache = folder.path().join("cache");
    let page = folder.path().join("page.md");
    let text = |path: &std::path::Path| path.to_str().expect("the path is text").to_string();
    let (cache_at, page_at) = (text(&cache), text(&page));
    let measured =
        || shardlab(&["zoo", "dup-join", "--quick", "--cache", &cache_at, "--out", &page_at]);
    let first = measured();
    assert_eq!(first.code, 0, "{}{}", first.out, first.err);
    assert!(first.out.contains("| `dup-join` | easy | "), "{}", first.out);
    let lines = || {
        std::fs::read_to_string(cache.join("cells.jsonl"))
            .expect("the cache has a file")
            .trim()
            .to_string()
    };
    let kept = lines();
    assert_eq!(kept.lines().count(), 2, "a line for each column");
    assert_eq!((measured().out, lines()), (first.out, kept));
    let page = std::fs::read_to_string(&page).expect("the page exists");
    assert!(page.contains("`shardlab zoo dup-join --quick --out "), "{page}");
    refused(&["zoo", "dup-jion"], &["there is no bug `dup-jion`", "dup-join"]);
}

#[cfg(target_os = "linux")]
#[test]
fn the_memory_limit_of_a_check_bounds_the_whole_process() {
    assert_eq!(check_in_64_mib("../sim/tests/histories/too-large.jsonl"), Some(3));
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/long-history.edn");
    for (operations, keys, code) in [(40_000, 1, 0), (70_000, 100, 0), (70_000, 1, 3)] {
        let lines = (0..operations).flat_map(|nth| {
            let put = format!(":process 0 :f :put :key {} :value {nth}", nth % keys);
            ["invoke", "ok"].map(|kind| format!("{{:type :{kind} {put}}}\n"))
        });
        std::fs::write(path, lines.collect::<String>()).unwrap();
        assert_eq!(check_in_64_mib(path), Some(code), "{operations} operations on {keys} keys");
    }
}

/// Returns the exit code.
#[cfg(target_os = "linux")]
fn check_in_64_mib(history: &str) -> Option<i32> {
    let mut child = std::process::Command::new(env!("CARGO_BIN_EXE_shardlab"))
        .args(["check-history", "--memory", "64", history])
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let file = format!("/proc/{}/status", child.id());
    // The line disappears when the process ends.
    let peaks = std::iter::from_fn(|| {
        std::thread::sleep(std::time::Duration::from_millis(5));
        let status = std::fs::read_to_string(&file).ok()?;
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        peak.trim_end_matches("kB").trim().parse::<u64>().ok()
    });
    let peak = peaks.max().expect("the check takes a while");
    assert!(peak <= 64 << 10, "the process used {peak} KiB");
    child.wait().unwrap().code()
}

#[test]
fn in_a_partition_a_store_is_either_available_or_linearizable() {
    let ended = shardlab(&["compare", "--seeds", "2"]);
    assert_eq!(ended.code, 0, "{}", ended.err);
    let rows = ended.out.lines().map(|line| Vec::from_iter(line.split('|').map(str::trim)));
    let result = |row: Vec<&str>| {
        let available: f64 = row[3].trim_end_matches(" %").parse().expect("a percentage");
        ((available / 100.0 * 3.0).round() as u32, row[7] == "2 of 2")
    };
    let results = Vec::from_iter(rows.filter(|row| row.get(1) == Some(&"partition")).map(result));
    // In thirds of the clients. A strict quorum is usually linearizable, without promising it.
    assert!(matches!(results[..], [(2, true), (2, _), (3, false), (3, false)]), "{}", ended.out);
}

#[test]
fn the_history_of_a_ring_can_be_checked_for_weaker_levels() {
    let file = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("levels.jsonl");
    let file = file.to_str().expect("the path is text");
    assert_eq!(shardlab(&["replay", "ring-lww-in-a-partition", "--history", file]).code, 0);
    let ended = shardlab(&["check-history", "--levels", file]);
    let lines =
        ended.out.lines().filter(|line| line.ends_with(" ok") || line.ends_with(" VIOLATED"));
    let verdicts = Vec::from_iter(lines.filter_map(|line| line.rsplit(' ').next()));
    assert_eq!(verdicts, ["VIOLATED", "VIOLATED", "ok", "ok", "ok", "ok", "ok"], "{}", ended.out);
    assert_eq!(ended.code, 1);
}
