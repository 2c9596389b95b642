//! Tracks which shards contain keys with a TTL, and advances the clocks of those shards.

use crate::kvraft::store::expiry::ClockStatus;
use crate::shardkv::machine::ShardKv;
use crate::shardmaster::types::ShardId;
use kvapi::ClockTick;

impl ShardKv {
    pub(crate) fn tick(&mut self, ticks: &[(ShardId, ClockTick)], stamp: Option<u64>) {
        for (shard, tick) in ticks {
            self.owned.change(shard, |owned| owned.tick(*tick, stamp));
            self.track_expiry(*shard);
        }
    }

    /// Updates `expiring` after a shard has changed, arrived or left.
    pub(crate) fn track_expiry(&mut self, shard: ShardId) {
        match self.owned.rows().get(&shard).and_then(|owned| owned.clock_status()) {
            Some(status) => self.expiring.insert(shard, status),
            None => self.expiring.remove(&shard),
        };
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

    /// See [`GroupCommand::EnableStamps`](crate::shardkv::GroupCommand::EnableStamps).
    pub(crate) fn has_stamps(&self) -> bool {
        self.has_stamps
    }
}
