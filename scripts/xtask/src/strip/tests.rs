//! Strips small pieces of code that contain planted bugs in different forms.

use super::source;

/// The text without spaces and line breaks, because rustfmt decides where they go.
fn dense(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Asserts that stripping changes the body of a function as expected.
#[track_caller]
fn strips(body: &str, expected: &str) {
    let function = |body: &str| format!("impl A {{ fn f(&mut self) {{ {body} }} }}");
    assert_eq!(dense(&source(&function(body)).unwrap()), dense(&function(expected)));
}

#[test]
fn an_alternative_leaves_the_correct_branch() {
    strips("g(if bug!(self, A) { 1 } else { 2 })", "g(2)");
    strips("if bug!(self, A) { 1 } else if bug!(self, B) { 2 } else { x >= y }", "x >= y");
    strips("if bug!(self, A) { a(); } else { b(); c(); }", "b(); c();");
    strips("let x = match bug!(self, A) { true => 1, false => g() };", "let x = g();");
}

#[test]
fn an_additional_statement_disappears_with_its_comment() {
    strips("a();\n// Wrong.\nif bug!(self, A) { return; }\nb();", "a(); b();");
    strips("if x && bug!(self, A) { return; } b();", "b();");
    strips("if !bug!(self, A) { a(); } b();", "a(); b();");
}

#[test]
fn a_bug_with_its_own_statement_disappears() {
    strips("let x = a();\nbug!(self, A => let x = 0);\nb(x);", "let x = a(); b(x);");
    strips("a();\nbug!(self.tuning, kind::A => return);\nb();", "a(); b();");
}

#[test]
fn a_condition_leaves_the_rest_of_the_condition() {
    strips("if x < y && !bug!(self, A) { a(); }", "if x < y { a(); }");
    strips("let z = x == y || bug!(self, A);", "let z = x == y;");
    strips("if (self.x() || bug!(self, A)) && y { a(); }", "if self.x() && y { a(); }");
    strips("if let Some(x) = y && !(z && bug!(self, A)) { a(); }", "if let Some(x) = y { a(); }");
    strips("z.filter(|x| x.is_good() || bug!(self, A));", "z.filter(|x| x.is_good());");
}

#[test]
fn a_match_loses_an_arm_or_a_guard() {
    strips(
        "match x { Some(_) if bug!(self, A) => 1, Some(y) => y, _ => 2 }",
        "match x { Some(y) => y, _ => 2 }",
    );
    strips("let z = match x { Some(_) if bug!(self, A) => 1, _ => 2 };", "let z = 2;");
    strips(
        "match x { Some(y) if !bug!(self, A) => y, _ => 2 }",
        "match x { Some(y) => y, _ => 2 }",
    );
}

#[test]
fn an_else_branch_that_is_a_bug_disappears() {
    strips("if x { a(); } else if bug!(self, A) { b(); }", "if x { a(); }");
    strips("if x { 1 } else if bug!(self, A) { 2 } else { 3 }", "if x { 1 } else { 3 }");
}

#[test]
fn a_variable_that_only_renames_another_is_inlined() {
    strips(
        "let x = if bug!(self, A) { 1 } else { y }; g(x, z.x, S { x })",
        "g(y, z.x, S { x: y })",
    );
    strips("let bug = config.bug.and_then(Bug::elsewhere); open(bug)", "open(None)");
}

#[test]
fn what_selects_a_bug_is_removed_with_its_imports() {
    let text = "
        use super::bugs::{Bug, bug};
        use a::{Good, Wrong};
        mod bugs;
        /// Settings.
        struct Config {
            good: Good,
            /// The planted bug.
            bug: Option<Bug>,
        }
        impl Config {
            fn new(good: Good) -> Config { Config { good, bug: None } }
            fn plant(&mut self, bug: Option<Bug>) { self.bug = bug; }
            fn f(&self) { if bug!(self, A) { Wrong } else { Good } }
        }
        #[cfg(test)]
        mod tests {}";
    let expected = "use a::Good; /// Settings. struct Config { good: Good, } impl Config { \
        fn new(good: Good) -> Config { Config { good, } } fn f(&self) { Good } }";
    assert_eq!(dense(&source(text).unwrap()), dense(expected));
}

#[test]
fn a_bug_that_is_no_condition_is_an_error() {
    let why = source("fn f() {\n    g(bug!(self, A));\n}").unwrap_err();
    assert_eq!(
        why,
        "cannot remove `bug!(self, A)`: it is not a condition; use it in an `if` or a match guard"
    );
}

#[test]
fn each_planted_bug_of_the_labs_can_be_removed() {
    for lab in super::LABS {
        for file in walkdir::WalkDir::new(crate::root().join("src").join(lab)) {
            let file = file.unwrap().into_path();
            if file.is_file() && super::is_wanted(&file) {
                source(&super::read(&file).unwrap())
                    .unwrap_or_else(|why| panic!("{file:?}: {why}"));
            }
        }
    }
}
