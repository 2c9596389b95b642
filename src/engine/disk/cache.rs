//! The nodes of the index that were used last. The operating system caches the values.

use super::node::IndexNode;
use crate::engine::CacheStats;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Evicts with the clock algorithm: a hand passes over the nodes, and drops those that no reader
/// has used since its last visit.
#[derive(Default)]
pub struct NodeCache {
    /// By offset, each with whether it was used.
    nodes: BTreeMap<u64, (Arc<IndexNode>, bool)>,
    hand: u64,
    limit: u64,
    pub stats: CacheStats,
}

impl NodeCache {
    pub fn new(limit: u64) -> NodeCache {
        NodeCache { limit, ..NodeCache::default() }
    }

    pub fn get(&mut self, offset: u64) -> Option<Arc<IndexNode>> {
        let Some((node, is_used)) = self.nodes.get_mut(&offset) else {
            self.stats.misses += 1;
            return None;
        };
        *is_used = true;
        self.stats.hits += 1;
        Some(node.clone())
    }

    /// Replaces an earlier node at this offset.
    pub fn insert(&mut self, offset: u64, node: Arc<IndexNode>) {
        self.stats.bytes += node.memory();
        let is_branch = node.height() > 0;
        self.stats.bytes -=
            self.nodes.insert(offset, (node, is_branch)).map_or(0, |it| it.0.memory());
        while self.stats.bytes > self.limit {
            let mut ahead = self.nodes.range_mut(self.hand..);
            let unused = ahead.find_map(|(at, (_, used))| (!std::mem::take(used)).then_some(*at));
            self.hand = unused.inspect(|at| self.remove(*at)).unwrap_or(0);
        }
    }

    pub fn clear(&mut self) {
        self.nodes = BTreeMap::new();
        self.hand = 0;
        self.stats.bytes = 0;
    }

    pub fn remove(&mut self, offset: u64) {
        self.stats.bytes -= self.nodes.remove(&offset).map_or(0, |it| it.0.memory());
    }
}
