//! Checks that the README's second command reuses everything that its first command has compiled.
//!
//! Cargo compiles a library again if a test dependency enables another of its features, and then
//! compiles everything that depends on that library again too.

use serde_json::Value;
use std::process::Command;

/// What Cargo compiles for the first command in the README that begins with these words.
fn units(start: &str) -> Vec<Value> {
    let line = include_str!("../../README.md").lines().find(|line| line.starts_with(start));
    // `cargo run` builds the same, but cannot print its graph.
    let line = line.expect("the README has the command").replace("cargo run", "cargo build");
    let words = line.split(' ').skip(1);
    let output = Command::new(env!("CARGO"))
        .args(words.take_while(|word| *word != "--"))
        .args(["--locked", "--unit-graph", "-Zunstable-options"])
        // This unlocks `--unit-graph`, which prints the graph and builds nothing.
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(crate::repository())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let graph: Value = serde_json::from_slice(&output.stdout).unwrap();
    graph["units"].as_array().unwrap().clone()
}

#[test]
fn the_tests_compile_no_library_of_the_first_run_again() {
    let first = units("cargo run");
    let mut reused = Vec::new();
    let mut report = String::new();
    for unit in units("cargo test") {
        let shares = |other: &Value, keys: &[&str]| keys.iter().all(|key| unit[key] == other[key]);
        let is_same_code = |other: &&Value| shares(other, &["pkg_id", "target", "mode"]);
        let earlier = Vec::from_iter(first.iter().filter(is_same_code));
        if earlier.iter().any(|other| shares(other, &["features", "profile"])) {
            reused.push(unit["target"]["name"].clone());
        } else if let Some(earlier) = earlier.first() {
            report += &format!(
                "{}: first with {}, then with {}\n",
                unit["pkg_id"], earlier["features"], unit["features"]
            );
        }
    }
    assert!(
        report.is_empty(),
        "`cargo test` compiles these packages with other features or settings \
         (`cargo tree -e features -i NAME` shows why):\n{report}"
    );
    assert!(reused.contains(&"labrpc".into()), "the graphs lack the labs: {reused:?}");
}
