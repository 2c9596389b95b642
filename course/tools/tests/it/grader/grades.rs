//! The grades of honest submissions of different quality.

use super::*;
use sim::plan::Plan;
use sim::runner::{Record, run_plan};
use sim::scenario::Suite;

fn reference_suite(part: &str) -> Suite {
    tester::suites(solution::submission()).into_iter().find(|suite| suite.name == part).unwrap()
}

#[test]
fn the_reference_solution_gets_full_credit_in_all_parts() {
    let dir = TempDir::new().unwrap();
    for (name, text) in solution(|_| false) {
        write(&dir.path().join("solution/src").join(name), &text);
    }
    let parts = Vec::from_iter(tester::PARTS.iter().map(|part| part.name));
    let rules = GradingRules { hang_after: Duration::from_secs(60), ..rules(&parts, SECRET, 1) };
    let grade = Grader::new(&KIT, rules).unwrap().grade(dir.path(), 2).unwrap();
    let suites = course::reference_suites();
    assert_eq!(grade.tests.len(), suites.iter().map(|suite| suite.scenarios.len()).sum::<usize>());
    assert_eq!(grade.notes, [""; 0]);
    assert_eq!(grade.tests.iter().find(|test| !test.has_passed()), None);
    assert_eq!(grade.score(), grade.max_score());
}

#[test]
fn a_rare_bug_gets_half_credit_and_a_public_plan_that_shows_it() {
    const SEEDS: u32 = 20;
    // The same bug is planted in the reference solution. So this process can predict the grade.
    let suite = reference_suite("3A");
    let check_of = |plan: &Plan| {
        let report = run_plan(&suite.system, plan, Record::Nothing);
        report.violation().map(|violation| violation.check.clone())
    };
    let expected = |secret: &String| {
        let secret = GradingSecret::new(secret.as_bytes()).unwrap();
        Vec::from_iter(suite.scenarios.iter().map(|test| {
            let plan =
                |nth| suite.plan(test, secret.seed("3A", test.name, nth), Some("votes-twice"));
            match (0..SEEDS).filter(|nth| check_of(&plan(*nth)).is_some()).count() {
                0 => (2, 0),
                failures @ (1 | 2) => (1, failures),
                failures => (0, failures),
            }
        }))
    };
    // Exactly 90 % of the seeds pass in the first test.
    let mut secrets = (0..100).map(|nth| format!("{SECRET} {nth}"));
    let secret = secrets.find(|secret| expected(secret)[0] == (1, 2)).unwrap();

    let grade = grade_by(rules(&["3A"], &secret, SEEDS), &raft_that_votes_twice());
    let scores = Vec::from_iter(grade.tests.iter().map(|test| test.score));
    assert_eq!(scores, Vec::from_iter(expected(&secret).iter().map(|(score, _)| *score)));
    let test = &grade.tests[0];
    assert_eq!(test.summary, "Half credit: 2 of 20 runs failed, first with `vote-once`.");
    let shown = test.shown.as_ref().unwrap();
    for part in ["Property: ", "§5.2", "Lesson: ", &shown.plan] {
        assert!(test.feedback.contains(part), "{part} is missing in {}", test.feedback);
    }
    assert!(shown.page.contains("vote-once violated"));
    let plan = Plan::from_json(&shown.plan).unwrap();
    assert!(plan.seed < 200);
    assert!(plan.script.len() < suite.plan(&suite.scenarios[0], plan.seed, None).script.len());
    assert_eq!(check_of(&Plan { bug: Some("votes-twice".into()), ..plan }).unwrap(), "vote-once");
    // The test stops at the failure that decides it.
    assert!(grade.tests[2].summary.starts_with("No credit: 3 of "), "{:?}", grade.tests[2]);
}

#[test]
fn a_submission_that_hangs_keeps_its_other_parts_and_costs_three_hangs_in_a_part() {
    let start = "fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index> {";
    let code = r#"const name: u8 = 3; const value: u8 = 4; println!("at {}", dbg!(name + value));"#;
    let raft = edited_raft(start, &format!("{start} {code} loop {{}}"));
    let grade = grade_by(rules(&["3A", "3B"], SECRET, 5), &raft);
    let outcomes = grade.tests.iter().map(|test| test.summary.split(':').next().unwrap());
    let mut expected = [vec!["Passed"; tests_in("3A")], vec!["Hung"; 3]].concat();
    expected.resize(grade.tests.len(), "Not run");
    assert_eq!(Vec::from_iter(outcomes), expected);
    assert_eq!(grade.score(), full_marks("3A"));
    let feedback = &grade.tests[tests_in("3A")].feedback;
    for part in
        [", seed 0\n", "did not return from `start`", "LEADER", "prints: at 7", "prints: [sol"]
    {
        assert!(feedback.contains(part), "{part} is missing in {feedback}");
    }
}

#[test]
fn a_deadlock_counts_as_a_hang() {
    let raft = raft_with("let m = std::sync::Mutex::new(0); let a = m.lock(); let b = m.lock();");
    assert_all_lost(&grade(&raft), "Hung: ");
}

#[test]
fn a_panic_fails_its_tests_and_shows_its_line() {
    let grade = grade(&raft_with("Bytes::new().slice(1..2);"));
    assert_all_fail(&grade, "first with `panic`");
    // The directory of the library differs between machines.
    assert!(grade.tests[0].feedback.contains("(at bytes-1."), "{}", grade.tests[0].feedback);
    let grade = super::grade(&raft_with("None::<u8>.unwrap();"));
    assert!(grade.tests[0].feedback.contains("(at solution/src/raft.rs:"));
}

#[test]
fn code_that_does_not_compile_gets_the_errors_of_the_compiler() {
    let grade = grade(&raft_with("let number: u8 = \"text\";"));
    assert_refused(&grade, "does not compile.\nsolution/src/raft.rs:");
    assert_refused(&grade, "mismatched types");
    assert_refused(&super::grade("fn f() {"), "does not compile: raft.rs:1 has an unmatched");
}

#[test]
fn a_missing_file_is_not_written_yet_and_a_surplus_file_is_ignored() {
    let dir = TempDir::new().unwrap();
    write(&dir.path().join("lock.rs"), &solution(|_| false)["lock.rs"]);
    write(&dir.path().join("Raft.rs"), &correct_raft());
    let grade = grader().grade(dir.path(), 1).unwrap();
    assert_all_fail(&grade, "not written yet");
    assert!(grade.notes[0].starts_with("Missing") && grade.notes[0].contains("`raft.rs`"));
    assert_eq!(grade.notes[1], "Not part of a submission, so ignored: `Raft.rs`.");
}

#[test]
fn files_that_are_no_source_code_are_refused() {
    let dir = TempDir::new().unwrap();
    let (file, grade) = (dir.path().join("raft.rs"), || grader().grade(dir.path(), 1).unwrap());
    assert_refused(&grade(), "has none of the files");
    fs::write(&file, b"\xff").unwrap();
    assert_refused(&grade(), "`raft.rs` cannot be read: line 1 is not text");
    fs::write(&file, vec![b' '; 1 << 20]).unwrap();
    assert_refused(&grade(), "`raft.rs` is larger than");
    fs::remove_file(&file).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&file).status().unwrap().success());
    assert_refused(&grade(), "`raft.rs` is not a regular file");
}

#[test]
fn forbidden_words_are_allowed_in_comments_strings_and_lifetimes() {
    let statements = r#"let _: &'static str = "the fast path is (not) static"; // unsafe
        /** Does not include the static path. Take the fast path! */ struct Documented;
        /// Returns `Reply { .. }` or `vec![]` on the fast path.
        struct Other;
        println!("never static! if path != 0, \
            it can't take the \"fast\" path: {:>3} {:#?}", 1, 2);"#;
    let from_windows = format!("\u{feff}{}", raft_with(statements).replace('\n', "\r\n"));
    assert_eq!(grade(&from_windows).score(), full_marks("3A"));
}

#[test]
fn a_solution_that_was_written_from_the_handout_is_accepted() {
    let grader = Grader::new(&KIT, rules(&["3A"], SECRET, 1)).unwrap();
    let grade = grader.grade(&KIT.checkout().join("tests/foreign/submission"), 1).unwrap();
    assert_eq!(grade.score(), full_marks("3A"), "{:?}", grade.notes);
}

#[test]
fn a_seed_is_the_hmac_of_part_scenario_and_number() {
    // From Python's `hmac`.
    let secret = GradingSecret::new(b"0123456789abcdef\n").unwrap();
    assert_eq!(secret.seed("3A", "3a-re-election", 7), 0x9a86_3300_bf34_4769);
}
