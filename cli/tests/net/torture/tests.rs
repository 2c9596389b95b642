//! Real processes under faults: they are killed, suspended and stopped at random, while shards move
//! and clients read and write through all interfaces. The history must be linearizable and contain
//! every acknowledged append once, and no key may expire early.
//!
//! The test prints its seed and all faults. `SHARDLAB_TORTURE_SEED` repeats a plan, but not the
//! exact behaviour: real processes are not deterministic. `SHARDLAB_TORTURE_ROUNDS` sets the number
//! of rounds of 15 s. `SHARDLAB_TORTURE_BUG` plants a bug in all nodes.

use super::links::{check_support, in_new_network};
use super::plan::ROUND;
use super::run::{Torture, run};
use super::small_disk::SmallDisk;
use crate::machine::{Company, lock_machine};
use crate::sandbox::Sandbox;
use std::io::Write;
use std::process::Stdio;
use std::time::{Duration, SystemTime};
use testkit::tool::skip;

pub fn read_variable<T: std::str::FromStr>(name: &str) -> Option<T> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().ok().unwrap_or_else(|| panic!("the value `{value}` of {name} is invalid")))
}

/// The seed in `SHARDLAB_TORTURE_SEED`, or else a new one.
pub fn torture_seed() -> u64 {
    read_variable("SHARDLAB_TORTURE_SEED").unwrap_or_else(|| {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is past 1970");
        now.as_nanos() as u64 % 1_000_000
    })
}

/// Runs a test with the parameters from environment variables, and asserts that there is no
/// violation.
fn run_from_environment(links: bool, on_disk: bool) {
    let sandbox = Sandbox::exclusive("torture");
    let small_disk = on_disk.then(|| SmallDisk::mount(&sandbox.root)).and_then(|mounted| {
        mounted.inspect_err(|why| skip(&format!("the full disk needs a loop mount: {why}"))).ok()
    });
    let torture = Torture {
        seed: torture_seed(),
        length: ROUND * read_variable("SHARDLAB_TORTURE_ROUNDS").unwrap_or(1),
        bug: read_variable("SHARDLAB_TORTURE_BUG"),
        links,
        on_disk,
        small_disk,
    };
    let (_evidence, errors) = run(&sandbox, &torture);
    assert!(errors.is_empty(), "seed {}: {}", torture.seed, errors.join("\n"));
}

/// The nodes use the disk engine, and in the end their file system fills up.
#[test]
fn a_cluster_is_linearizable_under_process_faults() {
    run_from_environment(false, true);
}

/// This variable is set in the process that has its own network.
pub const IN_OWN_NETWORK: &str = "SHARDLAB_TORTURE_INSIDE";
const WITH_LINKS: &str = "torture::tests::a_cluster_is_linearizable_under_network_faults";

/// Also cuts links between nodes, in one or both directions. Clients still reach all nodes.
#[test]
fn a_cluster_is_linearizable_under_network_faults() {
    if std::env::var_os(IN_OWN_NETWORK).is_some() {
        return run_from_environment(true, false);
    }
    if let Err(reason) = run_in_own_network(WITH_LINKS) {
        skip(&format!("this machine does not support network namespaces: {reason}"));
    }
}

/// Runs a test again, in a process with its own network. Fails if the machine has no namespaces.
pub fn run_in_own_network(test: &str) -> Result<(), String> {
    run_in_own_network_beside(Company::Alone, test)
}

/// Like [`run_in_own_network`], for a test that can share the machine.
pub fn run_in_own_network_beside(company: Company, test: &str) -> Result<(), String> {
    let _lock = lock_machine(company);
    check_support()?;
    let mut inside = in_new_network(&std::env::current_exe().unwrap());
    inside.args(["--exact", test, "--nocapture"]).env(IN_OWN_NETWORK, "1");
    let output = inside.stderr(Stdio::inherit()).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    // Not `print!`, so that the seed and the faults of each run are in the log.
    std::io::stdout().write_all(&output.stdout).unwrap();
    assert!(output.status.success(), "the test failed in its own network (see its output above)");
    assert!(printed.contains(" 1 passed;"), "no test has the name `{test}`");
    Ok(())
}

/// Servers with this bug serve a shard before they have its data. A move of a shard under load can
/// reveal the bug.
#[cfg(feature = "zoo")]
#[test]
fn lost_writes_of_a_planted_bug_are_detected() {
    for attempt in 0..3 {
        let sandbox = Sandbox::exclusive(&format!("torture-bug-{attempt}"));
        let bug = Some("serve-before-data".into());
        let seed = torture_seed().wrapping_add(attempt);
        let length = Duration::from_secs(5);
        let torture = Torture { seed, length, bug, links: false, on_disk: false, small_disk: None };
        let (_evidence, mut errors) = run(&sandbox, &torture);
        // For the linearizability checker, a lost key with a time to live has merely expired.
        errors.retain(|error| !error.starts_with("a key expired early"));
        // These runs are short.
        errors.retain(|error| error != "no client has seen a key expire");
        if !errors.is_empty() {
            let is_violation = errors.iter().any(|error| error.contains("not linearizable: key "));
            assert!(is_violation, "reads must reveal the lost writes: {errors:#?}");
            return;
        }
    }
    panic!("three tests did not detect that shards were served without their data");
}
