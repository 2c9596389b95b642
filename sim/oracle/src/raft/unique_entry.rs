//! An index and a term identify one entry, in all logs.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, hash_of_payload};
use labrpc::{Event, Index, NodeId, Role, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, DurableChange};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "unique-entry",
    property: "Log Matching, first part: if two entries in different logs have the same index and \
               term, they store the same command",
    source: "§5.3: a leader creates at most one entry with a given log index in a given term",
    lesson: "Either two servers were leaders in the same term, or a leader replaced an entry in \
             its own log. The consistency check of AppendEntries relies on this property.",
    watches: &[FactKind::AppendedEvent, FactKind::DurableEntry],
    when: When::Before,
    needs: Needs::Nothing,
};

#[derive(Default)]
pub struct UniqueEntry {
    /// For each index, from 0: the term and hash of every entry seen there.
    seen: Vec<Vec<(Term, u64)>>,
}

impl UniqueEntry {
    fn check(&mut self, node: NodeId, index: Index, term: Term, hash: u64) -> CheckResult {
        let slot = index.0 as usize;
        if self.seen.len() <= slot {
            self.seen.resize(slot + 1, Vec::new());
        }
        match self.seen[slot].iter().find(|(known, _)| *known == term) {
            Some((_, first)) if *first != hash => Err(format!(
                "the entry of {node} at {index} of {term} differs from the first entry with this \
                 index and term"
            )),
            Some(_) => Ok(()),
            None => {
                self.seen[slot].push((term, hash));
                Ok(())
            }
        }
    }
}

impl Invariant for UniqueEntry {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, .. }
                if known.dialect.has(Difference::LeaderResumesTerm)
                    && known.memory(*node).is_some_and(|it| it.role == Role::Leader) =>
            {
                Ok(())
            }
            Fact::Emitted { node, event: Event::Appended { index, term, content } }
            | Fact::Durable { node, change: DurableChange::Entry { index, term, content } } => {
                self.check(*node, *index, *term, hash_of_payload(content))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended, entry};

    #[test]
    fn entries_with_the_same_index_and_term_are_equal() {
        let mut harness = Harness::new(2, UniqueEntry::default());
        assert_eq!(harness.emit(1, appended(1, 1, "a")), Ok(()));
        assert_eq!(harness.persist(2, entry(1, 1, "a")), Ok(()));
        assert_eq!(harness.emit(2, appended(1, 2, "b")), Ok(()), "of another term");
        assert!(harness.persist(2, entry(1, 1, "b")).is_err());
    }
}
