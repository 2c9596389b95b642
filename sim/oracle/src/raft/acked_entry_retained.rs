//! A follower keeps every entry that it acknowledged in the current term, and every entry that was
//! committed in this term or an earlier one.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, LogView};
use labrpc::{Event, Index, NodeId, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, DurableChange, MessageSummary};
use std::collections::BTreeMap;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "acked-entry-retained",
    property: "A follower never removes an entry that it acknowledged to the leader of the current \
               term, nor an entry that was committed in this term or an earlier one",
    source: "Figure 2, AppendEntries rule 3: delete an existing entry only if it conflicts with a \
             new one",
    lesson: "AppendEntries may repeat entries that the follower has, or lack later ones. \
             Neither is a conflict. Compare the terms entry by entry, and truncate only at a \
             conflict, and never for a message of an earlier term.",
    watches: &[
        FactKind::RecoveredEvent,
        FactKind::TruncatedEvent,
        FactKind::DurableTruncation,
        FactKind::Delivered,
    ],
    when: When::Before,
    needs: Needs::Nothing,
};

#[derive(Default)]
pub struct FollowerAckRetained {
    /// Truncations that servers have made in memory but not yet on disk.
    ///
    /// The disk may follow much later: it may stall, or a paused server may pass through several
    /// terms at once and write only the last one. Meanwhile the other servers may commit the
    /// removed entry. The truncation was checked when it was made, so it is not checked again on
    /// disk.
    pending: BTreeMap<NodeId, Vec<Index>>,
    /// The latest entry that a snapshot for each server has covered.
    offered: BTreeMap<NodeId, Index>,
}

impl Invariant for FollowerAckRetained {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Emitted { node, event: Event::Truncated { from } } = fact else { return None };
        let is_offered = self.offered.get(node).is_some_and(|last| last >= from);
        (is_offered && known.dialect.has(Difference::TruncatesBeforeSnapshot)).then_some(
            "Find the message for which the server truncates. It may drop entries only from a \
             conflict on, and never for a message of an earlier term. Before a snapshot, it must \
             keep each committed change of the voters.",
        )
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Delivered { packet, wire } = fact else { return self.check(known, fact) };
        if let Some(MessageSummary::Install { last, .. }) = wire {
            let offered = self.offered.entry(packet.to).or_default();
            *offered = last.0.max(*offered);
        }
        Ok(())
    }
}

impl FollowerAckRetained {
    /// Whether [`Difference::TruncatesBeforeSnapshot`] applies: the log conflicts with a snapshot,
    /// and only after `from`. So a quorum of other servers has the entries before the conflict.
    fn precedes_snapshot(
        &self,
        known: &GhostState,
        node: NodeId,
        log: &LogView,
        from: Index,
    ) -> bool {
        let is_covered = |conflict| conflict > from && self.offered.get(&node) >= Some(&conflict);
        known.dialect.has(Difference::TruncatesBeforeSnapshot)
            && first_conflict(known, log).is_some_and(is_covered)
    }

    fn check(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            // The server has read its disk: truncations of an earlier boot are void.
            Fact::Emitted { node, event: Event::Recovered { .. } } => {
                self.pending.remove(node);
                Ok(())
            }
            Fact::Emitted { node, event: Event::Truncated { from } } => {
                let Some(memory) = known.memory(*node) else { return Ok(()) };
                if *from <= memory.commit {
                    return Err(format!(
                        "{node} truncates its log from {from}, but its commit index is {}",
                        memory.commit
                    ));
                }
                if *from == memory.commit.next()
                    && self.precedes_snapshot(known, *node, &memory.log, *from)
                {
                    self.pending.entry(*node).or_default().push(*from);
                    return keeps_voters(known, *node, &memory.log, *from);
                }
                let (term, acked) = known.server(*node).acked;
                if term == memory.term && *from <= acked {
                    return Err(format!(
                        "{node} truncates its log from {from}, but acknowledged {acked} to the \
                         leader of {term}"
                    ));
                }
                keeps_committed(known, *node, "", memory.term, &memory.log, *from)?;
                self.pending.entry(*node).or_default().push(*from);
                Ok(())
            }
            Fact::Durable { node, change: DurableChange::Truncated { from } } => {
                let server = known.server(*node);
                let (term, acked) = server.acked;
                if term == server.durable.term
                    && *from <= acked
                    && !self.precedes_snapshot(known, *node, &server.durable.log, *from)
                {
                    return Err(format!(
                        "the disk of {node} is truncated from {from}, but {acked} was acknowledged \
                         to the leader of {term}"
                    ));
                }
                // A single write may combine several truncations: the disk then shows only the one
                // with the lowest index.
                let pending = self.pending.entry(*node).or_default();
                if let Some(nth) = pending.iter().position(|at| at == from) {
                    pending.drain(..=nth);
                    return Ok(());
                }
                keeps_committed(
                    known,
                    *node,
                    " on disk",
                    server.durable.term,
                    &server.durable.log,
                    *from,
                )
            }
            _ => Ok(()),
        }
    }
}

fn first_conflict(known: &GhostState, log: &LogView) -> Option<Index> {
    let differs = |index, term| known.committed(index).is_some_and(|it| it.term != Some(term));
    log.iter().find(|(index, entry)| differs(*index, entry.term)).map(|(index, _)| index)
}

/// With earlier voters, a server may count a quorum that overlaps none of the current ones.
fn keeps_voters(known: &GhostState, node: NodeId, log: &LogView, from: Index) -> CheckResult {
    let dropped = from..first_conflict(known, log).unwrap_or(from);
    let changes = |at: &Index| known.quorums_at(*at).sets != known.quorums_at(at.prev()).sets;
    match log.configurations().iter().map(|it| it.0).find(|at| dropped.contains(at) && changes(at))
    {
        None => Ok(()),
        Some(at) => Err(format!(
            "{node} truncates its log from {from}, and so forgets the committed voters of {at}"
        )),
    }
}

/// Fails if the entry at `from` is committed, unless the term of the commit is later than `term`,
/// the term of `node`.
///
/// A server in an older term than the commit may still follow an old leader that lacks the entry:
/// Leader Completeness (§5.4.3) covers only leaders of later terms. That is safe, because this
/// server does not belong to the majority that committed the entry: that majority is in the later
/// term.
fn keeps_committed(
    known: &GhostState,
    node: NodeId,
    place: &str,
    term: Term,
    log: &LogView,
    from: Index,
) -> CheckResult {
    let committed = known.committed(from).zip(log.get(from)).is_some_and(|(committed, item)| {
        let is_same =
            committed.hash == item.hash && committed.term.is_none_or(|term| term == item.term);
        is_same && committed.by_term <= term
    });
    if committed {
        return Err(format!(
            "{node} truncates its log{place} from {from}, but that entry is committed"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;
    use sim_model::system::MessageSummary;

    #[test]
    fn an_acknowledged_entry_is_kept_for_the_rest_of_the_term() {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        harness.enter_term(2, 1, None);
        harness.append(2, 1, 1, "a");
        harness
            .send(2, 1, &MessageSummary::AppendReply { term: Term(1), match_index: Some(Index(1)) })
            .unwrap();
        assert!(
            harness
                .emit(2, Event::Truncated { from: Index(1) })
                .unwrap_err()
                .contains("acknowledged")
        );
        harness.enter_term(2, 2, None);
        assert_eq!(
            harness.emit(2, Event::Truncated { from: Index(1) }),
            Ok(()),
            "a new leader may overwrite it"
        );
    }

    #[test]
    fn an_acknowledged_entry_is_kept_on_disk_across_a_crash() {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        harness.persist(2, DurableChange::HardState { term: Term(1), vote: None }).unwrap();
        harness.enter_term(2, 1, None);
        harness.append(2, 1, 1, "a");
        harness
            .send(2, 1, &MessageSummary::AppendReply { term: Term(1), match_index: Some(Index(1)) })
            .unwrap();
        harness.observe(&Fact::Crashed { node: NodeId(2) }).unwrap();
        assert!(
            harness
                .persist(2, DurableChange::Truncated { from: Index(1) })
                .unwrap_err()
                .contains("was acknowledged")
        );
        harness.persist(2, DurableChange::HardState { term: Term(2), vote: None }).unwrap();
        assert_eq!(
            harness.persist(2, DurableChange::Truncated { from: Index(1) }),
            Ok(()),
            "a new leader may overwrite it"
        );
    }

    #[test]
    fn a_committed_entry_is_kept_in_memory_and_on_disk() {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        harness.append(1, 1, 1, "a");
        harness.append(2, 1, 1, "a");
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        assert!(
            harness
                .emit(1, Event::Truncated { from: Index(1) })
                .unwrap_err()
                .contains("its commit index is #1")
        );
        assert!(
            harness
                .emit(2, Event::Truncated { from: Index(1) })
                .unwrap_err()
                .contains("is committed")
        );
        assert!(harness.persist(2, DurableChange::Truncated { from: Index(1) }).is_err());
    }

    /// Entry 1 of term 1 is on all servers. Server 1 commits it in term 3; the others are still in
    /// term 1.
    fn committed_in_term_3() -> Harness<FollowerAckRetained> {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        for server in 1..=3 {
            harness.enter_term(server, 1, None);
            harness.append(server, 1, 1, "a");
        }
        harness.enter_term(1, 3, None);
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        harness
    }

    #[test]
    fn a_server_in_an_older_term_than_the_commit_may_follow_its_own_leader() {
        let mut harness = committed_in_term_3();
        harness.enter_term(2, 2, None);
        assert_eq!(
            harness.emit(2, Event::Truncated { from: Index(1) }),
            Ok(()),
            "for the leader of term 2"
        );
        harness.enter_term(3, 3, None);
        assert!(harness.emit(3, Event::Truncated { from: Index(1) }).is_err());
    }

    #[test]
    fn a_valid_truncation_may_reach_the_disk_in_a_later_term() {
        let mut harness = committed_in_term_3();
        harness.emit(2, Event::Term { term: Term(2), vote: None }).unwrap();
        harness.emit(2, Event::Truncated { from: Index(1) }).unwrap();
        harness.enter_term(2, 4, None);
        assert_eq!(harness.persist(2, DurableChange::Truncated { from: Index(1) }), Ok(()));
        harness.persist(2, crate::ghost::testing::entry(1, 1, "a")).unwrap();
        assert!(
            harness.persist(2, DurableChange::Truncated { from: Index(1) }).is_err(),
            "only once"
        );
    }

    #[test]
    fn a_truncation_of_an_earlier_boot_does_not_excuse_a_later_one() {
        let mut harness = committed_in_term_3();
        harness.emit(2, Event::Term { term: Term(2), vote: None }).unwrap();
        harness.emit(2, Event::Truncated { from: Index(1) }).unwrap();
        harness.observe(&Fact::Crashed { node: NodeId(2) }).unwrap();
        harness.boot(2);
        harness.enter_term(2, 4, None);
        assert!(harness.persist(2, DurableChange::Truncated { from: Index(1) }).is_err());
    }

    #[test]
    fn two_valid_truncations_may_reach_the_disk_one_after_the_other() {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        for server in 1..=3 {
            harness.enter_term(server, 1, None);
            (1..=3).for_each(|index| harness.append(server, index, 1, "a"));
        }
        harness.enter_term(1, 4, None);
        harness.emit(1, Event::Committed { index: Index(3) }).unwrap();
        harness.emit(2, Event::Term { term: Term(2), vote: None }).unwrap();
        harness.emit(2, Event::Truncated { from: Index(2) }).unwrap();
        (2..=3).for_each(|index| {
            harness.emit(2, crate::ghost::testing::appended(index, 1, "a")).unwrap()
        });
        harness.emit(2, Event::Truncated { from: Index(3) }).unwrap();
        harness.enter_term(2, 5, None);
        assert_eq!(harness.persist(2, DurableChange::Truncated { from: Index(2) }), Ok(()));
        (2..=3).for_each(|index| {
            harness.persist(2, crate::ghost::testing::entry(index, 1, "a")).unwrap()
        });
        assert_eq!(harness.persist(2, DurableChange::Truncated { from: Index(3) }), Ok(()));
    }

    #[test]
    fn an_entry_that_conflicts_with_a_committed_entry_may_be_removed() {
        let mut harness = Harness::new(3, FollowerAckRetained::default());
        harness.append(1, 1, 2, "a");
        harness.append(2, 1, 1, "old");
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        assert_eq!(harness.emit(2, Event::Truncated { from: Index(1) }), Ok(()));
    }
}
