//! A Go store that survives every kind of fault, and a planted bug for each fault to expose.
//!
//! `SHARDLAB_SEEDS=1000` hunts all bugs, and runs the correct store with that many seeds.

use crate::go_labs::shell;
use serde_json::Value;
use sim::FaultKind::{self, *};
use std::fs;
use std::ops::Range;
use std::path::Path;

const STORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../sim/go/planted");

/// Each bug, with the kind of fault that exposes it.
const BUGS: &[(&str, FaultKind)] = &[
    ("no-sync", PowerFailures),
    ("full-disk-ignored", FullDisks),
    ("epipe-is-fatal", Resets),
    ("wrong-directory-synced", PowerFailures),
    ("ack-before-sync", PowerFailures),
    ("failed-write-ignored", FailedWrites),
    ("failed-sync-retried", FailedSyncs),
    ("checksum-unchecked", Corruption),
    ("empty-disk-trusted", LostDisks),
    ("first-start-not-atomic", FirstStart),
    ("resend-after-reset", Resets),
    ("ordered-by-wall-clock", Clocks),
    ("dial-proves-health", Pauses),
    ("late-write-retried", HungDisks),
    ("no-keep-alive", PowerFailures),
    ("failed-lookup-cached", NameFailures),
    ("address-cached", AddressChanges),
    ("timeout-is-fatal", Partitions),
];
/// How many bugs are hunted without `SHARDLAB_SEEDS`. Each takes a few seconds.
const QUICK_BUGS: usize = 3;
const HUNTED_SEEDS: u64 = 100;

/// The first seed that fails with this configuration file, and why.
fn first_failure(home: &Path, file: &str, swarm: &str, seeds: Range<u64>) -> Option<(u64, String)> {
    let run = format!(
        "rm -f runs.json; \"$0\" run {swarm} --system {file} --seeds {seeds:?} --jobs 1 \
         --max-failures 1 --no-save --json runs.json; test $? -le 1"
    );
    shell(home, &run, 0);
    fs::read_to_string(home.join("runs.json")).unwrap().lines().find_map(|line| {
        let run: Value = serde_json::from_str(line).unwrap();
        let check = run["violation"]["check"].as_str()?;
        Some((run["seed"].as_u64()?, format!("{check}: {}", run["violation"]["detail"])))
    })
}

/// Runs the swarm that can draw this kind of fault, until a plan that has drawn it fails.
fn hunt(home: &Path, bug: &str, kind: FaultKind) -> Result<(), String> {
    let correct = fs::read_to_string(home.join("shardlab.toml")).unwrap();
    fs::write(home.join("bug.toml"), correct.replace("none", bug)).unwrap();
    let swarm = if kind.breaks_disks() { "disk-swarm" } else { "swarm" };
    let mut next = 0;
    while next < HUNTED_SEEDS
        && let Some((seed, why)) = first_failure(home, "bug.toml", swarm, next..HUNTED_SEEDS)
    {
        next = seed + 1;
        let run = format!("{bug}: {swarm}, seed {seed}");
        println!("{run}: {why}");
        if let Some((_, why)) = first_failure(home, "shardlab.toml", swarm, seed..next) {
            return Err(format!("{run} also fails without the bug: {why}"));
        }
        let plan = shell(home, &format!("\"$0\" plan {swarm} --seed {seed} --system ."), 0);
        if plan.contains(&format!("faults: {}", kind.name())) {
            return Ok(());
        }
        // Some kinds overlap. For example, a crash in the first start can be a power failure.
        println!("{run} does not count, because it has no {}", kind.name());
    }
    Err(format!("{bug}: not found"))
}

/// One test does both, so that the store is built only once.
#[test]
fn the_correct_store_passes_and_a_hunt_finds_each_planted_bug() {
    if !(cfg!(feature = "wasm") && testkit::tool::has_go()) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    shell(home, &format!("cp -R '{STORE}/.' ."), 0);
    let seeds = sim::testing::seeds_or(5);
    shell(home, &format!("\"$0\" hunt --system . --seeds {seeds:?} --no-save"), 0);

    let is_thorough = std::env::var_os("SHARDLAB_SEEDS").is_some();
    let bugs = if is_thorough { BUGS } else { &BUGS[..QUICK_BUGS] };
    let missed = Vec::from_iter(bugs.iter().filter_map(|&(bug, kind)| hunt(home, bug, kind).err()));
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}
