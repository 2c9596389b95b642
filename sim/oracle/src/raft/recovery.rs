//! A server restarts with exactly the state on its disk.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, NodeId};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::DiskSummary;
use std::collections::BTreeMap;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "recovery",
    property: "After a crash, a server restarts with exactly the state on its disk, and that state \
               includes everything that was durable. If durable data is corrupt, the server \
               repairs it or refuses to start, unless the corruption looks like a torn write",
    source: "Figure 2, persistent state; thesis 3.8",
    lesson: "A crash can occur between any two writes. Every state that it leaves must be \
             readable, and must not look like an empty disk: a server that forgets its vote can \
             vote twice.",
    watches: &[FactKind::Booting, FactKind::RecoveredEvent],
    when: When::Before,
    needs: Needs::Nothing,
};

#[derive(Default)]
pub struct Recovery {
    /// The state that each starting server must report, or why it must refuse to start.
    expected: BTreeMap<NodeId, Result<DiskSummary, String>>,
}

impl Invariant for Recovery {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, _: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Emitted { .. } = fact else { return None };
        Some(
            "The server has read something other than its disk holds. Check the code that loads the \
             state: it must keep all that is intact, and must refuse damage before the last write.",
        )
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Booting { node, expected, was_pending, is_damaged } => {
                self.expected.insert(*node, (*expected).clone());
                match expected {
                    // A server can take snapshots before it meets the damage in its state. The
                    // oracle cannot read them, so the disk may hold more than it knows.
                    Ok(found) => keeps(known, *node, *found, *was_pending || *is_damaged),
                    Err(_) if *is_damaged => Ok(()),
                    Err(why) => Err(format!("{node} cannot use its disk after the crash: {why}")),
                }
            }
            Fact::Emitted { node, event: Event::Recovered { term, vote, snapshot, last } } => {
                let says =
                    DiskSummary { term: *term, vote: *vote, snapshot: *snapshot, last: *last };
                match self.expected.remove(node) {
                    Some(Ok(expected)) if expected != says => {
                        Err(format!("{node} starts with {says}; its disk holds {expected}"))
                    }
                    Some(Err(why)) => {
                        Err(format!("{node} starts with {says}, but must refuse its disk: {why}"))
                    }
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

/// Checks that the crash lost no durable state. The log is compared only if no writes were pending.
fn keeps(known: &GhostState, node: NodeId, found: DiskSummary, was_pending: bool) -> CheckResult {
    let durable = known.summary(node);
    // Pending writes may survive the crash. They may replace entries, but never revert a term, a
    // vote or a snapshot.
    let less = found.term < durable.term
        || (found.term == durable.term && durable.vote.is_some() && found.vote != durable.vote)
        || found.snapshot.0 < durable.snapshot.0;
    if less || (!was_pending && found != durable) {
        return Err(format!("the disk of {node} held {durable}; after the crash it holds {found}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::{Index, Term};
    use sim_model::system::{DurableChange, Recovered};

    fn boot(
        harness: &mut Harness<Recovery>,
        found: Result<Recovered, String>,
        was_pending: bool,
    ) -> CheckResult {
        let expected = &found.map(|found| found.summary());
        harness.observe(&Fact::Booting { node: node(1), expected, was_pending, is_damaged: false })
    }

    fn with(term: u64, vote: Option<u32>) -> Recovered {
        Recovered { term: Term(term), vote: vote.map(NodeId), ..Recovered::default() }
    }

    #[test]
    fn durable_state_survives_a_crash() {
        let mut harness = Harness::new(1, Recovery::default());
        harness
            .persist(1, DurableChange::HardState { term: Term(3), vote: Some(NodeId(1)) })
            .unwrap();
        assert!(boot(&mut harness, Ok(with(2, None)), true).is_err(), "an older term");
        assert!(boot(&mut harness, Ok(with(3, None)), true).is_err(), "the vote is lost");
        assert!(boot(&mut harness, Ok(with(4, None)), false).is_err(), "no such write was pending");
        assert_eq!(boot(&mut harness, Ok(with(4, None)), true), Ok(()), "a pending write survived");
        assert!(
            boot(&mut harness, Err("torn".into()), true)
                .unwrap_err()
                .contains("after the crash: torn")
        );
        assert_eq!(boot(&mut harness, Ok(with(3, Some(1))), false), Ok(()));
    }

    #[test]
    fn a_server_restarts_with_the_state_that_a_fault_has_left() {
        let mut harness = Harness::new(1, Recovery::default());
        let hard_state = |term| DurableChange::HardState { term: Term(term), vote: None };
        harness.persist(1, hard_state(3)).unwrap();
        assert!(boot(&mut harness, Ok(with(2, None)), false).is_err(), "there was no fault");
        harness.observe(&Fact::DataLost { node: node(1), left: &[hard_state(2)] }).unwrap();
        assert!(boot(&mut harness, Ok(with(1, None)), false).is_err(), "the fault left term 2");
        assert_eq!(boot(&mut harness, Ok(with(2, None)), false), Ok(()));
    }

    #[test]
    fn a_server_must_refuse_a_disk_that_the_plan_has_damaged() {
        let mut harness = Harness::new(1, Recovery::default());
        let expected = &Err("damaged".into());
        let damaged =
            Fact::Booting { node: node(1), expected, was_pending: false, is_damaged: true };
        assert_eq!(harness.observe(&damaged), Ok(()));
        let nothing = (Index(0), Term(0));
        let fresh =
            Event::Recovered { term: Term(0), vote: None, snapshot: nothing, last: nothing };
        assert!(harness.emit(1, fresh).unwrap_err().contains("must refuse its disk: damaged"));
    }

    #[test]
    fn a_server_must_not_restart_with_empty_state() {
        let mut harness = Harness::new(1, Recovery::default());
        harness
            .persist(1, DurableChange::HardState { term: Term(3), vote: Some(NodeId(1)) })
            .unwrap();
        boot(&mut harness, Ok(with(3, Some(1))), false).unwrap();
        let nothing = (Index(0), Term(0));
        let fresh =
            Event::Recovered { term: Term(0), vote: None, snapshot: nothing, last: nothing };
        assert!(harness.emit(1, fresh).unwrap_err().contains("starts with T0"));
    }
}
