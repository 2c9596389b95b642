//! The search: the order in which parts of a plan are removed.

use super::chunks::remove_chunks;
use super::fairness::FairnessGuard;
use super::lists::List;
use super::repair::repaired;
use super::{groups, operators, reset, times};
use labrpc::sim::SimDuration;
use sim_model::plan::Plan;
use std::mem::discriminant;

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

/// A change that makes a plan simpler or leaves it unchanged.
pub(super) type Edit = Box<dyn Fn(&mut Plan)>;

/// How many schedules each of the two passes tries for a plan. The first pass removes most parts,
/// so a few schedules are enough for it.
const TRIES: [u32; 2] = [2, 5];
/// How many candidates are created together.
const BATCH: usize = 16;

/// Reduces a plan that fails. If the budget runs out, returns the smallest plan so far.
pub fn shrink(plan: &Plan, tester: &mut dyn Tester) -> Plan {
    let mut search = Search { plan: plan.clone(), tester, tries: 0 };
    for tries in TRIES {
        search.tries = tries;
        while search.round() && !search.tester.is_spent() {}
    }
    // This summary describes the original plan.
    search.plan.sampled.clear();
    search.plan
}

struct Search<'a> {
    plan: Plan,
    tester: &'a mut dyn Tester,
    tries: u32,
}

impl Search<'_> {
    /// Tries once to reduce each part that the guard does not protect. Returns whether the plan
    /// became smaller.
    fn round(&mut self) -> bool {
        let before = self.plan.clone();
        let guard = self.tester.guard();
        let is_free = guard.allows_script_edits(&self.plan);
        // Events after the violation did not cause it.
        if is_free {
            self.edits("time", times::end_early(self.tester.violation_time(), guard));
            let sleep = times::sleep_for_late_faults(self.tester.violation_time(), guard);
            self.edits("time", vec![sleep]);
        }
        self.operators(guard);
        self.lock_delays();
        if guard.allows_fault_removal(&self.plan) {
            self.edits("kinds of faults", without_each_kind(&self.plan));
        }
        // The clients are few, and without them all later runs are cheaper.
        self.list(List::Clients);
        if guard.allows_fault_removal(&self.plan) {
            self.list(List::Faults);
            self.list(List::Reactions);
        }
        for list in [List::Ops, List::TxnParts, List::PipelineSteps, List::Clocks] {
            self.list(list);
        }
        self.script(is_free);
        self.edits("final phase", reset::final_phase());
        self.edits("conditions", reset::conditions());
        self.edits("pauses", times::without_pauses(&self.plan));
        if is_free {
            self.edits("servers", groups::fewer_nodes(&self.plan));
            self.edits("knobs", reset::knobs());
            self.edits("settings", reset::settings(&self.plan));
            self.edits("triggers", times::triggers(&self.plan));
            self.edits("times", times::shorten_waits(&self.plan));
        }
        !is_same(&before, &self.plan)
    }

    fn script(&mut self, is_free: bool) {
        if is_free {
            self.list(List::Steps);
            self.edits("counts", times::counts(&self.plan));
            return;
        }
        while !self.plan.script.is_empty() {
            let last = |plan: &mut Plan, _| _ = plan.script.pop();
            if self.first(List::Steps.name(), 1, last).is_none() {
                return;
            }
        }
    }

    /// A command that must succeed may need the others. Only a control run can tell.
    fn operators(&mut self, guard: FairnessGuard) {
        let count = |plan: &Plan| operators::commands(plan).count();
        if guard == FairnessGuard::KeepRemedies
            && operators::commands(&self.plan).any(|command| command.expect_success)
        {
            return;
        }
        remove_chunks(count(&self.plan), |parts| {
            let remove = |plan: &mut Plan, nth: usize| operators::remove(plan, &parts[nth]);
            Some((self.first("commands", parts.len(), remove)?, count(&self.plan)))
        });
        self.edits("commands", operators::simplifications(&self.plan));
    }

    fn lock_delays(&mut self) {
        remove_chunks(self.plan.lock_delays.len(), |parts| {
            let remove = |it: &mut Plan, nth: usize| _ = it.lock_delays.drain(parts[nth].clone());
            Some((self.first("delays at locks", parts.len(), remove)?, self.plan.lock_delays.len()))
        });
    }

    /// Removes elements of a list.
    fn list(&mut self, list: List) {
        let len = list.len(&self.plan);
        let guard = self.tester.guard();
        remove_chunks(len, |parts| {
            let nth = self.first(list.name(), parts.len(), |plan, nth| {
                *plan = list.without(plan, &parts[nth], guard);
            })?;
            Some((nth, list.len(&self.plan)))
        });
    }

    /// Applies each edit after which the plan still fails.
    fn edits(&mut self, what: &str, edits: Vec<Edit>) {
        let mut edits = edits.as_slice();
        while let Some(nth) = self.first(what, edits.len(), |plan, nth| edits[nth](plan)) {
            edits = &edits[nth + 1..];
        }
    }

    /// Continues with the first of `count` smaller plans that fails. Returns its index.
    fn first(
        &mut self,
        what: &str,
        count: usize,
        edit: impl Fn(&mut Plan, usize),
    ) -> Option<usize> {
        for from in (0..count).step_by(BATCH) {
            if self.tester.is_spent() {
                return None;
            }
            let mut numbers = Vec::new();
            let mut candidates = Vec::new();
            for nth in from..count.min(from + BATCH) {
                let mut plan = self.plan.clone();
                edit(&mut plan, nth);
                let Some(plan) = repaired(plan) else { continue };
                if !is_same(&plan, &self.plan) {
                    numbers.push(nth);
                    candidates.push(plan);
                }
            }
            if candidates.is_empty() {
                continue;
            }
            if let Some((nth, plan)) = self.tester.first(what, &candidates, self.tries) {
                self.plan = plan;
                return Some(numbers[nth]);
            }
        }
        None
    }
}

/// A few runs find the kinds of faults that a failure needs, which is most of what a reader wants
/// to know. The actions that end faults stay, and do no harm.
fn without_each_kind(plan: &Plan) -> Vec<Edit> {
    let mut kinds = Vec::new();
    for fault in plan.faults.iter().filter(|it| !FairnessGuard::KeepRemedies.must_keep(&it.action))
    {
        let kind = discriminant(&fault.action);
        kinds.extend((!kinds.contains(&kind)).then_some(kind));
    }
    let without = |kind| -> Edit {
        Box::new(move |plan| plan.faults.retain(|it| discriminant(&it.action) != kind))
    };
    kinds.into_iter().map(without).collect()
}

/// Whether two plans differ at most in their schedule.
fn is_same(one: &Plan, other: &Plan) -> bool {
    let mut other = other.clone();
    other.schedule = one.schedule;
    other == *one
}

#[cfg(test)]
mod tests;
