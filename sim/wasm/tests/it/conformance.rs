//! Runs the same Go probes on Linux and in the simulator. The manual must list each difference.

use crate::host::{SOURCE, probe};
use std::collections::BTreeSet;
use std::process::Command;

const MODE: &str = "server-conformance";
const PAGE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/linux-differences.md");

fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn run_on_linux() -> String {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("probe");
    let mut go = Command::new("go");
    go.args(["build", "-buildvcs=false", "-o"]).arg(&program);
    output_of(go.current_dir(SOURCE).env("CGO_ENABLED", "0"));
    output_of(Command::new(program).arg(MODE).current_dir(directory.path()))
}

#[test]
fn go_differs_from_linux_only_where_the_manual_says_so() {
    let Some(simulated) = probe(MODE, 0, vec![]) else { return };
    let native = run_on_linux();
    assert_eq!(simulated.len(), native.lines().count(), "{simulated:#?}");
    let mut differing = BTreeSet::new();
    for (native, simulated) in native.lines().zip(&simulated) {
        if native != simulated.as_str() {
            println!("Linux     {native}\nshardlab  {simulated}\n");
            differing.insert(native.split_once(": ").unwrap().0);
        }
    }
    let page = std::fs::read_to_string(PAGE).unwrap();
    let rows = page.lines().filter(|line| line.starts_with('|'));
    let listed = rows.flat_map(|row| row.split('`')).filter_map(|it| it.strip_prefix("go:"));
    assert_eq!(differing, BTreeSet::from_iter(listed), "the probes that differ, and those listed");
}
