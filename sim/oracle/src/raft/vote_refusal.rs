//! A server refuses a vote because of the candidate's log only if that log is less up-to-date.
//!
//! A voter that is too strict stops its group only if no candidate is left that it accepts. So the
//! check compares the logs at each refusal instead of waiting for that.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, Index, NodeId, Term, VoteRefusal};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::MessageSummary;
use std::collections::BTreeMap;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "vote-refusal",
    property: "In a swarm, a server of the labs refuses a vote because of the candidate's log only \
               if its own log is more up-to-date",
    source: "Figure 2, RequestVote rule 2; §5.4.1",
    lesson: "The log whose last entry has the later term is more up-to-date, even if it is \
             shorter. The length counts only if these terms are equal. If voters ask for more, \
             there may be no candidate that can win.",
    watches: &[FactKind::Delivered, FactKind::OtherEvent],
    when: When::Before,
    needs: Needs::EventsAndWire,
};

pub(super) struct RefusedVotes {
    is_checked: bool,
    /// By voter, candidate and term: the least up-to-date log of any request or pre-vote.
    requests: BTreeMap<(NodeId, NodeId, Term), (Term, Index)>,
}

impl RefusedVotes {
    pub(super) fn new(plan: &Plan) -> RefusedVotes {
        RefusedVotes { is_checked: plan.is_strict(), requests: BTreeMap::new() }
    }

    fn check(&self, known: &GhostState, voter: NodeId, to: NodeId, term: Term) -> CheckResult {
        let server = known.server(voter);
        // A server that has lost entries votes as if it still had them.
        let memory = server.memory.as_ref().filter(|_| !server.lost_data);
        match memory.zip(self.requests.get(&(voter, to, term))) {
            Some((own, &(last_term, last)))
                if (last_term, last) >= (own.log.last_term(), own.log.last()) =>
            {
                Err(format!(
                    "{voter} refuses to vote for {to} because of its log, but that log ends with \
                     {last} of {last_term}, and its own with {} of {}",
                    own.log.last(),
                    own.log.last_term()
                ))
            }
            _ => Ok(()),
        }
    }
}

impl Invariant for RefusedVotes {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match *fact {
            Fact::Delivered {
                packet,
                wire: Some(&MessageSummary::VoteRequest { term, last: (index, last_term), .. }),
            } if self.is_checked => {
                let end = (last_term, index);
                let least = self.requests.entry((packet.to, packet.from, term)).or_insert(end);
                *least = end.min(*least);
                Ok(())
            }
            Fact::Emitted {
                node,
                event: &Event::VoteRefused { to, term, why: VoteRefusal::LogBehind },
            } => self.check(known, node, to, term),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node, packet};

    #[test]
    fn the_last_term_decides_before_the_length() {
        let mut plan = Plan::default();
        plan.set(labrpc::settings::STRICT_CHECKS.name, 1);
        for (index, term, may_refuse) in [(9, 1, true), (1, 2, true), (2, 2, false), (1, 3, false)]
        {
            let mut harness = Harness::new(3, RefusedVotes::new(&plan));
            harness.enter_term(1, 2, None);
            harness.append(1, 1, 2, "a");
            harness.append(1, 2, 2, "b");
            let last = (Index(index), Term(term));
            let wire = Some(&MessageSummary::VoteRequest { term: Term(4), last, pre: false });
            harness.observe(&Fact::Delivered { packet: &packet(2, 1), wire }).unwrap();
            let why = VoteRefusal::LogBehind;
            let result = harness.emit(1, Event::VoteRefused { to: node(2), term: Term(4), why });
            assert_eq!(result.is_ok(), may_refuse, "{last:?}: {result:?}");
        }
    }
}
