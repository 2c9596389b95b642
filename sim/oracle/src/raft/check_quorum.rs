//! With check quorum, a leader that loses contact with the majority steps down: another server may
//! already lead, and clients should look for that server.
//!
//! The limit cannot raise a false alarm. Suppose that a leader checks once in each election timeout
//! *E* whether a majority has answered within the last *E*. Let *t* be the latest time such that a
//! majority has answered at *t* or later. The first check after *t* may still succeed. The second
//! check fails, at most 2 *E* after *t*.
//!
//! - A running server handles messages and timers within [`HANDLED_WITHIN`]. If the leader was
//!   paused, or if its clock has jumped or changed its rate, then its next check still follows
//!   within *E*. [`GhostState::min_elapsed`] counts only from then on, by the leader's own clock.
//! - This check counts every answer that arrives at the leader, so *t* is never too early.
//! - If the voters have changed, the time starts again.
//! - The first answers to a new leader can take as long as its votes did. So its first check may
//!   come after twice that time.

use crate::ghost::ghost_state::HANDLED_WITHIN;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap, Quorums};
use labrpc::{Event, Index, NodeId, Role, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::MessageSummary;
use sim_model::system::{Difference, QuorumFor};
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "check-quorum",
    property: "With check quorum, a leader steps down within two election timeouts after a \
               majority of the voters last answered it",
    source: "thesis 6.2",
    lesson: "A leader without a majority can commit nothing, and keeps its clients from finding \
             the next leader. Record when each follower last answered, and check regularly whether \
             a majority has answered within an election timeout.",
    watches: &[
        FactKind::RoleEvent,
        FactKind::TermEvent,
        FactKind::Delivered,
        FactKind::LeaderMessage,
        FactKind::OtherEvent,
    ],
    when: When::Before,
    needs: Needs::EventsAndWire,
};

pub struct CheckQuorum {
    /// The time within which a leader must step down. `None`: leaders do not check their quorum.
    limit: Option<Duration>,
    leaders: NodeMap<Leadership>,
    /// When each server last voted for itself.
    campaigns: NodeMap<Time>,
}

/// The contact of a leader with its voters.
struct Leadership {
    quorums: Quorums,
    /// When each follower last answered.
    answered: NodeMap<Time>,
    /// The limit counts from this time. A majority has answered at this time or later, or the
    /// leader was elected then, or this check noticed then that the voters had changed.
    confirmed: Time,
    /// When the leader was elected, and how long its campaign took.
    elected: (Time, Duration),
    /// With [`Difference::HeartbeatsDuringWrites`]: since when the leader is known to be beyond the
    /// limit with a durable log, and where this log ends.
    overdue: Option<(Time, Index)>,
}

impl Leadership {
    /// Whether [`Difference::HeartbeatsDuringWrites`] applies: the leader writes, or may just have
    /// finished a write.
    fn waits_for_disk(&mut self, known: &GhostState, me: NodeId) -> bool {
        if !known.dialect.has(Difference::HeartbeatsDuringWrites) {
            return false;
        }
        let stored = known.server(me).durable.log.last();
        self.overdue.take_if(|(since, last)| *last != stored || *since < self.confirmed);
        known.memory(me).is_some_and(|memory| memory.log.last() > stored) || {
            let (since, _) = self.overdue.get_or_insert((known.stamp.at, stored));
            known.min_elapsed(me, *since) <= HANDLED_WITHIN
        }
    }

    /// The latest time such that a majority has answered at this time or later. The leader counts
    /// as if it answered now.
    fn last_majority(&self, me: NodeId, now: Time) -> Option<Time> {
        let answered = |voter: NodeId| {
            let last = self.answered.get(&voter).copied().unwrap_or(Time::ZERO);
            if voter == me { now } else { last }
        };
        let (quorums, voters) = (self.quorums, self.quorums.voters());
        let since = |time: Time| voters.iter().filter(|it| answered(*it) >= time).collect();
        let has_quorum = |time: &Time| quorums.unmet(QuorumFor::Commit, since(*time)).is_none();
        voters.iter().map(answered).filter(has_quorum).max()
    }
}

impl CheckQuorum {
    pub fn new(plan: &Plan) -> CheckQuorum {
        let limit = plan.knobs.election.max.0 * 2 + HANDLED_WITHIN;
        CheckQuorum {
            limit: plan.knobs.check_quorum.then_some(limit),
            leaders: NodeMap::default(),
            campaigns: NodeMap::default(),
        }
    }

    /// How long the campaign of a new leader has taken by its own clock. After a pause or a jump of
    /// that clock, it may have been any time, but no leader allows for more than a few limits.
    fn campaign_time(&self, known: &GhostState, node: NodeId, limit: Duration) -> Duration {
        match self.campaigns.get(&node) {
            Some(began) if known.is_steady_since(node, *began) => known.min_elapsed(node, *began),
            Some(_) => 4 * limit,
            None => Duration::ZERO,
        }
    }

    /// Checks a server that sends a message as leader.
    #[inline(always)]
    fn still_leads(&mut self, known: &GhostState, node: NodeId, limit: Duration) -> CheckResult {
        let Some(leader) = self.leaders.get_mut(&node) else { return Ok(()) };
        if known.min_elapsed(node, leader.confirmed) <= limit {
            return Ok(());
        }
        let (now, quorums) = (known.stamp.at, known.quorums_of(node));
        if leader.quorums.sets != quorums.sets {
            (leader.quorums, leader.confirmed) = (quorums, now);
            return Ok(());
        }
        let last = leader.last_majority(node, now);
        leader.confirmed = leader.confirmed.max(last.unwrap_or(now));
        let silence = known.min_elapsed(node, leader.confirmed);
        let (elected_at, campaign) = leader.elected;
        let is_new = known.min_elapsed(node, elected_at) <= 2 * campaign + limit / 2;
        if silence <= limit || is_new || leader.waits_for_disk(known, node) {
            return Ok(());
        }
        Err(format!(
            "{node} still leads, although no majority of {} has answered for {silence:?} by its \
             own clock; the limit is {limit:?}",
            quorums.voters()
        ))
    }
}

impl Invariant for CheckQuorum {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Some(limit) = self.limit else { return Ok(()) };
        let now = known.stamp.at;
        match fact {
            Fact::Emitted { node, event: Event::Role { role: Role::Leader, .. } } => {
                let quorums = known.quorums_of(*node);
                let leader = Leadership {
                    quorums,
                    answered: NodeMap::default(),
                    confirmed: now,
                    elected: (now, self.campaign_time(known, *node, limit)),
                    overdue: None,
                };
                self.leaders.insert(*node, leader);
            }
            Fact::Emitted { node, event: Event::Term { vote, .. } } if *vote == Some(*node) => {
                self.campaigns.insert(*node, now);
            }
            Fact::Emitted { node, event: Event::Role { .. } } => _ = self.leaders.remove(node),
            Fact::Emitted { node, event: Event::Transfer { .. } }
                if known.dialect.has(Difference::TransferRestartsTimer) =>
            {
                self.leaders.get_mut(node).into_iter().for_each(|leader| leader.confirmed = now);
            }
            Fact::Delivered { packet, wire: Some(wire) } => {
                use MessageSummary::{AppendReply, InstallReply};
                if matches!(wire, AppendReply { .. } | InstallReply { .. })
                    && let Some(leader) = self.leaders.get_mut(&packet.to)
                {
                    leader.answered.insert(packet.from, now);
                }
            }
            Fact::Sent { packet, .. } => return self.still_leads(known, packet.from, limit),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, heartbeat, node, packet};
    use labrpc::{Index, Term};

    /// S1 leads a cluster of three servers.
    fn leader(check_quorum: bool) -> Harness<CheckQuorum> {
        let mut plan = Plan::default();
        plan.knobs.check_quorum = check_quorum;
        let mut harness = Harness::new(3, CheckQuorum::new(&plan));
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        harness
    }

    /// The longest election timeout.
    fn timeout() -> Duration {
        Plan::default().knobs.election.max.0
    }

    fn answer(harness: &mut Harness<CheckQuorum>, from: u32) {
        let packet = packet(from, 1);
        let wire = MessageSummary::AppendReply { term: Term(1), match_index: Some(Index(0)) };
        harness.observe(&Fact::Delivered { packet: &packet, wire: Some(&wire) }).unwrap();
    }

    fn heartbeat_after(harness: &mut Harness<CheckQuorum>, passed: Duration) -> CheckResult {
        harness.now += passed;
        harness.send(1, 2, &heartbeat(1))
    }

    #[test]
    fn a_leader_may_lead_for_two_election_timeouts_after_the_last_answer() {
        let mut harness = leader(true);
        harness.now += timeout();
        answer(&mut harness, 2);
        assert_eq!(heartbeat_after(&mut harness, 2 * timeout()), Ok(()));
        let why = heartbeat_after(&mut harness, timeout()).unwrap_err();
        assert!(why.contains("no majority of {S1 S2 S3} has answered"), "{why}");
        assert_eq!(heartbeat_after(&mut leader(false), 9 * timeout()), Ok(()));
    }

    #[test]
    fn the_time_before_a_pause_does_not_count() {
        let mut harness = leader(true);
        harness.now += 9 * timeout();
        harness.observe(&Fact::TimersDisturbed { node: node(1), rate: None }).unwrap();
        assert_eq!(heartbeat_after(&mut harness, 2 * timeout()), Ok(()));
        assert!(heartbeat_after(&mut harness, timeout()).is_err());
    }
}
