//! A snapshot contains the state at its last included index.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Index, NodeId};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{DurableChange, ServiceSnapshot};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "snapshot-matches-log",
    property: "A snapshot with last included index i contains the service's state directly after \
               entry i",
    source: "§7: lastIncludedIndex is the index of the last entry that the snapshot replaces",
    lesson: "Restoring this snapshot does not give the state that the log has after its index. \
             Either the index and the bytes do not belong together, or the state does not survive \
             its encoding. If a disk was corrupted earlier, also check that every read is verified.",
    watches: &[FactKind::DurableSnapshot, FactKind::Restored],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct SnapshotMatchesLog;

impl Invariant for SnapshotMatchesLog {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Durable { node, change: DurableChange::Snapshot { index, content, .. } } => {
                let Ok(snapshot) = labgob::decode::<ServiceSnapshot>(content) else {
                    return Err(format!(
                        "the snapshot of {index} on the disk of {node} was not written by the \
                         service"
                    ));
                };
                if snapshot.index != *index {
                    return Err(format!(
                        "the snapshot on the disk of {node} has last included index {index}, but \
                         contains the state at {}",
                        snapshot.index
                    ));
                }
                is_state_at(known, *node, *index, snapshot.digest)
            }
            Fact::Restored { node, index, digest } if !known.own_state => {
                is_state_at(known, *node, *index, *digest)
            }
            _ => Ok(()),
        }
    }
}

fn is_state_at(known: &GhostState, node: NodeId, index: Index, digest: u64) -> CheckResult {
    let expected = if known.own_state {
        known.reported_state_digest(index)
    } else {
        known.committed_state_digest(index)
    };
    match expected {
        Some(expected) if expected == digest => Ok(()),
        Some(_) => Err(format!(
            "the snapshot of {index} on {node} does not contain the state after {index}"
        )),
        None => Err(format!(
            "the snapshot of {index} on {node} covers entries after the commit index {}",
            known.commit_index()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, content, node};
    use crate::ghost::{extend_state_digest, hash_of_payload};
    use labrpc::Term;

    fn snapshot(label: u64, index: u64, digest: u64) -> DurableChange {
        let content = ServiceSnapshot { index: Index(index), digest, ballast: Default::default() };
        let content = labgob::encode(&content).unwrap().into();
        DurableChange::Snapshot { index: Index(label), term: Term(1), content }
    }

    #[test]
    fn a_snapshot_contains_the_state_at_its_index() {
        let mut harness = Harness::new(1, SnapshotMatchesLog);
        harness.apply(1, 1, "a").unwrap();
        harness.apply(1, 2, "b").unwrap();
        let first = extend_state_digest(0, hash_of_payload(&content("a")));
        let second = extend_state_digest(first, hash_of_payload(&content("b")));
        assert_eq!(harness.persist(1, snapshot(1, 1, first)), Ok(()));
        assert!(
            harness
                .persist(1, snapshot(2, 1, first))
                .unwrap_err()
                .contains("last included index #2")
        );
        assert!(
            harness
                .persist(1, snapshot(2, 2, first))
                .unwrap_err()
                .contains("does not contain the state")
        );
        assert!(
            harness
                .persist(1, snapshot(3, 3, second))
                .unwrap_err()
                .contains("after the commit index #2")
        );
        assert!(
            harness
                .observe(&Fact::Restored { node: node(1), index: Index(2), digest: first })
                .is_err()
        );
        assert_eq!(harness.persist(1, snapshot(2, 2, second)), Ok(()));
    }
}
