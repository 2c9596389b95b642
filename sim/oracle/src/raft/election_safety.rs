//! Each term has at most one leader, elected by a majority of durable votes.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::sim::NodeSet;
use labrpc::{Event, NodeId, Role, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::Difference;
use sim_model::system::QuorumFor;
use sim_model::system::{DurableChange, MessageSummary};
use std::collections::{BTreeMap, BTreeSet};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "election-safety",
    property: "Election Safety: at most one leader can be elected in a given term",
    source: "Figure 3, §5.2, §5.4.3",
    lesson: "Two leaders in one term mean that a server voted twice, or that a candidate \
             miscounted. If a server voted for both, check what was on its disk when it voted. \
             Otherwise, compare the replies that each leader counted with the votes.",
    watches: &[
        FactKind::DurableHardState,
        FactKind::RoleEvent,
        FactKind::VoteMessage,
        FactKind::LeaderMessage,
        FactKind::AnsweredAsLeader,
    ],
    when: When::After,
    needs: Needs::Nothing,
};

#[derive(Default)]
pub struct ElectionSafety {
    /// The disks cannot be read, so only a second leader shows a wrong election.
    pub(super) are_votes_hidden: bool,
    leaders: BTreeMap<Term, NodeId>,
    /// For each term and candidate: the servers with a durable vote for it. A vote still counts
    /// after its voter has moved on to a later term.
    votes: BTreeMap<(Term, NodeId), NodeSet>,
    /// Leaders whose votes were checked. A leader may change the configuration later, so its votes
    /// are checked only once.
    elected: BTreeSet<(Term, NodeId)>,
    /// The latest of these. Most facts are about it, and need no search.
    latest: Option<(Term, NodeId)>,
}

impl ElectionSafety {
    fn check_unique(&mut self, node: NodeId, term: Term) -> CheckResult {
        if self.latest == Some((term, node)) {
            return Ok(());
        }
        let leader = *self.leaders.entry(term).or_insert(node);
        if leader != node {
            return Err(format!(
                "{node} is leader in {term}, but {leader} is already the leader of that term"
            ));
        }
        Ok(())
    }

    fn check_elected(&mut self, known: &GhostState, node: NodeId, term: Term) -> CheckResult {
        self.check_unique(node, term)?;
        if self.latest.replace((term, node)) == Some((term, node))
            || !self.elected.insert((term, node))
            || self.are_votes_hidden
        {
            return Ok(());
        }
        let votes = self.votes.get(&(term, node)).copied().unwrap_or_default();
        // A candidate counts votes by the latest configuration in its own log (thesis 4.1).
        let quorums = known.quorums_of(node);
        if quorums.voters() == node.into() && known.dialect.has(Difference::SoleVoterLeadsAtOnce) {
            return Ok(());
        }
        if let Some(voters) = quorums.unmet(QuorumFor::Election, votes) {
            let (votes, all) = (voters.and(votes).len(), voters.len());
            let needed = match quorums.rule {
                None => format!("a majority is {}", all / 2 + 1),
                Some(_) => "they are no quorum".into(),
            };
            return Err(format!(
                "{node} became leader of {term} with the durable votes of {votes} of {all} voters; \
                 {needed}"
            ));
        }
        Ok(())
    }
}

impl Invariant for ElectionSafety {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, _: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let (Fact::Emitted { node, event: Event::Role { term, .. } }
        | Fact::AnsweredAsLeader { node, term }) = fact
        else {
            return None;
        };
        (self.leaders.get(term) == Some(node)).then_some(
            "Compare the replies that the candidate counted with the durable votes. A vote counts \
             only in its term, once for each current voter, and after it is on the voter's disk. \
             That includes the candidate's own vote.",
        )
    }

    #[inline(always)]
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Durable { node, change: DurableChange::HardState { term, vote: Some(vote) } } => {
                self.votes.entry((*term, *vote)).or_default().insert(*node);
                Ok(())
            }
            Fact::Emitted { node, event: Event::Role { role: Role::Leader, term } } => {
                self.check_elected(known, *node, *term)
            }
            // The disk may skip a term. Then the voter can never vote in it again.
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::VoteReply { term, granted: true, pre: false }),
            } if known.dialect.has(Difference::RepliesWaitForDisk)
                && known.server(packet.from).durable.term > *term =>
            {
                self.votes.entry((*term, packet.to)).or_default().insert(packet.from);
                Ok(())
            }
            // The runner asks each server whether it leads, because some servers emit no events.
            Fact::AnsweredAsLeader { node, term } => self.check_elected(known, *node, *term),
            // Only a leader sends these messages.
            Fact::Sent {
                packet,
                wire:
                    Some(MessageSummary::Append { term, .. } | MessageSummary::Install { term, .. }),
            } => self.check_unique(packet.from, *term),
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
    fn a_leader_needs_a_majority_of_durable_votes_and_a_second_leader_is_a_violation() {
        let mut harness = Harness::new(3, ElectionSafety::default());
        harness.enter_term(1, 1, Some(1));
        harness.enter_term(2, 1, Some(1));
        assert_eq!(harness.lead(1, 1), Ok(()));
        harness.enter_term(3, 1, Some(3));
        harness.enter_term(2, 1, Some(3));
        assert!(harness.lead(3, 1).unwrap_err().contains("S3 is leader in T1, but S1 is already"));
    }

    #[test]
    fn a_vote_that_is_not_durable_does_not_count() {
        let mut harness = Harness::new(3, ElectionSafety::default());
        harness.enter_term(1, 1, Some(1));
        harness.emit(2, Event::Term { term: Term(1), vote: Some(NodeId(1)) }).unwrap();
        assert!(harness.lead(1, 1).unwrap_err().contains("votes of 1 of 3 voters"));
    }

    #[test]
    fn a_vote_still_counts_after_its_voter_entered_a_later_term() {
        let mut harness = Harness::new(3, ElectionSafety::default());
        harness.enter_term(1, 1, Some(1));
        harness.enter_term(2, 1, Some(1));
        harness.enter_term(2, 2, None);
        assert_eq!(harness.lead(1, 1), Ok(()));
    }

    #[test]
    fn a_second_leader_is_recognized_by_its_messages() {
        let mut harness = Harness::new(3, ElectionSafety::default());
        let append = MessageSummary::Append {
            term: Term(1),
            prev: (Index(0), Term(0)),
            entries: 0,
            commit: Index(0),
        };
        assert_eq!(harness.send(1, 2, &append), Ok(()));
        assert!(harness.send(3, 2, &append).is_err());
    }
}
