//! A lease must rest on promises that the followers have made, and they must keep them (thesis
//! 6.4.1).
//!
//! A lease that breaks this rule returns stale data only if its leader is replaced in the last
//! moments of the lease. So the check follows the messages instead of waiting for that damage.

use super::confirmations::Confirmations;
use labrpc::sim::{NodeSet, TRUE_RATE};
use labrpc::{Event, NodeId, Term, Time};
use sim_model::plan::{LEASE_RATES, Plan, ReadMode};
use sim_oracle::GhostState;
use std::collections::BTreeMap;
use std::time::Duration;

/// Clocks round to nanoseconds, and a server reads its clock a little before it acts.
const ROUNDING: Duration = Duration::from_micros(100);

pub(super) struct Leases {
    /// The shortest election timeout. A follower's promise lasts this long on its own clock.
    promise: Duration,
    /// When each server has booted, unless it found no term on its disk.
    restarted: BTreeMap<NodeId, Time>,
    /// The terms in which a leader has begun a transfer.
    transfers: Vec<Term>,
    /// The servers that a leader may ever have asked to campaign.
    successors: NodeSet,
}

impl Leases {
    pub(super) fn of(plan: &Plan) -> Option<Leases> {
        (plan.knobs.reads == ReadMode::Lease).then(|| Leases {
            promise: plan.knobs.election.min.0,
            restarted: BTreeMap::new(),
            transfers: Vec::new(),
            successors: NodeSet::NONE,
        })
    }

    pub(super) fn booting(&mut self, now: Time, node: NodeId) {
        self.restarted.insert(node, now);
    }

    /// A leader also hands over when it has removed itself, and then reports no transfer.
    pub(super) fn asked_to_campaign(&mut self, node: NodeId) {
        self.successors = self.successors.or(node.into());
    }

    /// `known` has not learned of the event yet.
    pub(super) fn emitted(
        &mut self,
        known: &GhostState,
        confirmations: &Confirmations,
        (now, node, event): (Time, NodeId, &Event),
    ) -> Result<(), String> {
        let term = known.memory(node).map(|memory| memory.term);
        match *event {
            Event::Recovered { term: Term(0), .. } => _ = self.restarted.remove(&node),
            Event::Transfer { .. } => self.transfers.extend(term),
            Event::Term { vote: Some(candidate), .. }
                if candidate != node && !self.successors.contains(candidate) =>
            {
                return self.check_vote(known, now, node, candidate);
            }
            Event::LeaseRead { .. } if term.is_some_and(|it| self.transfers.contains(&it)) => {
                return Err(format!(
                    "{node} reads under a lease, although it has begun a transfer in this term, \
                     and the others vote for a successor without waiting"
                ));
            }
            Event::LeaseRead { left, .. } => {
                return self.check_length(known, confirmations, (now, node), left);
            }
            _ => {}
        }
        Ok(())
    }

    /// A server that has restarted does not know what it has promised.
    fn check_vote(
        &self,
        known: &GhostState,
        now: Time,
        node: NodeId,
        candidate: NodeId,
    ) -> Result<(), String> {
        let Some(&at) = self.restarted.get(&node) else { return Ok(()) };
        let passed = now.since(at) * known.server(node).clock_rate / TRUE_RATE;
        if !known.is_steady_since(node, at) || passed + ROUNDING >= self.promise {
            return Ok(());
        }
        Err(format!(
            "{node} votes for {candidate} only {passed:?} after its restart, but a lease may rely \
             on its earlier replies for {:?}",
            self.promise
        ))
    }

    /// The leader may have the slowest clock, and its followers the fastest.
    fn check_length(
        &self,
        known: &GhostState,
        confirmations: &Confirmations,
        (now, node): (Time, NodeId),
        left: Duration,
    ) -> Result<(), String> {
        let longest = self.promise * *LEASE_RATES.start() / *LEASE_RATES.end();
        let Some(used) = (longest + ROUNDING).checked_sub(left) else {
            return Err(format!(
                "{node} reads under a lease that lasts for another {left:?}, but if clocks drift, \
                 the promises of its followers last only for {longest:?}"
            ));
        };
        let age = used * TRUE_RATE / known.server(node).clock_rate;
        let began = Time::from_nanos(now.nanos().saturating_sub(age.as_nanos() as u64));
        let backers =
            confirmations.since(node, began).filter(|_| known.is_steady_since(node, began));
        if backers.is_none_or(|it| known.quorums_of(node).suffice(it)) {
            return Ok(());
        }
        Err(format!(
            "{node} reads under a lease that lasts for another {left:?} of at most {longest:?}, but \
             no majority has replied to a message that it sent in the last {age:?}"
        ))
    }
}
