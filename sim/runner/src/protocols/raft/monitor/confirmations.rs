//! Only heartbeats that a leader sends after a read has begun may confirm that read (thesis 6.4).
//!
//! A leader that breaks this rule returns stale data only if it was replaced at just that moment.
//! So the check follows the messages instead of waiting for that damage.

use labrpc::sim::{NodeSet, Packet};
use labrpc::{Kind, NodeId, Time};
use sim_model::system::{MessageClass, MessageSummary, SystemUnderTest};
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
pub(super) struct Confirmations {
    /// The kinds with which a follower asks for the index of a read, and a leader answers.
    questions: &'static [Kind],
    answers: &'static [Kind],
    /// By leader and follower: when the questions arrived, less one for each answer.
    asked: BTreeMap<(NodeId, NodeId), VecDeque<Time>>,
    /// By leader and follower: when the newest request that the follower has received was sent.
    received: BTreeMap<(NodeId, NodeId), Time>,
    /// The same time for each reply that is on its way, by the number of its packet.
    replies: BTreeMap<u64, Time>,
    /// The same time for the replies that the leader has received.
    confirmed: BTreeMap<(NodeId, NodeId), Time>,
    /// When the membership of each server may last have changed.
    changed: BTreeMap<NodeId, Time>,
}

fn is_reply(message: Option<&MessageSummary>) -> bool {
    matches!(message, Some(MessageSummary::AppendReply { .. }))
}

impl Confirmations {
    pub(super) fn new(system: &dyn SystemUnderTest) -> Confirmations {
        let questions = system.kinds(MessageClass::ReadIndex);
        let answers = system.kinds(MessageClass::ReadIndexReply);
        Confirmations { questions, answers, ..Confirmations::default() }
    }

    pub(super) fn is_about_read(&self, packet: &Packet) -> bool {
        self.questions.contains(&packet.kind) || self.answers.contains(&packet.kind)
    }

    /// If this packet answers the read of a follower: the earliest time at which the leader can
    /// have learned of that read. A leader answers in the order of the questions.
    pub(super) fn answered_read(&mut self, packet: &Packet) -> Option<Time> {
        let ends = self.answers.contains(&packet.kind).then_some((packet.from, packet.to))?;
        self.asked.get_mut(&ends)?.pop_front()
    }

    pub(super) fn sent(&mut self, packet: &Packet, message: Option<&MessageSummary>) {
        if is_reply(message)
            && let Some(received) = self.received.get(&(packet.to, packet.from))
        {
            self.replies.insert(packet.number, *received);
        }
    }

    pub(super) fn delivered(
        &mut self,
        now: Time,
        packet: &Packet,
        message: Option<&MessageSummary>,
    ) {
        if let Some(MessageSummary::Append { .. }) = message {
            let newest = self.received.entry((packet.from, packet.to)).or_default();
            *newest = packet.sent.max(*newest);
        } else if self.questions.contains(&packet.kind) {
            self.asked.entry((packet.to, packet.from)).or_default().push_back(now);
        } else if let Some(asked) = self.replies.remove(&packet.number) {
            let newest = self.confirmed.entry((packet.to, packet.from)).or_default();
            *newest = asked.max(*newest);
        }
    }

    /// The server has forgotten the questions that it has not answered.
    pub(super) fn booting(&mut self, node: NodeId) {
        self.asked.retain(|(leader, _), _| *leader != node);
    }

    pub(super) fn members_changed(&mut self, node: NodeId, now: Time) {
        self.changed.insert(node, now);
    }

    /// The leader itself, and the followers that may have answered a request that it sent at this
    /// time or later. `None` if its members have changed since, so that several majorities count.
    pub(super) fn since(&self, leader: NodeId, began: Time) -> Option<NodeSet> {
        if self.changed.get(&leader).is_some_and(|changed| *changed >= began) {
            return None;
        }
        let recent =
            self.confirmed.iter().filter(|((to, _), asked)| *to == leader && **asked >= began);
        Some(recent.map(|((_, follower), _)| *follower).chain([leader]).collect())
    }
}
