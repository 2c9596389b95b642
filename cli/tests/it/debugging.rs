//! From a failed campaign to its cause: the saved failure, `view`, `explain`, and parts of a trace.

use crate::commands::{refused, shardlab_in, unused_path};
use std::fs;
use std::path::{Path, PathBuf};

const BACKUP: &str = "backup --bug commit-unclamped";

fn directory(name: &str) -> PathBuf {
    let dir = unused_path(name);
    fs::create_dir(&dir).unwrap();
    dir
}

fn run(dir: &Path, command: &str, code: i32) -> String {
    let ended = shardlab_in(dir, &Vec::from_iter(command.split_whitespace()));
    assert_eq!(ended.code, code, "{command}: {}{}", ended.out, ended.err);
    ended.out
}

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names =
        Vec::from_iter(entries.map(|it| it.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}

#[test]
fn equal_failures_are_saved_once_and_nothing_is_overwritten() {
    let dir = &directory("saved-failures");
    let campaign = "run kv-read-at-a-deposed-leader --bug local-read --seeds 4 --max-failures 4";
    assert!(
        run(dir, &format!("{campaign} --no-save"), 1).contains("4 failed runs, 1 distinct failure")
    );
    assert_eq!(names(dir), [""; 0]);
    let saved = || {
        run(dir, campaign, 1);
        names(&dir.join("failures"))
    };
    let [name] = &saved()[..] else { panic!("one failure must be saved") };
    let failure = dir.join("failures").join(name);
    assert_eq!(
        names(&failure),
        ["history.jsonl", "plan.json", "run.html", "shrunk.json", "story.txt"]
    );
    for command in ["view", "explain"] {
        run(&failure, &format!("{command} . --out plan.json"), 2);
    }
    run(&failure, "replay shrunk.json", 1);
    run(&failure, "check-history history.jsonl", 1);
    assert_eq!(saved().len(), 1, "the same run is not saved again");

    fs::write(failure.join("story.txt"), "my notes").unwrap();
    assert_eq!(saved(), [name.clone(), format!("{name}-2")]);
    assert_eq!(fs::read_to_string(failure.join("story.txt")).unwrap(), "my notes");

    (2..100).for_each(|n| fs::create_dir(dir.join(format!("failures/{n}"))).unwrap());
    assert!(run(dir, &format!("run {BACKUP} --seeds 1"), 1).contains("remove some"));
    assert_eq!(names(&dir.join("failures")).len(), 100);
}

/// Runs the commands of the guide's console blocks. They must print the lines that follow them.
#[test]
fn the_guide_leads_from_a_failure_to_its_cause() {
    let (dir, guide) =
        (&directory("debugging-guide"), include_str!("../../../docs/how-to/debug-a-seed.md"));
    // Line numbers change with every edit of the labs.
    let words = |line: &str| {
        Vec::from_iter(line.split(".rs:").next().unwrap().split_whitespace()).join(" ")
    };
    let (mut printed, mut commands) = (Vec::new(), 0);
    for line in
        guide.split("```").filter_map(|it| it.strip_prefix("console\n")).flat_map(str::lines)
    {
        if let Some(command) = line.strip_prefix("$ shardlab ") {
            let ended = shardlab_in(dir, &Vec::from_iter(command.split_whitespace()));
            (printed, commands) = (ended.out.lines().map(words).collect(), commands + 1);
        } else if let Some(page) = line.split_once("xdg-open ").map(|it| it.1) {
            // The program that opens a page depends on the machine.
            assert!(printed.iter().any(|it| it.ends_with(page)), "`{page}` is not in {printed:#?}");
        } else if line.trim() != "..." {
            assert!(
                printed.iter().any(|it| it.starts_with(&words(line))),
                "`{line}` is not in {printed:#?}"
            );
        }
    }
    assert_eq!(commands, 4);
}

#[test]
fn a_report_fits_a_screen_and_quotes_its_line_of_source() {
    let dir = &directory("short-reports");
    let source = include_str!("../../../src/raft/replication.rs");
    for campaign in [BACKUP, "kv-read-at-a-deposed-leader --bug local-read"] {
        let report = run(dir, &format!("run {campaign} --seeds 1 --quiet"), 1);
        // A command is never broken, and begins with the path of the program.
        let mut text = report.lines().filter(|line| !line.contains("Replay:"));
        assert!(report.lines().count() <= 40, "{report}");
        assert!(text.all(|it| it.chars().count() <= 100), "{report}");
        assert!(!report.contains("Last 40 events"), "{report}");
        let option = report.split("Ignore:").nth(1).unwrap().split("\n\n").next().unwrap();
        let line = format!("\"$0\" run {campaign} --seeds 1 {option}");
        let mut shell = std::process::Command::new("sh");
        let pasted = shell.args(["-c", &line, env!("CARGO_BIN_EXE_shardlab")]).current_dir(dir);
        // The only run is set aside, so none has passed.
        assert_eq!(pasted.output().unwrap().status.code(), Some(3), "{line}");
    }
    let report = run(dir, &format!("replay {BACKUP}"), 1);
    let (_, place) = report.split_once("--> src/raft/replication.rs:").expect(&report);
    let number: usize = place.split(',').next().unwrap().parse().unwrap();
    let line = source.lines().nth(number - 1).unwrap().trim();
    assert!(line.contains("commit(") && report.contains(&format!("{number} | {line}")), "{report}");
    assert!(run(dir, &format!("replay {BACKUP} --last-events"), 1).contains("Last 40 events"));
}

#[test]
fn the_story_and_the_causes_name_the_line_of_the_bug() {
    let dir = &directory("causes");
    let report = run(dir, &format!("replay {BACKUP}"), 1);
    let (_, story) = report.split_once("Key events").unwrap();
    assert!(
        story.contains("S4: appends #54@T3") && story.contains("S3: appends #54@T15"),
        "{story}"
    );
    let (_, place) = story.split_once("commits up to #103  [src/raft/replication.rs:").unwrap();
    let line: usize = place.split(']').next().unwrap().parse().unwrap();
    let mut code = include_str!("../../../src/raft/replication.rs").lines().skip(line - 5).take(5);
    assert!(code.any(|line| line.contains("CommitUnclamped")));

    let events = |option| {
        let text = run(dir, &format!("replay {BACKUP} {option}"), 1);
        Vec::from_iter(text.lines().skip(1).take_while(|line| !line.is_empty()).map(String::from))
    };
    let (causes, around) = (events("--cause"), events("--around e3000"));
    assert!(
        causes[23].contains("-> S4 append") && causes[24].contains("<- S3 append"),
        "{causes:#?}"
    );
    assert!(around.len() == 41 && around[20].contains("e3000 "), "{around:#?}");
}

#[test]
fn a_page_is_the_same_each_time_and_runs_can_be_compared() {
    let dir = &directory("pages");
    let [one, other] = ["one", "other"].map(|name| {
        run(dir, &format!("view shard-swarm --seed 8 --out {name}"), 0);
        fs::read(dir.join(name)).unwrap()
    });
    assert!(one == other && one.len() <= 400_000, "{} bytes", one.len());
    fs::write(dir.join("before"), run(dir, &format!("replay {BACKUP} --trace=json"), 1)).unwrap();
    assert!(run(dir, &format!("view {BACKUP} --against before"), 0).contains("the same events"));
    for command in ["view backup --against before", &format!("view {BACKUP} --against")] {
        assert!(run(dir, command, 0).contains("first differ at e"));
    }
    fs::write(dir.join("plan.json"), run(dir, "plan backup --seed 7", 0)).unwrap();
    assert!(run(dir, "view plan.json --against backup", 0).contains("the same events"));
    run(dir, "view before --out ./before", 2);
}

#[test]
fn requests_that_make_no_sense_are_refused() {
    for (command, reason) in [
        ("explain backup", "the run passes"),
        ("explain backup --forks 3", "use 180"),
        ("view backup --against", "no planted bug"),
        ("view backup --against backup --format json", "only a page"),
        ("view missing.jsonl", "cannot read"),
        ("view missing.jsonl --seed 1", "leave out --seed"),
        ("view failures/missing", "cannot read"),
        ("view backup --out missing/run.html", "cannot write"),
        ("replay backup --around e0", "there is no event e0"),
        ("replay backup --cause", "no violation"),
    ] {
        refused(&Vec::from_iter(command.split(' ')), &[reason]);
    }
}
