//! raft-rs logs changes of the membership, and the checks need their results.
//!
//! This file computes them without the library, so the checks can compare both.

use crate::wire::node;
use labrpc::Members;
use protobuf::Message as _;
use raft::eraftpb::ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
use raft::eraftpb::{ConfChangeTransition, ConfChangeV2, ConfState, Entry, EntryType};
use sim::prelude::{Env, NodeId, NodeSet};
use sim_library::MemberChange;

pub fn members(state: &ConfState) -> Members {
    let nodes = |ids: &[u64]| ids.iter().copied().map(node).collect();
    Members::joint(
        vec![nodes(&state.voters_outgoing), nodes(&state.voters)],
        nodes(&state.learners),
    )
}

pub fn of_entry(entry: &Entry) -> Option<ConfChangeV2> {
    let decode = || ConfChangeV2::parse_from_bytes(&entry.data).expect("a leader wrote the change");
    (entry.entry_type == EntryType::EntryConfChangeV2).then(decode)
}

pub fn result(mut state: ConfState, change: &ConfChangeV2) -> ConfState {
    if change.leave_joint() {
        state.voters_outgoing.clear();
        state.learners.append(&mut state.learners_next);
    } else if change.enter_joint().is_some() {
        state.voters_outgoing = state.voters.clone();
    }
    for step in &change.changes {
        let id = step.node_id;
        state.voters.retain(|other| *other != id);
        state.learners.retain(|other| *other != id);
        match step.change_type {
            AddNode => state.voters.push(id),
            AddLearnerNode if state.voters_outgoing.contains(&id) => state.learners_next.push(id),
            AddLearnerNode => state.learners.push(id),
            RemoveNode => {}
        }
    }
    state
}

/// The proposal for a step from this state.
pub fn proposal(env: &Env, state: &ConfState, step: MemberChange) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    let mut push = |id: NodeId, what| {
        change.changes.push(raft_proto::new_conf_change_single(id.0.into(), what))
    };
    match step {
        MemberChange::Done | MemberChange::LeaveJoint(_) => {}
        MemberChange::AddLearner(id) => push(id, AddLearnerNode),
        MemberChange::RemoveLearner(id) => push(id, RemoveNode),
        MemberChange::SetVoters(new) => {
            let old = NodeSet::from_iter(state.voters.iter().copied().map(node));
            let leave =
                if crate::settings::DEMOTE.get(env) == 1 { AddLearnerNode } else { RemoveNode };
            new.minus(old).iter().for_each(|id| push(id, AddNode));
            old.minus(new).iter().for_each(|id| push(id, leave));
            change.transition = match crate::settings::JOINT.get(env) {
                0 => ConfChangeTransition::Auto,
                1 => ConfChangeTransition::Implicit,
                _ => ConfChangeTransition::Explicit,
            };
        }
    }
    change
}
