//! Tests `check-history` with histories from files.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

const CHILD: &str = "SIM_TEST_COMMAND_LINE";

/// With the environment variable set, this program is the command line. Otherwise it runs the
/// tests, which start it again as the command line.
fn main() -> ExitCode {
    if std::env::var_os(CHILD).is_some() {
        return sim::cli::main(&[]);
    }
    verdicts_and_exit_codes();
    a_violation_names_the_contradiction();
    results_can_be_json();
    the_html_page_shows_the_violation();
    a_malformed_history_is_refused_with_its_line();
    a_file_without_checkable_operations_does_not_pass();
    histories_of_jepsen_are_read();
    tuples_that_were_read_as_values_get_a_hint();
    the_value_of_absent_keys_can_be_chosen();
    a_value_that_no_client_wrote_is_named_at_once();
    the_html_page_never_shows_a_passing_history_as_the_failure();
    ExitCode::SUCCESS
}

/// Runs the command. Returns its exit code and its output.
fn check_history(args: &[&str]) -> (i32, String) {
    let histories = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let program = std::env::current_exe().expect("this program has a file");
    let output = Command::new(program)
        .env(CHILD, "1")
        .arg("check-history")
        .args(args)
        .current_dir(histories)
        .output()
        .expect("the program can be started");
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.code().expect("it is not killed by a signal"),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

fn verdicts_and_exit_codes() {
    let cases: [(&[&str], i32); 8] = [
        (&["ok.jsonl"], 0),
        (&["stale-read.jsonl"], 1),
        (&["--model", "register", "unknown-outcome.jsonl"], 0),
        (&["--model", "register", "happened-twice.jsonl"], 1),
        (&["malformed.jsonl"], 2),
        (&["--model", "register", "ok.jsonl"], 2),
        (&["--memory", "1", "too-large.jsonl"], 3),
        (
            &[
                "--memory",
                "1",
                "ok.jsonl",
                "too-large.jsonl",
                "malformed.jsonl",
                "stale-read.jsonl",
            ],
            1,
        ),
    ];
    for (args, expected) in cases {
        let (code, said) = check_history(args);
        assert_eq!(code, expected, "{args:?} said\n{said}");
    }
}

fn results_can_be_json() {
    let (code, said) = check_history(&["--json", "ok.jsonl", "stale-read.jsonl"]);
    let results: Vec<serde_json::Value> =
        said.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect();
    assert_eq!((code, results.len()), (1, 2), "{said}");
    assert_eq!(results[0]["file"], "ok.jsonl");
    assert_eq!(results[0]["verdict"], "ok");
    assert_eq!(results[1]["verdict"], "violated");
    let details = results[1]["details"].as_str().expect("a violation has details");
    assert!(details.contains("=> client 1: get \"x\""), "{details}");
}

fn a_violation_names_the_contradiction() {
    let (_, said) = check_history(&["stale-read.jsonl"]);
    assert!(said.starts_with("stale-read.jsonl: VIOLATED, 4 operations, "), "{said}");
    assert!(said.contains("Key \"x\" is not linearizable between events 0 and 8"), "{said}");
    assert!(said.contains("=> client 1: get \"x\" -> \"1\"  [#7 to #8]"), "{said}");
    assert!(!said.contains("\"y\""), "the other key is linearizable: {said}");
    let (_, said) = check_history(&["--memory", "1", "too-large.jsonl"]);
    assert!(said.contains("the check needs more than 1 MiB of memory for 1 of 1 keys"), "{said}");
}

fn the_html_page_shows_the_violation() {
    let path = std::env::temp_dir().join(format!("check-history-{}.html", std::process::id()));
    let (code, _) = check_history(&[
        "--html",
        path.to_str().expect("the path is valid UTF-8"),
        "ok.jsonl",
        "stale-read.jsonl",
    ]);
    let page = std::fs::read_to_string(&path).expect("the page was written");
    std::fs::remove_file(&path).expect("the page is there");
    assert_eq!(code, 1);
    // A test of the `shardlab` command looks at the rest of this page in a browser.
    assert!(page.contains("<title>linearizability violated: stale-read.jsonl</title>"), "{page}");
    assert!(page.contains("default-src 'none'"), "it needs no other file");
}

fn a_malformed_history_is_refused_with_its_line() {
    let (_, said) = check_history(&["malformed.jsonl"]);
    assert_eq!(said.trim(), "error: malformed.jsonl: line 3: process 0 has no open operation");
    let (code, said) = check_history(&["nowhere.jsonl"]);
    assert!(
        code == 2 && said.starts_with("error: nowhere.jsonl: cannot read the file: "),
        "{said}"
    );
}

/// Writes a history to a file. Returns its path.
fn file(name: &str, text: &str) -> String {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, text).expect("the file can be written");
    path.into_os_string().into_string().expect("the path is valid UTF-8")
}

fn a_file_without_checkable_operations_does_not_pass() {
    let fault = r#"{"process":"nemesis","type":"info","f":"cut"}"#;
    for text in ["", "[]", fault] {
        let (code, said) = check_history(&[&file("no-operations", text)]);
        assert!(code == 2 && said.contains("the file has no operations"), "{text}: {said}");
    }
    let invoke = r#"{"process":0,"type":"invoke","f":"read"}"#;
    let (code, said) = check_history(&[&file("no-replies", invoke)]);
    assert!(code == 2 && said.contains("none of the 1 operations has a reply"), "{said}");
}

fn histories_of_jepsen_are_read() {
    let named = r#"{"process":"0","type":"invoke","f":"write","value":1}
        {"process":"0","type":"ok","f":"write","value":1}
        {"process":"1","type":"invoke","f":"read","time":-5}
        {"process":"1","type":"ok","f":"read","value":null,"time":0.5}"#;
    let (code, said) = check_history(&[&file("named", named)]);
    assert!(code == 1 && said.contains("VIOLATED, 2 operations"), "{said}");
    let independent = "[{:process 0, :type :invoke, :f :write, :value [7 1]}
        {:process 0, :type :ok, :f :write, :value [7 1]}
        {:process 1, :type :invoke, :f :read, :value [8 nil]}
        {:process 1, :type :ok, :f :read, :value [8 nil]}
        {:process 1, :type :invoke, :f :cas, :value [7 [1 2]]}
        {:process 1, :type :ok, :f :cas, :value [7 [1 2]]}
        {:process 1, :type :invoke, :f :read, :value [7 nil]}
        {:process 1, :type :ok, :f :read, :value [7 2]}]";
    let path = file("independent.edn", independent);
    assert_eq!(check_history(&["--model", "register", &path]).0, 0);
    let path = file("stale.edn", &independent.replace("[7 2]}]", "[7 1]}]"));
    let (code, said) = check_history(&["--model", "register", &path]);
    assert!(code == 1 && said.contains("Key \"7\" is not linearizable"), "{said}");
}

fn tuples_that_were_read_as_values_get_a_hint() {
    let has_hint = |file| check_history(&[file]).1.contains("look like tuples");
    assert!(has_hint("tuples-without-keys.jsonl") && !has_hint("stale-read.jsonl"));
}

fn the_value_of_absent_keys_can_be_chosen() {
    let read = r#"{"process":0,"type":"invoke","f":"get","key":"x"}
        {"process":0,"type":"ok","f":"get","key":"x","value":""}"#;
    let path = file("absent", read);
    assert_eq!((check_history(&[&path]).0, check_history(&["--absent", "", &path]).0), (1, 0));
}

/// With only 1 MiB of memory, the search itself is inconclusive.
fn a_value_that_no_client_wrote_is_named_at_once() {
    let (code, said) =
        check_history(&["--model", "register", "--memory", "1", "never-written.jsonl"]);
    assert_eq!(code, 1, "{said}");
    let reason = "No client had written the value that this operation returned:\n  \
                  => client 1: get \"\" -> \"99\"";
    assert!(said.contains(reason), "{said}");
}

fn the_html_page_never_shows_a_passing_history_as_the_failure() {
    let path = file("page.html", "old");
    let (code, said) = check_history(&["--html", &path, "malformed.jsonl", "ok.jsonl"]);
    assert!(code == 2 && said.contains("did not write"), "{said}");
    assert_eq!(std::fs::read_to_string(&path).expect("the page exists"), "old");
    let files = ["malformed.jsonl", "ok.jsonl", "stale-read.jsonl", "ok.jsonl"];
    assert_eq!(check_history(&[&["--html", &path][..], &files].concat()).0, 1);
    let page = std::fs::read_to_string(&path).expect("the page exists");
    assert!(page.contains("violated: stale-read.jsonl</title>"), "{page}");
}
