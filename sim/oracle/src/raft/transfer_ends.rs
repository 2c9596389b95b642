//! A transfer of leadership ends. Until then the leader accepts no commands, so a transfer that
//! never ends stops the cluster.
//!
//! The limit cannot raise a false alarm. When a transfer starts, the leader sets a deadline, at
//! most an election timeout ahead. A running server handles an expired timer within
//! [`HANDLED_WITHIN`]. If the leader was paused, or if its clock has jumped or changed its rate,
//! then at most an election timeout is left until the deadline. [`GhostState::min_elapsed`] counts
//! only from then on, by the leader's own clock.

use crate::ghost::ghost_state::HANDLED_WITHIN;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::{Event, Index, NodeId, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::Difference;
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "transfer-ends",
    property: "A leader that starts a leadership transfer steps down or gives up the transfer \
               within an election timeout",
    source: "thesis 3.10",
    lesson: "A leader accepts no commands during a transfer. The successor can crash, and the \
             message that asks it to campaign can be lost. Give each transfer a deadline, and \
             check the deadline with the leader's other timers.",
    watches: &[FactKind::RoleEvent, FactKind::OtherEvent, FactKind::LeaderMessage],
    when: When::Before,
    needs: Needs::EventsAndWire,
};

pub struct TransferEnds {
    /// The longest election timeout.
    timeout: Duration,
    /// The transfers in progress, by leader: the successor, the start, and the last entry then.
    transfers: NodeMap<(NodeId, Time, Index)>,
}

impl TransferEnds {
    pub fn new(plan: &Plan) -> TransferEnds {
        TransferEnds { timeout: plan.knobs.election.max.0, transfers: NodeMap::default() }
    }
}

impl Invariant for TransferEnds {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, _: &Fact<'_>) -> Option<&'static str> {
        known.dialect.has(Difference::TransferIsFinal).then_some(
            "The successor needs the whole log to win. Find the call that appends an entry \
             without a check for a transfer.",
        )
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let last = |node| known.memory(node).map_or(Index(0), |memory| memory.log.last());
        match fact {
            Fact::Emitted { node, event: Event::Transfer { to } } => {
                let end = self.transfers.get(node).map_or(last(*node), |(.., end)| *end);
                self.transfers.insert(*node, (*to, known.stamp.at, end));
            }
            Fact::Emitted { node, event: Event::TransferFailed { .. } | Event::Role { .. } } => {
                self.transfers.remove(node);
            }
            // Only a leader sends AppendEntries and InstallSnapshot, so the server still leads.
            Fact::Sent { packet, .. } => {
                let Some((to, since, end)) = self.transfers.get(&packet.from) else {
                    return Ok(());
                };
                if known.dialect.has(Difference::TransferIsFinal) {
                    return match packet.from {
                        leader if last(leader) <= *end => Ok(()),
                        leader => Err(format!(
                            "{leader} appends {} after its transfer to {to}",
                            end.next()
                        )),
                    };
                }
                let passed = known.min_elapsed(packet.from, *since);
                if passed > self.timeout + HANDLED_WITHIN {
                    return Err(format!(
                        "{} has been transferring its leadership to {to} for {passed:?} by its \
                         own clock; the longest election timeout is {:?}",
                        packet.from, self.timeout
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, heartbeat, node};

    /// S1 leads and transfers its leadership to S2.
    fn transferring() -> Harness<TransferEnds> {
        let mut harness = Harness::new(3, TransferEnds::new(&Plan::default()));
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        harness.emit(1, Event::Transfer { to: node(2) }).unwrap();
        harness
    }

    fn heartbeat_after(harness: &mut Harness<TransferEnds>, passed: Duration) -> CheckResult {
        harness.now += passed;
        harness.send(1, 3, &heartbeat(1))
    }

    #[test]
    fn a_transfer_may_last_for_the_longest_election_timeout() {
        let timeout = Plan::default().knobs.election.max.0;
        let mut harness = transferring();
        assert_eq!(heartbeat_after(&mut harness, timeout), Ok(()));
        assert!(heartbeat_after(&mut harness, timeout).unwrap_err().contains("to S2 for"));
        let mut harness = transferring();
        harness.emit(1, Event::TransferFailed { to: node(2) }).unwrap();
        assert_eq!(heartbeat_after(&mut harness, 2 * timeout), Ok(()));
    }

    #[test]
    fn the_leaders_own_clock_counts_while_it_runs() {
        let timeout = Plan::default().knobs.election.max.0;
        let disturbed = |rate| Fact::TimersDisturbed { node: node(1), rate };
        let mut harness = transferring();
        harness.observe(&disturbed(Some(500_000))).unwrap();
        assert_eq!(heartbeat_after(&mut harness, 2 * timeout), Ok(()), "the clock is slow");
        harness.observe(&disturbed(None)).unwrap();
        assert_eq!(heartbeat_after(&mut harness, 2 * timeout), Ok(()), "the server was paused");
        assert!(heartbeat_after(&mut harness, timeout).is_err());
    }
}
