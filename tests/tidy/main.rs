//! Checks rules of this repository that the compiler does not know: import directions, determinism
//! of simulated code, and lengths.
//!
//! The files under `rules` contain the rules, with tests that plant violations. Rules for code read
//! tokens and syntax: a forbidden name is allowed in a string or comment, but not in a macro.
//!
//! To allow an exception, write `tidy: allow(rule): why` in a comment on the same line or on the
//! line above.

mod allow;
mod area;
mod build_once;
mod gauges;
mod install;
mod layout;
mod nightly_steps;
mod one_protocol;
mod own_rules;
mod path;
mod rules;
mod source;

use source::Source;

/// A violation of a rule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Finding {
    path: String,
    line: usize,
    rule: &'static str,
    /// What is wrong, and how to fix it.
    message: String,
}

fn repository() -> &'static std::path::Path {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Returns the violations in one file.
fn examine(source: &Source) -> Vec<Finding> {
    let mut findings: Vec<Finding> =
        rules::ALL.iter().flat_map(|rule| rule.findings(source)).collect();
    findings.sort();
    findings.dedup();
    allow::apply(source, findings)
}

/// One test applies all rules, because parsing the tree takes most of the time.
#[test]
fn the_tree_is_tidy() {
    let tree = source::tree(repository());
    assert_complete(&tree);
    gauges::assert_each_bound_has_one(&tree);
    one_protocol::assert_no_flags(&tree);
    own_rules::assert_no_shared_logic(&tree);
    let mut report = String::new();
    for source in &tree {
        for Finding { path, line, rule, message } in examine(source) {
            report.push_str(&format!("{path}:{line}: [{rule}] {message}\n"));
        }
    }
    report += &layout::circles(&tree).join("\n");
    assert!(report.is_empty(), "these lines break the rules of `tests/tidy`:\n{report}");
}

/// If the walk missed files, the rules would pass without checking them.
fn assert_complete(tree: &[Source]) {
    let has = |path: &str| tree.iter().any(|source| source.path == path);
    for path in [
        "labgob/src/lib.rs",
        "labrpc/src/sim/world.rs",
        "sim/runner/src/lib.rs",
        "src/raft/core.rs",
        "tests/tidy/main.rs",
        ".cargo/config.toml",
        "Cargo.lock",
    ] {
        assert!(has(path), "the walk missed {path}; it found {} files", tree.len());
    }
    assert!(
        !tree.iter().any(|source| source.path.starts_with("target/")),
        "the walk must skip build output"
    );
}

#[test]
fn a_violation_is_reported_with_its_line_rule_and_fix() {
    let source = Source::new("src/raft/core.rs", "//! Planted.\n\nuse super::node::Node;\n");
    let findings = examine(&source);
    let [finding] = &*findings else { panic!("expected one finding, got {findings:?}") };
    assert_eq!((finding.line, finding.rule), (3, "imports"));
    assert!(finding.message.contains("shardlab::raft::node::Node"), "{}", finding.message);
}
