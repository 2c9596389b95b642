//! Rewrites small pieces of code, and reports small results.

use super::baseline::listed;
use super::build::Build;
use super::detector::{Detector, Execution, NO_RESULT, Stage};
use super::report::{Proofs, page};
use super::rewrite::{Mutant, MutationRules, mutant_at, rewrite};
use super::run::{Choice, Kill, Tested, due, judge, parse_results};
use proc_macro2::TokenStream;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

fn rewritten(text: &str, dropped: &[u32]) -> (String, Vec<Mutant>) {
    let (dropped, mut mutants) = (BTreeSet::from_iter(dropped.iter().copied()), Vec::new());
    let text = rewrite("src/raft/a.rs", text, MutationRules::Replacements, &dropped, &mut mutants)
        .unwrap();
    (text, mutants)
}

/// Asserts the result of rewriting a file. `m(1)` is true in a process that runs mutant 1.
#[track_caller]
fn becomes(text: &str, expected: &str) {
    let tokens = |text: &str| text.parse::<TokenStream>().unwrap().to_string();
    let expected = expected.replace("m(", "::labrpc::mutant(");
    assert_eq!(tokens(&rewritten(text, &[]).0), tokens(&expected));
}

/// Like [`becomes`], for the body of a function that has no simple return value.
#[track_caller]
fn body_becomes(body: &str, expected: &str) {
    becomes(&format!("fn f() -> A {{ {body} }}"), &format!("fn f() -> A {{ {expected} }}"));
}

#[test]
fn an_operator_is_exchanged_and_its_operands_stay_original() {
    body_becomes(
        "a + 1 < b",
        "(if !m(3) { ((match (&((if !m(1) { (a + 1) } else { (a) - (1) })), &(b)) {
            (l, r) => (*l < *r) != (*l == *r && m(2)) })) } else { (a + 1) > (b) })",
    );
    body_becomes("!a", "(if !m(1) { (!a) } else { !!(a) })");
}

#[test]
fn a_condition_that_binds_a_variable_is_kept() {
    body_becomes(
        "if let Some(x) = y && x == 1 { a } else { b }",
        "if let Some(x) = y && (if !m(1) { (x == 1) } else { (x) != (1) }) { a } else { b }",
    );
}

#[test]
fn an_arm_is_never_taken_and_a_guard_is_constant() {
    body_becomes(
        "match x { A => 1, B if y => 2, _ => 3 }",
        "match x { A if !m(1) => 1, B if (if !m(3) { ((if !m(2) { (y) } else { true })) }
            else { false }) => 2, _ => 3 }",
    );
    body_becomes("match x { A => 1, B => 2 }", "match x { A => 1, B => 2 }");
}

#[test]
fn a_function_returns_at_once_unless_it_does_so_anyway() {
    becomes("fn f() { a() }", "fn f() { if m(1) { return (); } a() }");
    becomes("fn f() -> bool { false }", "fn f() -> bool { if m(1) { return true; } false }");
    let constant = "const A: bool = 1 < 2; const fn f() -> bool { 1 < 2 }";
    becomes(constant, constant);
}

#[test]
fn planted_bugs_tests_and_text_for_people_have_no_mutants() {
    for body in ["if bug!(self, A) { a < b } else { c }", "if a.b || bug!(self, A) { c }"] {
        body_becomes(body, body);
    }
    for file in ["#[cfg(test)] mod tests { fn f() {a()} }", "impl Display for A { fn f() {a()} }"] {
        becomes(file, file);
    }
}

#[test]
fn a_compile_error_names_its_mutant_and_the_others_keep_their_numbers() {
    let text = "fn f() -> A {\n    a - b;\n    a == c\n}";
    let (before, mutants) = rewritten(text, &[]);
    assert_eq!(mutant_at(&before, before.find("(a) + (b)").unwrap()), Some(1));
    assert_eq!(mutant_at(&before, 5), None);
    let (after, same) = rewritten(text, &[1]);
    assert!(!after.contains("(a) + (b)") && after.contains("mutant(2)"), "{after}");
    assert_eq!(same, mutants);
    assert_eq!((mutants[1].line, &*mutants[1].change), (3, "f: `==` becomes `!=`: `a != c`"));
}

#[test]
fn a_change_is_named_by_its_function_and_numbered_if_it_is_repeated() {
    let function = "fn f() -> B {\na == b;\na == b;\n}";
    let text = format!("impl A {{\n{function}\n}}\nimpl C for A {{\n{function}\n}}");
    let changes: Vec<String> = rewritten(&text, &[]).1.into_iter().map(|it| it.change).collect();
    assert_eq!(changes[1], "A::f: `==` becomes `!=`: `a != b;` (no. 2)");
    assert!(changes[2].starts_with("A as C::f: "), "{changes:?}");
}

#[test]
fn a_larger_sample_contains_the_smaller_one_and_shards_cover_it() {
    let (_, mutants) = rewritten(&format!("fn f() -> A {{ {} }}", "a == b; ".repeat(50)), &[]);
    let numbers = |options: &[&str]| -> Vec<u32> {
        let chosen = Choice::parse(options).unwrap().of(&mutants);
        chosen.iter().map(|mutant| mutant.number).collect()
    };
    let sample = numbers(&["--sample", "20"]);
    assert_eq!(sample, numbers(&[])[..20]);
    assert!(!sample.is_sorted() && sample.iter().any(|number| *number > 25), "{sample:?}");
    let part = |shard| numbers(&["--sample", "20", "--shard", shard]);
    let parts = BTreeSet::from_iter([part("1/3"), part("2/3"), part("3/3")].concat());
    assert_eq!(parts, BTreeSet::from_iter(sample));
    for wrong in [&["--sample"][..], &["--sample", "0"], &["--shard", "4/3"], &["--all", "1"]] {
        assert!(Choice::parse(wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn the_laboratory_lists_its_suites_and_scenarios() {
    let raft = "raft: 2 scenarios\n  one  course  About: it.\n  two  SKIPPED  needs x\n";
    let list = format!("{raft}kv: 1 scenario\n  three  swarm  Text.\n");
    assert_eq!(listed(&list), [("raft", vec!["one"]), ("kv", vec!["three"])]);
}

/// A detector that reaches mutant 1.
fn detector(stage: Stage, name: &str, cpu_seconds: f64) -> Detector {
    let (program, directory, reached) = ("a".into(), "a".into(), BTreeSet::from([1]));
    let (name, arguments) = (name.into(), Vec::new());
    Detector { stage, name, program, directory, arguments, cpu_seconds, reached }
}

fn kill(stage: Stage, detector: &str) -> Option<Kill> {
    Some(Kill { commit: "b".into(), stage, detector: detector.into(), how: "failure".into() })
}

#[test]
fn a_mutant_meets_each_detector_once_and_within_the_budget() {
    let detectors = vec![
        detector(Stage::Scenarios, "old", Stage::Scenarios.budget()),
        detector(Stage::Scenarios, "new", 1.0),
        detector(Stage::Scenarios, "slow", Stage::Scenarios.budget() - 0.5),
        detector(Stage::Tests, "test", 100.0),
    ];
    let build = Build { commit: "c".into(), mutants: Vec::new(), detectors };
    let names = |mutant, kill| -> Vec<&str> {
        let tested = Tested { kill, done: ["old".into()].into(), ..Tested::default() };
        due(&build, mutant, &tested).iter().map(|detector| &*detector.name).collect()
    };
    assert_eq!(names(1, None), ["new", "test"]);
    assert_eq!(names(1, kill(Stage::Tests, "another")), ["new"]);
    assert!(names(1, kill(Stage::Hunt, "another")).is_empty());
    assert!(names(2, None).is_empty(), "no detector reaches this mutant");
}

#[test]
fn a_result_outlives_its_build_unless_its_mutant_or_its_detector_is_gone() {
    let (_, old) = rewritten("fn f() -> A {\n    a || b;\n    a == c;\n    a - d\n}", &[]);
    let (_, mutants) = rewritten("fn f() -> A {\n    a == c;\n    a - d\n}", &[]);
    let detectors = vec![detector(Stage::Tests, "kept", 0.0)];
    let build = Build { commit: "c".into(), mutants, detectors };
    let line = |(Mutant { file, change, .. }, detector)| {
        let kill = kill(Stage::Tests, detector);
        serde_json::to_string(&Tested { file, change, kill, ..Tested::default() }).unwrap() + "\n"
    };
    let text: String = old.into_iter().zip(["kept", "kept", "deleted"]).map(line).collect();
    let results = parse_results(&(text + "{\"file\":"), &build);
    assert_eq!(Vec::from_iter(results.keys().copied()), [1]);
    assert!(results[&1].change.contains("a != c"));
}

#[test]
fn a_failure_counts_if_it_occurs_twice_and_only_with_the_mutant() {
    let detector = detector(Stage::Tests, "a", 0.0);
    // The results with the mutant, without it, and with it again. If the second execution fails,
    // the third is without the mutant too.
    let judged = |failures: [Option<&'static str>; 3]| {
        let left = RefCell::new(failures.into_iter());
        let execute = |_| {
            let failure = left.borrow_mut().next().expect("at most three executions");
            Ok(Execution { failure, cpu_seconds: 1.0 })
        };
        judge(&detector, 7, execute, &mut 0.0)
    };
    let failure = Some("failure");
    assert_eq!(judged([None; 3]), Ok(None));
    assert_eq!(judged([failure, None, failure]), Ok(failure));
    assert_eq!(judged([failure, None, None]), Ok(None));
    assert_eq!(judged([Some(NO_RESULT), None, Some(NO_RESULT)]), Ok(None));
    assert_eq!(judged([failure, failure, None]), Ok(None));
    assert!(judged([failure; 3]).is_err());
}

#[test]
fn the_page_omits_equivalent_mutants_from_the_percentages() {
    let (_, mutants) = rewritten("fn f() -> A {\n    a || b;\n    a == c\n}", &[]);
    let build = Build { commit: "c".into(), mutants, detectors: Vec::new() };
    let result = |mutant, kill| (mutant, Tested { kill, ..Tested::default() });
    let results = BTreeMap::from([result(1, None), result(2, kill(Stage::Tests, "a"))]);
    let proofs = |change: &str| -> Proofs {
        toml::from_str(&format!("['src/raft/a.rs']\n'f: {change}' = 'P.'")).unwrap()
    };
    let of = |change| page(&build, &results, &proofs(change));
    let page = of("`||` becomes `&&`: `a && b;`").unwrap();
    assert!(page.contains("without repeating them: 1."), "{page}");
    let row = "| all of the above | 2 | 1 | 0 (0.0 %, 0 to 79 %) | 1 (100.0 %, 21 to 100 %) |\n";
    assert!(page.contains(row), "{page}");
    let row =
        "| [src/raft/a.rs](../../src/raft/a.rs) | f: `\\|\\|` becomes `&&`: `a && b;` | P. |\n";
    assert!(page.ends_with(row), "{page}");
    assert!(of("`||` becomes `&&`: `a && c;`").unwrap_err().contains("no such mutant"));
    assert!(of("`==` becomes `!=`: `a != c`").unwrap_err().contains("the proof is wrong"));
}
