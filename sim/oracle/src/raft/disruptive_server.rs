//! A server that hears from its leader does not start an election, and does not grant a pre-vote to
//! another server.
//!
//! The check cannot raise a false alarm. When a server handles a message from its leader, it sets
//! its election timer to at least the shortest election timeout, and denies pre-votes for this
//! time. So at least this time passes on the server's clock between the arrival of the message and
//! the next campaign or granted pre-vote. The check judges a server only if all of these hold:
//!
//! - The message arrived at least [`HANDLED_WITHIN`] ago, so the server has handled it.
//! - Since then the server was not paused, and its clock has neither jumped nor changed its rate.
//! - The server was in the term of the message until it campaigned, or still is. So the message was
//!   not outdated when the server handled it.

use crate::ghost::ghost_state::HANDLED_WITHIN;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::sim::Packet;
use labrpc::{Event, Index, NodeId, Role, Term, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::Difference;
use sim_model::system::MessageSummary;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "disruptive-server",
    property: "A server that heard from its leader within the shortest election timeout does not \
               campaign, unless this leader asks it to, and does not grant a pre-vote",
    source: "§5.2; thesis 3.10, 4.2.3, 9.6",
    lesson: "An unnecessary election deposes a working leader. Check what resets the election \
             timer, and whether a TimeoutNow request comes from the leader of the current term. \
             A server that hears from its leader must deny pre-votes.",
    watches: &[
        FactKind::RoleEvent,
        FactKind::VoteMessage,
        FactKind::Delivered,
        FactKind::OtherMessage,
        FactKind::TermEvent,
    ],
    when: When::Before,
    needs: Needs::EventsAndWire,
};

pub struct DisruptiveServer {
    /// The shortest election timeout.
    timeout: Duration,
    has_check_quorum: bool,
    servers: NodeMap<LeaderContact>,
}

/// The messages that a server has received from the leader of its term.
#[derive(Default)]
struct LeaderContact {
    /// The term and the arrival time of a message that the server may not have handled yet. Until
    /// it has, later messages of the same term are not recorded.
    waiting: Option<(Term, Time)>,
    /// The latest recorded message that the server has certainly handled, in the same form.
    handled: Option<(Term, Time)>,
    /// The latest term in which a leader may have asked the server to campaign.
    asked_in: Option<Term>,
    /// With [`Difference::TimeoutNowWithoutTerm`]: when such requests arrived. Each excuses one
    /// campaign, until the server accepts entries that were queued behind it. Neither a campaign
    /// nor a heartbeat shows that it has left the queue: timers and heartbeats may overtake it.
    unused_requests: VecDeque<Time>,
    /// With [`Difference::QueuedRequests`], in place of `waiting`: the latest request, by caller
    /// and call.
    queued: Option<((NodeId, u64), (Term, Time))>,
    /// With [`Difference::CandidateInTerm`]: the term that the server has left last.
    left: Option<Term>,
    /// With [`Difference::RepliesWaitForDisk`], by candidate and term: since when requests for a
    /// pre-vote have arrived. `None`: the server was free to grant one of them.
    pre_votes: BTreeMap<(NodeId, Term), Option<Time>>,
}

impl LeaderContact {
    fn update_handled(&mut self, now: Time) {
        let is_handled = |(_, at): &mut (Term, Time)| now.since(*at) >= HANDLED_WITHIN;
        self.handled = self.waiting.take_if(is_handled).or(self.handled);
    }
}

impl DisruptiveServer {
    pub fn new(plan: &Plan) -> DisruptiveServer {
        DisruptiveServer {
            timeout: plan.knobs.election.min.0,
            has_check_quorum: plan.knobs.check_quorum,
            servers: NodeMap::default(),
        }
    }

    /// A message has arrived.
    #[inline(always)]
    fn delivered(&mut self, known: &GhostState, packet: &Packet, wire: &MessageSummary) {
        let to = packet.to;
        if let MessageSummary::VoteRequest { term, pre: true, .. } = wire
            && known.dialect.has(Difference::RepliesWaitForDisk)
        {
            // A pre-vote for a term that has begun disrupts nothing.
            let own = known.memory(to).map(|memory| memory.term).filter(|own| own < term);
            let must_deny = own.is_some_and(|own| self.check(known, to, own, "").is_err());
            let asked = &mut self.servers.slot(to).get_or_insert_default().pre_votes;
            let since = asked.entry((packet.from, *term)).or_insert(Some(known.stamp.at));
            *since = since.filter(|_| must_deny);
        }
        // A server that still boots has no memory, but may obey a TimeoutNow request afterwards.
        match wire {
            MessageSummary::Append { term, .. } | MessageSummary::Install { term, .. }
                if known.memory(to).is_some_and(|memory| *term >= memory.term) =>
            {
                let (now, contact) =
                    (known.stamp.at, self.servers.slot(to).get_or_insert_default());
                contact.update_handled(now);
                if known.dialect.has(Difference::QueuedRequests) {
                    // The answer may be to an earlier copy, so the time counts from the sending.
                    let request = ((packet.from, packet.call), (*term, packet.sent));
                    contact.queued = Some(request);
                } else if contact.waiting.is_none_or(|(waiting, _)| waiting < *term) {
                    contact.waiting = Some((*term, now));
                }
            }
            MessageSummary::Other { term: Term(0) }
                if known.dialect.has(Difference::TimeoutNowWithoutTerm) =>
            {
                self.servers
                    .slot(to)
                    .get_or_insert_default()
                    .unused_requests
                    .push_back(known.stamp.at);
            }
            // A TimeoutNow request has this summary. Other messages may have it too.
            MessageSummary::Other { term } => {
                let asked_in = &mut self.servers.slot(to).get_or_insert_default().asked_in;
                *asked_in = Some(*term).max(*asked_in);
            }
            _ => {}
        }
    }

    /// The packet grants a pre-vote for `term`.
    fn check_pre_vote(&mut self, known: &GhostState, packet: &Packet, term: Term) -> CheckResult {
        let Packet { from, to, .. } = *packet;
        let Some(memory) = known.memory(from) else { return Ok(()) };
        let asked = self.servers.get(&from).and_then(|it| it.pre_votes.get(&(to, term)));
        let was_free = asked.is_some_and(|it| it.is_none_or(|at| !known.is_steady_since(from, at)));
        let is_for_leader = known.dialect.has(Difference::PreVoteForOwnLeader)
            && known.leaders.get(&memory.term) == Some(&to);
        let is_released = known.dialect.has(Difference::TransferEndsLeases)
            && self.servers.get(&from).is_some_and(|it| it.asked_in == Some(memory.term));
        if was_free || is_for_leader || is_released {
            return Ok(());
        }
        self.check(known, from, memory.term, "grants a pre-vote")
    }

    /// Fails if the server has recently heard from the leader of `term`. `does` describes what the
    /// server must not do then.
    fn check(&mut self, known: &GhostState, node: NodeId, term: Term, does: &str) -> CheckResult {
        let Some(contact) = self.servers.get_mut(&node) else { return Ok(()) };
        contact.update_handled(known.stamp.at);
        let Some((heard, at)) = contact.handled else { return Ok(()) };
        let passed = known.min_elapsed(node, at);
        let is_recent = known.is_steady_since(node, at) && passed + HANDLED_WITHIN < self.timeout;
        if heard != term || !is_recent {
            return Ok(());
        }
        Err(format!(
            "{node} {does}, although it heard from the leader of {term} {passed:?} ago by its own \
             clock; the shortest election timeout is {:?}",
            self.timeout
        ))
    }
}

impl Invariant for DisruptiveServer {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Delivered { packet, wire: Some(wire) } => {
                self.delivered(known, packet, wire);
                Ok(())
            }
            Fact::Sent { packet, wire: Some(MessageSummary::AppendReply { match_index, .. }) }
                if known.dialect.has(Difference::QueuedRequests) =>
            {
                let contact = self.servers.slot(packet.from).get_or_insert_default();
                let answered = contact.queued.take_if(|it| it.0 == (packet.to, packet.call));
                if let Some((_, (_, sent))) = answered.filter(|_| *match_index > Some(Index(0))) {
                    contact.unused_requests.retain(|arrived| *arrived >= sent);
                }
                let counts =
                    match_index.is_some() || !known.dialect.has(Difference::RejectionKeepsTimer);
                contact.handled = answered.filter(|_| counts).map(|it| it.1).or(contact.handled);
                Ok(())
            }
            Fact::Emitted { node, event: Event::Term { .. } }
                if known.dialect.has(Difference::CandidateInTerm) =>
            {
                let left = known.memory(*node).map(|memory| memory.term);
                self.servers.slot(*node).get_or_insert_default().left = left;
                Ok(())
            }
            Fact::Emitted { node, event: Event::Role { role, term } } => {
                let left = self.servers.get(node).and_then(|contact| contact.left);
                // A candidate has just left the term in which it followed the leader.
                let own = match role {
                    Role::PreCandidate => *term,
                    Role::Candidate => left.unwrap_or(Term(term.0.saturating_sub(1))),
                    Role::Follower | Role::Leader => return Ok(()),
                };
                let asked_in = self.servers.get(node).and_then(|contact| contact.asked_in);
                let is_alone = known.dialect.has(Difference::SoleVoterCampaignsAtOnce)
                    && known.configuration_of(*node).voters == (*node).into();
                if asked_in == Some(own) || is_alone {
                    return Ok(());
                }
                self.check(known, *node, own, "campaigns").or_else(|why| {
                    let unused =
                        &mut self.servers.slot(*node).get_or_insert_default().unused_requests;
                    unused.pop_front().map(drop).ok_or(why)
                })
            }
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::VoteReply { pre: true, granted: true, term }),
            } if self.has_check_quorum || !known.dialect.has(Difference::PreVoteIgnoresLeader) => {
                self.check_pre_vote(known, packet, *term)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, heartbeat, node, packet};

    fn deliver(harness: &mut Harness<DisruptiveServer>, wire: &MessageSummary) {
        let packet = packet(1, 2);
        harness.observe(&Fact::Delivered { packet: &packet, wire: Some(wire) }).unwrap();
    }

    /// S2 has received a heartbeat of term 1. Since then, `percent` percent of the shortest
    /// election timeout have passed.
    fn follower(percent: u32) -> Harness<DisruptiveServer> {
        let plan = Plan::default();
        let mut harness = Harness::new(3, DisruptiveServer::new(&plan));
        harness.enter_term(2, 1, None);
        deliver(&mut harness, &heartbeat(1));
        harness.now += plan.knobs.election.min.0 * percent / 100;
        harness
    }

    fn starts(harness: &mut Harness<DisruptiveServer>, role: Role, term: u64) -> CheckResult {
        harness.emit(2, Event::Role { role, term: Term(term) })
    }

    #[test]
    fn a_server_campaigns_only_an_election_timeout_after_the_last_heartbeat() {
        let why = starts(&mut follower(50), Role::PreCandidate, 1).unwrap_err();
        assert!(why.contains("heard from the leader of T1 150ms"), "{why}");
        assert!(starts(&mut follower(50), Role::Candidate, 2).is_err());
        assert_eq!(starts(&mut follower(100), Role::PreCandidate, 1), Ok(()));
        assert_eq!(starts(&mut follower(0), Role::Candidate, 2), Ok(()), "not handled yet");
        assert_eq!(starts(&mut follower(50), Role::Candidate, 3), Ok(()), "T2 had no leader");
        let mut paused = follower(50);
        paused.observe(&Fact::TimersDisturbed { node: node(2), rate: None }).unwrap();
        assert_eq!(starts(&mut paused, Role::Candidate, 2), Ok(()));
    }

    #[test]
    fn only_the_leader_of_the_current_term_can_ask_for_a_campaign() {
        // The request of an earlier leader may arrive last.
        for (terms, is_fine) in [(vec![0], false), (vec![1], true), (vec![1, 0], true)] {
            let mut harness = follower(50);
            for &term in &terms {
                deliver(&mut harness, &MessageSummary::Other { term: Term(term) });
            }
            let result = starts(&mut harness, Role::Candidate, 2);
            assert_eq!(result.is_ok(), is_fine, "leaders of the terms {terms:?} have asked");
        }
    }

    #[test]
    fn a_request_to_campaign_may_arrive_during_a_boot() {
        let mut harness = follower(50);
        harness.observe(&Fact::Crashed { node: node(2) }).unwrap();
        deliver(&mut harness, &MessageSummary::Other { term: Term(1) });
        harness.boot(2);
        deliver(&mut harness, &heartbeat(1));
        harness.now += 2 * HANDLED_WITHIN;
        assert_eq!(starts(&mut harness, Role::Candidate, 2), Ok(()));
    }

    #[test]
    fn a_server_that_hears_from_its_leader_refuses_pre_votes() {
        let reply = |granted| MessageSummary::VoteReply { term: Term(2), granted, pre: true };
        assert!(follower(50).send(2, 3, &reply(true)).unwrap_err().contains("grants a pre-vote"));
        assert_eq!(follower(50).send(2, 3, &reply(false)), Ok(()));
        assert_eq!(follower(100).send(2, 3, &reply(true)), Ok(()));
    }
}
