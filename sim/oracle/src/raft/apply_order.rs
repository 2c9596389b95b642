//! Entries are applied once each, in log order.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::Difference;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "apply-order",
    property: "A service applies entry i directly after entry i - 1, or after a snapshot that \
               covers the log up to i - 1",
    source: "Figure 2: if commitIndex > lastApplied, increment lastApplied and apply \
             log[lastApplied]; Figure 13",
    lesson: "A snapshot replaces the whole state, so it takes its turn in the same queue as the \
             entries. Entries that it covers must not be applied after it.",
    watches: &[FactKind::Applied, FactKind::Restored],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct ApplyOrder;

impl Invariant for ApplyOrder {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Applied { node, index, .. } = fact else { return None };
        Some(if *index > known.server(*node).applied {
            "An entry is missing. Deliver the entries from one place and in order, also after a \
             restart, and deliver a snapshot before the entries that follow it."
        } else {
            "The service already has this entry. Advance the last applied index with each entry, \
             and drop the waiting entries that a snapshot covers."
        })
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Applied { node, index, .. } => {
                let applied = known.server(*node).applied;
                let is_first = !known.server(*node).applied_any;
                let is_zero = is_first && known.dialect.has(Difference::LogStartsAtZero);
                if *index != if is_zero { applied } else { applied.next() } {
                    return Err(format!("{node} applies {index} directly after {applied}"));
                }
                Ok(())
            }
            Fact::Restored { node, index, .. } => {
                let server = known.server(*node);
                if server.applied_any && *index <= server.applied {
                    return Err(format!(
                        "{node} has applied entries up to {}, and then restores a snapshot of \
                         {index}",
                        server.applied
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::Index;

    fn restore(harness: &mut Harness<ApplyOrder>, index: u64) -> CheckResult {
        harness.observe(&Fact::Restored { node: node(1), index: Index(index), digest: 0 })
    }

    #[test]
    fn entries_are_applied_without_gaps_repeats_or_rollback() {
        let mut harness = Harness::new(1, ApplyOrder);
        assert_eq!(harness.apply(1, 1, "a"), Ok(()));
        assert!(harness.apply(1, 1, "a").is_err(), "a repeat");
        assert!(harness.apply(1, 3, "c").is_err(), "a gap");
        assert_eq!(restore(&mut harness, 7), Ok(()));
        assert_eq!(harness.apply(1, 8, "h"), Ok(()));
        assert!(restore(&mut harness, 7).is_err(), "a rollback");
        harness.boot(1);
        assert_eq!(
            restore(&mut harness, 7),
            Ok(()),
            "after a restart the service begins with its snapshot"
        );
    }
}
