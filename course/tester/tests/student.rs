//! The command line of a student, in a directory whose name a shell must quote.

use shardlab_labs::Submission;
use sim::campaign::RunCommands;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;
use tempfile::TempDir;

/// With this variable, the program is the student's. It names the file `raft.rs`.
const SOURCE: &str = "STUDENT_SOURCE";
const RAFT: &str = "solution/src/raft.rs";
const MANIFEST: &str = include_str!("../../tools/src/handout/template/solution-manifest.txt");
const PASSING: &str = "./labs run 3a-initial-election --seeds 2 --jobs 1";
const FAILING: &str = "run 3A --bug heartbeat-keeps-timer --jobs 1 --save-to=\"-a \\$b's\"";

fn main() -> ExitCode {
    if let Some(file) = std::env::var_os(SOURCE) {
        let text = fs::read_to_string(file).unwrap();
        let submission = if text == "// entropy" { with_entropy() } else { solution::submission() };
        return tester::main_with_sources(submission, &[("raft.rs", &text)]);
    }
    if !std::env::args().any(|it| it == "--list") {
        run_applies_the_rules_of_the_grader();
        run_repeats_its_first_seed();
        commands_can_be_pasted_from_a_path_with_quotes();
        commands_can_be_pasted_under_cargo();
        a_page_names_the_same_program_as_a_report();
    }
    ExitCode::SUCCESS
}

fn with_entropy() -> Submission {
    Submission {
        new_raft: |mut config, saved, io| {
            config.heartbeat -= Duration::from_nanos(std::process::id().into());
            (solution::submission().new_raft)(config, saved, io)
        },
        ..solution::submission()
    }
}

struct StudentDirectory(TempDir);

impl StudentDirectory {
    fn with(files: &[(&str, &str)]) -> StudentDirectory {
        let dir = StudentDirectory(TempDir::with_prefix("Ada's \"labs\" $1 ").unwrap());
        let root = ("solution/src/lib.rs", tester::preflight::ROOT_FILE);
        let skeleton = [root, ("solution/Cargo.toml", MANIFEST), (RAFT, ""), ("src/main.rs", "")];
        for (name, text) in skeleton.iter().chain(files) {
            fs::create_dir_all(dir.file(name).parent().unwrap()).unwrap();
            fs::write(dir.file(name), text).unwrap();
        }
        std::os::unix::fs::symlink(std::env::current_exe().unwrap(), dir.file("labs")).unwrap();
        dir
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The exit code and the output. The shell inherits the variables of Cargo for this package.
    fn paste(&self, line: &str) -> (i32, String) {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(&self.0).env(SOURCE, self.file(RAFT));
        let output = shell.env_remove("CARGO_TARGET_DIR").output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    }

    fn paste_commands_of(&self, report: &str) {
        let after = |label| {
            let mut lines = report.lines().filter_map(|it| it.split_once(label));
            lines.next_back().unwrap_or_else(|| panic!("no {label} in {report}")).1
        };
        let replay = after("Replay:");
        let (trace, view) = (format!("{replay} --trace"), replay.replace(" replay ", " view "));
        for (line, code) in [(replay, 1), (&trace, 1), (&view, 0)] {
            let ended = self.paste(line);
            assert!(ended.0 == code && ended.1.contains("VIOLATED"), "{line}: {ended:?}");
        }
    }
}

fn run_applies_the_rules_of_the_grader() {
    let check = |files: &[(&str, &str)], code, expected: &str| {
        let ended = StudentDirectory::with(files).paste(PASSING);
        assert!(ended.0 == code && ended.1.contains(expected), "{expected}: {ended:?}");
        assert_eq!(ended.1.contains("grader"), !expected.is_empty(), "{ended:?}");
    };
    let added = MANIFEST.replace("[dependencies]", "[dependencies]\nrand = '0.9'\nfutures = '0.3'");
    let added = ("solution/Cargo.toml", &*added);
    check(&[(RAFT, "#[cfg(test)] mod tests; mod inner {}"), ("solution/src/raft.rs~", "")], 0, "");
    check(&[(RAFT, "#[cfg(all(test, unix))] mod tests; #[cfg(any())] mod old;")], 0, "");
    check(&[(RAFT, "#[cfg(not(test))] mod timers;")], 1, "declares the module `timers`");
    check(&[added], 0, "warning: the grader has no crate `rand`");
    check(&[("Cargo.toml", "[dependencies]\nrand = '0.9'")], 0, "no crate `rand`");
    for code in ["use rand::Rng;", "fn f() { ::rand::random() }", "use {rand::Rng};"] {
        check(&[added, (RAFT, code)], 1, "raft.rs:1 uses");
    }
    let harmless = "use shardlab_labs::futures; use futures::Stream; #[test] fn t() { rand::f() }";
    check(&[added, (RAFT, harmless)], 0, "no crate `futures`");
    check(&[("solution/Cargo.toml", &MANIFEST.replace("\nstd =", "\n#"))], 0, "lacks the `std`");
    check(&[("solution/src/util.rs", "")], 0, "`solution/src/util.rs` is not part");
    check(&[("solution/build.rs", "")], 0, "`solution/build.rs` is not part");
    check(&[(RAFT, "\nmod timers;")], 1, "raft.rs:2 declares the module `timers`");
    let root = tester::preflight::ROOT_FILE.to_owned();
    check(&[("solution/src/lib.rs", &(root.replace('\n', "\r\n") + "// mine"))], 0, "");
    let root = ("solution/src/lib.rs", &*(root + "mod util;"));
    check(&[root, (RAFT, "use crate::rsm;")], 0, "`solution/src/lib.rs` is changed");
    let exported = "#[macro_export] macro_rules! say { () => {} } crate::say!();";
    check(&[root, (RAFT, exported)], 0, "`solution/src/lib.rs` is changed");
    check(&[root, (RAFT, "use crate::{rsm, util::f};")], 1, "needs `crate::util`");
    check(&[(RAFT, &" ".repeat(300_000))], 2, "larger than 256 KiB");
    check(&[(RAFT, "static X: u8 = 0;")], 2, "uses `static`");
}

fn run_repeats_its_first_seed() {
    let dir = StudentDirectory::with(&[(RAFT, "// entropy")]);
    let (code, text) = dir.paste(PASSING);
    assert!(code == 1 && text.contains("DIVERGED  3A 3a-initial-election, seed 0"), "{text}");
    assert!(!text.contains("seed 1"), "{text}");
    for label in ["Replay:", "Run twice:"] {
        let again = text.lines().find_map(|line| line.trim().strip_prefix(label)).unwrap();
        assert!(dir.paste(again).1.contains("DIVERGED"), "{again}");
    }
    assert_eq!(dir.paste(&format!("{PASSING} --repeat-seeds 0")).0, 0);
}

fn commands_can_be_pasted_from_a_path_with_quotes() {
    let dir = StudentDirectory::with(&[]);
    let report = dir.paste(&format!("\"$PWD/labs\" {FAILING}")).1;
    dir.paste_commands_of(&report);
    dir.paste_commands_of(&dir.paste("cat ./-a*/*/story.txt").1);
    dir.paste_commands_of(&dir.paste("\"$PWD/labs\" shrink ./-a*/* --jobs 1").1);
    let open = report.lines().find(|line| line.contains("run.html")).unwrap();
    let open = open.trim().strip_prefix("Page:").unwrap();
    let (_, page) = open.trim().trim_start_matches("in a browser, ").split_once(' ').unwrap();
    assert_eq!(dir.paste(&format!("ls {page}")).0, 0, "{open}");
}

/// The package only starts this program, because a build of the kit takes minutes.
fn commands_can_be_pasted_under_cargo() {
    let main = r#"fn main() {
        let status = std::process::Command::new("./labs").args(std::env::args().skip(1)).status();
        std::process::exit(status.unwrap().code().unwrap());
    }"#;
    let manifest = "[workspace]\n[package]\nname = 'labs'\nedition = '2024'\n\
                    [[test]]\nname = 'parts'\nharness = false";
    let files = [("Cargo.toml", manifest), ("src/main.rs", main), ("tests/parts.rs", main)];
    let dir = StudentDirectory::with(&files);
    let report = dir.paste(&format!("cargo test --release --test parts -- {FAILING}")).1;
    assert!(report.contains("Replay:   cargo run "), "{report}");
    dir.paste_commands_of(&report);
}

fn a_page_names_the_same_program_as_a_report() {
    let page = RunCommands::new("cargo run --", "a b").for_page(&sim::timeline::Timeline::new(""));
    assert_eq!(page[0].1, "cargo run -- replay 'a b' --trace");
}
