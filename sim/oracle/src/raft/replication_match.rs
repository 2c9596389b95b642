//! A leader's match index is correct: the follower has the leader's log up to this index on its
//! disk.

use crate::ghost::{CheckResult, Fact, GhostServer, GhostState, Invariant};
use labrpc::{Event, Index, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "replication-match",
    property: "Up to the leader's match index, the log on the follower's disk equals the leader's \
               log",
    source: "Figure 2: matchIndex, index of highest log entry known to be replicated on server",
    lesson: "nextIndex is a guess; matchIndex is a fact. Advance matchIndex only on a successful \
             reply from the current term, and only to prevLogIndex + the number of entries in that \
             request.",
    watches: &[FactKind::ProgressEvent],
    when: When::Before,
    needs: Needs::Events,
};

pub struct ReplicationMatch;

impl Invariant for ReplicationMatch {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event: Event::Progress { peer, match_index, .. } } => {
                let Some(memory) = known.memory(*node) else { return Ok(()) };
                let before =
                    memory.progress.get(peer).map_or(Index(0), |(match_index, _)| *match_index);
                if memory.role == Role::Leader && *match_index > before {
                    agrees(known, *node, *peer, *match_index)
                } else {
                    Ok(())
                }
            }
            _ => Ok(()),
        }
    }
}

fn agrees(known: &GhostState, leader: NodeId, peer: NodeId, matched: Index) -> CheckResult {
    let Some(memory) = known.memory(leader) else { return Ok(()) };
    if !known.is_server(peer) {
        return Err(format!(
            "{leader} has a match index for {peer}, which is not a server of its group"
        ));
    }
    let GhostServer { durable, before_loss: (lost_term, lost), acked, .. } = known.server(peer);
    // In a later term, another leader may have changed the follower's log.
    if durable.term.max(*lost_term) > memory.term || matched <= durable.log.base {
        return Ok(());
    }
    // The acknowledgement may be from before the plan removed entries from the follower's disk.
    // Such an acknowledgement covers at most the last entry of the lost log. Up to there, an entry
    // must be on the disk only if the follower has acknowledged it again since the loss.
    let is_acked_again = acked.0 == memory.term && matched <= acked.1;
    if matched <= *lost && !is_acked_again {
        return Ok(());
    }
    let last = durable.log.last();
    if last < matched {
        return Err(format!(
            "{leader} has match index {matched} for {peer}, but the disk of {peer} ends at {last}"
        ));
    }
    match (memory.log.chain_at(matched), durable.log.chain_at(matched)) {
        (Some(mine), Some(theirs)) if mine != theirs => Err(format!(
            "{leader} has match index {matched} for {peer}, but the disk of {peer} holds a \
             different log there"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended, node};
    use labrpc::Term;
    use sim_model::system::MessageSummary;

    fn progress(matched: u64) -> Event {
        Event::Progress {
            peer: node(2),
            match_index: Index(matched),
            next_index: Index(matched + 1),
        }
    }

    #[test]
    fn servers_of_other_groups_have_no_match_index() {
        let mut harness = Harness::new(1, ReplicationMatch);
        harness.append(1, 1, 1, "a");
        harness.lead(1, 1).unwrap();
        assert!(harness.emit(1, progress(1)).unwrap_err().contains("not a server of its group"));
    }

    #[test]
    fn an_entry_matches_once_it_is_on_the_followers_disk() {
        let mut harness = Harness::new(3, ReplicationMatch);
        harness.append(1, 1, 1, "a");
        harness.lead(1, 1).unwrap();
        harness.emit(2, appended(1, 1, "a")).unwrap();
        assert!(harness.emit(1, progress(1)).unwrap_err().contains("the disk of S2 ends at #0"));
        harness.persist(2, crate::ghost::testing::entry(1, 1, "a")).unwrap();
        assert_eq!(harness.emit(1, progress(1)), Ok(()));
    }

    #[test]
    fn an_acknowledgement_may_arrive_after_the_disk_has_lost_the_entry() {
        let mut harness = Harness::new(3, ReplicationMatch);
        (1..=3).for_each(|index| harness.append(1, index, 1, "a"));
        (1..=2).for_each(|index| harness.append(2, index, 1, "a"));
        harness.lead(1, 1).unwrap();
        harness.observe(&Fact::DataLost { node: node(2), left: &[] }).unwrap();
        assert_eq!(harness.emit(1, progress(2)), Ok(()));
        assert!(harness.emit(1, progress(3)).unwrap_err().contains("the disk of S2 ends at #0"));
    }

    #[test]
    fn an_entry_must_be_there_if_it_is_acknowledged_again_after_the_loss() {
        for is_acked_again in [false, true] {
            let mut harness = Harness::new(3, ReplicationMatch);
            for server in 1..=2 {
                harness.enter_term(server, 1, None);
                harness.append(server, 1, 1, "a");
            }
            harness.lead(1, 1).unwrap();
            harness.observe(&Fact::DataLost { node: node(2), left: &[] }).unwrap();
            if is_acked_again {
                let match_index = Some(Index(1));
                let reply = MessageSummary::AppendReply { term: Term(1), match_index };
                harness.send(2, 1, &reply).unwrap();
            }
            assert_eq!(harness.emit(1, progress(1)).is_err(), is_acked_again);
        }
    }

    #[test]
    fn a_log_of_the_same_length_may_still_differ() {
        let mut harness = Harness::new(3, ReplicationMatch);
        harness.append(1, 1, 1, "a");
        harness.append(1, 2, 3, "b");
        harness.append(2, 1, 2, "x");
        harness.append(2, 2, 2, "y");
        harness.lead(1, 3).unwrap();
        assert!(harness.emit(1, progress(2)).unwrap_err().contains("a different log"));
    }
}
