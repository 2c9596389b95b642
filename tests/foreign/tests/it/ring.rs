//! A second ring passes the scenarios that fit its features, and the simulator detects its bugs.

use foreign::ring::ForeignRing;
use futures::future::BoxFuture;
use sim::prelude::*;
use sim::runner::Record;
use sim::system::ring::{
    RingCapabilities, RingClient, RingKnobs, RingProbe, RingSetup, RingSystem,
};
use sim::testing::{detects, execute_plan, passes_for, seeds_or};
use std::sync::Arc;

/// A message in this scenario is delayed for longer than the grace period of a tombstone.
const LATE_MESSAGE: &str = "ring-write-arrives-after-its-tombstone";

/// The second ring, with a declaration of its features.
struct PlainRing(ForeignRing);

impl RingSystem for PlainRing {
    fn ring_capabilities(&self) -> RingCapabilities {
        RingCapabilities::default()
    }

    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: RingSetup) -> BoxFuture<'static, Result<RingProbe, String>> {
        self.0.boot(env, setup)
    }

    fn client(&self, env: Env, servers: Vec<NodeId>) -> Box<dyn RingClient> {
        self.0.client(env, servers)
    }

    fn preference_list(&self, knobs: &RingKnobs, servers: u32, key: &[u8]) -> Vec<NodeId> {
        self.0.preference_list(knobs, servers, key)
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        self.0.kinds(class)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.0.bugs()
    }
}

fn suite() -> Suite {
    sim::scenario::ring::suite(Arc::new(PlainRing(ForeignRing)))
}

#[test]
fn the_ring_passes_each_scenario_that_fits_its_features() {
    let suite = suite();
    for scenario in &suite.scenarios {
        // Only the swarm has crashes, pauses and failing disks under load.
        let seeds = if scenario.name == "ring-swarm" { 30 } else { 10 };
        passes_for(&suite, scenario.name, seeds_or(seeds));
    }
}

#[test]
fn the_named_check_detects_each_bug_of_the_ring() {
    let suite = suite();
    let bugs = suite.system.bugs();
    assert_eq!(bugs.len(), 2);
    for bug in bugs {
        let (scenario, check) = bug.directed.expect("the bug names its scenario");
        detects(&suite, bug.name, scenario, check, seeds_or(10));
    }
}

#[test]
fn the_simulator_shows_the_limits_of_the_design() {
    let suite = sim::scenario::ring::suite(Arc::new(ForeignRing));
    assert!(suite.unsupported.is_empty(), "a ring that declares nothing runs every scenario");
    for (name, check) in [
        (LATE_MESSAGE, "no-resurrection"),
        ("ring-sloppy-without-homes", "availability"),
        ("ring-join", "availability"),
    ] {
        let plan = suite.plan(suite.scenario(name).unwrap(), 0, None);
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        assert_eq!(report.violation().map(|it| &*it.check), Some(check), "{name}");
    }
}

#[test]
fn the_page_names_each_scenario_that_is_left_out() {
    let (page, suite) = (include_str!("../../../../docs/how-to/bring-your-own-ring.md"), suite());
    assert_eq!(suite.unsupported.len(), 14);
    for (scenario, lacks) in suite.unsupported {
        let row = page.lines().find(|row| row.contains(&format!("| {} |", lacks[0])));
        let name = format!("`{}`", scenario.name);
        assert!(row.is_some_and(|row| row.contains(&name)), "the page lacks {name}");
    }
}
