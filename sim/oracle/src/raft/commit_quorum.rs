//! A leader advances its commit index only to an entry of its current term that a majority has on
//! disk.

use crate::ghost::{CheckResult, Fact, GhostState, Invariant, LogView};
use labrpc::sim::NodeSet;
use labrpc::{Event, Index, NodeId, Role, Term};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::{Difference, QuorumFor};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "commit-quorum",
    property: "A leader advances its commit index only to an entry of its current term that is \
               durable on a majority of the voters; this also commits all earlier entries",
    source: "Figure 2, rules for leaders: if a majority of matchIndex[i] >= N and log[N].term == \
             currentTerm, set commitIndex = N; §5.3, §5.4.2; thesis 10.2.1",
    lesson: "Count copies on disk, not in memory, and count each server once. Never commit an \
             entry of an older term by counting replicas: another leader can still overwrite it \
             (Figure 8).",
    watches: &[FactKind::CommittedEvent, FactKind::Applied],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct CommitQuorum;

impl Invariant for CommitQuorum {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, known: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        let Fact::Emitted { node, event: Event::Committed { index } } = fact else { return None };
        let memory = known.memory(*node)?;
        Some(if memory.role != Role::Leader {
            "No leader has committed this entry. A follower may commit only up to the commit index \
             in a request, and only entries that this request has confirmed."
        } else if memory.log.get(*index)?.term != memory.term {
            "Never commit an entry of an older term by counting replicas: another leader can still \
             overwrite it (Figure 8). It commits together with an entry of the current term."
        } else {
            "Count each current voter once, and no learner or removed server. Count copies on disk, \
             not in memory, also if they are the leader's. A majority is more than half."
        })
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event: Event::Committed { index } } => {
                committed(known, *node, *index)
            }
            // A server that emits no events shows its commit index only by applying entries.
            Fact::Applied { node, index, hash, .. } if *index > known.commit_index() => {
                let holds = |log: &LogView| {
                    log.get(*index).map_or(*index <= log.base, |item| item.hash == *hash)
                };
                let copies = known.servers_where(|server| holds(&server.durable.log));
                majority(known, *node, "applies", *index, copies)
            }
            _ => Ok(()),
        }
    }
}

fn committed(known: &GhostState, node: NodeId, index: Index) -> CheckResult {
    let Some(memory) = known.memory(node) else { return Ok(()) };
    let Some(item) = memory.log.get(index) else { return Ok(()) };
    if memory.role != Role::Leader {
        // A follower learns the commit index from a leader, which reported the commit first.
        // Without such a report, the entry must at least be durable on a majority.
        return if index > known.commit_index() {
            let copies = known.durable_copies(index, item.term, item.hash);
            // A sole voter can store its commit index with the entry, and crash before it reports
            // the commit. After the restart, it uses older members until it has applied its log.
            let has_committed_alone = known.dialect.has(Difference::MembersWhenApplied)
                && known.quorums().voters() == node.into()
                && copies.contains(node);
            if has_committed_alone {
                return Ok(());
            }
            majority(known, node, "commits", index, copies)
        } else {
            Ok(())
        };
    }
    let adopts = || known.dialect.has(Difference::LeaderAdoptsCommit);
    if item.term != memory.term && adopts() && index <= known.commit_index() {
        return Ok(());
    }
    if item.term != memory.term && (!adopts() || has_rival(known, index, item.term)) {
        return Err(format!(
            "{node} leads {} and advances its commit index to {index}, an entry of {}",
            memory.term, item.term
        ));
    }
    let copies = known.lasting_copies(index, item.term, item.hash);
    if known.dialect.has(Difference::MembersWhenStored)
        && let Some((change, _)) = memory.log.configurations().last()
        && let previous = known.quorums_at(change.prev())
        && (index < *change || (index == *change && previous.voters() == node.into()))
        && previous.unmet(QuorumFor::Commit, copies).is_none()
    {
        return Ok(());
    }
    majority(known, node, "commits", index, copies)
}

/// Whether a log lacks this entry but ends in a later term, and so could replace it (Figure 8).
fn has_rival(known: &GhostState, index: Index, term: Term) -> bool {
    let is_rival = |log: &LogView| log.last_term() > term && log.term_at(index) != Some(term);
    known.servers().any(|(_, server)| {
        is_rival(&server.durable.log) || server.memory.as_ref().is_some_and(|it| is_rival(&it.log))
    })
}

/// Checks the copies against the configuration that `node` uses.
fn majority(
    known: &GhostState,
    node: NodeId,
    does: &str,
    index: Index,
    copies: NodeSet,
) -> CheckResult {
    let quorums = known.quorums_of(node);
    if let Some(voters) = quorums.unmet(QuorumFor::Commit, copies) {
        let (copies, all) = (voters.and(copies).len(), voters.len());
        let what = match voters {
            _ if quorums.sets().len() > 1 => "voters in one set of its joint configuration",
            voters if voters == known.server_ids() => "servers",
            _ => "voters",
        };
        return Err(format!("{node} {does} {index}, which is durable on {copies} of {all} {what}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, appended};
    use bytes::Bytes;
    use labrpc::{EntryPayload, Members};
    use sim_model::system::DurableChange;

    fn commit(harness: &mut Harness<CommitQuorum>, index: u64) -> CheckResult {
        harness.emit(1, Event::Committed { index: Index(index) })
    }

    #[test]
    fn an_entry_is_committed_once_it_is_durable_on_a_majority() {
        let mut harness = Harness::new(3, CommitQuorum);
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        harness.append(1, 1, 1, "a");
        harness.emit(2, appended(1, 1, "a")).unwrap();
        assert!(
            commit(&mut harness, 1).unwrap_err().contains("1 of 3"),
            "a copy in memory does not count"
        );
        harness.persist(2, crate::ghost::testing::entry(1, 1, "a")).unwrap();
        assert_eq!(commit(&mut harness, 1), Ok(()));
    }

    #[test]
    fn a_copy_that_its_server_has_truncated_in_memory_does_not_count() {
        let mut harness = Harness::new(3, CommitQuorum);
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        harness.append(1, 1, 1, "a");
        harness.append(2, 1, 1, "a");
        harness.emit(2, Event::Truncated { from: Index(1) }).unwrap();
        assert!(
            commit(&mut harness, 1).unwrap_err().contains("1 of 3"),
            "its disk will follow its memory"
        );
    }

    #[test]
    fn an_entry_of_an_older_term_is_not_committed_by_counting_replicas() {
        let mut harness = Harness::new(3, CommitQuorum);
        for server in 1..=3 {
            harness.append(server, 1, 1, "a");
        }
        harness.enter_term(1, 2, Some(1));
        harness.lead(1, 2).unwrap();
        assert!(commit(&mut harness, 1).unwrap_err().contains("to #1, an entry of T1"));
        harness.append(1, 2, 2, "b");
        harness.append(2, 2, 2, "b");
        assert_eq!(commit(&mut harness, 2), Ok(()), "an entry of the current term commits it");
    }

    #[test]
    fn a_follower_commits_only_entries_that_are_durable_on_a_majority() {
        let mut harness = Harness::new(3, CommitQuorum);
        harness.enter_term(1, 1, None);
        harness.append(1, 1, 1, "a");
        assert!(commit(&mut harness, 1).unwrap_err().contains("1 of 3"));
        harness.append(2, 1, 1, "a");
        assert_eq!(commit(&mut harness, 1), Ok(()));
    }

    #[test]
    fn an_applied_entry_must_be_durable_with_the_same_content() {
        let mut harness = Harness::new(3, CommitQuorum);
        assert!(harness.apply(1, 1, "a").is_err(), "no disk has it");
        for server in 1..=3 {
            harness.persist(server, crate::ghost::testing::entry(1, 1, "b")).unwrap();
        }
        assert!(harness.apply(1, 1, "a").is_err(), "all disks have a different entry");
    }

    /// The configuration comes from the log on the server's disk. If the server's snapshot covers
    /// the configuration, it comes from the committed log.
    #[test]
    fn a_server_without_events_is_checked_against_the_configuration_on_its_disk() {
        let mut harness = Harness::without_events(3, CommitQuorum);
        let members = Members::new(vec![NodeId(1)], Vec::new());
        let content = EntryPayload::Membership(Box::new(members));
        let hash = crate::ghost::hash_of_payload(&content);
        harness
            .persist(1, DurableChange::Entry { index: Index(1), term: Term(1), content })
            .unwrap();
        let applied = Fact::Applied { node: NodeId(1), index: Index(1), term: None, hash };
        assert_eq!(harness.observe(&applied), Ok(()), "S1 is the only voter");
        harness.persist(1, crate::ghost::testing::entry(2, 1, "a")).unwrap();
        assert_eq!(harness.apply(1, 2, "a"), Ok(()));
        harness
            .persist(
                2,
                DurableChange::Snapshot { index: Index(2), term: Term(1), content: Bytes::new() },
            )
            .unwrap();
        harness.persist(2, crate::ghost::testing::entry(3, 1, "b")).unwrap();
        assert!(
            harness.apply(2, 3, "b").is_err(),
            "S2 is not a member in the configuration that its snapshot covers"
        );
    }

    #[test]
    fn a_server_without_events_is_checked_when_it_applies_an_entry() {
        let mut harness = Harness::new(3, CommitQuorum);
        harness.persist(1, crate::ghost::testing::entry(1, 1, "a")).unwrap();
        assert!(harness.apply(1, 1, "a").is_err());
        harness.persist(2, crate::ghost::testing::entry(1, 1, "a")).unwrap();
        assert_eq!(harness.apply(1, 1, "a"), Ok(()));
    }
}
