//! A system of any kind can add checks, which are listed, reported and disabled like all others.

use futures::future::BoxFuture;
use shardlab::raft::lab::ShardlabRaft;
use sim::prelude::*;
use sim::runner::{Record, run_plan};
use sim::scenario::checks_of;
use sim::system::ring::{RingClient, RingKnobs, RingProbe, RingSetup, RingSystem};
use std::sync::Arc;

static MESSAGE_SIZE: CheckInfo =
    CheckInfo::external("message-size", "A message fits a packet", "this test", "Split it.");
static NEVER_ENDS: CheckInfo =
    CheckInfo::external("never-ends", "No run ends", "this test", "Each run does.");

struct SizeLimit(usize);

impl RunChecker for SizeLimit {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![&MESSAGE_SIZE]
    }

    fn observe(&mut self, _: Time, seen: &Observed<'_>, _: &View<'_>, failed: &mut CheckFailures) {
        if let Observed::Sent { packet, .. } = seen
            && packet.body.len() > self.0
        {
            let detail = format!("{} sends {} bytes", packet.from, packet.body.len());
            failed.push((&MESSAGE_SIZE, detail));
        }
    }
}

struct FailsAtEnd;

impl RunChecker for FailsAtEnd {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![&NEVER_ENDS]
    }

    fn observe(&mut self, _: Time, _: &Observed<'_>, _: &View<'_>, _: &mut CheckFailures) {}

    fn at_end(&mut self, failed: &mut CheckFailures) {
        failed.push((&NEVER_ENDS, "the run has ended".into()));
    }
}

struct CheckedRaft(ShardlabRaft);

impl SystemUnderTest for CheckedRaft {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.0.boot(env, setup)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.0.recover(node, disk)
    }

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![Box::new(SizeLimit(1)), Box::new(FailsAtEnd)]
    }
}

struct CheckedRing(shardlab::ring::lab::ShardlabRing);

impl RingSystem for CheckedRing {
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

    fn checkers(&self, _: &Plan) -> Vec<Box<dyn RunChecker>> {
        vec![Box::new(SizeLimit(1)), Box::new(FailsAtEnd)]
    }
}

fn has_own_checks(suite: Suite, scenario: &str) {
    let own = [MESSAGE_SIZE.id, NEVER_ENDS.id];
    let listed = checks_of(std::slice::from_ref(&suite));
    assert!(Vec::from_iter(listed.iter().map(|check| check.id)).ends_with(&own));
    let mut plan = suite.plan(suite.scenario(scenario).unwrap(), 0, None);
    for check in [&MESSAGE_SIZE, &NEVER_ENDS] {
        let shown =
            run_plan(&suite.system, &plan, Record::Everything).timeline().violation.unwrap();
        assert_eq!((&*shown.check, &*shown.lesson), (check.id, check.lesson));
        plan.disabled_checks.push(check.id.into());
    }
    assert_eq!(run_plan(&suite.system, &plan, Record::Nothing).violation(), None);
    assert!(Plan::from_json_with(&plan.to_json(), &own[..1]).is_err());
    assert_eq!(Plan::from_json_with(&plan.to_json(), &own), Ok(plan));
}

#[test]
fn a_raft_adds_its_own_checks() {
    let raft = CheckedRaft(ShardlabRaft);
    has_own_checks(sim::scenario::raft::suite(Arc::new(raft)), "basic-agree");
}

#[test]
fn a_ring_adds_its_own_checks() {
    let ring = CheckedRing(shardlab::ring::lab::ShardlabRing);
    has_own_checks(sim::scenario::ring::suite(Arc::new(ring)), "ring-siblings");
}
