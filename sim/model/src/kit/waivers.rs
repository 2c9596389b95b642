//! Waivers: expectations that standard Raft cannot meet with certain knobs.

use crate::plan::{Knobs, Plan, Step};

/// An expectation that standard Raft meets only with certain knobs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expectation {
    /// Progress while some links are cut in one direction, or some pairs of servers cannot
    /// communicate.
    ProgressUnderPartialCuts,
    /// All servers reach the same state without a new command.
    ConvergenceInSilence,
}

/// The reason why standard Raft cannot meet an expectation with these knobs, if there is one.
///
/// Reports print the reason, and the number of runs to which it applied.
pub fn waiver(expectation: Expectation, knobs: &Knobs) -> Option<&'static str> {
    match expectation {
        // A server that does not receive heartbeats keeps campaigning. Unless both pre-vote and
        // check-quorum are on, it can depose a working leader again and again (thesis 9.6, 6.2).
        Expectation::ProgressUnderPartialCuts if !knobs.pre_vote || !knobs.check_quorum => {
            Some("progress under partial cuts: pre-vote or check-quorum is off")
        }
        // A leader commits entries of older terms only together with an entry of the current term
        // (§5.4.2). Without a no-op, this entry is the next command.
        Expectation::ConvergenceInSilence if !knobs.noop => {
            Some("convergence in silence: no no-op on election")
        }
        _ => None,
    }
}

/// Removes the waived expectations from the final phase of a plan.
pub fn waive(plan: &mut Plan) {
    if plan.final_phase.converge
        && let Some(why) = waiver(Expectation::ConvergenceInSilence, &plan.knobs)
    {
        plan.final_phase.converge = false;
        plan.waived.push(why.into());
    }
}

/// Steps that some knobs waive.
pub trait WaivableSteps {
    /// Adds a step that checks an expectation, unless the knobs waive it.
    fn expect(&mut self, expectation: Expectation, step: Step) -> &mut Plan;
}

impl WaivableSteps for Plan {
    fn expect(&mut self, expectation: Expectation, step: Step) -> &mut Plan {
        match waiver(expectation, &self.knobs) {
            None => self.then(step),
            Some(why) => {
                self.waived.push(why.into());
                self
            }
        }
    }
}
