//! The list of rules, and what their files share.

mod diary;
mod headers;
mod imports;
mod length;
mod macros;
mod private_references;
mod pure;

use crate::Finding;
use crate::source::{Code, Source};
use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};

/// Reports a violation: its line, and how to fix it.
pub type Report<'a> = &'a mut dyn FnMut(usize, String);

/// A rule.
pub struct Rule {
    pub name: &'static str,
    check: Check,
}

enum Check {
    /// Checks every text file.
    Text(fn(&Source, Report<'_>)),
    /// Checks Rust files.
    Code(fn(&Source, &Code, Report<'_>)),
}

pub const ALL: &[Rule] = &[
    Rule { name: "imports", check: Check::Code(imports::check) },
    Rule { name: "pure", check: Check::Code(pure::check) },
    Rule { name: "file-length", check: Check::Code(length::files) },
    Rule { name: "line-length", check: Check::Text(length::lines) },
    Rule { name: "macros", check: Check::Code(macros::check) },
    Rule { name: "headers", check: Check::Code(headers::check) },
    Rule { name: "private-references", check: Check::Text(private_references::check) },
    Rule { name: "diary", check: Check::Text(diary::check) },
];

impl Rule {
    pub fn findings(&self, source: &Source) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut report = |line, message| {
            findings.push(Finding { path: source.path.clone(), line, rule: self.name, message });
        };
        match (&self.check, &source.code) {
            (Check::Text(check), _) => check(source, &mut report),
            (Check::Code(check), Some(code)) => check(source, code, &mut report),
            (Check::Code(_), None) => {}
        }
        findings
    }
}

/// Calls `call` for every name in the code, with the token after it.
fn each_name(tokens: &TokenStream, call: &mut dyn FnMut(&Ident, Option<&TokenTree>)) {
    let mut tokens = tokens.clone().into_iter().peekable();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Ident(ident) => call(&ident, tokens.peek()),
            TokenTree::Group(group) => each_name(&group.stream(), call),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
}

/// Calls `call` for every attribute, with the content of its brackets.
fn each_attribute(tokens: &TokenStream, call: &mut dyn FnMut(&Group)) {
    let mut after_hash = false;
    for token in tokens.clone() {
        match token {
            TokenTree::Group(group) if after_hash && group.delimiter() == Delimiter::Bracket => {
                call(&group)
            }
            TokenTree::Group(group) => each_attribute(&group.stream(), call),
            // An inner attribute has an exclamation mark after the hash.
            TokenTree::Punct(punct) if after_hash && punct.as_char() == '!' => continue,
            TokenTree::Punct(punct) => {
                after_hash = punct.as_char() == '#';
                continue;
            }
            _ => {}
        }
        after_hash = false;
    }
}

/// The lines that a rule reports for planted code at this path.
fn caught(rule: &str, path: &str, text: &str) -> Vec<usize> {
    let rule = ALL.iter().find(|one| one.name == rule).expect("the rule exists");
    rule.findings(&Source::new(path, text)).into_iter().map(|finding| finding.line).collect()
}
