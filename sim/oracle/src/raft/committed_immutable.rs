//! A committed entry never changes, on any server.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, Index, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "committed-immutable",
    property: "State Machine Safety: if a server has applied a log entry at a given index, no \
               other server will ever apply a different log entry for the same index",
    source: "Figure 3, §5.4.3",
    lesson: "This is Raft's central guarantee, which all its other rules protect. Find the server \
             that committed the wrong entry, and check where its commit index came from.",
    watches: &[FactKind::CommittedEvent, FactKind::Applied],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct CommittedImmutable;

impl Invariant for CommittedImmutable {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Emitted { node, .. } = fact else { return None };
        (known.memory(*node)?.role != Role::Leader).then_some(
            "A follower's log may differ from its leader's after the last entry that a request has \
             confirmed. Check how it compared that entry, and how far it trusts the commit index.",
        )
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event: Event::Committed { index } } => {
                commits(known, *node, *index)
            }
            Fact::Applied { node, index, term, hash } => {
                let Some(committed) = known.committed(*index) else { return Ok(()) };
                let other_term = committed.term.zip(*term).is_some_and(|(first, now)| first != now);
                if committed.hash != *hash || other_term {
                    let since = committed.since;
                    return Err(format!(
                        "{node} applies {index}, but a different entry was committed there at \
                         {since}"
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

fn commits(known: &GhostState, node: NodeId, index: Index) -> CheckResult {
    let Some(memory) = known.memory(node) else { return Ok(()) };
    let shared = index.min(known.commit_index());
    match (memory.log.chain_at(shared), known.committed_chain(shared)) {
        (Some(mine), Some(first)) if mine != first => {
            let differs = |index: &Index| {
                let mine = memory.log.get(*index);
                let first = known.committed(*index);
                mine.zip(first).is_some_and(|(mine, first)| {
                    mine.hash != first.hash || Some(mine.term) != first.term
                })
            };
            let at = (memory.log.base.0 + 1..=shared.0).map(Index).find(differs).unwrap_or(shared);
            Err(format!("{node} commits {at}, but a different entry is already committed there"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;

    #[test]
    fn no_server_commits_or_applies_a_different_entry() {
        let mut harness = Harness::new(3, CommittedImmutable);
        harness.append(1, 1, 1, "a");
        harness.append(2, 1, 1, "a");
        harness.append(3, 1, 2, "b");
        let commit = Event::Committed { index: Index(1) };
        assert_eq!(harness.emit(1, commit.clone()), Ok(()));
        assert_eq!(harness.emit(2, commit.clone()), Ok(()));
        assert!(harness.emit(3, commit).unwrap_err().contains("commits #1, but a different entry"));
        assert!(harness.apply(3, 1, "b").is_err());
    }

    #[test]
    fn the_same_command_in_another_term_is_a_different_entry() {
        let mut harness = Harness::new(2, CommittedImmutable);
        harness.append(1, 1, 1, "a");
        harness.append(2, 1, 2, "a");
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        assert!(harness.emit(2, Event::Committed { index: Index(1) }).is_err());
    }
}
