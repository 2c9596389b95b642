//! The search: the order in which parts of a plan are removed.

use super::chunks::remove_chunks;
use super::fairness::FairnessGuard;
use super::lists::List;
use super::repair::repaired;
use super::{groups, operators, reset, times};
use labrpc::sim::SimDuration;
use sim_model::RunSpec;
use sim_model::plan::Plan;
use std::sync::Arc;

/// Decides which plans fail.
pub trait Tester {
    /// Finds the first candidate that violates the same check as the original plan. Returns the
    /// candidate's index, and its plan with the schedule that leads to the violation. Tries `tries`
    /// schedules for each candidate. `what` names the part of the plan that is being reduced, for
    /// the progress display. Returns `None` if no candidate fails or the budget is spent.
    fn first(&mut self, what: &str, candidates: &[Plan], tries: u32) -> Option<(usize, Plan)>;

    /// The time at which the violation was detected in the smallest plan so far.
    fn violation_time(&self) -> SimDuration;

    /// The guard for the plans that the search tries next.
    fn guard(&self) -> FairnessGuard;

    /// Whether the budget is spent.
    fn is_spent(&self) -> bool;
}

/// [`Tester::first`] for whole descriptions of runs, which is what the search asks.
pub trait SpecTester {
    fn first_spec(&mut self, what: &str, specs: &[RunSpec], tries: u32)
    -> Option<(usize, RunSpec)>;

    fn tester(&self) -> &dyn Tester;
}

/// A tester that knows only plans.
struct OfPlans<'a>(&'a mut dyn Tester);

impl SpecTester for OfPlans<'_> {
    fn first_spec(
        &mut self,
        what: &str,
        specs: &[RunSpec],
        tries: u32,
    ) -> Option<(usize, RunSpec)> {
        let plans = Vec::from_iter(specs.iter().cloned().map(RunSpec::into_plan));
        self.0.first(what, &plans, tries).map(|(nth, plan)| (nth, plan.into()))
    }

    fn tester(&self) -> &dyn Tester {
        self.0
    }
}

/// A change that makes a plan simpler or leaves it unchanged.
pub(super) type Edit = Box<dyn Fn(&mut Plan)>;
/// Like an [`Edit`], for what a run has besides its plan.
pub(super) type SpecEdit = Box<dyn Fn(&mut RunSpec)>;

/// How many schedules each of the two passes tries for a plan. The first pass removes most parts,
/// so a few schedules are enough for it.
const TRIES: [u32; 2] = [2, 5];
/// How many candidates are created together.
const BATCH: usize = 16;

/// Reduces a plan that fails. If the budget runs out, returns the smallest plan so far.
pub fn shrink(plan: &Plan, tester: &mut dyn Tester) -> Plan {
    shrink_spec(&plan.into(), &mut OfPlans(tester)).into_plan()
}

pub fn shrink_spec(spec: &RunSpec, tester: &mut dyn SpecTester) -> RunSpec {
    let mut search = Search { spec: spec.clone(), judge: tester, tries: 0 };
    for tries in TRIES {
        search.tries = tries;
        while search.round() && !search.judge.tester().is_spent() {}
    }
    // This summary describes the original plan.
    search.spec.plan_mut().sampled.clear();
    search.spec
}

struct Search<'a> {
    spec: RunSpec,
    judge: &'a mut dyn SpecTester,
    tries: u32,
}

impl Search<'_> {
    /// Tries once to reduce each part that the guard does not protect. Returns whether the plan
    /// became smaller.
    fn round(&mut self) -> bool {
        let before = self.spec.clone();
        let guard = self.judge.tester().guard();
        let is_free = guard.allows_script_edits(&self.spec.plan);
        // Events after the violation did not cause it.
        if is_free {
            self.edits("time", times::end_early(self.judge.tester().violation_time(), guard));
            let sleep = times::sleep_for_late_faults(self.judge.tester().violation_time(), guard);
            self.edits("time", vec![sleep]);
        }
        self.operators(guard);
        self.lock_delays();
        if guard.allows_fault_removal(&self.spec.plan) {
            self.list(List::Faults);
            self.list(List::Reactions);
        }
        for list in [List::Clients, List::Ops, List::TxnParts, List::PipelineSteps, List::Clocks] {
            self.list(list);
        }
        self.script(is_free);
        self.edits("final phase", reset::final_phase());
        self.edits("conditions", reset::conditions());
        self.edits("pauses", times::without_pauses(&self.spec.plan));
        if is_free {
            self.edits("servers", groups::fewer_nodes(&self.spec.plan));
            self.edits("knobs", reset::knobs());
            self.spec_edits("settings", reset::settings(&self.spec));
            self.edits("triggers", times::triggers(&self.spec.plan));
            self.edits("times", times::shorten_waits(&self.spec.plan));
        }
        !is_same(&before, &self.spec)
    }

    fn script(&mut self, is_free: bool) {
        if is_free {
            self.list(List::Steps);
            self.edits("counts", times::counts(&self.spec.plan));
            return;
        }
        while !self.spec.plan.script.is_empty() {
            let last = |spec: &mut RunSpec, _| _ = spec.plan_mut().script.pop();
            if self.first(List::Steps.name(), 1, last).is_none() {
                return;
            }
        }
    }

    /// A command that must succeed may need the others. Only a control run can tell.
    fn operators(&mut self, guard: FairnessGuard) {
        let count = |spec: &RunSpec| operators::commands(spec).count();
        if guard == FairnessGuard::KeepRemedies
            && operators::commands(&self.spec).any(|command| command.expect_success)
        {
            return;
        }
        remove_chunks(count(&self.spec), |parts| {
            let remove = |spec: &mut RunSpec, nth: usize| operators::remove(spec, &parts[nth]);
            Some((self.first("commands", parts.len(), remove)?, count(&self.spec)))
        });
        self.spec_edits("commands", operators::simplifications(&self.spec));
    }

    fn lock_delays(&mut self) {
        remove_chunks(self.spec.lock_delays.len(), |parts| {
            let remove =
                |it: &mut RunSpec, nth: usize| _ = it.lock_delays.drain(parts[nth].clone());
            Some((self.first("delays at locks", parts.len(), remove)?, self.spec.lock_delays.len()))
        });
    }

    /// Removes elements of a list.
    fn list(&mut self, list: List) {
        let (len, guard) = (list.len(&self.spec.plan), self.judge.tester().guard());
        remove_chunks(len, |parts| {
            let nth = self.first(list.name(), parts.len(), |spec, nth| {
                spec.plan = list.without(&spec.plan, &parts[nth], guard).into();
            })?;
            Some((nth, list.len(&self.spec.plan)))
        });
    }

    /// Applies each edit after which the plan still fails.
    fn edits(&mut self, what: &str, edits: Vec<Edit>) {
        let of_plan = |edit: Edit| -> SpecEdit { Box::new(move |spec| edit(spec.plan_mut())) };
        self.spec_edits(what, edits.into_iter().map(of_plan).collect());
    }

    fn spec_edits(&mut self, what: &str, edits: Vec<SpecEdit>) {
        let mut edits = edits.as_slice();
        while let Some(nth) = self.first(what, edits.len(), |spec, nth| edits[nth](spec)) {
            edits = &edits[nth + 1..];
        }
    }

    /// Continues with the first of `count` smaller plans that fails. Returns its index.
    fn first(
        &mut self,
        what: &str,
        count: usize,
        edit: impl Fn(&mut RunSpec, usize),
    ) -> Option<usize> {
        for from in (0..count).step_by(BATCH) {
            if self.judge.tester().is_spent() {
                return None;
            }
            let mut numbers = Vec::new();
            let mut candidates = Vec::new();
            for nth in from..count.min(from + BATCH) {
                let mut spec = self.spec.clone();
                edit(&mut spec, nth);
                let Some(plan) = repaired(Arc::unwrap_or_clone(spec.plan)) else { continue };
                spec.plan = plan.into();
                if !is_same(&spec, &self.spec) && spec.check_operators().is_ok() {
                    numbers.push(nth);
                    candidates.push(spec);
                }
            }
            if candidates.is_empty() {
                continue;
            }
            if let Some((nth, spec)) = self.judge.first_spec(what, &candidates, self.tries) {
                self.spec = spec;
                return Some(numbers[nth]);
            }
        }
        None
    }
}

/// Whether two plans differ at most in their schedule.
fn is_same(one: &RunSpec, other: &RunSpec) -> bool {
    let mut other = other.clone();
    other.plan_mut().schedule = one.plan.schedule;
    other == *one
}

#[cfg(test)]
mod tests;
