//! A leader never removes an entry from its own log.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "leader-append-only",
    property: "Leader Append-Only: a leader never overwrites or deletes entries in its log; it \
               only appends new entries",
    source: "Figure 3, §5.3",
    lesson: "When logs conflict, the follower's log changes, never the leader's. Look for code \
             that handles AppendEntries or InstallSnapshot without first checking the role.",
    watches: &[FactKind::TruncatedEvent, FactKind::SnapshotEvent],
    when: When::Before,
    needs: Needs::Events,
};

pub struct LeaderAppendOnly;

impl Invariant for LeaderAppendOnly {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Emitted { node, event } = fact else { return Ok(()) };
        match (known.memory(*node), event) {
            (Some(memory), Event::Truncated { from }) if memory.role == Role::Leader => {
                Err(format!(
                    "{node} is the leader of {} and truncates its own log from {from}",
                    memory.term
                ))
            }
            (Some(memory), Event::Installed { index, .. }) if memory.role == Role::Leader => {
                Err(format!(
                    "{node} is the leader of {} and installs a snapshot of {index}",
                    memory.term
                ))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;
    use labrpc::{Index, Term};

    #[test]
    fn a_follower_may_truncate_its_log_and_a_leader_may_not() {
        let mut harness = Harness::new(1, LeaderAppendOnly);
        harness.append(1, 1, 1, "a");
        assert_eq!(harness.emit(1, Event::Truncated { from: Index(1) }), Ok(()));
        harness.append(1, 1, 1, "a");
        harness.lead(1, 1).unwrap();
        assert!(harness.emit(1, Event::Truncated { from: Index(1) }).is_err());
        harness.emit(1, Event::Role { role: Role::Follower, term: Term(1) }).unwrap();
        assert_eq!(harness.emit(1, Event::Truncated { from: Index(1) }), Ok(()));
    }
}
