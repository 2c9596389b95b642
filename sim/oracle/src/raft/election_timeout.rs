//! A server resets its election timer when Figure 2 says so, and at no other time.
//!
//! The timer is invisible, so the check looks at when the server campaigns. It must not do so
//! within the shortest election timeout after a vote, and it must do so within the longest timeout
//! after the last event that may reset the timer. (`disruptive-server` checks the reset for a
//! message from the leader.)
//!
//! Only plans with strict checks get this one, because other implementations have further rules.
//! Ours have some too, so a server may stay a follower while it is not a voter, while it waits for
//! its disk, after it has lost data, and after a campaign that may have lengthened its timeout.

use crate::ghost::ghost_state::HANDLED_WITHIN;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::{Event, NodeId, Role, Term, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::MessageSummary;
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "election-timeout",
    property: "In a swarm, a server of the labs resets its election timer when it votes, but not \
               when it refuses a vote or hears from a deposed leader",
    source: "Figure 2, rules for followers and candidates; §5.2",
    lesson: "Only three things reset the election timer: a request from the current leader, a \
             granted vote, and the start of an election. With more resets, the one server that \
             can win may never campaign. With fewer, it disturbs the candidate that it voted for.",
    watches: &[
        FactKind::Booting,
        FactKind::DataLost,
        FactKind::Delivered,
        FactKind::OtherEvent,
        FactKind::OtherMessage,
        FactKind::RecoveredEvent,
        FactKind::RoleEvent,
        FactKind::SnapshotEvent,
        FactKind::TermEvent,
        FactKind::VoteMessage,
    ],
    when: When::Before,
    needs: Needs::EventsAndWire,
};

pub(super) struct ElectionTimeout {
    /// The shortest and the longest timeout. `None`: the plan does not have this check.
    range: Option<(Duration, Duration)>,
    timers: NodeMap<Timer>,
}

#[derive(Default)]
struct Timer {
    /// The latest time at which the server may have reset its timer. `None`: its term or vote may
    /// not be durable yet, and until then it lets timeouts pass.
    reset: Option<Time>,
    /// When it last voted in this boot, and for whom.
    vote: Option<(Time, NodeId)>,
    /// The latest term whose leader may have asked it to campaign. The request can wait for any
    /// time, during a pause or a boot.
    asked: Option<Term>,
    /// It has campaigned, and has not accepted a leader since.
    may_be_longer: bool,
    has_lost_data: bool,
}

impl Timer {
    fn renew(&mut self, now: Time) {
        self.reset = self.reset.map(|_| now);
    }

    /// The server begins an election, or a pre-vote.
    fn check_early(&self, known: &GhostState, node: NodeId, shortest: Duration) -> CheckResult {
        let Some((at, candidate)) = self.vote else { return Ok(()) };
        let passed = known.min_elapsed(node, at);
        let is_asked = known.memory(node).is_some_and(|memory| self.asked >= Some(memory.term));
        if is_asked || !known.is_steady_since(node, at) || passed + HANDLED_WITHIN >= shortest {
            return Ok(());
        }
        Err(format!(
            "{node} campaigns, although it voted for {candidate} {passed:?} ago by its own clock; \
             the shortest election timeout is {shortest:?}"
        ))
    }

    /// The server shows that it is running.
    fn check_late(&self, known: &GhostState, node: NodeId, longest: Duration) -> CheckResult {
        let Some(reset) = self.reset else { return Ok(()) };
        let passed = known.min_elapsed(node, reset);
        if passed <= longest + 2 * HANDLED_WITHIN
            || self.may_be_longer
            || self.has_lost_data
            || known.memory(node).is_none_or(|memory| memory.role != Role::Follower)
            || !known.configuration_of(node).voters.contains(node)
        {
            return Ok(());
        }
        Err(format!(
            "{node} is still a follower, although it has neither heard from a leader nor voted for \
             {passed:?} by its own clock; the longest election timeout is {longest:?}"
        ))
    }

    fn emitted(
        &mut self,
        known: &GhostState,
        (node, event): (NodeId, &Event),
        (shortest, longest): (Duration, Duration),
    ) -> CheckResult {
        let now = known.stamp.at;
        match *event {
            Event::Recovered { .. } => {
                (self.reset, self.vote, self.may_be_longer) = (Some(now), None, false);
            }
            Event::Term { vote, .. } => {
                let has_pre_voted =
                    known.memory(node).is_some_and(|it| it.role == Role::PreCandidate);
                if vote == Some(node) && !has_pre_voted {
                    self.check_early(known, node, shortest)?;
                    self.check_late(known, node, longest)?;
                }
                self.reset = None;
                self.vote = vote.map(|candidate| (now, candidate)).or(self.vote);
                self.may_be_longer |= vote == Some(node);
            }
            Event::Role { role, .. } => {
                if role == Role::PreCandidate {
                    self.check_early(known, node, shortest)?;
                    self.check_late(known, node, longest)?;
                }
                self.renew(now);
            }
            // The last chunk may have waited for the disk, and its reply waits again.
            Event::Installed { .. } | Event::InstallRefused { .. } => self.renew(now),
            Event::RepairStarted { .. } | Event::LogLost { .. } => self.has_lost_data = true,
            _ => {}
        }
        Ok(())
    }

    fn sent(
        &mut self,
        known: &GhostState,
        (node, message): (NodeId, &MessageSummary),
        longest: Duration,
    ) -> CheckResult {
        let now = known.stamp.at;
        match *message {
            MessageSummary::AppendReply { match_index: Some(_), .. } => {
                self.may_be_longer = false;
                self.renew(now);
            }
            // The chunk or the vote may have waited for the disk.
            MessageSummary::InstallReply { .. }
            | MessageSummary::VoteReply { granted: true, pre: false, .. } => self.renew(now),
            MessageSummary::AppendReply { .. } | MessageSummary::VoteReply { .. } => {
                self.check_late(known, node, longest)?;
            }
            _ => return Ok(()),
        }
        // Apart from a granted pre-vote, each of these replies waits until the term is durable.
        if self.reset.is_none()
            && !matches!(message, MessageSummary::VoteReply { granted: true, pre: true, .. })
            && let Some(memory) = known.memory(node)
            && let durable = &known.server(node).durable
            && (memory.term, memory.vote) == (durable.term, durable.vote)
        {
            self.reset = Some(now);
        }
        Ok(())
    }
}

impl ElectionTimeout {
    pub(super) fn new(plan: &Plan) -> ElectionTimeout {
        let range = (plan.knobs.election.min.0, plan.knobs.election.max.0);
        ElectionTimeout { range: plan.is_strict().then_some(range), timers: NodeMap::default() }
    }

    fn timer(&mut self, node: NodeId) -> &mut Timer {
        self.timers.slot(node).get_or_insert_default()
    }
}

impl Invariant for ElectionTimeout {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Some(range) = self.range else { return Ok(()) };
        match *fact {
            Fact::Emitted { node, event } => self.timer(node).emitted(known, (node, event), range),
            Fact::Sent { packet, wire: Some(wire) } => {
                self.timer(packet.from).sent(known, (packet.from, wire), range.1)
            }
            Fact::Delivered { packet, wire: Some(wire) } => {
                let now = known.stamp.at;
                let timer = self.timer(packet.to);
                let own = known.memory(packet.to).map(|memory| memory.term);
                match *wire {
                    MessageSummary::Append { term, .. } | MessageSummary::Install { term, .. }
                        if Some(term) >= own =>
                    {
                        timer.renew(now);
                    }
                    // A TimeoutNow request has this summary.
                    MessageSummary::Other { term } => timer.asked = timer.asked.max(Some(term)),
                    _ => {}
                }
                Ok(())
            }
            Fact::DataLost { node, .. } | Fact::Booting { node, is_damaged: true, .. } => {
                self.timer(node).has_lost_data = true;
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, heartbeat, packet};

    /// The election timeout is between 300 and 600 ms.
    fn cluster() -> Harness<ElectionTimeout> {
        let mut plan = Plan::default();
        plan.set(labrpc::settings::STRICT_CHECKS.name, 1);
        Harness::new(3, ElectionTimeout::new(&plan))
    }

    #[test]
    fn a_server_waits_for_the_candidate_that_it_has_voted_for() {
        for (millis, is_fine) in [(100, false), (300, true)] {
            let mut harness = cluster();
            harness.enter_term(2, 1, Some(3));
            harness.now += Duration::from_millis(millis);
            let result = harness.emit(2, Event::Role { role: Role::PreCandidate, term: Term(1) });
            assert_eq!(result.is_ok(), is_fine, "{result:?}");
        }
    }

    #[test]
    fn a_request_to_campaign_may_wait_but_counts_only_in_its_term() {
        for (asked, is_fine) in [(1, false), (2, true)] {
            let mut harness = cluster();
            let wire = Some(&MessageSummary::Other { term: Term(asked) });
            harness.observe(&Fact::Delivered { packet: &packet(3, 2), wire }).unwrap();
            harness.now += Duration::from_millis(200);
            harness.enter_term(2, 2, Some(3));
            let result = harness.emit(2, Event::Term { term: Term(3), vote: Some(NodeId(2)) });
            assert_eq!(result.is_ok(), is_fine, "{result:?}");
        }
    }

    #[test]
    fn only_a_current_leader_keeps_a_follower_from_campaigning() {
        let refusal = MessageSummary::VoteReply { term: Term(2), granted: false, pre: false };
        for (term, is_fine) in [(1, false), (2, true)] {
            let mut harness = cluster();
            harness.enter_term(2, 2, None);
            harness.send(2, 3, &refusal).unwrap();
            harness.now += Duration::from_millis(400);
            let wire = Some(&heartbeat(term));
            harness.observe(&Fact::Delivered { packet: &packet(1, 2), wire }).unwrap();
            harness.now += Duration::from_millis(400);
            assert_eq!(harness.send(2, 3, &refusal).is_ok(), is_fine, "a leader of T{term}");
        }
    }
}
