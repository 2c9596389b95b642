//! Requires a module comment that says why the file exists.

use super::{Report, caught};
use crate::source::{Code, Source};

/// Checks a file.
pub fn check(source: &Source, _: &Code, report: Report<'_>) {
    let first = source.text.lines().next().unwrap_or_default();
    let has_reason =
        first.strip_prefix("//!").is_some_and(|text| text.contains(char::is_alphabetic));
    if !has_reason {
        report(1, "begin the file with a `//!` comment that says why it exists".into());
    }
}

#[test]
fn a_file_without_a_module_comment_is_reported() {
    assert_eq!(caught("headers", "src/raft/core.rs", "fn f() {}"), [1]);
    assert_eq!(caught("headers", "src/raft/core.rs", "//!\nfn f() {}"), [1]);
    assert_eq!(caught("headers", "src/raft/core.rs", "\n//! Late."), [1]);
    assert_eq!(caught("headers", "src/raft/core.rs", "//! To be tested.\nfn f() {}"), [0; 0]);
}
