//! `options()` agrees with the released methods that each return a single option.

use futures::future::BoxFuture;
use shardlab::ring::lab::ShardlabRing;
use shardlab::suites;
use sim::prelude::*;
use sim::system::ring::{RingCapabilities, RingSystem};
use sim::system::{Dialect, Difference, OwnSetting, SystemOptions};
use std::sync::Arc;

/// A wrapper that was written before `options()` existed.
struct ForwardsEachOption(Arc<dyn SystemUnderTest>);

impl SystemUnderTest for ForwardsEachOption {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.0.boot(env, setup)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.0.recover(node, disk)
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn dialect(&self) -> Dialect {
        self.0.dialect()
    }

    fn supported_settings(&self) -> Vec<&'static str> {
        self.0.supported_settings()
    }

    fn own_settings(&self) -> &'static [OwnSetting] {
        self.0.own_settings()
    }

    fn reads_disks(&self) -> bool {
        self.0.reads_disks()
    }

    fn decodes_messages(&self) -> bool {
        self.0.decodes_messages()
    }

    fn has_short_steps(&self) -> bool {
        self.0.has_short_steps()
    }

    fn survives_fork(&self) -> bool {
        self.0.survives_fork()
    }
}

/// A wrapper that overrides none of the single-option methods.
struct ReplacesOptions(Arc<dyn SystemUnderTest>, SystemOptions);

impl SystemUnderTest for ReplacesOptions {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.0.boot(env, setup)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.0.recover(node, disk)
    }

    fn options(&self) -> SystemOptions {
        self.1.clone()
    }
}

#[test]
fn a_wrapper_that_forwards_the_released_methods_keeps_the_options() {
    for suite in suites::all() {
        let expected = suite.system.options();
        let collected = ForwardsEachOption(suite.system).options();
        assert!(collected.survives_fork);
        assert_eq!(format!("{collected:?}"), format!("{expected:?}"));
    }
}

#[test]
fn the_ring_still_answers_the_released_methods() {
    assert!(ShardlabRing.survives_fork());
    assert_eq!(ShardlabRing.ring_capabilities(), RingCapabilities::ALL);
    assert_eq!(ShardlabRing.supported_settings().len(), sim::plan::SETTINGS.len());
}

#[test]
fn scenarios_see_the_options_of_a_system_that_overrides_nothing_else() {
    let mut options = SystemOptions::default();
    options.capabilities.snapshots = true;
    options.dialect = Dialect::default().with(Difference::JointConsensus, "this test");
    options.supported_settings.push("page_items");
    let builder = PlanBuilder::new("any", 0, &ReplacesOptions(suites::raft().system, options));
    assert!(builder.abilities.snapshots);
    assert!(builder.dialect.has(Difference::JointConsensus));
    assert!(builder.supports("page_items"));
}

#[test]
fn turning_off_reads_disks_skips_the_checks_that_need_disks() {
    let mut options = ForwardsEachOption(suites::raft().system).options();
    assert!(options.inapplicable_checks().is_empty());
    options.reads_disks = false;
    assert!(!options.inapplicable_checks().is_empty());
}
