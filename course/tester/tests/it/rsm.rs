//! Replicated state machines with mistakes that the design of the reference solution cannot have,
//! and faults that no scenario has.

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::sim::{CrashTiming, Effect, SimDuration};
use shardlab_labs::Env;
use shardlab_labs::rsm::{RaftLink, Rsm, StateMachine, WrongLeader};
use sim::plan::{Action, Selector};
use sim::runner::Record;
use sim::testing::execute_plan;
use std::sync::{Arc, Mutex};

/// Executes each operation in `submit`.
struct HastyRsm(Mutex<Box<dyn StateMachine>>);

impl Rsm for HastyRsm {
    fn new(_: Env, _: RaftLink, machine: Box<dyn StateMachine>) -> Self {
        HastyRsm(Mutex::new(machine))
    }

    fn submit(&self, op: Bytes) -> BoxFuture<'_, Result<Bytes, WrongLeader>> {
        Box::pin(future::ok(self.0.lock().unwrap().do_op(&op)))
    }
}

/// Never returns its successes, or never its failures.
struct SilentRsm<const ON_SUCCESS: bool>(Arc<dyn Rsm>);

impl<const ON_SUCCESS: bool> Rsm for SilentRsm<ON_SUCCESS> {
    fn new(env: Env, link: RaftLink, machine: Box<dyn StateMachine>) -> Self {
        SilentRsm((solution::submission().new_rsm)(env, link, machine))
    }

    fn submit(&self, op: Bytes) -> BoxFuture<'_, Result<Bytes, WrongLeader>> {
        Box::pin(async move {
            let result = self.0.submit(op).await;
            if result.is_ok() == ON_SUCCESS { future::pending().await } else { result }
        })
    }
}

fn assert_fails<R: Rsm>(check: &str, why: &str) {
    let part = tester::PARTS.iter().find(|part| part.name == "4A").unwrap();
    let suite = part.suite(solution::submission().with_rsm::<R>());
    let violation = (0..10).find_map(|seed| {
        let plan = suite.plan(suite.scenario("4a-concurrent").unwrap(), seed, None);
        execute_plan(&suite.system, &plan, Record::Nothing).violation().cloned()
    });
    let violation = violation.expect(why);
    assert!(violation.check == check && violation.detail.contains(why), "{violation:?}");
}

#[test]
fn an_operation_must_not_be_executed_before_raft_delivers_it() {
    assert_fails::<HastyRsm>("same-order", "before Raft has delivered it");
}

#[test]
fn a_call_must_return_even_if_the_term_never_changes() {
    assert_fails::<SilentRsm<true>>("submit-returns", "after this server has executed it");
    assert_fails::<SilentRsm<false>>("submit-returns", "although this server did not lead");
}

#[test]
fn a_crash_during_the_boot_is_no_refusal_to_start() {
    let part = tester::PARTS.iter().find(|part| part.name == "4A").unwrap();
    let suite = part.suite(solution::submission());
    for effect in [Effect::Write, Effect::Sync] {
        let mut plan = suite.plan(suite.scenario("4a-concurrent").unwrap(), 0, None);
        plan.crash(Selector::All).act(Action::CrashAt {
            who: Selector::All,
            effect,
            on: String::new(),
            nth: 1,
            edge: CrashTiming::Before,
            power: true,
            back_after: Some(SimDuration::millis(10)),
        });
        plan.restart(Selector::All).sleep(SimDuration::secs(1));
        let run = execute_plan(&suite.system, &plan, Record::Nothing);
        assert!(run.violation().is_none(), "{:?}", run.violation());
    }
}
