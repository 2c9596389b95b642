//! Exceptions: comments that name a rule and give a reason.
//!
//! An exception that is unused or has no reason is a violation too.

use crate::Finding;
use crate::source::{Source, literals};
use proc_macro2::{LineColumn, Literal};

/// The start of an exception. It is split because this file is checked as well.
const MARK: &str = concat!("// ti", "dy: allow(");

struct Exception {
    line: usize,
    rule: String,
    has_reason: bool,
    used: bool,
}

/// Removes the findings that an exception allows, and adds findings about the exceptions.
pub fn apply(source: &Source, findings: Vec<Finding>) -> Vec<Finding> {
    let mut exceptions = exceptions(source);
    let mut remaining: Vec<Finding> = Vec::new();
    for finding in findings {
        let exception = exceptions
            .iter_mut()
            .find(|one| one.rule == finding.rule && covers(source, one.line, &finding));
        match exception {
            Some(exception) => exception.used = true,
            None => remaining.push(finding),
        }
    }
    for exception in &exceptions {
        let message = match (exception.used, exception.has_reason) {
            (true, true) => continue,
            (true, false) => "the exception has no reason: end it with `: why`",
            (false, _) => "the exception is unused: remove it",
        };
        let Exception { line, .. } = *exception;
        remaining.push(Finding {
            path: source.path.clone(),
            line,
            rule: "allow",
            message: message.into(),
        });
    }
    remaining
}

/// An exception covers its own line and the first line after it that is not a comment.
fn covers(source: &Source, line: usize, finding: &Finding) -> bool {
    let below = source
        .text
        .lines()
        .enumerate()
        .skip(line)
        .find(|(_, text)| !text.trim_start().starts_with("//"));
    finding.line == line || below.is_some_and(|(index, _)| finding.line == index + 1)
}

fn exceptions(source: &Source) -> Vec<Exception> {
    let Some(code) = &source.code else { return Vec::new() };
    // The marker has no effect in strings and doc comments.
    let literals = literals(&code.tokens);
    let mut exceptions = Vec::new();
    for (index, text) in source.text.lines().enumerate() {
        let Some(at) = text.find(MARK) else { continue };
        let place = LineColumn { line: index + 1, column: text[..at].chars().count() };
        if literals
            .iter()
            .map(Literal::span)
            .any(|span| (span.start()..span.end()).contains(&place))
        {
            continue;
        }
        let (rule, reason) = text[at + MARK.len()..].split_once(')').unwrap_or_default();
        let has_reason = reason.strip_prefix(':').is_some_and(|why| why.trim().len() > 5);
        exceptions.push(Exception { line: index + 1, rule: rule.into(), has_reason, used: false });
    }
    exceptions
}

fn examined(code: &str) -> Vec<String> {
    let source = Source::new("src/raft/core.rs", &format!("//! Planted.\n{code}\n"));
    let findings = crate::examine(&source).into_iter();
    findings.map(|finding| format!("{}:{}", finding.line, finding.rule)).collect()
}

#[test]
fn an_exception_with_a_reason_covers_its_line_and_the_next() {
    let beside = format!("fn f() {{ print!(1); }} {MARK}macros): a planted reason");
    assert_eq!(examined(&beside), [""; 0]);
    let above = format!(
        "{MARK}macros): a planted reason\n// on two lines\nfn f() {{ print!(1); }}\nfn g() {{ print!(2); }}"
    );
    assert_eq!(examined(&above), ["5:macros"]);
}

#[test]
fn an_exception_without_a_reason_or_effect_is_a_violation() {
    let without_reason = format!("fn f() {{ print!(1); }} {MARK}macros)");
    assert_eq!(examined(&without_reason), ["2:allow"]);
    let other_rule = format!("fn f() {{ print!(1); }} {MARK}imports): a planted reason");
    assert_eq!(examined(&other_rule), ["2:macros", "2:allow"]);
}

#[test]
fn an_exception_in_a_string_has_no_effect() {
    assert_eq!(examined(&format!("const A: &str = \"{MARK}macros): a planted reason\";")), [""; 0]);
}
