//! Tracks which shards contain keys with a TTL, and advances the clocks of those shards.

use crate::kvraft::store::expiry::ClockStatus;
use crate::shardkv::machine::ShardKv;
use crate::shardmaster::types::ShardId;
use kvapi::ClockTick;

impl ShardKv {
    pub(crate) fn tick(&mut self, ticks: &[(ShardId, ClockTick)], stamp: Option<u64>) {
        for (shard, tick) in ticks {
            self.owned.change(shard, |owned| owned.tick(*tick, stamp));
            self.track(*shard);
        }
    }

    /// The shards that need ticks, in order.
    pub(crate) fn clocks(&self) -> Vec<(ShardId, ClockStatus)> {
        if self.expiring.is_empty() {
            return Vec::new();
        }
        self.clock_statuses().collect()
    }

    pub(crate) fn clock_statuses(&self) -> impl Iterator<Item = (ShardId, ClockStatus)> {
        self.expiring.iter().map(|(shard, status)| (*shard, *status))
    }

    /// See [`GroupCommand::Upgrade`](crate::shardkv::GroupCommand::Upgrade).
    pub(crate) fn is_upgraded(&self) -> bool {
        self.is_upgraded
    }
}
