//! The store under faults, with and without its planted bug.

use sim::prelude::Plan;
use sim::shrink::Size;
use std::process::Command;
use tonic_store::service;

#[test]
fn the_store_is_linearizable_under_faults() {
    service().test(10);
}

#[test]
fn no_read_returns_a_value_whose_directory_failed_to_sync() {
    let suite = service().suite();
    let plan = suite.plan(suite.scenario("failed-syncs").unwrap(), 10, None);
    service().replay(&plan.to_json());
}

#[test]
fn a_blind_retry_is_found_shrunk_and_shown() {
    let report = service().detect("blind-retry", 50);
    println!("{report}");
    assert!(report.contains("linearizability"));
    let directory = report.rsplit_once("Saved:").unwrap().1.trim();
    let read = |file| std::fs::read_to_string(format!("{directory}/{file}")).unwrap();
    assert!(read("run.html").contains("linearizability"));
    let [drawn, shrunk] =
        ["plan.json", "shrunk.json"].map(|it| Plan::from_json(&read(it)).unwrap());
    assert!(Size::of(&shrunk).entries() < Size::of(&drawn).entries());

    let failure = std::panic::catch_unwind(|| service().replay(&read("shrunk.json"))).unwrap_err();
    assert!(failure.downcast_ref::<String>().unwrap().contains("linearizability"));
    service().replay(&shrunk.with(|it| it.bug = None).to_json());
}

/// `SHARDLAB_SEEDS=100` compares more.
#[test]
fn two_processes_give_equal_digests() {
    let seeds = sim::testing::seeds_or(5);
    let output = Command::new(env!("CARGO_BIN_EXE_tonic-store"))
        .args(["run", "swarm", "--check-determinism", "--no-save", "--hang-after", "900"])
        .args(["--seeds", &format!("{seeds:?}")])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    println!("{said}");
    assert!(output.status.success() && said.contains("repeated in another process"));
}
