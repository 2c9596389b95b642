//! Follows the shards of a sharded service from the events of its servers.

use labrpc::{Event, NodeId, Time};
use sim_oracle::shard::Ownership;

/// Which group owns each shard, and the events that led to this ownership.
pub struct ShardTracker {
    pub ownership: Ownership,
    /// Each adopted configuration and each change to a shard, and when the first server of the
    /// group applied it.
    pub log: Vec<(Time, Event)>,
    /// For each server, the configurations and the changes to shards that it has reported since its
    /// last state report. The entry of its next state report caused these events.
    unattributed: Vec<Vec<Event>>,
}

impl ShardTracker {
    /// `servers` counts the servers of all groups.
    pub fn new(servers: u32) -> ShardTracker {
        let unattributed = (0..=servers).map(|_| Vec::new()).collect();
        ShardTracker { ownership: Ownership::default(), log: Vec::new(), unattributed }
    }

    /// A server starts, and applies its log again.
    pub fn booting(&mut self, node: NodeId) {
        self.unattributed[node.slot()].clear();
    }

    /// Stores an event about a shard or a configuration for the next state report of the server.
    /// Returns an error if the group cannot adopt a configuration: no log entry causes that event.
    #[inline(always)]
    pub fn emitted(&mut self, node: NodeId, event: &Event) -> Result<(), String> {
        match event {
            Event::ConfigAdopted { .. } | Event::Shard { .. } | Event::TransactionPart { .. } => {
                self.unattributed[node.slot()].push(event.clone());
                Ok(())
            }
            Event::ShardConfigRefused { group, config, why } => {
                Err(format!("group {group} cannot adopt configuration {config}: {why}"))
            }
            _ => Ok(()),
        }
    }

    /// Removes and returns the events that a server has reported since its last state report.
    pub fn take_unattributed(&mut self, node: NodeId) -> Vec<Event> {
        std::mem::take(&mut self.unattributed[node.slot()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_configuration_is_a_violation() {
        let refused =
            Event::ShardConfigRefused { group: 3, config: 3, why: "it has 4 shards".into() };
        assert!(
            ShardTracker::new(3)
                .emitted(NodeId(1), &refused)
                .unwrap_err()
                .contains("cannot adopt configuration 3: it has 4 shards")
        );
    }
}
