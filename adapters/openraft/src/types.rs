//! Converts between the types of openraft and those of the laboratory.

use bytes::Bytes;
use labrpc::{EntryPayload, Index, Members, NodeId, Term};
use openraft::{EmptyNode, EntryPayload as Content, LeaderId, LogId, Membership};
use openraft_shared::IDS;
use sim_library::StoredEntry;
use std::collections::BTreeSet;
use std::io::Cursor;

openraft::declare_raft_types!(
    pub Types:
        D = Bytes,
        R = (),
        NodeId = u32,
        Node = EmptyNode,
        Entry = openraft::Entry<Types>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = crate::runtime::NodeRuntime
);

pub type Stored<T> = Result<T, openraft::StorageError<u32>>;

pub fn term(leader: LeaderId<u32>) -> Term {
    Term(leader.term * IDS + u64::from(leader.node_id))
}

pub fn leader(term: Term) -> LeaderId<u32> {
    LeaderId::new(term.0 / IDS, (term.0 % IDS) as u32)
}

/// The checks do not tell an empty log from one with only entry 0.
pub fn position(id: impl Into<Option<LogId<u32>>>) -> (Index, Term) {
    id.into().map(|id| (Index(id.index), term(id.leader_id))).unwrap_or_default()
}

pub fn log_id((index, term): (Index, Term)) -> LogId<u32> {
    LogId::new(leader(term), index.0)
}

pub fn ids(nodes: &[NodeId]) -> BTreeSet<u32> {
    nodes.iter().map(|node| node.0).collect()
}

pub fn members(membership: &Membership<u32, EmptyNode>) -> Members {
    let sets = membership.get_joint_config().iter();
    let sets = sets.map(|set| set.iter().copied().map(NodeId).collect()).collect();
    Members::joint(sets, membership.learner_ids().map(NodeId).collect())
}

pub fn stored_entry(entry: openraft::Entry<Types>) -> StoredEntry {
    let payload = match entry.payload {
        Content::Blank => EntryPayload::Noop,
        Content::Normal(command) => EntryPayload::Command(command),
        Content::Membership(membership) => EntryPayload::Membership(members(&membership).into()),
    };
    StoredEntry { id: position(entry.log_id), payload, extra: Bytes::new() }
}

pub fn library_entry(entry: &StoredEntry) -> openraft::Entry<Types> {
    let payload = match &entry.payload {
        EntryPayload::Noop => Content::Blank,
        EntryPayload::Command(command) => Content::Normal(command.clone()),
        EntryPayload::Membership(it) => Content::Membership(Membership::new(
            it.voter_sets().map(ids).collect(),
            ids(&it.learners),
        )),
    };
    openraft::Entry { log_id: log_id(entry.id), payload }
}
