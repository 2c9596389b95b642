//! Chooses the steps from one membership to another, as a careful operator does (thesis 4.2.1).

use labrpc::sim::NodeSet;
use labrpc::{Members, NodeId};

/// One step towards other voters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberChange {
    /// The wanted voters are the only members.
    Done,
    /// Drop the old voters of a joint configuration, and keep these.
    LeaveJoint(NodeSet),
    /// Start to replicate to this server.
    AddLearner(NodeId),
    /// Stop replicating to this server.
    RemoveLearner(NodeId),
    /// Make exactly these members voters.
    SetVoters(NodeSet),
}

/// The next step from a committed configuration. `None`: wait until more servers are `current`,
/// which means that they have all committed entries. Without `jointly`, a step changes one voter.
pub fn next_change(
    members: &Members,
    wanted: &[NodeId],
    current: NodeSet,
    jointly: bool,
) -> Option<MemberChange> {
    let set = |nodes: &[NodeId]| NodeSet::from_iter(nodes.iter().copied());
    if let Some(new) = members.voter_sets().nth(1) {
        return Some(MemberChange::LeaveJoint(set(new)));
    }
    let voters = NodeSet::from_iter(members.voter_sets().flatten().copied());
    let (learners, wanted) = (set(&members.learners), set(wanted));
    let (joining, leaving) = (wanted.minus(voters), voters.minus(wanted));
    if let Some(node) = joining.minus(learners).iter().next() {
        return Some(MemberChange::AddLearner(node));
    }
    if let Some(node) = learners.minus(wanted).iter().next() {
        return Some(MemberChange::RemoveLearner(node));
    }
    let next = if voters == wanted {
        return Some(MemberChange::Done);
    } else if jointly {
        joining.minus(current).is_empty().then_some(wanted)?
    } else if joining.is_empty() {
        voters.minus(leaving.minus(current).iter().chain(leaving.iter()).next()?.into())
    } else {
        voters.or(joining.and(current).iter().next()?.into())
    };
    (2 * next.and(current).len() > next.len()).then_some(MemberChange::SetVoters(next))
}

#[test]
fn a_change_waits_for_new_voters_and_for_a_majority_of_its_result() {
    let ids = |nodes: &[u32]| Vec::from_iter(nodes.iter().copied().map(NodeId));
    let set = |nodes: &[u32]| NodeSet::from_iter(ids(nodes));
    let step = |learners: &[u32], wanted: &[u32], current: &[u32], jointly| {
        let members = Members::new(ids(&[1, 2, 3]), ids(learners));
        next_change(&members, &ids(wanted), set(current), jointly)
    };
    let voters = |nodes: &[u32]| Some(MemberChange::SetVoters(set(nodes)));
    assert_eq!(step(&[], &[1, 2, 4], &[1, 2], true), Some(MemberChange::AddLearner(NodeId(4))));
    assert_eq!(step(&[4], &[1, 2, 4], &[1, 2], true), None);
    assert_eq!(step(&[4], &[1, 2, 4], &[1, 2, 4], true), voters(&[1, 2, 4]));
    assert_eq!(step(&[4], &[1, 2, 4], &[1, 2, 4], false), voters(&[1, 2, 3, 4]));
    assert_eq!(step(&[], &[1], &[1, 2], false), voters(&[1, 2]));
    assert_eq!(step(&[], &[1, 3], &[1, 2], false), None);
    assert_eq!(step(&[], &[1, 2, 3], &[], false), Some(MemberChange::Done));
}
