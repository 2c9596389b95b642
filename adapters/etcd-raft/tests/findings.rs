//! The findings in Debian's release of etcd's Raft still show, with and without the laboratory.

use std::process::Command;
use testkit::tool::{has_go, skip};

/// The exit code, and all output with single spaces between its words.
fn output(command: &mut Command) -> (Option<i32>, String) {
    let it = command.output().unwrap();
    let text = String::from_utf8([it.stdout, it.stderr].concat()).unwrap();
    (it.status.code(), Vec::from_iter(text.split_whitespace()).join(" "))
}

fn lab(arguments: &str) -> (Option<i32>, String) {
    let program = env!("CARGO_BIN_EXE_etcd-raft-lab");
    output(Command::new(program).args(arguments.split(' ')).env("GOPROXY", "off"))
}

/// The runtime of Go is a part of each run, so a plan needs the release for which it was kept.
fn has_library() -> bool {
    let version =
        std::fs::read_to_string("/usr/share/gocode/src/go.etcd.io/etcd/version/version.go");
    let fits = version.is_ok_and(|it| it.contains("\"3.4.23\""))
        && has_go()
        && output(Command::new("go").arg("version")).1.contains("go1.26.3 ");
    if !fits {
        skip("Go 1.26.3 or Debian's package `golang-etcd-server-dev` 3.4.23 is not installed");
    }
    fits
}

#[test]
fn each_plan_replays_and_has_a_control_and_a_hunt_is_deterministic() {
    if !has_library() {
        return;
    }
    let mut go = Command::new("go");
    go.envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode"), ("CGO_ENABLED", "0")]);
    let (code, controls) = output(go.args(["test", "-v", "-vet=off", "./controls"]));
    assert_eq!(code, Some(0), "{controls}");

    let findings = Vec::from_iter(include_str!("../plans/expected.txt").lines());
    assert_eq!(std::fs::read_dir("plans").unwrap().count(), findings.len() + 1);
    for (name, expected) in findings.iter().map(|line| line.split_once(": ").unwrap()) {
        let (code, said) = lab(&format!("replay plans/{name}.json --hang-after 900"));
        assert!(code == Some(1) && said.contains(expected), "{name}: {said}");
        let passed = format!("--- pass: test{} ", name.replace('-', ""));
        assert!(controls.to_lowercase().contains(&passed), "{name}: {controls}");
    }
    let known = "--known-from known.txt --known-for 3.4.23";
    let options = "--check-determinism --hang-after 900 --no-save --quiet";
    let (code, said) = lab(&format!("run transition-swarm --seeds 40..42 {known} {options}"));
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("transition-swarm, seed 41): membership-change"), "{said}");
    // A sole voter crashes between storing a commit index and reporting it, which is harmless.
    let (code, said) = lab("replay transition-swarm --seed 370 --hang-after 900");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn a_version_that_cannot_be_built_is_refused_with_its_cause() {
    let refused = [("3.4.22", "supports 3.4.23"), ("4.0.0", "supports"), ("src", "raft/v3`")];
    let absent = has_go().then_some(("3.99.0", "cannot get etcd-io/raft 3.99.0"));
    for (version, why) in refused.into_iter().chain(absent) {
        let (code, said) = lab(&format!("hunt --library {version}"));
        assert!(code == Some(2) && said.contains(why), "{said}");
    }
}
