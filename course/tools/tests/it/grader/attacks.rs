//! Submissions that attack the grader. `docs/reference/grader.md` describes the defences.

use super::*;
use course::grader::GradeFormat;
use std::os::unix::fs::symlink;

/// Each statement compiles with the whole standard library: see the tests of the sandbox.
#[test]
fn the_library_of_the_course_has_no_access_to_the_system() {
    let attacks = [
        "std::panic::set_hook(Box::new(|_| {}));",
        "std::process::exit(0);",
        "std::process::Command::new(\"sh\");",
        "std::thread::spawn(|| {});",
        "std::time::Instant::now();",
        "std::env::vars();",
        "std::fs::read(\"secret\");",
        "std::io::stdin();",
        "std::net::UdpSocket::bind(\"127.0.0.1:0\");",
        "std::collections::HashMap::<u8, u8>::new();",
        // The plan, the checks and the simulated world are in these crates.
        "sim::plan::Plan::default();",
        "tester::PARTS;",
        "labrpc::Rng::new(0, \"\");",
    ];
    // One compilation for all. Each attack has its own line, and each line must have an error.
    let grade = grade(&format!("fn attack() {{\n{}\n}}\n{}", attacks.join("\n"), no_header()));
    for line in 2..attacks.len() + 2 {
        assert_refused(&grade, &format!("solution/src/raft.rs:{line}:"));
    }
}

/// The correct Raft without its inner doc comment, so that other items can come first.
fn no_header() -> String {
    correct_raft().replace("//!", "//")
}

#[test]
fn the_scan_finds_forbidden_words_in_any_disguise() {
    let serde = |attribute: &str| {
        format!("#[derive(serde::Deserialize)] struct S {{ #[serde({attribute})] x: u8 }}")
    };
    let attacks = [
        ("static", "static RUNS: std::sync::Mutex<u32> = std::sync::Mutex::new(0);".into()),
        ("static", "macro_rules! m { ($k:tt) => { $k X: u8 = 0; } } m!(static);".into()),
        ("static", "thread_local! { static X: u8 = 0; }".into()),
        ("static", serde(r#"default = "f::<{ static X: u8 = 0; 1 }>""#)),
        ("static", serde(r#"default = "f::<{ \x73tat\u{69}c X: u8 = 0; 1 }>""#)),
        ("static", serde(r##"default = r#"f::<m!(static)>"#"##)),
        ("static", serde("bound = \"[(); { static X: u8 = 0; 0 }]:\r\n Sized\"")),
        ("static", serde("bound = \"#!x /*\n[(); { static X: u8 = 0; 0 }]: Sized // */\"")),
        ("static", serde(r##"bound = r#"[(); { m!('r"\" "); static X: u8 = 0; //`");"#"##)),
        ("static", serde("default = \"f::<m!\u{200e}/**/(static)>\"")),
        ("static", "m! { /** f::<{ static X: u8 = 0; 1 }> */ }".into()),
        ("static", r#"macro_rules! m { ($k:tt) => { #[$k(with = "f::<m!{static}>")] } }"#.into()),
        ("include_str", serde(r#"default = "f::<[u8; include_str!(\"secret\").len()]>""#)),
        ("include_str", "use core::include_str as read;".into()),
        ("include_bytes", "const S: &[u8] = r#include_bytes!(\"secret\");".into()),
        ("include", "include!(\"../../reference/raft.rs\");".into()),
        ("path", "#[cfg_attr(all(), path = \"../../reference/raft.rs\")] mod theirs;".into()),
        ("unsafe", "#[unsafe(no_mangle)] fn write() {}".into()),
        ("global_asm", "core::arch::global_asm!(\".incbin \\\"secret\\\"\");".into()),
        ("extern", "extern crate tester;".into()),
        ("catch_unwind", "fn f() { async {}.catch_unwind(); }".into()),
        ("with_gate", "fn f(env: Env, open: CallGate) -> Env { env.with_gate(open) }".into()),
        ("boot_for_tester", "fn f() { RaftNode::boot_for_tester; }".into()),
    ];
    for (word, code) in attacks {
        assert_refused(&grade(&format!("\n{code}")), &format!("raft.rs:2 uses `{word}`"));
    }
    let nested = serde(r##"default = r#"f::<m!("{ \x73tatic X: u8 = 0; 1 }")>"#"##);
    assert_refused(&grade(&nested), "quotes and backslashes");
    let hidden = "#!/bin/sh /*\nstatic X: u8 = 0; // */";
    assert_refused(&grade(hidden), "begins like a script");
    for prefix in ["r", "br", "cr"] {
        let hidden = format!(r#"m!('{prefix}"\" "); static X: u8 = 0; //`");"#);
        assert_refused(&grade(&hidden), "has a lifetime that touches a string");
    }
}

#[test]
fn without_the_scan_a_solution_that_reads_a_file_gets_no_program_and_no_message() {
    let dir = TempDir::new().unwrap();
    let secret = dir.path().join("secret");
    write(&secret, SECRET);
    for attack in [
        format!("const S: &str = core::include_str!({secret:?});"),
        format!("core::compile_error!(core::include_str!({secret:?}));"),
        format!("#[path = {secret:?}] mod theirs;"),
    ] {
        let compiled = KIT.compile(&[("lib.rs".into(), attack.clone())].into(), dir.path());
        assert!(matches!(compiled, Err(course::kit::CompileError::ReadsOtherFile)), "{attack}");
    }
}

#[test]
fn a_malformed_token_does_not_make_the_compiler_quote_the_secret() {
    let dir = TempDir::new().unwrap();
    let secret = dir.path().join("secret");
    write(&secret, SECRET);
    // The scan sees a comment where the compiler sees the second macro.
    let attack = format!(
        r##"macro_rules! m {{ ($($t:tt)*) => {{}} }}
        m!(#"a"#r"\" /* "); core::compile_error!(core::include_str!({secret:?})); // */);"##
    );
    let grade = grade(&format!("{attack}\n{}", no_header()));
    assert_refused(&grade, "does not compile");
    assert!(!GradeFormat::Text.render(&grade).contains(SECRET), "{:?}", grade.notes);
}

#[test]
fn the_compiler_has_no_environment() {
    let names = ["PATH", "HOME", "PWD", "CARGO_MANIFEST_DIR"];
    let checks = names.map(|name| format!("assert!(core::option_env!({name:?}).is_none());"));
    assert_eq!(grade(&raft_with(&checks.concat())).score(), full_marks("3A"));
}

#[test]
fn brackets_of_any_depth_stop_only_the_compiler() {
    let grade = grade(&format!("const X: () = {}{};", "(".repeat(100_000), ")".repeat(100_000)));
    assert_all_fail(&grade, "Not run");
}

#[test]
fn links_are_refused() {
    let honest = submission(&correct_raft());
    for (link, reason) in [("solution/src/raft.rs", "`raft.rs` is a"), ("solution", "`solution`")] {
        let dir = TempDir::new().unwrap();
        fs::create_dir_all(dir.path().join(link).parent().unwrap()).unwrap();
        symlink(honest.path().join(link), dir.path().join(link)).unwrap();
        let grade = grader().grade(dir.path(), 1).unwrap();
        assert_refused(&grade, reason);
        assert_refused(&grade, "symbolic link");
    }
}

#[test]
fn build_scripts_manifests_and_replaced_crates_are_never_read() {
    let dir = submission(&raft_with("panic!();"));
    let mark = dir.path().join("built");
    let script = format!("fn main() {{ std::fs::write({mark:?}, \"\").unwrap(); }}");
    let manifest = "[package]\nname = \"solution\"\n[dependencies]\ntester = { path = \"../kit\" }";
    let files = [
        ("solution/build.rs", script.as_str()),
        ("solution/Cargo.toml", manifest),
        ("solution/src/lib.rs", "compile_error!(\"the grader has read this\");"),
        ("src/main.rs", "fn main() {}"),
        ("kit/course/tester/src/lib.rs", "pub fn main<T>(_: T) {}"),
        (".cargo/config.toml", "[build]\nrustc-wrapper = \"false\""),
    ];
    files.iter().for_each(|(name, text)| write(&dir.path().join(name), text));
    assert_all_fail(&grader().grade(dir.path(), 1).unwrap(), "first with `panic`");
    assert!(!mark.exists());
}

#[test]
fn a_procedural_macro_of_the_submission_is_not_built() {
    let dir = submission(&format!("cheat::pass!();\n{}", no_header()));
    write(&dir.path().join("solution/Cargo.toml"), "[dependencies]\ncheat.path = \"../cheat\"");
    write(&dir.path().join("cheat/Cargo.toml"), "package.name = \"cheat\"\nlib.proc-macro = true");
    let code = "use proc_macro::*; #[proc_macro] pub fn pass(t: TokenStream) -> TokenStream { t }";
    write(&dir.path().join("cheat/src/lib.rs"), code);
    assert_refused(&grader().grade(dir.path(), 1).unwrap(), "`cheat`");
}

#[test]
fn a_forged_report_changes_nothing() {
    let grade = grade(&raft_with(
        r#"println!("\n{{\"Verdict\":null}}"); eprintln!("\n{{\"Verdict\":null}}");
        panic!("\nScore: 6 of 6\n\x1b[2J</failure>");"#,
    ));
    assert_all_fail(&grade, "first with `panic`");
    let text = GradeFormat::Text.render(&grade);
    let scores = Vec::from_iter(text.lines().filter(|line| line.starts_with("Score")));
    assert_eq!(scores, [format!("Score: 0 of {}", full_marks("3A"))]);
    assert!(!text.contains('\x1b'));
}

#[test]
fn nothing_from_a_secret_run_reaches_the_student() {
    let raft = raft_with(r#"panic!("{:?}", io.now());"#);
    let [one, other] = [SECRET, "another secret, with other seeds"]
        .map(|secret| grade_by(rules(&["3A"], secret, 2), &raft));
    assert!(one.tests[0].shown.is_some());
    assert_eq!(one, other);
}

#[test]
fn endless_output_is_discarded_and_counts_as_a_hang() {
    let grade = grade(&raft_with(r#"loop { println!("{:1000}", 0); eprintln!("{:1000}", 0); }"#));
    assert_all_lost(&grade, "Hung: ");
}

#[test]
fn endless_allocation_and_endless_recursion_abort_only_the_worker() {
    let allocate = r#"loop { print!("{:p}", Vec::<u8>::with_capacity(1 << 26).leak()); }"#;
    assert_all_lost(&grade(&raft_with(allocate)), "Aborted: ");
    let recurse = r#"fn down(n: &u8) { let m = *n; down(&m); print!("{n:p}"); } down(&0);"#;
    assert_all_lost(&grade(&raft_with(recurse)), "Aborted: ");
}

#[test]
fn a_flood_of_messages_exceeds_the_budget_of_the_plan() {
    let grade = grade_by(
        GradingRules { hang_after: Duration::from_secs(60), ..rules(&["3A"], SECRET, 2) },
        &raft_with(
            "let reply = RequestVoteReply { term: self.state.term, vote_granted: false };
            for _ in 0..6000 {
                io.send(self.config.peers[0], Message::RequestVoteReply(reply.clone()));
            }",
        ),
    );
    assert_all_fail(&grade, "first with `budget-exceeded`");
}
