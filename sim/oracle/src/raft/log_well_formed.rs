//! A log has no gaps, and the terms along it never decrease.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, LogView};
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::Difference;
use sim_model::system::DurableChange;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "log-well-formed",
    property: "The indexes of a log are consecutive, the terms along it never decrease, and no \
               entry has a later term than its server",
    source: "§5.3; the Log Matching Property depends on this",
    lesson: "Every comparison of two logs assumes this shape, so one misplaced entry breaks all of \
             them. Check the index arithmetic where entries are appended after a truncation or a \
             snapshot.",
    watches: &[
        FactKind::AppendedEvent,
        FactKind::RecoveredEvent,
        FactKind::DurableEntry,
        FactKind::DurableSnapshot,
    ],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct LogWellFormed;

impl Invariant for LogWellFormed {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        match fact {
            Fact::Durable {
                node,
                change: DurableChange::Entry { term, .. } | DurableChange::Snapshot { term, .. },
            } if *term > known.server(*node).durable.term => Some(
                "A power failure can leave any prefix of the writes. Write a new term before the \
                 entries and the snapshot of that term.",
            ),
            Fact::Emitted { node, event: Event::Appended { term, .. } }
                if known.memory(*node).is_some_and(|it| *term > it.term) =>
            {
                Some(
                    "The entry is newer than the term of the request that brought it. Check \
                     whether its sender still replicates as the leader of an earlier term, and \
                     whether the receiver adopts a later term first.",
                )
            }
            _ => None,
        }
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event: Event::Appended { index: Index(0), term, content } }
                if known.dialect.has(Difference::LogStartsAtZero) =>
            {
                let voters = known.initial_configuration().voters;
                let initial = Members::new(voters.iter().collect(), Vec::new());
                if *term != Term(0) || *content != EntryPayload::Membership(initial.into()) {
                    return Err(format!(
                        "entry #0 of {node} is not the configuration {voters} of T0"
                    ));
                }
                known.memory(*node).map_or(Ok(()), |it| fits(*node, "", &it.log, Index(1), *term))
            }
            Fact::Emitted { node, event: Event::Appended { index, term, .. } } => {
                let Some(memory) = known.memory(*node) else { return Ok(()) };
                if *term > memory.term {
                    return Err(format!(
                        "{node} is in {} and appends {index} of {term}",
                        memory.term
                    ));
                }
                fits(*node, "", &memory.log, *index, *term)
            }
            Fact::Durable { node, change: DurableChange::Entry { index, term, .. } } => {
                within_term(known, *node, *index, *term)?;
                fits(*node, " (on disk)", &known.server(*node).durable.log, *index, *term)
            }
            // A power failure may leave any prefix of a write. So the server must write the term
            // before the snapshot.
            Fact::Durable { node, change: DurableChange::Snapshot { index, term, .. } } => {
                within_term(known, *node, *index, *term)
                    .map_err(|why| why + "; that entry ends a snapshot")
            }
            Fact::Emitted {
                node,
                event: Event::Recovered { term, last: (index, last_term), .. },
            } if last_term > term => Err(format!(
                "{node} starts in {term}, but its log ends with {index} of {last_term}"
            )),
            _ => Ok(()),
        }
    }
}

fn within_term(known: &GhostState, node: NodeId, index: Index, term: Term) -> CheckResult {
    let own = known.server(node).durable.term;
    if term > own {
        return Err(format!(
            "{node} (on disk): {index} of {term} is durable, but the durable term is {own}"
        ));
    }
    Ok(())
}

fn fits(node: NodeId, place: &str, log: &LogView, index: Index, term: Term) -> CheckResult {
    let (last, last_term) = (log.last(), log.last_term());
    if index != last.next() {
        return Err(format!("{node}{place}: entry {index} follows {last}"));
    }
    if term < last_term {
        return Err(format!(
            "{node}{place}: entry {index} of {term} follows an entry of {last_term}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended, entry};
    use bytes::Bytes;

    #[test]
    fn gaps_and_decreasing_terms_are_found_in_memory_and_on_disk() {
        let mut harness = Harness::new(1, LogWellFormed);
        harness.enter_term(1, 3, None);
        harness.append(1, 1, 2, "a");
        assert!(harness.emit(1, appended(3, 2, "b")).unwrap_err().contains("entry #3 follows #1"));
        assert!(
            harness
                .emit(1, appended(2, 1, "b"))
                .unwrap_err()
                .contains("of T1 follows an entry of T2")
        );
        assert!(harness.persist(1, entry(3, 2, "b")).is_err());
        assert!(harness.persist(1, entry(2, 1, "b")).is_err());
        assert_eq!(harness.persist(1, entry(2, 3, "b")), Ok(()));
    }

    #[test]
    fn no_entry_has_a_later_term_than_its_server() {
        let mut harness = Harness::new(1, LogWellFormed);
        harness.enter_term(1, 1, None);
        assert!(harness.emit(1, appended(1, 2, "a")).is_err());
        assert!(harness.persist(1, entry(1, 2, "a")).unwrap_err().contains("durable term is T1"));
        let snapshot =
            DurableChange::Snapshot { index: Index(4), term: Term(2), content: Bytes::new() };
        assert!(harness.persist(1, snapshot.clone()).is_err());
        let (snapshot_end, last) = ((Index(4), Term(2)), (Index(5), Term(2)));
        let starts =
            |term| Event::Recovered { term: Term(term), vote: None, snapshot: snapshot_end, last };
        assert!(harness.emit(1, starts(1)).unwrap_err().contains("starts in T1"));
        harness.enter_term(1, 2, None);
        assert_eq!(harness.persist(1, snapshot), Ok(()));
        assert_eq!(harness.emit(1, starts(2)), Ok(()));
    }
}
