//! Tests of the grader. Most grade an edited Raft of the reference solution in part 3A.

mod attacks;
mod commands;
mod formats;
mod grades;
mod protocol;
mod sandbox;
mod services;
mod students;

use crate::built::KIT;
use course::grader::{Grade, Grader, GradingRules, GradingSecret};
use course::skeleton::{self, SolutionFiles};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const SECRET: &str = "a secret that only the tests know";
/// Each server calls this method in each run.
const ON_TIMEOUT: &str = "fn on_timeout(&mut self, io: &mut Io) {";

/// The reference solution, with the parts that `is_cut` selects left out.
fn solution(is_cut: impl Fn(&str) -> bool) -> SolutionFiles {
    skeleton::cut_files(&skeleton::solution_files(KIT.checkout()).unwrap(), is_cut).unwrap()
}

fn correct_raft() -> String {
    solution(|_| false).remove("raft.rs").unwrap()
}

fn edited_raft(from: &str, to: &str) -> String {
    let raft = correct_raft();
    assert_eq!(raft.matches(from).count(), 1, "the reference solution has changed: {from}");
    raft.replace(from, to)
}

/// A Raft that executes these statements at each timeout, and is otherwise correct.
fn raft_with(statements: &str) -> String {
    edited_raft(ON_TIMEOUT, &format!("{ON_TIMEOUT} {statements}"))
}

/// A Raft that forgets to check whether it has voted. That matters only if two servers campaign at
/// almost the same time.
fn raft_that_votes_twice() -> String {
    edited_raft("self.state.voted_for.is_none_or(|candidate| candidate == from)", "true")
}

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// Another process creates the executable. A file that this process has open for writing could be
/// inherited by a child of another test, and could then not be executed.
fn write_script(executable: &Path, body: &str) {
    let text = executable.with_extension("txt");
    write(&text, &format!("#!/bin/sh\n{body}\n"));
    let mut install = std::process::Command::new("install");
    assert!(install.arg(text).arg(executable).status().unwrap().success());
}

/// A course directory with only this file.
fn submission(raft: &str) -> TempDir {
    let dir = TempDir::new().unwrap();
    write(&dir.path().join("solution/src/raft.rs"), raft);
    dir
}

/// The limit for a hang is time on a core, and many times what a run of these parts needs.
fn rules(parts: &[&str], secret: &str, seeds: u32) -> GradingRules {
    GradingRules {
        parts: tester::PARTS.iter().copied().filter(|part| parts.contains(&part.name)).collect(),
        secret: GradingSecret::new(secret.as_bytes()).unwrap(),
        seeds,
        hang_after: Duration::from_secs(1),
    }
}

fn tests_in(part: &str) -> usize {
    course::reference_suites().iter().find(|suite| suite.name == part).unwrap().scenarios.len()
}

fn full_marks(part: &str) -> u32 {
    2 * tests_in(part) as u32
}

fn grader() -> Grader<'static> {
    Grader::new(&KIT, rules(&["3A"], SECRET, 2)).unwrap()
}

fn grade_by(rules: GradingRules, raft: &str) -> Grade {
    Grader::new(&KIT, rules).unwrap().grade(submission(raft).path(), 1).unwrap()
}

fn grade(raft: &str) -> Grade {
    grade_by(rules(&["3A"], SECRET, 2), raft)
}

/// Asserts that each test has no credit, for this reason.
#[track_caller]
fn assert_all_fail(grade: &Grade, reason: &str) {
    assert!(!grade.tests.is_empty());
    for test in &grade.tests {
        assert!(test.score == 0 && test.summary.contains(reason), "{test:?}\n{:?}", grade.notes);
    }
}

/// Asserts that three tests have lost their worker for this reason, and that the rest has not run.
#[track_caller]
fn assert_all_lost(grade: &Grade, reason: &str) {
    let (lost, rest) = grade.tests.split_at(3);
    assert_all_fail(&Grade { notes: grade.notes.clone(), tests: lost.into() }, reason);
    assert!(rest.iter().all(|it| it.score == 0 && it.summary.starts_with("Not run: 3 tests")));
}

/// Asserts that the submission has not run, for this reason.
#[track_caller]
fn assert_refused(grade: &Grade, reason: &str) {
    assert_all_fail(grade, "Not run");
    assert!(grade.notes.last().unwrap().contains(reason), "{:?}", grade.notes);
}
