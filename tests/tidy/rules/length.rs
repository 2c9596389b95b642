//! Limits the length of files and of lines of text. Clippy limits that of functions.

use super::{Report, caught};
use crate::source::{Code, Source};

const FILE: usize = 600;
const LINE: usize = 100;

/// Checks the length of a file.
pub fn files(source: &Source, _: &Code, report: Report<'_>) {
    let lines = source.text.lines().count();
    if lines > FILE {
        report(
            FILE + 1,
            format!(
                "the file has {lines} lines, but the limit is {FILE}: split the file by purpose"
            ),
        );
    }
}

/// Checks the length of comment lines in Rust files and of text lines in documentation. Code
/// blocks, tables and link targets cannot be wrapped, so they may be longer.
pub fn lines(source: &Source, report: Report<'_>) {
    let lines: Vec<(usize, &str)> = if source.code.is_some() {
        let comments = source.comments().into_iter().filter(|comment| !comment.follows_code);
        comments.map(|comment| (comment.line, comment.whole_line)).collect()
    } else if is_documentation(&source.path) {
        (1..).zip(source.text.lines()).collect()
    } else {
        return;
    };
    let mut is_code = false;
    for (line, text) in lines {
        let content = text.trim_start().trim_start_matches(['/', '!']).trim_start();
        is_code ^= content.starts_with("```");
        let length = without_link_targets(text).chars().count();
        if length > LINE && !is_code && !content.starts_with('|') {
            report(
                line,
                format!("the line has {length} columns, but the limit is {LINE}: wrap the text"),
            );
        }
    }
}

fn is_documentation(path: &str) -> bool {
    path == "README.md"
        || path == "CONTRIBUTING.md"
        || path.starts_with("docs/") && path.ends_with(".md")
}

/// The text without the targets of `[links](target)` and without URLs.
pub fn without_link_targets(text: &str) -> String {
    let mut parts = text.split("](");
    let mut rest = parts.next().unwrap_or_default().to_string();
    for part in parts {
        rest += part.split_once(')').map_or("", |(_, after)| after);
    }
    rest.split(' ').filter(|word| !word.contains("://")).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_file_of_601_lines_is_reported_and_one_of_600_is_not() {
    assert_eq!(caught("file-length", "src/raft/core.rs", &"//\n".repeat(601)), [601]);
    assert_eq!(caught("file-length", "src/raft/core.rs", &"//\n".repeat(600)), [0; 0]);
}

#[test]
fn a_text_line_of_101_columns_is_reported_in_comments_and_documentation() {
    let long = "x".repeat(97);
    let code = format!(
        "//! {long}\n    // {long}\nconst A: &str = \"\n// {long}x\"; // {long}\n/// {}\n",
        &long[1..]
    );
    assert_eq!(caught("line-length", "src/raft/core.rs", &format!("{code}fn f() {{}}")), [1, 2]);
    let page = format!(
        "{long}xxxx\n{long}xxx\n| {long}xx\n[a]({long}xx)\n```\n{long}xxxx\n```\n{long}xxxx\n"
    );
    for path in ["README.md", "CONTRIBUTING.md", "docs/how-to/a.md"] {
        assert_eq!(caught("line-length", path, &page), [1, 8]);
    }
    assert_eq!(caught("line-length", "CHANGELOG.md", &page), [0; 0]);
}
