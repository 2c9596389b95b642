//! Terms and indexes that must not decrease, and votes that must not change.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::DurableChange;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "monotonic",
    property: "While a server runs, its term, commit index and snapshot index never decrease. \
               While it leads, its match indexes never decrease. On its disk, the term and the \
               snapshot index never decrease, and the vote never changes within a term",
    source: "Figure 2: currentTerm, commitIndex and matchIndex increase monotonically",
    lesson: "Find what lowered the value. A delayed message carries old values, so take the \
             maximum of the old and new values. If a request was refused, check that the reason is \
             valid.",
    watches: &[
        FactKind::TermEvent,
        FactKind::CommittedEvent,
        FactKind::SnapshotEvent,
        FactKind::ProgressEvent,
        FactKind::DurableHardState,
        FactKind::DurableSnapshot,
    ],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct Monotonic;

impl Invariant for Monotonic {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        match fact {
            Fact::Durable { node, change: DurableChange::HardState { term, .. } }
                if *term == known.server(*node).durable.term =>
            {
                Some(
                    "A vote belongs to its term. Clear it only when the term increases, and not \
                     when a candidate or a leader becomes a follower in the same term.",
                )
            }
            Fact::Durable { .. } => Some(
                "An older state has replaced a newer one on the disk. Check what the server writes, \
                 and whether an earlier write can complete after a later one.",
            ),
            Fact::Emitted { event: Event::Compacted { .. } | Event::Installed { .. }, .. } => Some(
                "A snapshot can arrive late, from the leader or from the service. Ignore one that \
                 ends before what the server has already compacted or committed.",
            ),
            _ => None,
        }
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event } => in_memory(known, *node, event),
            Fact::Durable { node, change } => on_disk(known, *node, change),
            _ => Ok(()),
        }
    }
}

fn in_memory(known: &GhostState, node: NodeId, event: &Event) -> CheckResult {
    let Some(memory) = known.memory(node) else { return Ok(()) };
    let falls = |what: &str, from: &dyn std::fmt::Display, to: &dyn std::fmt::Display| {
        Err(format!("{node}: {what} decreases from {from} to {to}"))
    };
    match event {
        Event::Term { term, .. } if *term < memory.term => falls("term", &memory.term, term),
        Event::Committed { index } if *index < memory.commit => {
            falls("commit index", &memory.commit, index)
        }
        Event::Compacted { index, .. } | Event::Installed { index, .. }
            if *index < memory.log.base =>
        {
            falls("snapshot index", &memory.log.base, index)
        }
        Event::Installed { index, .. } if *index < memory.commit => Err(format!(
            "{node} installs a snapshot of {index}, but its commit index is already {}",
            memory.commit
        )),
        Event::Progress { peer, match_index, .. } if memory.role == Role::Leader => {
            let before =
                memory.progress.get(peer).map_or(*match_index, |(match_index, _)| *match_index);
            if *match_index < before {
                falls(&format!("match index of {peer}"), &before, match_index)
            } else {
                Ok(())
            }
        }
        _ => Ok(()),
    }
}

fn on_disk(known: &GhostState, node: NodeId, change: &DurableChange) -> CheckResult {
    let durable = &known.server(node).durable;
    match change {
        DurableChange::HardState { term, .. } if *term < durable.term => {
            Err(format!("{node}: the term on disk decreases from {} to {term}", durable.term))
        }
        DurableChange::HardState { term, vote }
            if *term == durable.term && durable.vote.is_some() && *vote != durable.vote =>
        {
            let name = |vote: Option<NodeId>| vote.map_or("nobody".into(), |node| node.to_string());
            let before = name(durable.vote);
            let now = name(*vote);
            Err(format!("{node}: the vote on disk for {term} changes from {before} to {now}"))
        }
        DurableChange::Snapshot { index, .. } if *index < durable.log.base => Err(format!(
            "{node}: the snapshot index on disk decreases from {} to {index}",
            durable.log.base
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, entry};
    use bytes::Bytes;
    use labrpc::{Index, Term};

    #[test]
    fn terms_increase_in_memory_and_on_disk() {
        let mut harness = Harness::new(1, Monotonic);
        harness.enter_term(1, 3, None);
        assert!(harness.emit(1, Event::Term { term: Term(2), vote: None }).is_err());
        assert!(
            harness.persist(1, DurableChange::HardState { term: Term(2), vote: None }).is_err()
        );
    }

    #[test]
    fn a_vote_is_not_withdrawn() {
        let mut harness = Harness::new(1, Monotonic);
        harness.enter_term(1, 3, Some(1));
        assert!(
            harness.persist(1, DurableChange::HardState { term: Term(3), vote: None }).is_err()
        );
    }

    #[test]
    fn snapshot_and_commit_indexes_increase() {
        let mut harness = Harness::new(1, Monotonic);
        let snapshot = |index| DurableChange::Snapshot {
            index: Index(index),
            term: Term(1),
            content: Bytes::new(),
        };
        harness.persist(1, entry(1, 1, "a")).unwrap();
        assert_eq!(harness.persist(1, snapshot(5)), Ok(()));
        assert!(harness.persist(1, snapshot(4)).is_err());
        let installed =
            |index| Event::Installed { index: Index(index), term: Term(1), kept_suffix: false };
        assert_eq!(harness.emit(1, installed(5)), Ok(()));
        assert!(harness.emit(1, Event::Committed { index: Index(4) }).is_err());
        assert!(harness.emit(1, installed(4)).is_err());
    }

    #[test]
    fn match_indexes_increase_within_a_term_and_start_over_in_the_next() {
        let mut harness = Harness::new(2, Monotonic);
        let progress = |matched| Event::Progress {
            peer: NodeId(2),
            match_index: Index(matched),
            next_index: Index(9),
        };
        harness.lead(1, 1).unwrap();
        assert_eq!(harness.emit(1, progress(5)), Ok(()));
        assert!(harness.emit(1, progress(4)).is_err());
        harness.lead(1, 2).unwrap();
        assert_eq!(harness.emit(1, progress(4)), Ok(()));
    }
}
