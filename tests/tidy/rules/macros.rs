//! Forbids disabled tests, printing in libraries, and the macros that panic on a closed pipe in
//! programs. Clippy forbids `dbg!` and unfinished code.

use super::{Report, caught, each_attribute, each_name};
use crate::area;
use crate::source::{Code, Source};
use proc_macro2::TokenTree;

const PRINTS: &[&str] = &["print", "println", "eprint", "eprintln"];

const SAFE_PRINTS: &[&str] = &["out", "outln", "err", "errln"];

/// Whether a file is part of a program for users, and not a test, an example or a student's `std`.
fn is_in_program(path: &str) -> bool {
    path.contains("/src/") && !["tests/", "course/std/"].iter().any(|it| path.starts_with(it))
}

/// Checks a file.
pub fn check(source: &Source, code: &Code, report: Report<'_>) {
    let prints = area::of(&source.path).is_some_and(|area| area.prints);
    each_name(&code.tokens, &mut |name, next| {
        if !matches!(next, Some(TokenTree::Punct(punct)) if punct.as_char() == '!') {
            return;
        }
        let (text, line) = (name.to_string(), name.span().start().line);
        let panics = PRINTS.iter().position(|it| *it == text);
        if let Some(nth) = panics.filter(|_| prints && is_in_program(&source.path)) {
            let safe = SAFE_PRINTS[nth];
            report(line, format!("`{text}!` panics on a closed pipe: use `userio::{safe}!`"));
        }
        if !prints && (panics.is_some() || SAFE_PRINTS.contains(&&*text)) {
            report(
                line,
                format!(
                    "`{text}!` in a library: return the text or emit an event, and let the command print it"
                ),
            );
        }
    });
    each_attribute(&code.tokens, &mut |attribute| {
        if let Some(TokenTree::Ident(name)) = attribute.stream().into_iter().next()
            && name == "ignore"
        {
            report(name.span().start().line, "`#[ignore]`: repair the test or delete it".into());
        }
    });
}

#[test]
fn disabled_tests_are_reported_everywhere_and_printing_only_in_libraries() {
    let code = "#[test]\n#[ignore = \"slow\"]\nfn t() {}";
    assert_eq!(caught("macros", "src/raft/core.rs", code), [2]);
    assert_eq!(caught("macros", "tests/raft.rs", code), [2]);
    let prints = "fn f() {\nprintln!();\neprint!(\"a\");\n}";
    assert_eq!(caught("macros", "sim/oracle/src/lib.rs", prints), [2, 3]);
    assert_eq!(caught("macros", "sim/src/cli/run.rs", prints), [2, 3]);
    assert_eq!(caught("macros", "examples/own_scenario.rs", prints), [0; 0]);
    let safe = "fn f() {\nuserio::outln!();\nerr!(\"a\");\n}";
    assert_eq!(caught("macros", "sim/oracle/src/lib.rs", safe), [2, 3]);
    assert_eq!(caught("macros", "cli/src/main.rs", safe), [0; 0]);
    let fine = "fn f(print: bool) -> bool { !print }\nconst A: &str = \"print!\";";
    assert_eq!(caught("macros", "src/raft/core.rs", fine), [0; 0]);
}
