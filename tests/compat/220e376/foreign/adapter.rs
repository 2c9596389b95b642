//! What the second Raft leaves out: trait objects, a service, and the old names of checks.

use foreign::ForeignRaft;
use futures::future::BoxFuture;
use labrpc::persister::Directory;
use labrpc::sim::Span;
use labrpc::{Env, NodeId, Time};
use sim::history::{Call, Reply};
use sim::kv::{ClerkSetup, KvClerk, KvSystem, Lost, Told};
use sim::lab::{Record, Report, run_plan};
use sim::plan::{Client, KvOp, Op, Plan, Selector, Step};
use sim::raft::{Abilities, Booted, PeerSetup, RaftSystem, Recovered};
use std::sync::Arc;

/// A Raft with other abilities, and with a service whose clerks talk to no server.
struct Wrapper(Arc<dyn RaftSystem>, Abilities);

fn wrapper(abilities: Abilities) -> Arc<dyn RaftSystem> {
    Arc::new(Wrapper(Arc::new(ForeignRaft), abilities))
}

impl RaftSystem for Wrapper {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.0.boot(env, setup)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.0.recover(node, disk)
    }

    fn abilities(&self) -> Abilities {
        self.1
    }

    fn kv(&self) -> Option<&dyn KvSystem> {
        Some(self)
    }
}

impl KvSystem for Wrapper {
    fn clerk(&self, _: Env, _: ClerkSetup) -> Box<dyn KvClerk> {
        Box::new(Inventor)
    }
}

/// Invents the result of a `Get`, and refuses all other calls at once.
struct Inventor;

impl KvClerk for Inventor {
    fn call<'a>(&'a mut self, call: &'a Call, _: Time) -> BoxFuture<'a, Result<Told, Lost>> {
        let reply = Reply::Value { value: Some("invented".into()), version: 1 };
        let told = matches!(call, Call::Get { .. }).then(|| Told { reply, places: Vec::new() });
        Box::pin(std::future::ready(told.ok_or(Lost::Refused)))
    }
}

fn run(op: KvOp) -> Report {
    let mut plan = Plan::new("custom", 1, 3);
    (plan.knobs.noop, plan.final_phase.converge) = (false, false);
    let ops = vec![Op::Kv { after: Span::ZERO, op }];
    plan.clients = vec![Client { talks_to: Selector::All, from: Span::ZERO, ops }];
    plan.then(Step::AwaitClients { within: Span::secs(5) });
    run_plan(&wrapper(Abilities::default()), &plan, Record::Nothing)
}

#[test]
fn a_clerk_may_give_up_early_and_the_report_says_that_this_is_not_checked() {
    let report = run(KvOp::Put { key: "k".into(), value: "v".into() });
    assert_eq!(report.violation(), None);
    assert!(report.not_checked.contains(&"availability"), "{:?}", report.not_checked);
    assert_eq!(report.mute, [""; 0]);
}

#[test]
fn a_wrong_reply_of_a_clerk_is_a_violation() {
    let report = run(KvOp::Get { key: "k".into() });
    assert_eq!(report.violation().map(|it| &*it.check), Some("linearizability"));
}

#[test]
fn only_a_raft_without_its_own_state_changes_its_membership() {
    for own_state in [false, true] {
        let system = wrapper(Abilities { own_state, membership: true, ..Abilities::default() });
        let suite = sim::scenario::raft::suite(system);
        assert_eq!(suite.scenario("membership-dead-server").is_some(), !own_state);
    }
}

#[test]
fn a_report_names_a_check_as_the_release_did() {
    let suite = sim::scenario::raft::suite(Arc::new(ForeignRaft));
    let bug = foreign::Bug::VotesWithoutComparingLogs;
    let plan = suite.plan(suite.scenario(bug.directed().0).unwrap(), 0, Some(bug.name()));
    let report = run_plan(&suite.system, &plan, Record::Nothing);
    assert_eq!(report.violation().map(|it| &*it.check), Some("no-un-append"));
}
