//! What the grader sends to its workers. A shell script plays the worker.

use super::*;
use sim::plan::Plan;
use std::path::PathBuf;
use tester::worker::GraderRequest;

fn script(dir: &TempDir, body: &str) -> PathBuf {
    let executable = dir.path().join("worker");
    write_script(&executable, &format!("cd {:?}\n{body}", dir.path()));
    executable
}

#[test]
fn a_machine_without_a_sandbox_gives_an_error_and_no_grade() {
    let dir = TempDir::new().unwrap();
    let worker = script(&dir, r#"echo '{"Ready":{"Err":"no seccomp"}}' >&0"#);
    let error = grader().grade_executable(&worker, 1).unwrap_err();
    assert!(error.starts_with("cannot set up the sandbox: no seccomp"), "{error}");
}

#[test]
fn if_no_public_seed_fails_the_secret_plan_is_repeated_with_public_seeds() {
    // The first secret run fails, and the other tests get their scores before any feedback. Then
    // 200 public plans pass, and the second of the next plans fails.
    // The worker shrinks it to a plan that is not valid, so the grader asks for the whole plan.
    let dir = TempDir::new().unwrap();
    let others = tests_in("3A") - 1;
    write(&dir.path().join("others"), &format!("{others}\n"));
    let worker = script(
        &dir,
        r#"echo '{"Ready":{"Ok":null}}' >&0
        read others < others; n=0; [ -f count ] && read n < count
        while read -r line; do
            n=$((n + 1)); echo $n > count; printf '%s\n' "$line" >> requests
            case $((n > 200 ? n - others : n == 1)) in
                1|203) echo '{"Verdict":"panic"}';;
                204) echo '{"Explained":{"report":"unfair report","plan":"","page":""}}';;
                205) echo '{"Explained":{"report":"the report","plan":"","page":""}}';;
                *) echo '{"Verdict":null}';;
            esac >&0
        done"#,
    );
    let grader = Grader::new(&KIT, rules(&["3A"], SECRET, 1)).unwrap();
    let grade = grader.grade_executable(&worker, 1).unwrap();
    assert!(grade.tests[0].feedback.contains("the report"), "{:?}", grade.tests[0]);

    let log = fs::read_to_string(dir.path().join("requests")).unwrap();
    let request = |nth| serde_json::from_str(log.lines().nth(nth).unwrap()).unwrap();
    let (GraderRequest::Run(secret), GraderRequest::Explain(shown, 1..)) =
        (request(0), request(203 + others))
    else {
        panic!("the plan was not shrunk");
    };
    assert!(matches!(request(204 + others), GraderRequest::Explain(whole, 0) if whole == shown));
    assert_eq!(log.lines().filter(|line| line.contains(&secret.seed.to_string())).count(), 1);
    assert!(!log.contains(SECRET));
    assert_eq!(shown, Plan { seed: 1, schedule: 1, sampled: Vec::new(), ..secret });
}
