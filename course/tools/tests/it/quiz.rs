//! `course quiz`.

use crate::program::{course_in, read};
use sim::plan::Plan;
use sim::runner::Record;
use sim::testing::execute_plan;
use tempfile::TempDir;

fn quiz_of(term: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let arguments = ["quiz", "--term", term, "--questions", "4", "--labs", "3A,3B", "--out", "."];
    let (code, printed) = course_in(dir.path(), &arguments);
    assert_eq!(code, 0, "{printed}");
    dir
}

fn words(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn the_name_of_the_term_decides_the_quiz() {
    let questions = |term| read(quiz_of(term).path().join("quiz.md"));
    let spring = questions("spring");
    assert_eq!(spring, questions("spring"));
    assert_ne!(spring, questions("autumn"));
}

#[test]
fn the_key_names_the_broken_rule_and_the_questions_do_not() {
    let dir = quiz_of("winter");
    let (quiz, key) = (read(dir.path().join("quiz.md")), read(dir.path().join("answers/key.md")));
    let questions = Vec::from_iter(quiz.split("## Question ").skip(1).map(words));
    assert_eq!(questions.len(), 4);
    let suites = tester::suites(solution::submission());
    for (question, number) in questions.iter().zip(1..) {
        let plan = Plan::from_json(&read(dir.path().join(format!("answers/{number}.json"))));
        let plan = plan.unwrap();
        let suite = suites.iter().find(|suite| suite.name == plan.suite).unwrap();
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        let violation = report.violation().unwrap();
        let letter = &key.split(&format!("## Question {number}: ")).nth(1).unwrap()[..1];
        assert!(question.contains(&format!("**{letter}.** {}", violation.property)), "{question}");
        assert!(question.contains("**D.**"));
        for secret in [&violation.detail, &violation.check, plan.bug.as_ref().unwrap()] {
            assert!(!question.contains(secret), "{secret}");
        }
    }
}
