//! Planted bugs in the leader's background work. This code is wrong on purpose.

use crate::shardkv::machine::ShardKv;
use crate::shardkv::migration::source::SourceClient;
use crate::shardmaster::types::{ConfigNum, ShardId};

impl SourceClient {
    /// `DeleteBeforeInstall`: deletes the old copy as soon as its last piece arrives, before that
    /// piece is committed.
    pub(crate) async fn delete_early(
        &mut self,
        shard: ShardId,
        offset: u64,
        total: u64,
        piece: &[u8],
    ) {
        if offset + piece.len() as u64 >= total {
            self.delete(shard).await;
        }
    }
}

impl ShardKv {
    /// `NonMemberStopsPolling`: whether the group has adopted a configuration that leaves it out.
    pub(crate) fn is_non_member(&self) -> bool {
        self.current.num > ConfigNum(0) && !self.current.groups.contains_key(&self.config.group)
    }
}
