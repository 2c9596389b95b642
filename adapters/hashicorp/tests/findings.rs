//! The findings in Debian's release of hashicorp/raft still show, with and without the laboratory.

use std::path::Path;
use std::process::Command;
use testkit::tool::{has_go, skip};

const LIBRARIES: &str = "/usr/share/gocode";
/// The runtime of Go is a part of each run, so a plan needs the release for which it was kept.
const GO: &str = "go1.26.3 ";

/// The exit code, and all output.
fn output(command: &mut Command) -> (Option<i32>, String) {
    let it = command.output().unwrap();
    (it.status.code(), String::from_utf8([it.stdout, it.stderr].concat()).unwrap())
}

fn lab(arguments: &str) -> (Option<i32>, String) {
    let program = env!("CARGO_BIN_EXE_hashicorp-lab");
    output(Command::new(program).args(arguments.split(' ')).env("GOPROXY", "off"))
}

fn has_library() -> bool {
    let source = Path::new(LIBRARIES).join("src/github.com/hashicorp/raft/api.go");
    // The next release has dropped this option.
    if !std::fs::read_to_string(source).is_ok_and(|it| it.contains("StartAsLeader")) {
        skip("Debian's package `golang-github-hashicorp-raft-dev` 1.1.2 is not installed");
        return false;
    }
    let fits = has_go() && output(Command::new("go").arg("version")).1.contains(GO);
    if !fits {
        skip(&format!("{GO}is not installed"));
    }
    fits
}

/// The name of each plan, and what its replay must say.
fn findings() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("../plans/expected.txt").lines().map(|line| line.split_once(": ").unwrap())
}

#[test]
fn each_plan_replays_and_a_hunt_is_deterministic() {
    if !has_library() {
        return;
    }
    assert_eq!(std::fs::read_dir("plans").unwrap().count(), findings().count() + 1);
    for (name, expected) in findings() {
        let (code, said) = lab(&format!("replay plans/{name}.json --hang-after 900"));
        // A report breaks its lines between words.
        let words = Vec::from_iter(said.split_whitespace()).join(" ");
        assert!(code == Some(1) && words.contains(expected), "{name}: {said}");
    }
    let options = "--known-for 1.1.2 --check-determinism --hang-after 900 --no-save --quiet";
    let (code, said) = lab(&format!("hunt --seeds 2 --known-from known.txt {options}"));
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("(first: hashicorp swarm, seed 0): *: gets the same snapshot"), "{said}");
    // verify-counts-nonvoters, verify-counts-old-replies and deposed-leader-replicates.
    for (seed, check) in [(45, "read-index"), (49, "read-index"), (56, "log-well-formed")] {
        let (_, said) = lab(&format!("replay straggler-swarm --seed {seed} --hang-after 900"));
        assert!(said.contains(&format!("VIOLATED  {check}")), "{said}");
        let words = Vec::from_iter(said.split_whitespace()).join(" ");
        assert_eq!(words.contains("whose clock is slow"), check == "read-index", "{said}");
    }
}

#[test]
fn each_finding_has_a_control_that_passes() {
    if !has_library() {
        return;
    }
    let mut go = Command::new("go");
    go.envs([("GO111MODULE", "off"), ("GOPATH", LIBRARIES), ("CGO_ENABLED", "0")]);
    let (code, said) = output(go.args(["test", "-v", "-vet=off", "./controls"]));
    assert_eq!(code, Some(0), "{said}");
    for (name, _) in findings() {
        let passed = format!("--- pass: test{} ", name.replace('-', ""));
        assert!(said.to_lowercase().contains(&passed), "{name}: {said}");
    }
}

#[test]
fn a_checkout_whose_leader_waits_for_a_follower_fails_and_gets_a_command_that_works() {
    if !has_library() {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let shell = |script: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-ec", script, env!("CARGO_BIN_EXE_hashicorp-lab"), LIBRARIES]);
        output(bash.current_dir(&home).env("GOFLAGS", "-mod=vendor"))
    };
    let (code, said) = shell(
        r#"cp -RL "$1/src/github.com/hashicorp/raft" 'my raft'
        cd 'my raft'
        printf 'module github.com/hashicorp/raft\r\ngo 1.12\r\n' > go.mod
        mkdir -p vendor/github.com/hashicorp
        ln -s "$1/src/golang.org" vendor
        ln -s "$1"/src/github.com/{armon,fatih,mattn} vendor/github.com
        ln -s "$1"/src/github.com/hashicorp/go* vendor/github.com/hashicorp
        wait='for _, it := range r.leaderState.replState { if it.failures > 0 { time.Sleep(2e9) } }'
        sed -i "s/) dispatchLogs(.*{/& $wait/" raft.go
        cd ..
        "$0" run minority-swarm --library 'my raft' --seeds 2 --no-save --hang-after 900"#,
    );
    assert!(code == Some(1) && said.contains("does not return in time"), "{said}");
    let replay = said.lines().find_map(|line| line.trim().strip_prefix("Replay:")).unwrap();
    let (code, said) = shell(replay);
    assert!(code == Some(1) && said.contains("does not return in time"), "{said}");
}

#[test]
fn a_release_that_cannot_be_built_gets_one_line() {
    let refused = [("1.1.1", "supports"), ("latest", "supports"), ("src", "lacks the `go.mod`")];
    let absent = has_go().then_some(("1.99.0", "cannot get hashicorp/raft 1.99.0"));
    for (version, why) in refused.into_iter().chain(absent) {
        let (code, said) = lab(&format!("hunt --library {version}"));
        assert!(code == Some(2) && said.contains(why) && said.lines().count() == 1, "{said}");
    }
}
