//! The interface of a check that looks at facts.

use super::fact::Fact;
use super::ghost_state::GhostState;
use sim_model::checks::CheckInfo;

/// `Err` describes the violation.
pub type CheckResult = Result<(), String>;

/// A property that must hold at every event.
pub trait Invariant: Send {
    /// Describes the check.
    fn info(&self) -> &'static CheckInfo;

    /// Checks a fact before `known` includes it.
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let _ = (known, fact);
        Ok(())
    }

    /// Checks a fact after `known` includes it.
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let _ = (known, fact);
        Ok(())
    }

    /// The lesson for a fact that has just violated the check, if the evidence shows one of several
    /// causes. `known` is as the check has seen it. `None`: the lesson of the check.
    fn lesson(&self, _known: &GhostState, _fact: &Fact<'_>) -> Option<&'static str> {
        None
    }

    /// Checks the whole run at its end. `seconds` is its length in virtual time.
    fn at_end(&mut self, known: &GhostState, seconds: f64, load: &GroupLoad) -> CheckResult {
        let _ = (known, seconds, load);
        Ok(())
    }
}

/// The messages of one group, and the numbers on which their limits in `resources` depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct GroupLoad {
    /// Messages among its servers, and between its servers and clients, in both directions.
    pub own: u64,
    /// Messages from its servers to other groups.
    pub across: u64,
    /// The number of servers in the other groups.
    pub others: u32,
    /// The number of clients that exchanged messages with the group. With a single group: all
    /// clients.
    pub clients: u32,
    /// Committed entries of all groups: a message to another group may serve any of these.
    pub work: u64,
}
