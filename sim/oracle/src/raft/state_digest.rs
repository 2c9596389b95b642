//! Servers that have applied the same log have the same state.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "state-digest",
    property: "Two servers that have applied the log up to the same entry have the same state, \
               including client sessions",
    source: "§2: replicated state machines compute identical copies of the same state; §8 for \
             sessions",
    lesson: "Start from the fields that differ, and ask what this server did differently: another \
             result of a command, or a state that it has restored. `debug --at` shows it earlier.",
    watches: &[FactKind::State],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct StateDigest;

impl Invariant for StateDigest {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::StateDigest { node, index, digest } = fact else { return Ok(()) };
        match known.reported_state_digest(*index) {
            Some(expected) if expected != *digest => Err(format!(
                "after {index}, the state of {node} ({digest:016x}) differs from that of the first \
                 server that applied {index} ({expected:016x})"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::Index;

    #[test]
    fn servers_with_the_same_log_have_the_same_state() {
        let mut harness = Harness::new(2, StateDigest);
        let state =
            |n, index, digest| Fact::StateDigest { node: node(n), index: Index(index), digest };
        assert_eq!(harness.observe(&state(1, 1, 7)), Ok(()));
        assert_eq!(harness.observe(&state(1, 2, 8)), Ok(()));
        assert_eq!(harness.observe(&state(2, 1, 7)), Ok(()));
        assert!(harness.observe(&state(2, 2, 9)).is_err());
    }
}
