//! The settings of a group.

use super::bugs::Bug;
use crate::shardmaster::types::GroupId;

/// Maximum number of bytes of a shard in one message and in one log entry.
pub const MAX_PIECE: u64 = 4 << 20;

/// Fixed parameters of a group, equal on all its servers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupSettings {
    pub group: GroupId,
    /// The number of shards. It must equal that of the shard controller.
    pub shards: u32,
    /// Maximum number of client sessions per shard. At the maximum, a new session evicts the oldest
    /// one.
    pub sessions: u64,
    /// Bytes of a shard per request, from 1 to [`MAX_PIECE`]. Larger pieces delay other messages on
    /// the same network.
    pub piece: u64,
    /// How many bytes of its latest changes each shard keeps for watchers. With 0, it keeps none.
    pub change_log_bytes: u64,
    pub bug: Option<Bug>,
}

impl Default for GroupSettings {
    fn default() -> GroupSettings {
        GroupSettings {
            group: GroupId(0),
            shards: 16,
            sessions: 1_024,
            piece: 64 << 10,
            change_log_bytes: 0,
            bug: None,
        }
    }
}
