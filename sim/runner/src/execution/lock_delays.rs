//! When threads may be delayed at locks, and the runner's end of a server's instrumentation.
//!
//! Delays can prevent progress. So a step that demands progress lets them go on only for a short
//! while, and its own time begins when they have ended.

use super::plan_runner::PlanRunner;
use super::shared::Shared;
use crate::monitor::Monitored;
use labrpc::sim::{SimDuration, SimHandle};
use labrpc::{Env, Rng, SourceLine, Time, lock};
use sim_model::{CodeAct, CodeObserver, CodeRemark, LockPlace};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// How long delays go on in a step that demands progress. Most elections happen in such steps.
const GRACE: Duration = Duration::from_secs(1);

/// The times by which delays must end: one for each demand that is open.
#[derive(Default)]
pub(super) struct DelayEnds(Mutex<Vec<Time>>);

impl DelayEnds {
    fn limit(&self, now: Time, span: Duration) -> Duration {
        let room = |end: &Time| Duration::from_nanos(end.nanos().saturating_sub(now.nanos()));
        lock(&self.0).iter().map(room).fold(span, Duration::min)
    }
}

/// A wait for progress. Delays resume when it is dropped.
pub(super) struct Demand {
    pub(super) deadline: Time,
    end_of_delays: Option<(Arc<Shared>, Time)>,
}

impl Drop for Demand {
    fn drop(&mut self) {
        if let Some((shared, end)) = &self.end_of_delays {
            let ends = &mut *lock(&shared.delay_ends.0);
            ends.iter().position(|it| it == end).map(|at| ends.remove(at));
        }
    }
}

impl PlanRunner {
    /// Begins a wait that leaves the system this much time without delays.
    pub(super) fn demand(&self, within: SimDuration) -> Demand {
        if self.shared.plan.lock_delays.is_empty() {
            return Demand { deadline: self.lab.now() + within.0, end_of_delays: None };
        }
        let end = self.lab.now() + GRACE;
        lock(&self.shared.delay_ends.0).push(end);
        Demand { deadline: end + within.0, end_of_delays: Some((self.shared.clone(), end)) }
    }

    /// Prevents all further delays, and waits for those that have begun.
    pub(super) async fn end_lock_delays(&self) {
        let delays = &self.shared.plan.lock_delays;
        let Some(longest) = delays.iter().map(|it| it.at_most.0).max() else { return };
        let known = self.shared.system.program().map_or(&[][..], |it| it.locks());
        for LockPlace { function, nth } in
            delays.iter().map(|it| &it.before).filter(|it| !known.contains(it))
        {
            self.report_unreached(format!("the program has no lock {nth} in `{function}`"));
        }
        lock(&self.shared.delay_ends.0).push(self.lab.now());
        self.lab.sleep(longest).await;
    }
}

/// The [`CodeObserver`] of one boot.
pub(crate) struct BootObserver {
    env: Env,
    lab: SimHandle,
    /// Weak, because the shared state owns the probes of servers, which own this observer.
    shared: Weak<Shared>,
    /// Each place has its own draws, so that a plan without one place keeps those of the others.
    draws: Mutex<BTreeMap<usize, Rng>>,
}

impl BootObserver {
    pub(crate) fn new(env: Env, lab: SimHandle, shared: &Arc<Shared>) -> BootObserver {
        BootObserver { env, lab, shared: Arc::downgrade(shared), draws: Mutex::default() }
    }
}

impl CodeObserver for BootObserver {
    fn delay_before(&self, place: &LockPlace) -> Duration {
        let Some(shared) = self.shared.upgrade() else { return Duration::ZERO };
        let delays = &shared.plan.lock_delays;
        let Some(at) = delays.iter().position(|it| it.before == *place) else {
            return Duration::ZERO;
        };
        let new = || self.env.rng(&format!("lock {} of {}", place.nth, place.function));
        if lock(&self.draws).entry(at).or_insert_with(new).below(delays[at].one_in.into()) > 0 {
            return Duration::ZERO;
        }
        shared.delay_ends.limit(self.lab.now(), delays[at].at_most.0)
    }

    fn locate(&self, act: CodeAct, line: Arc<str>) {
        let node = self.env.id();
        self.lab.with_ledger(|ledger| {
            ledger.recording.iter_mut().for_each(|it| it.locate(node, act, line.clone()));
        });
    }

    fn announce(&self, content: &dyn Fn() -> String, handler: Option<SourceLine>) {
        // The text comes from the code under test, which must not run while the ledger is locked.
        if self.lab.with_ledger(|ledger| ledger.recording.is_some()) {
            let announced = Some((self.env.id(), content()));
            self.lab.with_ledger(|ledger| {
                ledger.recording.iter_mut().for_each(|it| it.announced.clone_from(&announced));
            });
            if let Some(at) = handler {
                self.locate(CodeAct::Reply, format!("{}:{}", at.file(), at.line()).into());
            }
        }
    }

    fn remark(&self, remark: CodeRemark) -> bool {
        self.lab.remark_from(&self.env, &remark)
    }
}

#[test]
fn a_delay_ends_with_the_earliest_demand() {
    let (ends, ms) = (DelayEnds::default(), Duration::from_millis);
    let limit = |now| ends.limit(Time::ZERO + ms(now), ms(150));
    assert_eq!(limit(0), ms(150));
    lock(&ends.0).extend([Time::ZERO + ms(900), Time::ZERO + ms(200)]);
    assert_eq!([limit(0), limit(120), limit(300)], [ms(150), ms(80), ms(0)]);
}
