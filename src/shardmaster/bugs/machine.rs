//! Planted bugs in the controller's state machine. This code is wrong on purpose.

use crate::shardmaster::history::ConfigDelta;
use crate::shardmaster::rebalance::{assign, rebalance};
use crate::shardmaster::types::{GroupId, ShardConfig};

/// `RebalanceNotMinimal`: ignores the current owners.
pub(crate) fn assign_from_scratch(config: &ShardConfig) -> Vec<Option<GroupId>> {
    let unassigned = vec![None; config.shards.len()];
    rebalance(&unassigned, config.groups.keys().copied())
}

/// `RebalanceNondeterministic`: breaks ties between groups in an order that differs by server.
pub(crate) fn assign_in_hash_order(config: &ShardConfig) -> Vec<Option<GroupId>> {
    #[expect(clippy::disallowed_types, reason = "the planted bug needs a hash table")]
    let groups: std::collections::HashSet<_> = config.groups.keys().copied().collect();
    assign(&config.shards, groups.into_iter().collect())
}

impl ConfigDelta {
    /// `HistoryAliasing`: makes the same changes to the previous configuration.
    pub(crate) fn leak_into(&self, previous: Option<&mut ConfigDelta>) {
        if let Some(previous) = previous {
            previous.groups.extend_from_slice(&self.groups);
            previous.shards.extend_from_slice(&self.shards);
        }
    }
}
