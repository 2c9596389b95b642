//! A server makes state durable before it sends a message that depends on this state.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, NodeMap};
use labrpc::{Event, Index, NodeId, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, MessageSummary};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "persist-before-send",
    property: "The term, vote, entries and snapshot that a message promises are durable before the \
               server sends the message",
    source: "Figure 2: updated on stable storage before responding to RPCs; thesis 3.8",
    lesson: "The receiver may count this vote or this copy towards a majority, so a power \
             failure must not be able to erase it. Sync the disk first, then send.",
    watches: &[
        FactKind::Booting,
        FactKind::TruncatedEvent,
        FactKind::SnapshotEvent,
        FactKind::VoteMessage,
        FactKind::LeaderMessage,
        FactKind::OtherMessage,
    ],
    when: When::Before,
    needs: Needs::Wire,
};

#[derive(Default)]
pub struct PersistBeforeSend {
    /// For each server: the term and the first removed index of its truncations since it started.
    cuts: NodeMap<Vec<(Term, Index)>>,
}

impl Invariant for PersistBeforeSend {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Sent { packet, wire: Some(wire) } = fact else { return None };
        let memory = known.memory(packet.from)?;
        let lacks_vote = |term, candidate| memory.term == term && memory.vote != Some(candidate);
        let is_invented = match **wire {
            _ if wire.term() > Some(memory.term) => true,
            MessageSummary::VoteRequest { term, pre: false, .. } => lacks_vote(term, packet.from),
            MessageSummary::VoteReply { term, granted: true, .. } => lacks_vote(term, packet.to),
            MessageSummary::AppendReply { term, match_index: Some(matched) }
            | MessageSummary::InstallReply { term, match_index: Some(matched) }
                if term == memory.term && memory.log.last() < matched =>
            {
                return Some(
                    "The log in memory lacks these entries too, so a sync would not help. Compare \
                     the reply with its request: the entries must directly follow the previous \
                     index, and the reply may name only what the server has stored.",
                );
            }
            _ => false,
        };
        let is_counted = matches!(
            **wire,
            MessageSummary::VoteReply { granted: true, .. }
                | MessageSummary::AppendReply { match_index: Some(_), .. }
                | MessageSummary::InstallReply { match_index: Some(_), .. }
        );
        if is_invented {
            return Some(
                "No event of the server reports what the message promises, so a sync would not \
                 help. Find where the message is made, and what the server has read at its start.",
            );
        }
        (!is_counted).then_some(
            "After a power failure, the server could be back in an earlier term, or without its \
             vote, and then act twice in one term. Sync the disk first, then send.",
        )
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Booting { node, .. } => _ = self.cuts.remove(node),
            Fact::Emitted { node, event: Event::Truncated { from } } => {
                let term = known.memory(*node).map_or(Term(0), |memory| memory.term);
                self.cuts.slot(*node).get_or_insert_default().push((term, *from));
            }
            Fact::Emitted { node, event: Event::Installed { index, kept_suffix: false, .. } }
                if known.dialect.has(Difference::RepliesWaitForDisk) =>
            {
                let term = known.memory(*node).map_or(Term(0), |memory| memory.term);
                self.cuts.slot(*node).get_or_insert_default().push((term, *index));
            }
            _ => {}
        }
        let Fact::Sent { packet, wire: Some(wire) } = fact else { return Ok(()) };
        let (from, to) = (packet.from, packet.to);
        if !known.is_server(from) {
            return Ok(());
        }
        let durable = &known.server(from).durable;
        if known.dialect.has(Difference::AsksBeforeOwnTerm) {
            match **wire {
                MessageSummary::VoteRequest { term, last, pre: false } if durable.term < term => {
                    return asks_with_durable_log(known, from, term, last);
                }
                MessageSummary::AppendReply { match_index: Some(Index(0)), .. } => return Ok(()),
                _ => {}
            }
        }
        let what = packet.kind;
        if let Some(term) = wire.term()
            && durable.term < term
        {
            return Err(format!(
                "{from} sends {what} of {term}, but its durable term is {}",
                durable.term
            ));
        }
        match wire {
            MessageSummary::VoteRequest { term, pre: false, .. }
                if !known.dialect.has(Difference::CampaignsBeforeOwnVote) =>
            {
                voted(known, from, *term, from)
            }
            MessageSummary::VoteReply { term, granted: true, pre: false } => {
                voted(known, from, *term, to)
            }
            MessageSummary::AppendReply { term, match_index: Some(matched) }
            | MessageSummary::InstallReply { term, match_index: Some(matched) } => {
                let is_replaced = |(since, at): &(Term, Index)| since > term && at <= matched;
                let replaced =
                    self.cuts.get(&from).is_some_and(|cuts| cuts.iter().any(is_replaced));
                if replaced
                    && durable.term > *term
                    && known.dialect.has(Difference::RepliesWaitForDisk)
                {
                    return Ok(());
                }
                holds(known, from, *matched, replaced)
            }
            _ => Ok(()),
        }
    }
}

/// After a crash, the candidate can enter this term again and count the earlier replies. So its
/// durable log must deserve them (§5.4.1).
fn asks_with_durable_log(
    known: &GhostState,
    candidate: NodeId,
    term: Term,
    (index, of): (Index, Term),
) -> CheckResult {
    let log = &known.server(candidate).durable.log;
    if (log.last_term(), log.last()) >= (of, index) {
        return Ok(());
    }
    Err(format!(
        "{candidate} asks for votes in {term} with {index} of {of}, but neither that term nor that \
         entry is durable"
    ))
}

fn voted(known: &GhostState, voter: NodeId, term: Term, candidate: NodeId) -> CheckResult {
    let durable = &known.server(voter).durable;
    // Once a later term is durable, the vote of the earlier term is gone, and no longer needed.
    if durable.term > term || durable.vote == Some(candidate) {
        return Ok(());
    }
    let stored = durable.vote.map_or("nobody".into(), |vote| vote.to_string());
    Err(format!(
        "{voter} sends its vote for {candidate} in {term}, but its durable vote is for {stored}"
    ))
}

fn holds(known: &GhostState, follower: NodeId, matched: Index, replaced: bool) -> CheckResult {
    let server = known.server(follower);
    let last = server.durable.log.last();
    if last < matched {
        return Err(format!(
            "{follower} acknowledges entries up to {matched}, but its disk holds only those up to \
             {last}"
        ));
    }
    // The follower acknowledges its log in memory, while its disk may still hold entries that this
    // log has replaced. A reply to the leader of an earlier term is different: it acknowledges what
    // that leader sent, even if a later leader has replaced it since. That is safe: if a majority
    // had acknowledged the entry in the earlier term, the later leader would have the entry too,
    // and would not have replaced it (§5.4.3).
    let memory = server.memory.as_ref().filter(|_| !replaced);
    let held = memory.and_then(|memory| memory.log.chain_at(matched));
    match (held, server.durable.log.chain_at(matched)) {
        (Some(held), Some(stored)) if held != stored => Err(format!(
            "{follower} acknowledges entries up to {matched}, but its disk still holds different \
             ones"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended, entry};
    use sim_model::system::DurableChange;

    #[test]
    fn a_vote_must_be_durable_before_it_is_sent() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        let yes = MessageSummary::VoteReply { term: Term(1), granted: true, pre: false };
        harness.persist(1, DurableChange::HardState { term: Term(1), vote: None }).unwrap();
        assert!(harness.send(1, 2, &yes).unwrap_err().contains("its durable vote is for nobody"));
        harness
            .persist(1, DurableChange::HardState { term: Term(1), vote: Some(NodeId(2)) })
            .unwrap();
        assert_eq!(harness.send(1, 2, &yes), Ok(()));
        assert!(harness.send(1, 3, &yes).is_err());
    }

    #[test]
    fn a_candidate_votes_for_itself_durably_before_it_requests_votes() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        let ask =
            MessageSummary::VoteRequest { term: Term(1), last: (Index(0), Term(0)), pre: false };
        assert!(harness.send(1, 2, &ask).unwrap_err().contains("its durable term is T0"));
        harness
            .persist(1, DurableChange::HardState { term: Term(1), vote: Some(NodeId(1)) })
            .unwrap();
        assert_eq!(harness.send(1, 2, &ask), Ok(()));
    }

    #[test]
    fn an_acknowledged_entry_must_have_replaced_the_old_one_on_disk() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        harness.append(2, 1, 1, "old");
        harness.enter_term(2, 2, None);
        harness.emit(2, labrpc::Event::Truncated { from: Index(1) }).unwrap();
        harness.emit(2, appended(1, 2, "new")).unwrap();
        let ack = MessageSummary::AppendReply { term: Term(2), match_index: Some(Index(1)) };
        assert!(harness.send(2, 1, &ack).unwrap_err().contains("still holds different ones"));
        harness.persist(2, DurableChange::Truncated { from: Index(1) }).unwrap();
        harness.persist(2, entry(1, 2, "new")).unwrap();
        assert_eq!(harness.send(2, 1, &ack), Ok(()));
    }

    #[test]
    fn a_reply_to_an_earlier_leader_acknowledges_the_entries_of_that_leader() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        harness.enter_term(2, 1, None);
        harness.append(2, 1, 1, "old");
        harness.enter_term(2, 2, None);
        harness.emit(2, labrpc::Event::Truncated { from: Index(1) }).unwrap();
        harness.emit(2, appended(1, 2, "new")).unwrap();
        let ack =
            |term| MessageSummary::AppendReply { term: Term(term), match_index: Some(Index(1)) };
        assert_eq!(harness.send(2, 1, &ack(1)), Ok(()), "that entry is still on disk");
        assert!(harness.send(2, 1, &ack(2)).unwrap_err().contains("still holds different ones"));
    }

    #[test]
    fn a_later_term_alone_does_not_excuse_a_stale_entry_on_disk() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        harness.append(2, 1, 1, "stale");
        harness.enter_term(2, 2, None);
        harness.emit(2, labrpc::Event::Truncated { from: Index(1) }).unwrap();
        harness.emit(2, appended(1, 2, "new")).unwrap();
        harness.enter_term(2, 3, None);
        let ack = MessageSummary::AppendReply { term: Term(2), match_index: Some(Index(1)) };
        assert!(harness.send(2, 1, &ack).unwrap_err().contains("still holds different ones"));
    }

    #[test]
    fn an_entry_must_be_durable_before_it_is_acknowledged() {
        let mut harness = Harness::new(3, PersistBeforeSend::default());
        harness.enter_term(2, 1, None);
        harness.emit(2, appended(1, 1, "a")).unwrap();
        let ack = MessageSummary::AppendReply { term: Term(1), match_index: Some(Index(1)) };
        assert!(harness.send(2, 1, &ack).unwrap_err().contains("up to #0"));
        harness.persist(2, entry(1, 1, "a")).unwrap();
        assert_eq!(harness.send(2, 1, &ack), Ok(()));
    }
}
