//! Which entries the services have applied.

use labrpc::{Index, NodeId};
use sim_oracle::GroupIndex;

/// The entries that each service has applied, and how far each group has come.
pub struct AppliedEntries {
    /// For each server, the hashes of the entries that its service has applied since the last boot.
    /// In the order of their indexes.
    hashes: Vec<Vec<(Index, u64)>>,
    /// For each group, the highest index that any of its services has applied. Clients may have
    /// seen the effects of all entries up to it.
    highest: Vec<Index>,
    /// For each group, the highest index for which a server has reported its state.
    highest_state: Vec<Index>,
}

impl AppliedEntries {
    /// `servers` counts the servers of all groups.
    pub fn new(servers: u32, groups: u32) -> AppliedEntries {
        let none = vec![Index(0); groups as usize];
        AppliedEntries {
            hashes: vec![Vec::new(); servers as usize + 1],
            highest: none.clone(),
            highest_state: none,
        }
    }

    /// A server starts, and applies its log again.
    pub fn booting(&mut self, node: NodeId) {
        self.hashes[node.slot()].clear();
    }

    pub fn applied(&mut self, group: GroupIndex, node: NodeId, index: Index, hash: u64) {
        let highest = &mut self.highest[group.slot()];
        *highest = index.max(*highest);
        let hashes = &mut self.hashes[node.slot()];
        if hashes.last().is_none_or(|(last, _)| *last < index) {
            return hashes.push((index, hash));
        }
        match hashes.binary_search_by_key(&index, |(at, _)| *at) {
            Ok(at) => hashes[at].1 = hash,
            Err(at) => hashes.insert(at, (index, hash)),
        }
    }

    /// Records that a server of the group reported its state at `index`. Returns whether this is
    /// the highest such index of the group so far.
    pub fn record_state(&mut self, group: GroupIndex, index: Index) -> bool {
        let highest = &mut self.highest_state[group.slot()];
        let is_first = index > *highest;
        *highest = index.max(*highest);
        is_first
    }

    /// The hash of the entry that the service of a server applied at `index` since the last boot.
    pub fn hash(&self, node: NodeId, index: Index) -> Option<u64> {
        let hashes = &self.hashes[node.slot()];
        Some(hashes[hashes.binary_search_by_key(&index, |(at, _)| *at).ok()?].1)
    }

    /// The highest index that any service of the group has applied.
    pub fn highest(&self, group: GroupIndex) -> Index {
        self.highest[group.slot()]
    }
}
