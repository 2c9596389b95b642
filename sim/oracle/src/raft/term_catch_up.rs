//! A server that receives a message with a later term enters this term.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::{Direction, Event, NodeId, Term, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, MessageSummary};
use std::collections::BTreeMap;
use std::time::Duration;

/// The task that receives a message may pass it to another one. Each poll takes less than a
/// microsecond, but a further message can arrive meanwhile.
const PASSED_ON_WITHIN: Duration = Duration::from_micros(20);

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "term-catch-up",
    property: "After a server has handled a message with a later term, it is in that term or a \
               later one, unless it ignored a vote request because it had a leader",
    source: "Figure 2, rules for all servers: if RPC request or response contains term T > \
             currentTerm, set currentTerm = T, convert to follower; §5.1",
    lesson: "Terms are a logical clock, which works only if every message can advance it. Compare \
             the terms first, for requests and replies alike. Only one check may come earlier: \
             whether to ignore a vote request because there is a leader (thesis 4.2.3).",
    watches: &[
        FactKind::Delivered,
        FactKind::Idle,
        FactKind::IgnoredEvent,
        FactKind::Crashed,
        FactKind::VoteMessage,
        FactKind::OtherMessage,
    ],
    when: When::Before,
    // The term of a message is compared with the term that the server reports in its events.
    needs: Needs::EventsAndWire,
};

#[derive(Default)]
pub struct TermCatchUp {
    /// Only the servers with such messages: usually none.
    servers: NodeMap<Heard>,
    /// With [`Difference::QueuedRequests`]: the terms of such requests, by caller and call.
    queued: BTreeMap<(NodeId, u64), Term>,
}

impl TermCatchUp {
    /// Compares the terms when the server answers.
    fn with_queue(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let is_later = |term: &Term, node| known.memory(node).is_some_and(|it| it.term < *term);
        match fact {
            Fact::Delivered { packet, wire: Some(wire) }
                if packet.direction == Direction::Request =>
            {
                let later = wire.term().filter(|term| is_later(term, packet.to));
                self.queued.extend(later.map(|term| ((packet.from, packet.call), term)));
            }
            Fact::Sent { packet, wire } if packet.direction == Direction::Reply => {
                let (node, from) = (packet.from, packet.to);
                if let Some(term) = self.queued.remove(&(from, packet.call))
                    && is_later(&term, node)
                    && !keeps_term(known, *wire)
                {
                    return Err(format!(
                        "{node} answers a request of {term} from {from}, but is still in an earlier term"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn keeps_term(known: &GhostState, reply: Option<&MessageSummary>) -> bool {
    known.dialect.has(Difference::RefusalKeepsTerm)
        && matches!(reply, Some(MessageSummary::VoteReply { granted: false, .. }))
}

/// Messages that had a later term than their receiver when they arrived.
#[derive(Default)]
struct Heard {
    /// Queued, or being handled.
    waiting: Vec<(NodeId, Term)>,
    /// Handled. The server may still emit events for these messages, so its term is compared when
    /// a message arrives after `due`.
    handled: Vec<(NodeId, Term)>,
    due: Time,
}

impl Invariant for TermCatchUp {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            _ if known.dialect.has(Difference::QueuedRequests) => self.with_queue(known, fact),
            Fact::Sent { packet, wire } if keeps_term(known, *wire) => {
                if let Some(heard) = self.servers.get_mut(&packet.from) {
                    heard.waiting.retain(|(from, _)| *from != packet.to);
                    heard.handled.retain(|(from, _)| *from != packet.to);
                }
                Ok(())
            }
            Fact::Delivered { packet, wire } => {
                let Some(memory) = known.memory(packet.to) else { return Ok(()) };
                let (node, own) = (packet.to, memory.term);
                if let Some(heard) = self.servers.get_mut(&node)
                    && heard.due <= known.stamp.at
                {
                    if let Some((from, term)) = heard.handled.drain(..).find(|it| it.1 > own) {
                        return Err(format!(
                            "{node} handled a message of {term} from {from}, but is still in {own}"
                        ));
                    }
                    if heard.waiting.is_empty() {
                        self.servers.remove(&node);
                    }
                }
                if let Some(term) = wire.and_then(|wire| wire.term())
                    && term > own
                {
                    self.servers
                        .slot(node)
                        .get_or_insert_default()
                        .waiting
                        .push((packet.from, term));
                }
                Ok(())
            }
            Fact::Idle { node } => {
                if let Some(heard) = self.servers.get_mut(node)
                    && !heard.waiting.is_empty()
                {
                    heard.handled.append(&mut heard.waiting);
                    heard.due = known.stamp.at + PASSED_ON_WITHIN;
                }
                Ok(())
            }
            // The server ignores a vote request while it has a leader (thesis 4.2.3).
            Fact::Emitted { node, event: Event::Ignored { from, term } } => {
                if let Some(heard) = self.servers.get_mut(node) {
                    let ignored = |message: &(NodeId, Term)| *message == (*from, *term);
                    if let Some(at) = heard.handled.iter().position(ignored) {
                        heard.handled.remove(at);
                    } else if let Some(at) = heard.waiting.iter().position(ignored) {
                        heard.waiting.remove(at);
                    }
                }
                Ok(())
            }
            Fact::Crashed { node } => {
                self.servers.remove(node);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node, packet};
    use sim_model::system::MessageSummary;

    fn deliver(harness: &mut Harness<TermCatchUp>, term: u64) -> CheckResult {
        let packet = packet(2, 1);
        harness.observe(&Fact::Delivered {
            packet: &packet,
            wire: Some(&MessageSummary::Other { term: Term(term) }),
        })
    }

    #[test]
    fn a_server_must_enter_the_later_term_of_a_message() {
        let mut harness = Harness::new(2, TermCatchUp::default());
        assert_eq!(deliver(&mut harness, 5), Ok(()));
        harness.observe(&Fact::Idle { node: node(1) }).unwrap();
        assert_eq!(deliver(&mut harness, 0), Ok(()), "another task may have the message");
        harness.now += PASSED_ON_WITHIN;
        assert!(deliver(&mut harness, 5).unwrap_err().contains("still in T0"));
    }

    #[test]
    fn a_server_may_enter_a_still_later_term_or_ignore_the_message_while_it_has_a_leader() {
        let mut harness = Harness::new(2, TermCatchUp::default());
        deliver(&mut harness, 5).unwrap();
        harness.observe(&Fact::Idle { node: node(1) }).unwrap();
        harness.enter_term(1, 6, None);
        harness.now += PASSED_ON_WITHIN;
        assert_eq!(deliver(&mut harness, 9), Ok(()));
        harness.observe(&Fact::Idle { node: node(1) }).unwrap();
        harness.emit(1, Event::Ignored { from: node(2), term: Term(9) }).unwrap();
        harness.now += PASSED_ON_WITHIN;
        assert_eq!(deliver(&mut harness, 9), Ok(()));
    }
}
