//! Tests `check-history` with histories from files.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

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
    times_that_contradict_the_lines_are_noticed();
    equal_times_decide_nothing();
    foreign_versions_and_keys_cause_no_violation();
    an_initial_value_is_no_violation_and_hides_none();
    other_models_get_no_verdict();
    violations_of_versions_and_documents_keep_their_verdict();
    comments_and_other_encodings_are_read();
    transactions_of_elle_show_their_cycle();
    each_level_of_isolation_can_be_checked();
    the_invocation_of_a_read_needs_no_placeholder();
    a_report_shows_a_key_in_its_own_letters();
    a_history_beyond_the_memory_is_refused_in_one_line();
    a_long_search_shows_progress_and_ends_at_its_timeout();
    ExitCode::SUCCESS
}

fn command(args: &[&str]) -> Command {
    let histories = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut command = Command::new(std::env::current_exe().expect("this program has a file"));
    command.env(CHILD, "1").arg("check-history").args(args).current_dir(histories);
    command
}

/// Runs the command. Returns its exit code and its output.
fn check_history(args: &[&str]) -> (i32, String) {
    let output = command(args).output().expect("the program can be started");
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
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("page.html");
    let (code, _) = check_history(&[
        "--html",
        path.to_str().expect("the path is valid UTF-8"),
        "ok.jsonl",
        "stale-read.jsonl",
    ]);
    let page = std::fs::read_to_string(&path).expect("the page was written");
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
    assert!(code == 2 && said.contains("the only operation has no reply"), "{said}");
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
    expect(&[&path], 2, "passes with `--absent \"\"`");
    expect(&["--absent", "", &path], 0, ": ok");
    expect(&["--initial", "null", &path], 1, "No client had written");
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

#[track_caller]
fn expect(args: &[&str], code: i32, text: &str) {
    let (actual, said) = check_history(args);
    assert!(actual == code && said.contains(text), "{args:?} ended with {actual}:\n{said}");
}

/// Operations with these fields, one after the other, as EDN.
fn sequence(operations: &[&str]) -> String {
    let lines =
        |fields| ["invoke", "ok"].map(|it| format!("{{:process 0 :type :{it} {fields}}}\n"));
    operations.iter().flat_map(lines).collect()
}

/// A file with operations that have a process, a name, a value, a start and an end.
fn timed(operations: &[(u8, &str, &str, f64, f64)]) -> String {
    let lines = operations.iter().flat_map(|(process, f, value, start, end)| {
        [("invoke", start), ("ok", end)].map(|(kind, time)| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {value} :time {time}}}\n")
        })
    });
    file("timed.edn", &lines.collect::<String>())
}

fn times_that_contradict_the_lines_are_noticed() {
    let stale = timed(&[(1, "read", "nil", 0.3, 0.4), (0, "write", "1", 0.1, 0.2)]);
    expect(&[&stale], 2, "line 3 has an earlier `time` than line 2");
    expect(&["--order", "lines", &stale], 0, ": ok");
    expect(&["--order", "time", &stale], 1, "-> nothing  [#0 to #1]");
    let fresh = timed(&[(1, "read", "1", 3.0, 4.0), (0, "write", "1", 1.0, 2.0)]);
    expect(&[&fresh], 2, "passes with `--order time`");
    let harmless = timed(&[(1, "read", "nil", 2.0, 4.0), (0, "write", "1", 1.0, 3.0)]);
    expect(&[&harmless], 0, "note: line 3 has an earlier `time`");
    expect(&["--order", "time", "happened-twice.jsonl"], 2, "needs a number in `time`");
}

fn equal_times_decide_nothing() {
    let (write, read) = ((0, "write", "1", 1.0, 2.0), |process| (process, "read", "nil", 2.0, 3.0));
    expect(&["--order", "time", &timed(&[write, read(1)])], 0, ": ok");
    expect(&["--order", "time", &timed(&[write, read(0)])], 1, "VIOLATED");
    let both_go_on = [write, (0, "read", "1", 2.0, 3.0), (1, "read", "nil", 1.0, 2.0), read(1)];
    expect(&["--order", "time", &timed(&both_go_on)], 2, "the same `time`");
}

fn foreign_versions_and_keys_cause_no_violation() {
    let edn = file("versions.edn", &sequence(&[":f :write :value 1 :version 17"]));
    expect(&[&edn], 0, "`version` is ignored");
    expect(&["--versions", "check", &edn], 1, "version 17");
    let put = r#"{"process":0,"type":"invoke","f":"put","value":1}
        {"process":0,"type":"ok","f":"put","version":17}"#;
    expect(&[&file("versions.json", put)], 2, "passes with `--versions ignore`");
    let own = put.replacen('{', r#"{"format":"shardlab-history/2","#, 1);
    expect(&[&file("versions.json", &own)], 1, "version 17");
    let tuples = sequence(&[":f :write :value [0 1]", ":f :cas :value [0 [1 2]]"]);
    expect(&[&file("tuples.edn", &tuples)], 0, ": ok");
    expect(&[&file("tuples.edn", &tuples.replace("[1 2]", "[3 2]"))], 1, "Key \"0\"");
    expect(&["tuples-without-keys.jsonl"], 2, "passes with `--tuples yes`");
    let keys = sequence(&[":f :write :k 1 :value 1", ":f :read :k 2 :value nil"]);
    expect(&[&file("keys.edn", &keys)], 2, "passes with `--key-field k`");
}

fn an_initial_value_is_no_violation_and_hides_none() {
    let path = |operations: &[&str]| file("initial.edn", &sequence(operations));
    let (read, write) = (":f :read :value 7", ":f :write :value 1");
    expect(&[&path(&[read, write])], 2, "passes with `--initial 7`");
    expect(&["--initial", "7", &path(&[read, write])], 0, "ok, 2 operations");
    expect(&[&path(&[read, write, read])], 1, "-> \"7\"  [#4 to #5]");
    expect(&["--initial", "7", &path(&[":f :read :value nil"])], 1, "before the history");
    let stale = path(&[write, read]);
    expect(&["--initial", "7", "--levels", &stale], 1, "sequential           UNKNOWN");
    let transfer = path(&[":f :txn :value [[:r :a 9] [:r :b 5] [:w :a 8] [:w :b 6]]"]);
    expect(&[&transfer], 2, "passes with `--initial-of a=9 --initial-of b=5`");
    expect(&["--initial", "9", "--initial-of", "b=5", &transfer], 0, ": ok");
}

fn other_models_get_no_verdict() {
    for operations in [
        [":f :read :value {0 10, 1 0}", ":f :read :value {0 5, 1 5}"],
        [":f :read :value {0 10, 1 0}", ":f :transfer :value {:from 0 :to 1 :amount 5}"],
        [":f :write :value 1", ":f :read :value #{1}"],
        [":f :append :value 1", ":f :read :value [1]"],
        [":f :read :value 1", ":f :read :value 2"],
        [":f :enqueue :value 1", ":f :dequeue :value 1"],
    ] {
        expect(&[&file("model.edn", &sequence(&operations))], 2, "cannot be checked");
    }
}

fn violations_of_versions_and_documents_keep_their_verdict() {
    let puts = |versions: &[u64]| {
        let put = r#""process":0,"f":"put","key":"x","value":"a""#;
        let lines =
            |it| format!(r#"{{{put},"type":"invoke"}} {{{put},"type":"ok","version":{it}}}"#);
        file("counted.json", &Vec::from_iter(versions.iter().map(lines)).join("\n"))
    };
    for (versions, code) in
        [([1, 2, 4], 1), ([1, 2, 2], 1), ([0, 1, 2], 2), ([1, 1, 1], 2), ([1, 5, 9], 2)]
    {
        expect(&[&puts(&versions)], code, "passes with `--versions ignore`");
    }
    let torn = [":f :write :value [1 1 1]", ":f :write :value [2 2 2]", ":f :read :value [1 2 2]"];
    expect(&[&file("torn.edn", &sequence(&torn))], 1, "No client had written");
    let set = [":f :write :value [1]", ":f :write :value [2]", ":f :read :value [1 2]"];
    expect(&[&file("set.edn", &sequence(&set))], 2, "cannot be checked");
}

fn comments_and_other_encodings_are_read() {
    let stale = sequence(&[":f :write :value 7", ":f :read ; stale }\n :value nil"]);
    let text = format!("; a \"comment\n[{stale} ; the end\n]");
    let path = file("comments.edn", &text);
    expect(&[&path], 1, "VIOLATED, 2 operations");
    let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    std::fs::write(&path, Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    expect(&[&path], 1, "VIOLATED, 2 operations");
}

fn transactions_of_elle_show_their_cycle() {
    let lost = sequence(&[":f :txn :value [[:append 1 5]]", ":f :txn :value [[:r 1 nil]]"]);
    let (lost, page) = (file("lists.edn", &lost), file("lists.html", ""));
    let edge = "tx2 is before tx1: tx2 read key 1 = [], without tx1";
    expect(&["--html", &page, &lost], 1, edge);
    assert!(std::fs::read_to_string(page).unwrap().contains("serializability violated"));
    expect(&["--consistency", "serializable", &lost], 0, "lists are serializable");
    let skew = r#"[{"type":"ok","value":[["r","x",null],["w","y",1]]},
        {"type":"ok","value":[["r","y",null],["w","x",1]]}]"#;
    expect(&[&file("skew.json", skew)], 1, "G2 (write skew)");
    expect(&[&file("skew.json", &skew.replacen("ok", "fail", 1))], 0, "real time is not checked");
}

fn each_level_of_isolation_can_be_checked() {
    let pair = |one: &str, other: &str, last: &str| {
        let steps = [one, other, last].map(|steps| format!(":f :txn :value [{steps}]"));
        file("levels.edn", &sequence(&steps.each_ref().map(String::as_str)))
    };
    let check = |level, path: &str, code, text| expect(&["--consistency", level, path], code, text);
    let skew = pair("[:r 1 []] [:append 2 7]", "[:r 2 []] [:append 1 8]", "[:r 1 [8]] [:r 2 [7]]");
    for level in ["read-uncommitted", "read-committed", "read-atomic", "snapshot-isolation"] {
        check(level, &skew, 0, level);
    }
    for level in ["repeatable-read", "serializable", "strict-serializable"] {
        check(level, &skew, 1, "VIOLATED");
    }
    let lost = pair("[:r 1 []] [:append 1 7]", "[:r 1 []] [:append 1 8]", "[:r 1 [7 8]]");
    check("read-committed", &lost, 0, "read-committed");
    check("snapshot-isolation", &lost, 1, "G-single");
    check("read-atomic", &lost, 3, "no checker here decides");
}

fn the_invocation_of_a_read_needs_no_placeholder() {
    let whole = sequence(&[":f :txn :value [[:r 5 []] [:append 5 1]]"]);
    expect(&[&file("short.edn", &whole.replacen("5 []", "5", 1))], 0, ": ok");
    expect(&[&file("short.edn", &whole.replace("5 []", "5"))], 2, "line 2");
}

fn a_report_shows_a_key_in_its_own_letters() {
    let lost = [r#":f :put :key "Zürich" :value "1""#, r#":f :get :key "Zürich" :value nil"#];
    expect(&[&file("accents.edn", &sequence(&lost))], 1, "Zürich");
}

fn a_history_beyond_the_memory_is_refused_in_one_line() {
    // The reader must stop before the invalid end.
    let long = file("long.edn", &(sequence(&[":f :write :value 1"]).repeat(20_000) + "}"));
    expect(&["--memory", "24", &long], 3, "the history needs more than 24 MiB");
    expect(&["--memory", "24", "--json", &long], 3, r#""verdict":"unknown""#);
}

/// This search takes minutes.
fn a_long_search_shows_progress_and_ends_at_its_timeout() {
    expect(&["--timeout", "200ms", "too-large.jsonl"], 3, "`--timeout`");
    expect(&["--timeout", "1h", "ok.jsonl"], 0, ": ok");
    let mut child = command(&["too-large.jsonl"]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let has_progress = lines.any(|line| line.unwrap().contains("too-large.jsonl: searched "));
    child.kill().and_then(|()| child.wait()).unwrap();
    assert!(has_progress);
}
