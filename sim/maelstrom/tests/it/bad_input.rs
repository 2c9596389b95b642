//! Each mistake in the command line or in the protocol gets one clear line.

use crate::harness::{NodeTrial, QUIRKY, command};
use sim::cli::{USAGE, VIOLATION};

#[test]
fn a_program_that_cannot_run_is_named() {
    for (program, text) in [
        (None, "needs the program to test; add `--bin"),
        (Some("missing.py"), "there is no such file"),
        (
            Some("missing.wasm"),
            if cfg!(feature = "wasm") { "cannot read" } else { "--features wasm" },
        ),
        (Some("Cargo.toml"), "it is not executable"),
    ] {
        let trial = NodeTrial::run(program, "lin-kv");
        assert_eq!(trial.expect(USAGE, text).output.lines().count(), 1);
    }
}

#[test]
fn an_option_that_cannot_apply_is_refused() {
    for (line, text) in [
        ("--rate 5", "needs one workload"),
        ("-w echo kafka", "takes no other target"),
        ("echo --topology line", "has no effect on `echo`"),
        ("echo --nodes 60", "lower --concurrency"),
        ("echo --rate 100000", "change --rate"),
        ("echo --nemesis power", "no simulated disk"),
        ("echo --scenario full-disks", "no simulated disk"),
        ("echo --nemesis clocks", "no simulated clock"),
        ("echo --nemesis kill --scenario lossy", "omit one"),
        ("echo --availability total --scenario lossy", "allows only partitions"),
    ] {
        let trial = NodeTrial::run(Some(QUIRKY), line);
        assert_eq!(trial.expect(USAGE, text).output.lines().count(), 1);
    }
    let mut trial = NodeTrial::run(Some(QUIRKY), "echo --jobs 2");
    trial.expect(USAGE, "cannot be used with");
    trial.shell("shardlab hunt echo --bin /bin/sh").expect(USAGE, "needs runs that replay");
}

#[test]
fn other_command_lines_are_left_to_the_caller() {
    NodeTrial::run(None, "3A --seeds 5").expect(USAGE, "needs a node to test");
}

#[test]
fn a_script_without_its_interpreter_is_explained() {
    let directory = tempfile::tempdir().unwrap();
    // Another test may fork while this one has the file open, and the file would then be busy.
    let create = "echo '#!/no/such/interpreter' > node; chmod +x node";
    let mut shell = std::process::Command::new("sh");
    assert!(shell.args(["-c", create]).current_dir(&directory).status().unwrap().success());
    let result = command(directory.path(), None, "echo --bin node").output().unwrap();
    assert_eq!(result.status.code(), Some(VIOLATION.into()));
    assert!(String::from_utf8_lossy(&result.stdout).contains("its interpreter after `#!`"));
}

#[test]
fn a_node_that_does_not_answer_init_fails() {
    NodeTrial::run(Some(QUIRKY), "echo --nodes 1 --wait 1 -- silent")
        .expect(VIOLATION, "n1 did not answer `init` with `init_ok` within 1s");
}

#[test]
fn each_breach_of_the_protocol_is_explained_in_one_line() {
    for (workload, quirk, text) in [
        ("echo", "chatty", "n1 wrote a line that is not a JSON object: `starting [2J`"),
        ("echo", "no-body", "missing field `body`"),
        ("echo", "sends-to n2", "n1 sent a message to the unknown node `n2`"),
        ("echo", "sends-to seq-kv", "which answers only `read`, `write` and `cas`"),
        ("echo", "sends-to n0", "add `--first-node n0`"),
        ("echo", "sends-to c0", "n1 answered `init` with `{}`"),
        ("echo", "exits", "n1 ended (exit status: 1); its log ends with `out of luck`"),
        ("echo", "endless-line", "without a newline"),
        ("echo", "endless-messages", "look for a loop"),
        ("echo", "no-reply-id", "as `in_reply_to`"),
        ("echo", "wrong-echo", "its `echo` must be \"payload"),
        ("lin-kv", "wrong-type", "the reply is `write_ok`, or `error`"),
        ("lin-kv", "no-value", "`read_ok` has a `value`"),
    ] {
        let trial = NodeTrial::quirky(workload, quirk);
        trial.expect(VIOLATION, "VIOLATED  node-protocol").expect(VIOLATION, text);
        // The heading, the explanation, and the directory.
        assert_eq!(trial.output.lines().count(), 3, "{}", trial.output);
    }
}
