//! What forks of a failing run have shown. Events are given by their numbers.

use serde::Serialize;

/// When a failure became inevitable, and which messages and faults it needs.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Explanation {
    /// The check that a future must violate to count as failing.
    pub check: String,
    /// The event at which the original run violated it.
    pub event: u64,
    /// A future ends at this virtual time, in nanoseconds.
    pub horizon: u64,
    /// The number of forks in all.
    pub forks: usize,
    /// The futures that keep the plan, and those that redraw it.
    pub curves: [Curve; 2],
    /// The messages and faults that were reversed, one at a time, latest first.
    pub counterfactuals: Vec<Counterfactual>,
    /// The number of other messages and faults in the causal past that were not reversed.
    pub untried: usize,
}

/// The share of failing futures, by the event after which the run forks.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Curve {
    /// Says how the futures differ from the run.
    pub name: &'static str,
    /// In the order of the events.
    pub points: Vec<CurvePoint>,
    /// The largest rise at one event. `None` if no rise stands out from chance.
    pub jump: Option<Jump>,
    /// From this event on, all futures that were tried fail.
    pub certain_from: Option<u64>,
    /// The result as sentences.
    pub summary: String,
}

/// The futures of one fork point.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct CurvePoint {
    /// The last event that the futures share with the run. 0: none.
    pub event: u64,
    /// The number of futures.
    pub futures: usize,
    /// The futures that violate the same check.
    pub failing: usize,
    /// The futures that another violation ended first.
    pub other: usize,
}

/// The event that raises the share of failing futures most.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Jump {
    /// The futures that do not share the event.
    pub before: CurvePoint,
    /// The futures that share it.
    pub after: CurvePoint,
    /// The event as a sentence.
    pub text: String,
    /// The message, timer or fault that the node was handling, unless that is the event itself.
    pub input: Option<(u64, String)>,
    /// The code that handled the event, as `file:line`.
    pub source: Option<String>,
}

/// Runs that differ from the original in one message or fault.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Counterfactual {
    /// The reversed event.
    pub event: u64,
    /// Whether the event is a fault. Otherwise it is the sending of a message.
    pub is_fault: bool,
    /// Says what is different.
    pub text: String,
    /// The number of runs, each with another order of tasks.
    pub runs: usize,
    /// Whether all of them reach their end or the horizon without any violation.
    pub prevents: bool,
}

impl Explanation {
    /// The point of no return: the larger jump of the two curves, or the first of equal ones.
    pub fn largest_jump(&self) -> Option<&Jump> {
        let jumps = self.curves.iter().rev().filter_map(|curve| curve.jump.as_ref());
        jumps.max_by_key(|jump| jump.after.failing - jump.before.failing)
    }
}
