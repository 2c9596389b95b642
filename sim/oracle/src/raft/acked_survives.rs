//! A command that was acknowledged to a client is committed.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "acked-survives",
    property: "A command that was acknowledged as committed is in the committed log, at the index \
               that the client received",
    source: "§5.3: the leader returns the result after the entry is committed and applied; §8",
    lesson: "An index does not identify a command: after a leader change, another command may be \
             committed at that index. Before you acknowledge, check what was applied at the index, \
             and in which term.",
    watches: &[FactKind::Acked],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct ClientAckCommitted;

impl Invariant for ClientAckCommitted {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Acked { hash, index } = fact else { return Ok(()) };
        match known.committed(*index) {
            Some(committed) if committed.hash == *hash => Ok(()),
            Some(_) => Err(format!(
                "a client was told that its command is committed at {index}, but a different \
                 command is committed there"
            )),
            None => Err(format!(
                "a client was told that its command is committed at {index}, but the commit index \
                 is {}",
                known.commit_index()
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, content};
    use labrpc::Index;

    #[test]
    fn an_acknowledgement_names_a_committed_command() {
        let mut harness = Harness::new(1, ClientAckCommitted);
        harness.apply(1, 1, "a").unwrap();
        let acked = |command: &str, index| Fact::Acked {
            hash: crate::ghost::hash_of_payload(&content(command)),
            index: Index(index),
        };
        assert_eq!(harness.observe(&acked("a", 1)), Ok(()));
        assert!(harness.observe(&acked("b", 1)).is_err());
        assert!(harness.observe(&acked("a", 2)).is_err());
    }
}
