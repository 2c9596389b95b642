//! A new leader has every entry that was committed in an earlier term.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "leader-completeness",
    property: "Leader Completeness: if a log entry is committed in a given term, it will be \
               present in the logs of the leaders for all higher-numbered terms",
    source: "Figure 3, §5.4.1, §5.4.3",
    lesson: "Voting protects committed entries: a server must refuse a candidate whose log is less \
             up-to-date than its own. Check how the voters compared the last terms and indexes.",
    watches: &[FactKind::RoleEvent],
    when: When::After,
    needs: Needs::Events,
};

/// Checks only entries that were committed in terms *before* the leader's own.
///
/// A paused candidate may find a majority of votes in its queue when it resumes. It then becomes
/// the leader of its old term, although later leaders have committed entries that it lacks. That is
/// safe: a majority has entered a later term, so this leader can commit nothing, and it steps down
/// at the first reply with a later term. §5.4.3 proves the property for "all higher-numbered terms"
/// only.
pub struct LeaderCompleteness;

impl Invariant for LeaderCompleteness {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Emitted { node, event: Event::Role { role: Role::Leader, term } } = fact else {
            return Ok(());
        };
        let Some(memory) = known.memory(*node) else { return Ok(()) };
        let commit = known.commit_before_term(*term);
        let last = memory.log.last();
        if last < commit {
            return Err(format!(
                "{node} becomes leader of {term} with a log up to {last}; {commit} was committed \
                 in an earlier term"
            ));
        }
        match (memory.log.chain_at(commit), known.committed_chain(commit)) {
            (Some(mine), Some(committed)) if mine != committed => Err(format!(
                "{node} becomes leader of {term}, but its log differs from the committed log up to \
                 {commit}"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;
    use labrpc::Index;

    #[test]
    fn a_new_leader_has_all_committed_entries() {
        let mut harness = Harness::new(3, LeaderCompleteness);
        harness.append(1, 1, 1, "a");
        harness.append(2, 1, 1, "b");
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        assert_eq!(harness.lead(1, 2), Ok(()));
        assert!(harness.lead(2, 3).unwrap_err().contains("differs"));
        assert!(harness.lead(3, 4).unwrap_err().contains("up to #0; #1 was committed"));
    }

    #[test]
    fn a_leader_of_an_older_term_may_lack_entries_of_later_terms() {
        let mut harness = Harness::new(3, LeaderCompleteness);
        harness.enter_term(1, 5, Some(1));
        harness.append(1, 1, 5, "a");
        harness.emit(1, Event::Committed { index: Index(1) }).unwrap();
        assert_eq!(harness.lead(3, 2), Ok(()), "S3 was paused during its election in T2");
        assert!(harness.lead(3, 6).is_err());
    }
}
