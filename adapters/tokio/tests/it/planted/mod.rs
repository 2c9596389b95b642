//! A store that survives every kind of fault, and a planted bug for each fault to expose.
//! `sim/go/planted` has the same store in Go, and its `main.go` explains the design.
//!
//! `SHARDLAB_SEEDS=1000` runs the correct store with that many seeds.

mod backup;
mod lines;
mod log;
mod primary;
mod store;

use sim::prelude::{Plan, Suite};
use sim::runner::Record;
use sim_tokio::ServerFault::{self, *};
use sim_tokio::TokioService;
use std::time::Duration;

/// Each bug, with the kind of fault that exposes it.
const BUGS: &[(&str, ServerFault)] = &[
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
    ("sync-timeout-ignored", HungDisks),
    ("no-keep-alive", PowerFailures),
    ("failed-lookup-cached", NameFailures),
    ("address-cached", AddressChanges),
    ("timeout-is-fatal", Partitions),
];

fn service() -> TokioService<String> {
    // Faults grow with the workload, and some have to outlast the store's timeouts.
    let store = store::service().load(Duration::from_secs(1)..Duration::from_secs(9));
    BUGS.iter().fold(store, |store, &(bug, kind)| store.bug(bug, kind.about()))
}

fn failure(suite: &Suite, plan: &Plan) -> Option<String> {
    let report = sim::testing::execute_plan(&suite.system, plan, Record::Nothing);
    report.violation().map(|it| format!("{}: {}", it.check, it.detail))
}

/// Runs those plans of a 100-seed hunt that have this kind of fault, until one fails.
fn hunt(suite: &Suite, bug: &str, kind: ServerFault) -> Result<(), String> {
    let swarm = if kind.breaks_disks() { "disk-swarm" } else { "swarm" };
    let drawn = format!("faults: {}", kind.name());
    let plans = (0..100).map(|seed| suite.plan(suite.scenario(swarm).unwrap(), seed, Some(bug)));
    for plan in plans.filter(|plan| plan.sampled.contains(&drawn)) {
        let Some(why) = failure(suite, &plan) else { continue };
        let run = format!("{bug}: {swarm}, seed {}", plan.seed);
        println!("{run}: {why}");
        return match failure(suite, &plan.with(|it| it.bug = None)) {
            Some(why) => Err(format!("{run} also fails without the bug: {why}")),
            None => Ok(()),
        };
    }
    Err(format!("{bug}: not found"))
}

#[test]
fn the_correct_store_survives_every_kind_of_fault() {
    service().test(2);
}

#[test]
fn a_hunt_finds_each_planted_bug_within_100_seeds() {
    let suite = service().suite();
    let missed =
        Vec::from_iter(BUGS.iter().filter_map(|&(bug, kind)| hunt(&suite, bug, kind).err()));
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}
