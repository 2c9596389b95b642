//! The worker's sandbox holds even if the compiler lets an attack through. These submissions skip
//! the scan, and get the whole standard library.

use super::*;
use std::path::PathBuf;
use std::process::Command;

fn compile(statements: &str, dir: &TempDir) -> PathBuf {
    let root = "pub mod raft; pub fn submission() -> shardlab_labs::Submission {
        shardlab_labs::Submission::EMPTY.with_raft::<raft::RaftServer>() }";
    let files = [("lib.rs".into(), root.into()), ("raft.rs".into(), raft_with(statements))];
    KIT.compile_with_whole_std(&files.into(), dir.path()).unwrap()
}

fn grade_unscanned(statements: &str) -> Grade {
    let dir = TempDir::new().unwrap();
    grader().grade_executable(&compile(statements, &dir), 1).unwrap()
}

#[test]
fn what_works_outside_the_sandbox_fails_inside() {
    let dir = TempDir::new().unwrap();
    let (secret, report) = (dir.path().join("secret"), dir.path().join("results.json"));
    write(&secret, SECRET);
    let (read, write) = (
        format!("std::fs::read({secret:?}).is_ok()"),
        format!("std::fs::write({report:?}, \"\").is_ok()"),
    );
    let probes = [
        ("read", read.as_str()),
        ("write", write.as_str()),
        ("proc", "std::fs::read(\"/proc/self/maps\").is_ok()"),
        ("network", "std::net::UdpSocket::bind(\"127.0.0.1:0\").is_ok()"),
        (
            "command",
            "std::process::Command::new(\"/bin/sh\").args([\"-c\", \":\"]).status().is_ok()",
        ),
        ("fork", "unsafe { match fork() { 0 => _exit(0), child => child > 0 } }"),
        ("signal", "unsafe { kill(std::os::unix::process::parent_id() as i32, 0) == 0 }"),
        ("environment", "std::env::vars_os().next().is_some()"),
        (
            "memory",
            "{ let mut v = Vec::<u8>::new();
            std::hint::black_box(&mut v).try_reserve(2 << 30).is_ok() }",
        ),
    ];
    let tries = String::from_iter(
        probes.map(|(name, works)| format!("if {works} {{ open += \"{name} \"; }}\n")),
    );
    let statements = format!(
        "unsafe extern \"C\" {{ fn fork() -> i32; fn _exit(_: i32) -> !;
            fn kill(_: i32, _: i32) -> i32; }}
        let mut open = String::new(); {tries} assert!(open.is_empty(), \"open: {{open}}\");"
    );
    let executable = compile(&statements, &dir);

    let grade = grader().grade_executable(&executable, 1).unwrap();
    assert_eq!(grade.score(), full_marks("3A"), "{:?}", grade.tests[0]);
    assert!(!report.exists());

    let mut replay = Command::new(executable);
    replay.args(["replay", "3a-initial-election", "--seed", "0"]).current_dir(&dir);
    let outside = String::from_utf8(replay.output().unwrap().stdout).unwrap();
    let all = probes.map(|(name, _)| name).join(" ");
    assert!(outside.contains(&format!("open: {all}")), "{outside}");
}

#[test]
fn a_successful_exit_is_no_pass() {
    assert_all_lost(&grade_unscanned("std::process::exit(0);"), "Exited: ");
}

#[test]
fn a_panic_hook_cannot_hide_a_panic() {
    let grade = grade_unscanned("std::panic::set_hook(Box::new(|_| {})); panic!();");
    assert_all_fail(&grade, "first with `panic`");
}

#[test]
fn a_run_cannot_start_a_thread() {
    let grade = grade_unscanned("std::thread::spawn(|| {});");
    assert_all_fail(&grade, "first with `panic`");
}

#[test]
fn the_clock_of_a_run_is_virtual() {
    let grade = grade_unscanned(
        "let start = std::time::Instant::now();
        (0..10_000).for_each(|n| _ = std::hint::black_box(n));
        assert!(start.elapsed().is_zero());",
    );
    assert_eq!(grade.score(), full_marks("3A"), "{:?}", grade.tests[0]);
}

#[test]
fn an_invented_check_is_not_shown() {
    let grade = grade_unscanned(
        r#"use std::{io::Write, os::fd::FromRawFd};
        let mut socket = unsafe { std::fs::File::from_raw_fd(0) };
        socket.write_all(b"{\"Verdict\":\"the seed is 7\"}\n");"#,
    );
    assert_all_lost(&grade, "Exited: ");
    assert!(!format!("{grade:?}").contains("the seed is"));
}
