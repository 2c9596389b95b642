//! Writes a grade for people, and for the systems that collect grades.

use super::grade::{Grade, POINTS_PER_TEST, TestGrade};
use super::markdown;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::io;

/// Two formats demand a time. A real one would make two gradings differ.
const EPOCH: &str = "1970-01-01T00:00:00";

/// How a grade is written.
#[derive(Clone, Debug)]
pub enum GradeFormat {
    /// For a terminal.
    Text,
    /// Our own format.
    Json,
    /// The file `results.json` of Gradescope.
    Gradescope,
    /// The schema `classroom50/result/v1`.
    Classroom50(ClassroomIdentity),
    /// The XML of Ant's JUnit task.
    Junit,
    /// For a page that shows Markdown, such as a release on GitHub.
    Markdown,
}

/// The fields by which Classroom 50 assigns a result to a student.
#[derive(Clone, Debug)]
pub struct ClassroomIdentity(Value);

impl ClassroomIdentity {
    /// Takes the fields from the environment variables that the runner of Classroom 50 sets.
    ///
    /// # Errors
    /// If a variable is missing, or has a value that the schema forbids.
    pub fn new(variable: impl Fn(&str) -> Option<String>) -> Result<ClassroomIdentity, String> {
        let get = |name| variable(name).filter(|value| !value.is_empty());
        let need = |name| {
            get(name).ok_or(format!("`{name}` is not set (run this format in Classroom 50)"))
        };
        let (mode, tag) = (get("MODE").unwrap_or("individual".into()), need("SUBMISSION_TAG")?);
        if !["individual", "group", "team"].contains(&mode.as_str()) {
            return Err(format!("`MODE` is `{mode}` (set it to `individual`, `group` or `team`)"));
        }
        if !tag.starts_with("submit/") {
            return Err(format!("`SUBMISSION_TAG` is `{tag}` (it must begin with `submit/`)"));
        }
        Ok(ClassroomIdentity(json!({
            "classroom": need("CLASSROOM")?,
            "assignment": need("ASSIGNMENT")?,
            "assignment_type": mode,
            "owner": need("OWNER").or_else(|_| need("USERNAME"))?,
            "submission": tag,
            "commit": need("COMMIT_URL")?,
            "release": need("RELEASE_URL")?,
            "review": need("REVIEW_URL").or_else(|_| need("COMMIT_URL"))?,
        })))
    }
}

impl GradeFormat {
    /// The content of the file.
    pub fn render(&self, grade: &Grade) -> String {
        match self {
            GradeFormat::Text => text(grade),
            GradeFormat::Json => format!("{:#}\n", own_json(grade)),
            GradeFormat::Gradescope => format!("{:#}\n", gradescope(grade)),
            GradeFormat::Classroom50(identity) => format!("{:#}\n", classroom50(grade, identity)),
            GradeFormat::Junit => junit(grade).expect("a vector takes all bytes"),
            GradeFormat::Markdown => markdown::render(grade),
        }
    }

    /// The extension of the file.
    pub fn extension(&self) -> &'static str {
        match self {
            GradeFormat::Text => "txt",
            GradeFormat::Junit => "xml",
            GradeFormat::Markdown => "md",
            GradeFormat::Json | GradeFormat::Gradescope | GradeFormat::Classroom50(_) => "json",
        }
    }
}

/// The table comes last, where a terminal shows it. Feedback is indented, so that the message of a
/// panic cannot pose as a line of the table.
fn text(grade: &Grade) -> String {
    let mut text = String::new();
    let indented = |text: &str| text.trim_end().replace('\n', "\n  ").replace("\n  \n", "\n\n");
    for test in grade.tests.iter().filter(|test| !test.feedback.is_empty()) {
        let _ = writeln!(text, "--- {}\n  {}\n", test.name, indented(&test.output()));
    }
    let width = grade.tests.iter().map(|test| test.name.len()).max().unwrap_or(0);
    for TestGrade { name, score, summary, .. } in &grade.tests {
        let _ = writeln!(text, "{name:width$}  {score}/{POINTS_PER_TEST}  {summary}");
    }
    grade.notes.iter().for_each(|note| _ = writeln!(text, "{}", indented(note)));
    text + &format!("Score: {} of {}\n", grade.score(), grade.max_score())
}

fn own_json(grade: &Grade) -> Value {
    let mut result = json!({
        "schema": "shardlab/grade/v1",
        "score": grade.score(),
        "max_score": grade.max_score(),
        "notes": grade.notes,
        "tests": grade.tests,
    });
    if let unfinished @ 1.. = grade.unfinished() {
        result["unfinished"] = unfinished.into();
    }
    result
}

fn by_part(grade: &Grade) -> impl Iterator<Item = &[TestGrade]> {
    grade.tests.chunk_by(|one, other| one.part == other.part)
}

fn gradescope(grade: &Grade) -> Value {
    let tests = by_part(grade).flat_map(|tests| tests.iter().zip(1..)).map(|(test, nth)| {
        json!({
            "name": test.name,
            "number": format!("{}.{nth:02}", test.part),
            "score": test.score,
            "max_score": POINTS_PER_TEST,
            "status": if test.has_passed() { "passed" } else { "failed" },
            "output": test.output(),
            "output_format": "text",
            "tags": [test.part],
            "visibility": "visible",
        })
    });
    let mut result = json!({
        "score": grade.score(),
        "output": grade.notes.join("\n"),
        "output_format": "text",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "leaderboard": [{ "name": "Points", "value": grade.score() }],
    });
    result["tests"] = tests.collect();
    result
}

fn classroom50(grade: &Grade, identity: &ClassroomIdentity) -> Value {
    // The schema allows further fields only in a test, so the first test carries the notes.
    let tests = grade.tests.iter().enumerate().map(|(nth, test)| {
        let notes = if nth == 0 { grade.notes.as_slice() } else { &[] };
        json!({
            "test-name": test.name,
            "passed": test.has_passed(),
            "score": test.score,
            "max-score": POINTS_PER_TEST,
            "output": ([notes, &[test.output()]].concat().join("\n")),
        })
    });
    let mut result = identity.0.clone();
    result["schema"] = "classroom50/result/v1".into();
    // The runner of Classroom 50 stamps the time of the commit here.
    result["datetime"] = format!("{EPOCH}Z").into();
    result["score"] = grade.score().into();
    result["max-score"] = grade.max_score().into();
    result["tests"] = tests.collect();
    result
}

fn junit(grade: &Grade) -> io::Result<String> {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    xml.create_element("testsuites").write_inner_content(|xml| {
        let mut parts = by_part(grade).enumerate();
        parts.try_for_each(|(id, tests)| junit_suite(xml, id, tests, &grade.notes))
    })?;
    Ok(String::from_utf8_lossy(&xml.into_inner()).into_owned() + "\n")
}

fn junit_suite(
    xml: &mut Writer<Vec<u8>>,
    id: usize,
    tests: &[TestGrade],
    notes: &[String],
) -> io::Result<()> {
    let failures = tests.iter().filter(|test| !test.has_passed()).count();
    let [id, count, failures] = [id, tests.len(), failures].map(|number| number.to_string());
    let score: u32 = tests.iter().map(|test| test.score).sum();
    let max_score = POINTS_PER_TEST * tests.len() as u32;
    let attributes = [
        ("name", tests[0].part),
        ("package", "shardlab"),
        ("id", &id),
        ("tests", &count),
        ("failures", &failures),
        ("errors", "0"),
        ("time", "0"),
        ("timestamp", EPOCH),
        ("hostname", "localhost"),
    ];
    xml.create_element("testsuite").with_attributes(attributes).write_inner_content(|xml| {
        xml.create_element("properties").write_inner_content(|xml| {
            for (name, value) in [("score", score), ("max_score", max_score)] {
                let attributes = [("name", name), ("value", &value.to_string())];
                xml.create_element("property").with_attributes(attributes).write_empty()?;
            }
            Ok(())
        })?;
        tests.iter().try_for_each(|test| junit_case(xml, test))?;
        xml.create_element("system-out").write_text_content(BytesText::new(&notes.join("\n")))?;
        xml.create_element("system-err").write_empty().map(drop)
    })?;
    Ok(())
}

fn junit_case(xml: &mut Writer<Vec<u8>>, test: &TestGrade) -> io::Result<()> {
    let attributes = [("name", test.name), ("classname", test.part), ("time", "0")];
    let case = xml.create_element("testcase").with_attributes(attributes);
    if test.has_passed() {
        return case.write_empty().map(drop);
    }
    case.write_inner_content(|xml| {
        let attributes = [("type", test.check.unwrap_or("no-verdict")), ("message", &test.summary)];
        let failure = xml.create_element("failure").with_attributes(attributes);
        failure.write_text_content(BytesText::new(&test.output())).map(drop)
    })?;
    Ok(())
}
