//! A learner becomes a voter only when it has caught up with the log. An additional voter can raise
//! the majority, but cannot help to commit new entries while it lacks earlier ones.
//!
//! The limit cannot raise a false alarm. A learner catches up in rounds. Each round replicates the
//! entries that the leader's log has when the round starts. A leader promotes a learner that has
//! the whole log. It also promotes a learner if the last complete round took less than an election
//! timeout *E*, and if the current round has taken less than *E* so far. Then the last complete
//! round started less than 2 *E* before the promotion, and the learner has durably stored every
//! entry that the leader's log had at the start of that round.
//!
//! - An entry that was committed more than 2 *E* before the promotion was in the leader's log when
//!   the round started (§5.4), unless a leader of a later term committed the entry. If a later term
//!   has a leader, the check ignores the promotion.
//! - The time counts by the leader's own clock. If the leader is paused or its clock jumps, a round
//!   seems longer, never shorter. [`GhostState::min_elapsed`] leaves out the time before that.
//! - The disk of a learner can lose entries after the learner has acknowledged them. The check
//!   ignores such a learner.

use crate::ghost::ghost_state::HANDLED_WITHIN;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{EntryPayload, Event, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "learner-caught-up",
    property: "A learner that becomes a voter has durably stored every entry that was committed \
               more than two election timeouts earlier",
    source: "thesis 4.2.1",
    lesson: "An additional voter can raise the majority, but cannot help to commit new entries \
             while it lacks earlier ones. Replicate to it as a learner first, and promote it only \
             when a round of replication takes less than an election timeout.",
    watches: &[FactKind::AppendedEvent],
    when: When::Before,
    needs: Needs::Events,
};

pub struct LearnerCaughtUp {
    /// Two of the longest election timeouts, and [`HANDLED_WITHIN`].
    limit: Duration,
}

impl LearnerCaughtUp {
    pub fn new(plan: &Plan) -> LearnerCaughtUp {
        LearnerCaughtUp { limit: plan.knobs.election.max.0 * 2 + HANDLED_WITHIN }
    }
}

impl Invariant for LearnerCaughtUp {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Emitted {
            node,
            event: Event::Appended { content: EntryPayload::Membership(members), .. },
        } = fact
        else {
            return Ok(());
        };
        let Some(memory) = known.memory(*node) else { return Ok(()) };
        let is_deposed = known.leaders.keys().next_back().is_some_and(|last| *last > memory.term);
        if memory.role != Role::Leader || is_deposed {
            return Ok(());
        }
        let before = known.configuration_of(*node);
        let learners = before.members.minus(before.voters);
        let is_promoted = |voter: &NodeId| learners.contains(*voter);
        for voter in members.voter_sets().flatten().copied().filter(is_promoted) {
            let server = known.server(voter);
            let missing = server.durable.log.last().next();
            let Some(entry) = known.committed(missing).filter(|_| !server.lost_data) else {
                continue;
            };
            let passed = known.min_elapsed(*node, entry.since);
            if passed > self.limit {
                return Err(format!(
                    "{node} makes the learner {voter} a voter, but {voter} lacks {missing}, which \
                     was committed {passed:?} ago by the clock of {node}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::{Index, Members, Term};
    use sim_model::system::DurableChange;

    fn members(voters: &[u32], learners: &[u32]) -> EntryPayload {
        let nodes = |numbers: &[u32]| numbers.iter().map(|&n| node(n)).collect();
        EntryPayload::Membership(Box::new(Members::new(nodes(voters), nodes(learners))))
    }

    /// S1 leads term 1 and commits entry 1, which makes S4 a learner. After `passed`, S1 makes S4 a
    /// voter. If `last_term` is later than term 1, S2 has been elected in `last_term` before that.
    fn promotion_after(passed: Duration, is_stored: bool, last_term: u64) -> CheckResult {
        let mut harness = Harness::new(4, LearnerCaughtUp::new(&Plan::default()));
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        let (index, term, content) = (Index(1), Term(1), members(&[1, 2, 3], &[4]));
        harness.emit(1, Event::Appended { index, term, content: content.clone() }).unwrap();
        harness.emit(1, Event::Committed { index }).unwrap();
        if is_stored {
            harness.persist(4, DurableChange::Entry { index, term, content }).unwrap();
        }
        harness.now += passed;
        if last_term > 1 {
            harness.lead(2, last_term).unwrap();
        }
        let content = members(&[1, 2, 3, 4], &[]);
        harness.emit(1, Event::Appended { index: Index(2), term, content })
    }

    #[test]
    fn a_new_voter_has_the_entries_that_were_committed_long_ago() {
        let timeout = Plan::default().knobs.election.max.0;
        assert_eq!(promotion_after(2 * timeout, false, 1), Ok(()));
        assert_eq!(promotion_after(3 * timeout, true, 1), Ok(()));
        let why = promotion_after(3 * timeout, false, 1).unwrap_err();
        assert!(why.contains("S4 lacks #1"), "{why}");
        let after_election = promotion_after(3 * timeout, false, 2);
        assert_eq!(after_election, Ok(()), "S2 may have committed the entry");
    }
}
