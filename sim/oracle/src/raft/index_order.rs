//! The indexes of a server do not contradict each other.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "index-order",
    property: "snapshot <= commit <= last entry, and applied <= commit; on a leader, match < next \
               and match <= last entry",
    source: "Figure 2, volatile state",
    lesson: "These inequalities follow from what the indexes mean. Look at the code that last \
             changed the index: a condition or a bound there is wrong.",
    watches: &[
        FactKind::CommittedEvent,
        FactKind::TruncatedEvent,
        FactKind::SnapshotEvent,
        FactKind::ProgressEvent,
        FactKind::Applied,
    ],
    when: When::After,
    needs: Needs::Events,
};

pub struct IndexOrder;

impl Invariant for IndexOrder {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event } => after_event(known, *node, event),
            Fact::Applied { node, index, .. } => match known.memory(*node) {
                Some(memory) if *index > memory.commit => Err(format!(
                    "{node} applies {index}, but its commit index is {}",
                    memory.commit
                )),
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }
}

fn after_event(known: &GhostState, node: NodeId, event: &Event) -> CheckResult {
    let Some(memory) = known.memory(node) else { return Ok(()) };
    let (base, commit, last) = (memory.log.base, memory.commit, memory.log.last());
    match event {
        Event::Committed { .. }
        | Event::Truncated { .. }
        | Event::Compacted { .. }
        | Event::Installed { .. }
            if base > commit || commit > last =>
        {
            Err(format!("{node}: snapshot {base} <= commit {commit} <= last {last} does not hold"))
        }
        Event::Progress { peer, match_index, next_index } if memory.role == Role::Leader => {
            if match_index >= next_index {
                return Err(format!(
                    "{node} has match index {match_index} for {peer}, but its next index is only \
                     {next_index}"
                ));
            }
            if *match_index > last {
                return Err(format!(
                    "{node} has match index {match_index} for {peer}, but its own log ends at \
                     {last}"
                ));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::Index;

    #[test]
    fn applied_entries_are_committed_and_committed_entries_are_in_the_log() {
        let mut harness = Harness::new(3, IndexOrder);
        harness.append(1, 1, 1, "a");
        assert!(harness.apply(1, 1, "a").unwrap_err().contains("its commit index is #0"));
        assert_eq!(harness.emit(1, Event::Committed { index: Index(1) }), Ok(()));
        assert_eq!(harness.apply(1, 1, "a"), Ok(()));
        assert!(harness.emit(1, Event::Committed { index: Index(2) }).is_err());
    }

    #[test]
    fn a_match_index_is_below_the_next_index_and_within_the_leaders_log() {
        let mut harness = Harness::new(3, IndexOrder);
        harness.append(1, 1, 1, "a");
        harness.lead(1, 1).unwrap();
        let progress = |matched, next| Event::Progress {
            peer: node(2),
            match_index: Index(matched),
            next_index: Index(next),
        };
        assert_eq!(harness.emit(1, progress(1, 2)), Ok(()));
        assert!(harness.emit(1, progress(1, 1)).is_err());
        assert!(harness.emit(1, progress(2, 3)).is_err());
    }
}
