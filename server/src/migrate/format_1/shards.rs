//! Finds the latest copy of a shard in a stopped cluster, also in the middle of a move.
//!
//! A shard passes from owner to owner. Each owner serves it only after it has arrived completely,
//! and keeps a frozen copy until it has arrived at the next one. So the latest copy is at the last
//! owner at which the shard has arrived. All other copies are older.

use super::group::{Group, Keys};
use shardlab::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use std::collections::BTreeMap;

/// Why the latest copy of a shard is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::migrate) enum ShardProblem {
    /// This group may have it, and its state is unknown.
    Needs(GroupId),
    /// This group has deleted its copy, but no later owner has one.
    DeletedBy(GroupId),
}

/// Takes the latest copy of a shard out of its group. `history` has all configurations, the latest
/// first. Returns `None` if no group has created the shard yet.
pub(in crate::migrate) fn latest_copy(
    shard: ShardId,
    history: &[ShardConfig],
    groups: &mut BTreeMap<GroupId, Group>,
) -> Result<Option<(GroupId, Keys)>, ShardProblem> {
    for run in history.chunk_by(|one, other| one.owner(shard) == other.owner(shard)) {
        let (last, first) = (&run[0], &run[run.len() - 1]);
        let Some(owner) = last.owner(shard) else { continue };
        let group = groups.get_mut(&owner).ok_or(ShardProblem::Needs(owner))?;
        if group.has_received(shard, first.num) {
            let keys = group.take(shard, ConfigNum::next(last.num));
            return keys.map(|keys| Some((owner, keys))).ok_or(ShardProblem::DeletedBy(owner));
        }
    }
    Ok(None)
}
