//! Retries of a slow operation do not make the cluster slower.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, hash_of_payload};
use labrpc::{EntryPayload, Event, Index, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "retry-storm",
    property: "A leader does not keep appending a client's operation while earlier copies are \
               waiting to be committed",
    source: "§8: clients retry commands; a retry is not new work",
    lesson: "The slower the cluster, the more its clients retry. If each retry becomes a log \
             entry, the cluster gets slower still and does not recover. Let a retry wait for the \
             entry that is already in the log.",
    watches: &[FactKind::AppendedEvent],
    when: When::Before,
    needs: Needs::Log,
};

/// Tells whether a command is an operation of a client. Two different operations never have equal
/// bytes.
pub type IsOperation = Box<dyn Fn(&[u8]) -> bool + Send>;

/// How many copies of an operation may wait in a leader's log.
///
/// A service that recognizes retries appends one copy. In 1,600 passing runs there was never a
/// second copy. The limit leaves room for services that recognize only some retries. The course
/// also allows services that recognize none. Disable this check for them.
const COPIES: usize = 8;

pub struct RetryStorm {
    is_operation: IsOperation,
}

impl RetryStorm {
    /// Only a service can tell which commands are client operations; Raft alone cannot.
    pub fn new(is_operation: IsOperation) -> RetryStorm {
        RetryStorm { is_operation }
    }
}

impl Invariant for RetryStorm {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Emitted {
            node,
            event:
                Event::Appended { index, term, content: content @ EntryPayload::Command(command) },
        } = fact
        else {
            return Ok(());
        };
        let Some(memory) = known
            .memory(*node)
            .filter(|memory| memory.role == Role::Leader && memory.term == *term)
        else {
            return Ok(());
        };
        let waiting = index.0.saturating_sub(memory.commit.0 + 1) as usize;
        // Usually fewer than `COPIES` entries wait, so the scan below is rare.
        if waiting < COPIES {
            return Ok(());
        }
        let hash = hash_of_payload(content);
        let is_copy = |at: &Index| {
            memory.log.get(*at).is_some_and(|item| item.term == *term && item.hash == hash)
        };
        let copies = (memory.commit.0 + 1..index.0).map(Index).filter(is_copy).count();
        if copies >= COPIES && (self.is_operation)(command) {
            return Err(format!(
                "{node} is the leader of {term} and appends an operation at {index}, although \
                 {copies} copies of the operation already wait in its log"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended};

    /// A leader of term 2 whose log alternates between other commands and `copies` copies of one
    /// command.
    fn leader(copies: usize) -> Harness<RetryStorm> {
        let mut harness = Harness::new(3, RetryStorm::new(Box::new(|_| true)));
        harness.enter_term(1, 2, Some(1));
        harness.lead(1, 2).unwrap();
        for nth in 0..copies as u64 {
            harness.emit(1, appended(2 * nth + 1, 2, &format!("another {nth}"))).unwrap();
            harness.emit(1, appended(2 * nth + 2, 2, "same")).unwrap();
        }
        harness
    }

    #[test]
    fn only_a_few_copies_of_an_operation_may_wait() {
        let next = 2 * COPIES as u64 + 1;
        assert_eq!(leader(COPIES - 1).emit(1, appended(next - 2, 2, "same")), Ok(()));
        assert!(
            leader(COPIES).emit(1, appended(next, 2, "same")).unwrap_err().contains("8 copies")
        );
        assert_eq!(leader(COPIES).emit(1, appended(next, 2, "something else")), Ok(()));
    }

    #[test]
    fn committed_entries_and_entries_of_other_terms_do_not_wait() {
        let next = 2 * COPIES as u64 + 1;
        let mut harness = leader(COPIES);
        harness.emit(1, Event::Committed { index: Index(2) }).unwrap();
        assert_eq!(harness.emit(1, appended(next, 2, "same")), Ok(()), "one copy is committed");
        let mut harness = Harness::new(3, RetryStorm::new(Box::new(|_| false)));
        harness.enter_term(1, 2, Some(1));
        harness.lead(1, 2).unwrap();
        (1..=next).for_each(|index| harness.emit(1, appended(index, 2, "registers")).unwrap());
        let mut harness = leader(COPIES);
        harness.emit(1, Event::Role { role: Role::Follower, term: labrpc::Term(3) }).unwrap();
        assert_eq!(
            harness.emit(1, appended(next, 2, "same")),
            Ok(()),
            "a follower appends what its leader sends"
        );
        harness.enter_term(1, 4, Some(1));
        harness.lead(1, 4).unwrap();
        assert_eq!(
            harness.emit(1, appended(next + 1, 4, "same")),
            Ok(()),
            "the other copies are of another term"
        );
    }
}
