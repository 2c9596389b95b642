//! Each format meets the requirements of its published schema.
//!
//! The sources are Gradescope's "Autograder Specifications", `schemas/result-v1.schema.json` of
//! Classroom 50, and Windy Road's `JUnit.xsd`.

use super::*;
use course::grader::{ClassroomIdentity, GradeFormat};
use serde_json::{Value, json};
use std::sync::LazyLock;

/// A grade with passed and failed tests in two parts, a note, and characters that need escapes.
static GRADE: LazyLock<Grade> = LazyLock::new(|| {
    let raft = raft_with(r#"assert!(!io.is_tested("3B"), "<&\"]]>\0\x1b\u{ffff}");"#);
    grade_by(rules(&["3A", "3B"], SECRET, 1), &raft)
});

fn parsed(format: GradeFormat) -> Value {
    serde_json::from_str(&format.render(&GRADE)).unwrap()
}

fn keys(object: &Value) -> Vec<&str> {
    object.as_object().unwrap().keys().map(String::as_str).collect()
}

fn tests(result: &Value) -> &[Value] {
    let tests = result["tests"].as_array().unwrap();
    assert_eq!(tests.len(), GRADE.tests.len());
    assert_eq!(
        tests.iter().map(|test| test["score"].as_u64().unwrap()).sum::<u64>(),
        u64::from(full_marks("3A"))
    );
    assert_eq!(result["score"], full_marks("3A"));
    tests
}

#[test]
fn gradescope_gets_its_fields() {
    let result = parsed(GradeFormat::Gradescope);
    let known = "leaderboard output output_format score stdout_visibility tests visibility";
    assert_eq!(keys(&result).join(" "), known);
    assert!(result["output"].as_str().unwrap().starts_with("Missing"));
    assert_eq!(result["leaderboard"], json!([{ "name": "Points", "value": full_marks("3A") }]));
    for test in tests(&result) {
        let known = "max_score name number output output_format score status tags visibility";
        assert_eq!(keys(test).join(" "), known);
        assert!(["name", "number", "output"].iter().all(|key| test[key].is_string()));
        assert_eq!(
            test["status"],
            if test["score"] == test["max_score"] { "passed" } else { "failed" }
        );
        // Any other format would interpret the markup in the message of a panic.
        assert_eq!([&test["output_format"], &test["visibility"]], ["text", "visible"]);
        assert!(test["tags"][0].is_string());
    }
    assert_eq!(result["tests"][tests_in("3A")]["number"], "3B.01");
}

#[test]
fn classroom50_gets_exactly_its_fields() {
    let variable = |name: &str| match name {
        "SUBMISSION_TAG" => Some("submit/1".into()),
        "MODE" | "OWNER" | "REVIEW_URL" => None,
        _ => Some(name.to_lowercase()),
    };
    let mut result = parsed(GradeFormat::Classroom50(ClassroomIdentity::new(variable).unwrap()));
    for test in tests(&result) {
        assert!(test["test-name"].as_str().is_some_and(|name| !name.is_empty()));
        assert_eq!(test["max-score"], 2);
        assert_eq!(test["passed"], test["score"] == 2);
    }
    result["tests"].take();
    let expected = json!({
        "schema": "classroom50/result/v1",
        "classroom": "classroom",
        "assignment": "assignment",
        "assignment_type": "individual",
        "owner": "username",
        "submission": "submit/1",
        "commit": "commit_url",
        "release": "release_url",
        "review": "commit_url",
        "datetime": "1970-01-01T00:00:00Z",
        "score": full_marks("3A"),
        "max-score": GRADE.max_score(),
        "tests": null,
    });
    assert_eq!(result, expected);
    for wrong in ["MODE", "SUBMISSION_TAG"] {
        let variable = |name: &str| if name == wrong { Some("x".into()) } else { variable(name) };
        assert!(ClassroomIdentity::new(variable).unwrap_err().contains(wrong));
    }
}

#[test]
fn junit_is_well_formed_and_has_the_required_elements_in_order() {
    fn children<'a, 'b>(node: roxmltree::Node<'a, 'b>) -> Vec<roxmltree::Node<'a, 'b>> {
        node.children().filter(roxmltree::Node::is_element).collect()
    }
    let attributes = |node: roxmltree::Node<'_, '_>| {
        Vec::from_iter(node.attributes().map(|attribute| attribute.name())).join(" ")
    };
    let text = GradeFormat::Junit.render(&GRADE);
    let document = roxmltree::Document::parse(&text).unwrap();
    assert!(document.root_element().has_tag_name("testsuites"));
    let suites = children(document.root_element());
    assert_eq!(suites.len(), 2);
    for (id, suite) in suites.into_iter().enumerate() {
        let required = "name package id tests failures errors time timestamp hostname";
        assert_eq!(attributes(suite), required);
        let number = |name| suite.attribute(name).unwrap().parse::<usize>().unwrap();
        let (elements, count) = (children(suite), number("tests"));
        let order = [vec!["properties"], vec!["testcase"; count], vec!["system-out", "system-err"]];
        assert_eq!(Vec::from_iter(elements.iter().map(|it| it.tag_name().name())), order.concat());
        let cases = &elements[1..=count];
        assert!(cases.iter().all(|case| attributes(*case) == "name classname time"));
        let failures = Vec::from_iter(cases.iter().copied().flat_map(children));
        assert!(failures.iter().all(|it| it.has_tag_name("failure") && it.has_attribute("type")));
        assert_eq!(
            [number("id"), number("failures"), failures.len()],
            [id, id * count, id * count]
        );
        assert!(failures.first().is_none_or(|it| it.text().unwrap().contains("<&\"]]>")));
    }
}

#[test]
fn our_own_json_names_the_check() {
    let result = parsed(GradeFormat::Json);
    assert_eq!(keys(&result).join(" "), "max_score notes schema score tests");
    assert_eq!(
        keys(&tests(&result)[tests_in("3A")]).join(" "),
        "check feedback name part score summary"
    );
    assert_eq!(result["tests"][tests_in("3A")]["check"], "panic");
}
