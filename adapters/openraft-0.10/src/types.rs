//! Converts between the types of openraft and those of the laboratory.

use bytes::Bytes;
use labrpc::{EntryPayload, Index, Members, NodeId, Term};
use openraft::type_config::alias::{EntryOf, LeaderIdOf, LogIdOf};
use openraft::{EmptyNode, EntryPayload as Content, LogId, Membership};
use openraft_shared::IDS;
use serde::{Deserialize, Serialize};
use sim_library::StoredEntry;
use std::collections::BTreeSet;
use std::fmt;

openraft::declare_raft_types!(
    pub(crate) TenTypes:
        D = OpaqueCommand,
        R = Option<Bytes>,
        NodeId = u32,
        Node = EmptyNode,
        AsyncRuntime = crate::runtime::EnvRuntime
);

/// The library demands that a command can be displayed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OpaqueCommand(pub(crate) Bytes);

impl fmt::Display for OpaqueCommand {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{} bytes", self.0.len())
    }
}

pub(crate) fn term(leader: LeaderIdOf<TenTypes>) -> Term {
    Term(leader.term * IDS + u64::from(leader.node_id))
}

pub(crate) fn leader(term: Term) -> LeaderIdOf<TenTypes> {
    LeaderIdOf::<TenTypes> { term: term.0 / IDS, node_id: (term.0 % IDS) as u32 }
}

/// The checks do not tell an empty log from one with only entry 0.
pub(crate) fn position(id: impl Into<Option<LogIdOf<TenTypes>>>) -> (Index, Term) {
    id.into().map(|id| (Index(id.index), term(id.leader_id))).unwrap_or_default()
}

pub(crate) fn log_id((index, term): (Index, Term)) -> LogIdOf<TenTypes> {
    LogId::new(leader(term), index.0)
}

fn ids(nodes: &[NodeId]) -> BTreeSet<u32> {
    nodes.iter().map(|node| node.0).collect()
}

pub(crate) fn members(membership: &Membership<u32, EmptyNode>) -> Members {
    let sets = membership.get_joint_config().iter();
    let sets = sets.map(|set| set.iter().copied().map(NodeId).collect()).collect();
    Members::joint(sets, membership.non_write_voter_ids().map(NodeId).collect())
}

pub(crate) fn stored_entry(entry: EntryOf<TenTypes>) -> StoredEntry {
    let payload = match entry.payload {
        Content::Blank => EntryPayload::Noop,
        Content::Normal(command) => EntryPayload::Command(command.0),
        Content::Membership(membership) => EntryPayload::Membership(members(&membership).into()),
    };
    StoredEntry { id: position(entry.log_id), payload, extra: Bytes::new() }
}

pub(crate) fn library_entry(entry: &StoredEntry) -> EntryOf<TenTypes> {
    let payload = match &entry.payload {
        EntryPayload::Noop => Content::Blank,
        EntryPayload::Command(command) => Content::Normal(OpaqueCommand(command.clone())),
        EntryPayload::Membership(it) => Content::Membership(Membership::new_with_defaults(
            it.voter_sets().map(ids).collect(),
            ids(&it.learners),
        )),
    };
    openraft::Entry { log_id: log_id(entry.id), payload }
}
