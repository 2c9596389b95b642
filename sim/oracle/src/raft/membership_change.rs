//! A leader adds or removes at most one voter at a time, and only after the previous change is
//! committed.

use crate::ghost::{CheckResult, Configuration, Fact, GhostState, Invariant, Quorums};
use labrpc::{EntryPayload, Event, Members, NodeId, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::system::Difference;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "membership-change",
    property: "A leader adds or removes at most one voter per change, after the previous change \
               and an entry of its own term are committed",
    source: "thesis 4.1, and Ongaro's correction of 2015",
    lesson: "Two configurations that differ by one voter have overlapping majorities. If they \
             differ by more, both can elect a leader. An uncommitted change by an earlier leader \
             can still return, so a new leader first commits an entry of its own term.",
    watches: &[FactKind::AppendedEvent],
    when: When::Before,
    needs: Needs::Events,
};

/// The check of [`ServiceObserver::uses_members`](sim_model::system::ServiceObserver::uses_members).
pub(crate) static IN_USE: CheckInfo = CheckInfo::external(
    "members-in-use",
    "If a server reports the configuration that it uses, this is the one that its log and its \
     snapshot determine",
    "§6; thesis 4.1",
    "The wrong set of voters gives the wrong quorums. Update the configuration whenever the log \
     changes: after an append, a truncation, a snapshot from the leader, and a restart.",
);

pub struct MembershipChange;

impl Invariant for MembershipChange {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let Fact::Emitted {
            node,
            event: Event::Appended { index, term, content: EntryPayload::Membership(members) },
        } = fact
        else {
            return Ok(());
        };
        let Some(memory) = known.memory(*node).filter(|memory| memory.role == Role::Leader) else {
            return Ok(());
        };
        if let Some(both) = members.learners.iter().find(|it| members.has_voter(**it)) {
            return Err(format!("{node} makes {both} both a voter and a learner at {index}"));
        }
        let when_applied = known.dialect.has(Difference::MembersWhenApplied);
        let (done, how) = if when_applied {
            (known.server(*node).applied, "applied")
        } else {
            (memory.commit, "committed")
        };
        if let Some((since, _)) = memory.log.configurations().last()
            && *since > done
        {
            return Err(format!(
                "{node} changes the configuration at {index}, but the change at {since} is not \
                 {how}"
            ));
        }
        let before = known.quorums_of(*node);
        let after = Quorums::of(members);
        let sets = members.voter_sets().count();
        let keeps_a_set = sets <= 2 && after.sets().iter().any(|set| before.sets().contains(set));
        if keeps_a_set && known.dialect.has(Difference::JointConsensus) {
            return Ok(());
        }
        if sets > 1 || before.sets().len() > 1 {
            return Err(format!(
                "{node} changes the configuration at {index} to {members}; a joint change needs \
                 a system that declares it, and must keep one of at most two sets of voters"
            ));
        }
        // If the change counts only when applied, the old voters commit it as such an entry.
        if !when_applied && memory.log.term_at(memory.commit) != Some(*term) {
            return Err(format!(
                "{node} changes the configuration at {index}, but no entry of its term, {term}, is \
                 committed yet"
            ));
        }
        let before = before.voters();
        let after = after.voters();
        let differ = before.minus(after).or(after.minus(before));
        let overlap = known.dialect.quorum().is_none()
            && (before.len() / 2 + 1) + (after.len() / 2 + 1) > before.or(after).len();
        if differ.len() > 1 && !(overlap && known.dialect.has(Difference::OverlappingChanges)) {
            return Err(format!(
                "{node} changes the configuration at {index} by more than one voter: {differ}"
            ));
        }
        Ok(())
    }
}

/// Compares the configuration that a server says it uses with the one that its log demands.
pub fn check_members_in_use(known: &GhostState, node: NodeId, members: &Members) -> CheckResult {
    let used = Configuration::of(members);
    let due = known.configuration_of(node);
    let used_sets = Quorums::of(members);
    let due_sets = known.quorums_of(node);
    // A spare may know the initial voters.
    let is_spare = due.members.is_empty() && used == *known.initial_configuration();
    if is_spare || (used == due && used_sets.sets == due_sets.sets) {
        return Ok(());
    }
    let cause = if used.members.is_empty() { "; it has forgotten all members" } else { "" };
    Err(format!(
        "{node} uses the voters {used_sets} and members {}, but its log and snapshot have the \
         voters {due_sets} and members {}{cause}",
        used.members, due.members
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use labrpc::{Index, Members, Term};

    fn change(
        harness: &mut Harness<MembershipChange>,
        index: u64,
        term: u64,
        voters: &[u32],
    ) -> CheckResult {
        let voters = voters.iter().map(|&n| node(n)).collect();
        let content = EntryPayload::Membership(Box::new(Members::new(voters, Vec::new())));
        harness.emit(1, Event::Appended { index: Index(index), term: Term(term), content })
    }

    fn leader() -> Harness<MembershipChange> {
        let mut harness = Harness::new(5, MembershipChange);
        harness.enter_term(1, 2, Some(1));
        harness.lead(1, 2).unwrap();
        harness
    }

    fn commit(harness: &mut Harness<MembershipChange>, index: u64) {
        harness.emit(1, Event::Committed { index: Index(index) }).unwrap();
    }

    #[test]
    fn a_promoted_server_is_no_longer_a_learner() {
        let members = Members::new(vec![node(1), node(2)], vec![node(2)]);
        let content = EntryPayload::Membership(Box::new(members));
        let result = leader().emit(1, Event::Appended { index: Index(1), term: Term(2), content });
        assert!(result.unwrap_err().contains("S2 both a voter and a learner"));
    }

    #[test]
    fn the_first_change_waits_for_a_committed_entry_of_the_leaders_term() {
        let mut harness = leader();
        assert!(
            change(&mut harness, 1, 2, &[1, 2, 3, 4])
                .unwrap_err()
                .contains("no entry of its term, T2, is committed")
        );
        harness.append(1, 1, 2, "a");
        commit(&mut harness, 1);
        assert_eq!(change(&mut harness, 2, 2, &[1, 2, 3, 4]), Ok(()));
    }

    #[test]
    fn a_change_is_one_voter_and_waits_for_the_previous_change() {
        let mut harness = leader();
        harness.append(1, 1, 2, "a");
        commit(&mut harness, 1);
        assert!(
            change(&mut harness, 2, 2, &[1, 2, 3])
                .unwrap_err()
                .contains("more than one voter: {S4 S5}")
        );
        change(&mut harness, 2, 2, &[1, 2, 3, 4]).unwrap();
        assert!(
            change(&mut harness, 3, 2, &[1, 2, 3])
                .unwrap_err()
                .contains("the change at #2 is not committed")
        );
        commit(&mut harness, 2);
        assert_eq!(change(&mut harness, 3, 2, &[1, 2, 3]), Ok(()));
    }

    #[test]
    fn a_follower_accepts_the_configuration_that_its_leader_sends() {
        let mut harness = Harness::new(5, MembershipChange);
        assert_eq!(change(&mut harness, 1, 2, &[1, 2]), Ok(()));
    }
}
