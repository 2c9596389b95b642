//! What students bring to the grader, and what they do with its feedback.

use super::*;
use std::process::Command;

#[test]
fn the_grader_names_what_it_lacks() {
    let raft = raft_with(
        "let _: u8 = rand::random(); use itertools::Itertools; use fastrand; \
         use std::collections::HashMap; use crate::util::helper;",
    );
    let grade = grade(&raft);
    for name in ["rand", "itertools", "fastrand"] {
        assert_refused(&grade, &format!("The grader has no crate `{name}`"));
    }
    assert_refused(&grade, "`std` has no clocks");
    assert_refused(&grade, "the original `lib.rs`");
    assert_refused(&super::grade(&raft_with("HashMap::new();")), "`BTreeMap`");
}

#[test]
fn the_tester_knows_the_root_file_of_the_grader() {
    assert_eq!(solution(|_| true)["lib.rs"], tester::preflight::ROOT_FILE);
}

#[test]
fn feedback_on_a_forgotten_vote_fits_part_3a_and_its_commands_can_be_pasted() {
    let mut files = solution(|_| false);
    files.insert("raft.rs".into(), edited_raft("self.state.voted_for = Some(self.config.me);", ""));
    let dir = TempDir::with_prefix("Ada's labs").unwrap();
    let program = KIT.compile(&files, dir.path()).unwrap();
    let grade = grader().grade_executable(&program, 1).unwrap();
    for test in &grade.tests {
        // A plan has the settings of all parts.
        let prose = test.feedback.split("printf").next().unwrap().to_owned() + &test.summary;
        assert_eq!(tester::lessons::unknown_term("3A", &prose), None, "{prose}");
        assert!(prose.contains("voted_for") && prose.contains("itself"), "{prose}");
    }
    let mut pasted = 0;
    for line in grade.tests[0].feedback.lines().filter(|line| !line.contains("Explain:")) {
        let Some(start) = line.find("cargo run -- ").or(line.find("printf ")) else { continue };
        let script = format!("cargo() {{ shift 2; ./labs \"$@\"; }}; {}", &line[start..]);
        let output = Command::new("sh").args(["-c", &script]).current_dir(&dir).output().unwrap();
        assert_eq!(output.status.code(), Some(line.contains("-- replay").into()), "{output:?}");
        pasted += 1;
    }
    assert_eq!(pasted, 6);
}

/// The archive has what `course new` of that release wrote, without the kit and the book. The
/// sources of the second solution are those of that release too.
#[test]
fn a_skeleton_and_a_submission_of_6f36aba7_are_graded() {
    let (dir, package) = (TempDir::new().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")));
    let archive = package.join("tests/released/6f36aba7.tar.gz");
    assert!(
        Command::new("tar").arg("xzf").arg(archive).current_dir(&dir).status().unwrap().success()
    );
    assert!(tester::preflight::warnings(Some(dir.path()), &[]).is_empty());
    let grader = Grader::new(&KIT, rules(&["3A", "4A"], SECRET, 1)).unwrap();
    assert_all_fail(&grader.grade(dir.path(), 1).unwrap(), "not written yet");
    let grade = grader.grade(&package.join("../../tests/foreign/submission"), 1).unwrap();
    assert!(grade.tests.iter().all(|it| it.score == course::grader::POINTS_PER_TEST), "{grade:?}");
}
