//! A server votes for at most one candidate in a term.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::{Event, NodeId, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, DurableChange, MessageSummary};
use std::collections::BTreeMap;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "vote-once",
    property: "A server votes for at most one candidate in a given term, even if it restarts",
    source: "§5.2; Figure 2, RequestVote rule 2: grant the vote if votedFor is null or candidateId",
    lesson: "votedFor belongs to the term: reset it only when the term increases, and make it \
             durable before you reply. Two votes by one server can elect two leaders.",
    watches: &[
        FactKind::DurableHardState,
        FactKind::VoteMessage,
        FactKind::TermEvent,
        FactKind::DataLost,
    ],
    when: When::After,
    needs: Needs::Nothing,
};

#[derive(Default)]
pub struct VoteOnce {
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// One of these for each voter. Most facts repeat it, and need no search.
    latest: NodeMap<(Term, NodeId)>,
}

impl VoteOnce {
    fn votes(&mut self, voter: NodeId, term: Term, candidate: NodeId, how: &str) -> CheckResult {
        if self.latest.get(&voter) == Some(&(term, candidate)) {
            return Ok(());
        }
        let first = *self.votes.entry((voter, term)).or_insert(candidate);
        self.latest.insert(voter, (term, first));
        if first != candidate {
            return Err(format!(
                "{voter} {how} {candidate} in {term}, but has already voted for {first} in that \
                 term"
            ));
        }
        Ok(())
    }
}

impl Invariant for VoteOnce {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            // A vote that is only in memory is lost in a crash. The vote is binding once it is
            // durable or sent.
            Fact::Durable { node, change: DurableChange::HardState { term, vote: Some(vote) } } => {
                self.votes(*node, *term, *vote, "stores a vote for")
            }
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::VoteReply { term, granted: true, pre: false }),
            } => self.votes(packet.from, *term, packet.to, "sends a vote to"),
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::VoteRequest { term, pre: false, .. }),
            } if !known.dialect.has(Difference::CampaignsBeforeOwnVote)
                && !known.dialect.has(Difference::AsksBeforeOwnTerm) =>
            {
                self.votes(packet.from, *term, packet.from, "campaigns and thereby votes for")
            }
            // Only the vote that is left on the disk still binds the server.
            Fact::DataLost { node, .. } => {
                self.latest.remove(node);
                self.votes.retain(|(voter, _), _| voter != node);
                let durable = &known.server(*node).durable;
                if let Some(vote) = durable.vote {
                    self.votes.insert((*node, durable.term), vote);
                }
                Ok(())
            }
            // A vote in memory must agree with the binding vote of the same term.
            Fact::Emitted { node, event: Event::Term { term, vote: Some(vote) } } => {
                match self.votes.get(&(*node, *term)) {
                    Some(first) if first != vote => Err(format!(
                        "{node} votes for {vote} in {term}, but has already voted for {first} in \
                         that term"
                    )),
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;

    #[test]
    fn a_server_votes_once_a_term() {
        let mut harness = Harness::new(3, VoteOnce::default());
        let yes = |term| MessageSummary::VoteReply { term: Term(term), granted: true, pre: false };
        assert_eq!(harness.send(1, 2, &yes(1)), Ok(()));
        assert_eq!(harness.send(1, 2, &yes(1)), Ok(()), "the same vote may be sent twice");
        assert_eq!(harness.send(1, 3, &yes(2)), Ok(()));
        assert!(harness.send(1, 3, &yes(1)).unwrap_err().contains("already voted for S2"));
    }

    #[test]
    fn a_server_may_not_vote_again_after_a_restart() {
        let mut harness = Harness::new(3, VoteOnce::default());
        harness
            .persist(1, DurableChange::HardState { term: Term(1), vote: Some(NodeId(2)) })
            .unwrap();
        harness.boot(1);
        let again = Event::Term { term: Term(1), vote: Some(NodeId(3)) };
        assert!(harness.emit(1, again).is_err());
    }

    #[test]
    fn only_the_vote_that_a_fault_left_on_the_disk_is_binding() {
        let mut harness = Harness::new(3, VoteOnce::default());
        let vote = |term, candidate| DurableChange::HardState {
            term: Term(term),
            vote: Some(NodeId(candidate)),
        };
        harness.persist(1, vote(1, 2)).unwrap();
        harness.persist(1, vote(2, 2)).unwrap();
        harness.observe(&Fact::DataLost { node: NodeId(1), left: &[vote(1, 2)] }).unwrap();
        assert!(harness.persist(1, vote(1, 3)).is_err());
        assert_eq!(harness.persist(1, vote(2, 3)), Ok(()));
    }

    #[test]
    fn pre_votes_are_not_binding() {
        let mut harness = Harness::new(3, VoteOnce::default());
        let yes = MessageSummary::VoteReply { term: Term(1), granted: true, pre: true };
        assert_eq!(harness.send(1, 2, &yes), Ok(()));
        assert_eq!(harness.send(1, 3, &yes), Ok(()));
    }
}
