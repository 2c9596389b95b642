//! Unit tests of membership changes, and of the memberships in a log.

use super::MembershipChange::{AddLearner, Promote, Remove};
use super::*;
use crate::raft::types::Term;

fn voters(nodes: &[u32]) -> Membership {
    Membership::of(nodes.iter().copied().map(NodeId))
}

fn snapshot(index: u64, nodes: &[u32]) -> SnapshotMeta {
    SnapshotMeta { last: EntryId::new(Term(1), Index(index)), membership: voters(nodes) }
}

fn entry(index: u64, nodes: &[u32]) -> Entry {
    Entry { id: EntryId::new(Term(1), Index(index)), payload: Payload::Membership(voters(nodes)) }
}

/// S1 is the first voter. Entry 3 adds S2, and entry 5 adds S3.
fn growing() -> Memberships {
    let mut memberships = Memberships::new(&snapshot(0, &[1]));
    memberships.record(&entry(3, &[1, 2]));
    memberships.record(&entry(5, &[1, 2, 3]));
    memberships
}

#[test]
fn only_temporary_refusals_of_a_change_are_transient() {
    use ChangeError::*;
    let node = NodeId(1);
    for error in [TermNotCommitted, InProgress, Behind(node), TooFewReachable] {
        assert!(error.is_transient(), "{error}");
    }
    for error in [NotALearner(node), Member(node), NotAMember(node), LastVoter(node)] {
        assert!(!error.is_transient(), "{error}");
    }
}

#[test]
fn changes_remove_learners_then_add_voters_then_remove_voters_and_the_leader_last() {
    let [leader, two, three, four, five, six] = [1, 2, 3, 4, 5, 6].map(NodeId);
    let mut membership = Membership { learners: vec![four, five], ..voters(&[1, 2, 3]) };
    let wanted = [three, five, six];
    for change in
        [Remove(four), Promote(five), AddLearner(six), Promote(six), Remove(two), Remove(leader)]
    {
        assert_eq!(membership.next_change(&wanted, leader), Some(change));
        membership = membership.with(change).unwrap();
    }
    assert_eq!(membership.next_change(&wanted, leader), None);
    assert_eq!(membership, Membership::of(wanted));
}

#[test]
fn a_membership_is_in_force_from_its_entry_until_that_entry_is_truncated() {
    let mut memberships = growing();
    assert_eq!([2, 3, 4, 5].map(|index| memberships.at(Index(index)).voters.len()), [1, 2, 2, 3]);
    memberships.truncate(Index(5));
    assert_eq!(memberships.latest(), &(Index(3), voters(&[1, 2])));
}

#[test]
fn a_snapshot_replaces_all_memberships_except_those_that_stay_in_the_log() {
    for (covered, last, latest) in [
        (4, 5, (Index(5), voters(&[1, 2, 3]))),
        (4, 4, (Index(4), voters(&[7]))),
        (5, 5, (Index(5), voters(&[7]))),
        (6, 6, (Index(6), voters(&[7]))),
    ] {
        let mut memberships = growing();
        memberships.rebase(&snapshot(covered, &[7]), Index(last));
        assert_eq!(memberships.latest(), &latest);
        assert_eq!(memberships.at(Index(covered)), &voters(&[7]));
    }
}

/// An observer may look only after several changes.
#[test]
fn each_change_gives_the_memberships_a_new_version() {
    let changes: [fn(&mut Memberships); 3] = [
        |memberships| memberships.truncate(Index(5)),
        |memberships| memberships.record(&entry(5, &[1])),
        |memberships| memberships.rebase(&snapshot(6, &[7]), Index(6)),
    ];
    let mut memberships = growing();
    let mut seen = vec![memberships.version];
    for change in changes {
        change(&mut memberships);
        assert!(!seen.contains(&memberships.version));
        seen.push(memberships.version);
    }
}
