//! Files as editors save them, files without an end, paths with `~`, and readers that leave.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PLAN: &str = r#"{"format":1,"suite":"3A","scenario":"custom","seed":1,"schedule":1,"servers":3}
"#;
const EVENTS: &str = r#"{"time":1,"node":"é","text":"one"}
{"time":2,"node":"b","text":"two"}
"#;
const RESULTS: &str = r#"{"found":"hung","suite":"raft","scenario":"s","seed":1,"format":3}
{"found":"hung","suite":"raft","scenario":"s","seed":2,"format":3}
"#;

fn directory(test: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("user-files-{test}"));
    _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(dir.join("home")).unwrap();
    dir
}

/// The cap of 4 GB protects the machine from a reader without a limit.
fn command(dir: &Path, line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -v 4000000; exec "$0" "$@""#, env!("CARGO_BIN_EXE_shardlab")]);
    command.args(line.split(' ')).current_dir(dir).env("HOME", dir.join("home"));
    command
}

fn run(dir: &Path, line: &str) -> (Option<i32>, String) {
    let output = command(dir, line).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn the_encoding_of_a_file_changes_no_result() {
    let dir = directory("encodings");
    for (line, plain, code) in [
        ("plan file", PLAN, 0),
        ("course kills file --bugs votes-twice", PLAN, 1),
        ("view file --format json --out /dev/stdout", EVENTS, 0),
        ("report file", RESULTS, 3),
    ] {
        let result = |bytes: Vec<u8>| {
            fs::write(dir.join("file"), bytes).unwrap();
            run(&dir, line)
        };
        let expected = result(plain.into());
        assert_eq!(expected.0, Some(code), "{line}: {}", expected.1);
        let joined =
            String::from_iter(plain.lines().map(|it| format!("\u{feff}{it}\r\n"))) + "\r\n";
        assert_eq!(result(joined.encode_utf16().flat_map(u16::to_le_bytes).collect()), expected);
        assert_eq!(result(joined.into()), expected);
        assert_eq!(result(format!("\n{plain}").into()).0, expected.0, "{line}");
    }
}

#[test]
fn a_plan_in_another_encoding_is_refused_in_one_line() {
    let dir = directory("other-encodings");
    let unmarked_utf_16 = Vec::from_iter(PLAN.encode_utf16().flat_map(u16::to_le_bytes));
    for bytes in [unmarked_utf_16, b"{\"suite\":\"caf\xe9\"}".into()] {
        fs::write(dir.join("file"), bytes).unwrap();
        let (code, text) = run(&dir, "plan file");
        assert_eq!((code, text.lines().count()), (Some(2), 1), "{text}");
        assert!(text.contains("line 1 is not text") && text.contains("as UTF-8"), "{text}");
    }
}

#[test]
fn a_huge_or_endless_file_is_refused_with_its_limit() {
    let dir = directory("limits");
    fs::File::create(dir.join("zeros")).unwrap().set_len(6 << 30).unwrap();
    fs::write(dir.join("noise"), "x\n".repeat(100_002)).unwrap();
    fs::write(dir.join("dense"), ",".repeat(2_000_000)).unwrap();
    let lines = ["view", "view zeros", "report", "replay", "shrink"]
        .map(|command| ["zeros", "/dev/zero"].map(|file| format!("{command} {file}")));
    for line in
        lines.as_flattened().iter().map(String::as_str).chain(["report noise", "plan dense"])
    {
        let (code, text) = run(&dir, line);
        assert_eq!((code, text.lines().count()), (Some(2), 1), "{line}: {text}");
        assert!(text.contains("the limit of"), "{line}: {text}");
    }
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_leading_tilde_is_the_home_directory() {
    let dir = directory("tilde");
    fs::write(dir.join("home/plan"), PLAN).unwrap();
    fs::write(dir.join("home/events"), EVENTS).unwrap();
    let (code, text) = run(&dir, "view ~/events --against=~/plan --out=~/page");
    assert!(code == Some(0) && dir.join("home/page").exists(), "{text}");
    fs::create_dir(dir.join("~")).unwrap();
    fs::write(dir.join("~/events"), RESULTS).unwrap();
    assert_eq!(run(&dir, "report ./~/events").0, Some(3));
}

#[test]
fn a_closed_pipe_causes_no_panic_and_hides_no_failure() {
    let dir = directory("pipes");
    fs::write(dir.join("results"), format!("{RESULTS}{{")).unwrap();
    let closed = || std::io::pipe().unwrap().1;
    for (line, code) in
        [("course parts", 0), ("course kills none", 1), ("replay none", 2), ("report results", 3)]
    {
        let output = command(&dir, line).stderr(closed()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}");
        let output = command(&dir, line).stdout(closed()).output().unwrap();
        // A child of another test can hold the other end of the pipe for a moment.
        assert!([Some(2), Some(code)].contains(&output.status.code()), "{line}: {output:?}");
    }
}
