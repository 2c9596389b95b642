//! How many bytes each group of a sharded store has to keep: the shards that the group serves, its
//! frozen copies until it deletes them, and the shards that it is receiving.
//!
//! The bounds follow from the shard events and the executed operations. The checks compare these
//! bounds with the snapshots and the disks.

use crate::ghost::CheckResult;
use labrpc::{Index, NodeId, ShardChange};
use sim_model::system::kv::LogPosition;
use std::collections::{BTreeMap, BTreeSet};

/// The factor by which a snapshot may exceed the minimum: its encoding may be less compact than
/// assumed here.
const ENCODING_FACTOR: u64 = 2;
/// Bytes that a snapshot may take besides its shards, for configurations and group members.
const SLACK: u64 = 1_000;
/// Bytes that a shard or a frozen copy takes besides its content, for owner, configuration, digest
/// and transfer state.
const PER_SHARD: u64 = 100;
/// Limit for a disk, as a multiple of the limit for a snapshot. A disk may hold two snapshots, the
/// latest and the previous one, and a log of twice the size at which a snapshot is due. The rest is
/// for framing. [`crate::raft::resources`] checks the commands in the log separately.
const DISK_FACTOR: u64 = 6;
/// Room for entries that arrive while a snapshot is written.
const DISK_SLACK: u64 = 10_000;
/// A command of this many bytes raises the limit by itself, even if it never adds to the state.
pub const LARGE_COMMAND: usize = 2_500;

/// The shards of one group.
#[derive(Debug, Default)]
struct GroupShards {
    serves: BTreeSet<u32>,
    /// The sizes of its frozen copies, by configuration and shard.
    frozen: BTreeMap<(u64, u32), u64>,
    /// The total size after each entry that changed it, in log order.
    bytes: Vec<(Index, u64)>,
}

/// A frozen shard and its way to the next owner.
#[derive(Clone, Copy, Debug)]
struct IncomingShard {
    shard: u32,
    /// The next owner; `None` if it is not decided yet.
    to: Option<u32>,
    bytes: u64,
    /// The entry at which the next owner installed the shard.
    installed: Option<Index>,
}

/// The shards of all groups and their sizes.
#[derive(Debug, Default)]
pub struct StorageBounds {
    groups: BTreeMap<u32, GroupShards>,
    incoming: Vec<IncomingShard>,
    /// The snapshots that the disk of each server may hold, oldest first.
    snapshots: BTreeMap<NodeId, Vec<DurableSnapshot>>,
    /// The indexes and sizes of the large commands that the log of each server may hold.
    large_commands: BTreeMap<NodeId, BTreeSet<(Index, u64)>>,
}

#[derive(Debug)]
struct DurableSnapshot {
    /// The last entry that it covers.
    index: Index,
    /// The last entry that the server had applied when it became durable.
    applied: Index,
}

impl StorageBounds {
    /// Records that the entry at `place` changes the state of a shard. `size` returns the current
    /// size of a shard in bytes.
    pub fn shard_changed(
        &mut self,
        place: LogPosition,
        (shard, config): (u32, u64),
        change: &ShardChange,
        size: impl Fn(u32) -> u64,
    ) {
        let group = self.groups.entry(place.group).or_default();
        match change {
            ShardChange::Created => _ = group.serves.insert(shard),
            ShardChange::Installed { from, frozen, .. } => {
                group.serves.insert(shard);
                // A group that gets its own shard back serves the frozen copy again.
                if *from == u64::from(place.group) {
                    group.frozen.remove(&(*frozen, shard));
                }
                let is_moving = |incoming: &&mut IncomingShard| {
                    incoming.shard == shard && incoming.installed.is_none()
                };
                self.incoming.iter_mut().filter(is_moving).for_each(|incoming| {
                    (incoming.to, incoming.installed) = (Some(place.group), Some(place.index));
                });
            }
            ShardChange::Frozen { to, .. } => {
                group.serves.remove(&shard);
                group.frozen.insert((config, shard), size(shard));
                let to = to.and_then(|to| u32::try_from(to).ok());
                self.incoming.push(IncomingShard {
                    shard,
                    to,
                    bytes: size(shard),
                    installed: None,
                });
            }
            ShardChange::Deleted => _ = group.frozen.remove(&(config, shard)),
            // An unreadable shard violates `shard-ownership`, not this check.
            ShardChange::Unreadable { .. } => {}
        }
        self.update(place, size);
    }

    /// Records that a server has appended a command of at least [`LARGE_COMMAND`] bytes.
    pub fn large_command_appended(&mut self, node: NodeId, index: Index, bytes: u64) {
        self.large_commands.entry(node).or_default().insert((index, bytes));
    }

    /// Records the size of a group's shards after the entry at `place`.
    pub fn update(&mut self, place: LogPosition, size: impl Fn(u32) -> u64) {
        let group = self.groups.entry(place.group).or_default();
        let served = group.serves.iter().map(|shard| size(*shard)).sum::<u64>();
        let count = (group.serves.len() + group.frozen.len()) as u64;
        let bytes = served + group.frozen.values().sum::<u64>() + count * PER_SHARD;
        match group.bytes.last_mut() {
            Some((index, last)) if *index == place.index => *last = bytes,
            _ => group.bytes.push((place.index, bytes)),
        }
    }

    /// Returns how many bytes a group has to keep after an entry, or `None` if the group has never
    /// had a shard.
    fn bytes(&self, LogPosition { group, index }: LogPosition) -> Option<u64> {
        let shards = self.groups.get(&group)?;
        let end = shards.bytes.partition_point(|(at, _)| *at <= index);
        let kept = end.checked_sub(1).map_or(0, |last| shards.bytes[last].1);
        let is_incoming = |incoming: &&IncomingShard| {
            incoming.to.is_none_or(|to| to == group)
                && incoming.installed.is_none_or(|installed| installed > index)
        };
        Some(
            kept + self
                .incoming
                .iter()
                .filter(is_incoming)
                .map(|incoming| incoming.bytes)
                .sum::<u64>(),
        )
    }

    /// The most bytes that a group had to keep at any time since an entry, including the shards
    /// that it is receiving.
    fn most_from(&self, LogPosition { group, index }: LogPosition) -> u64 {
        let Some(shards) = self.groups.get(&group) else { return 0 };
        // The last record at or before the entry gives the size at that entry.
        let from = shards.bytes.partition_point(|(at, _)| *at <= index).saturating_sub(1);
        let most = shards.bytes[from..].iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
        let is_incoming = |incoming: &&IncomingShard| {
            incoming.to.is_none_or(|to| to == group)
                && incoming.installed.is_none_or(|installed| installed > index)
        };
        most + self.incoming.iter().filter(is_incoming).map(|incoming| incoming.bytes).sum::<u64>()
    }

    /// Checks the sizes in bytes of a durable snapshot up to `place`, and of all files on the disk.
    /// `threshold` is the size of the log at which a snapshot is due, and `applied` the last entry
    /// that the server has applied.
    pub fn check_snapshot(
        &mut self,
        (node, applied): (NodeId, Index),
        place: LogPosition,
        snapshot: u64,
        disk: u64,
        threshold: u64,
    ) -> CheckResult {
        let known = self.snapshots.entry(node).or_default();
        // The disk may hold the last snapshot that was durable when this one began, because its
        // removal queues behind those that have begun since.
        let preceding = known.iter().rposition(|earlier| earlier.applied < place.index);
        known.drain(..preceding.unwrap_or(0));
        let before = preceding.map_or(Index(0), |_| known[0].index);
        known.push(DurableSnapshot { index: place.index, applied });
        let Some(bytes) = self.bytes(place) else { return Ok(()) };
        let allowed = ENCODING_FACTOR * bytes + SLACK;
        if snapshot > allowed {
            return Err(format!(
                "a snapshot of {} takes {snapshot} bytes, but the group has to keep only {bytes} \
                 bytes at that entry",
                place.index
            ));
        }
        // The disk may still hold the previous snapshot, and a log with everything that the group
        // has received and deleted since then.
        let bytes =
            self.most_from(LogPosition { index: before.min(place.index), ..place }).max(bytes);
        let large = self.large_commands.entry(node).or_default();
        large.retain(|(index, _)| *index > before);
        // While the log is rewritten, both files have these commands.
        let large = 2 * large.iter().map(|(_, bytes)| bytes).sum::<u64>();
        let allowed =
            DISK_FACTOR * (ENCODING_FACTOR * bytes + SLACK).max(threshold) + DISK_SLACK + large;
        if disk > allowed {
            return Err(format!(
                "after the snapshot of {} the disk holds {disk} bytes; the group has to keep \
                 {bytes} bytes, and a snapshot is due every {threshold}",
                place.index
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of every shard.
    const SIZE: u64 = 10_000;

    fn place(group: u32, index: u64) -> LogPosition {
        LogPosition { group, index: Index(index) }
    }

    #[derive(Default)]
    struct Shards(StorageBounds);

    impl Shards {
        /// Group 2 creates shard 7 at entry 2.
        fn created() -> Shards {
            let mut shards = Shards::default();
            shards.change(2, 2, 1, ShardChange::Created);
            shards
        }

        fn change(&mut self, group: u32, index: u64, config: u64, change: ShardChange) {
            self.0.shard_changed(place(group, index), (7, config), &change, |_| SIZE);
        }

        /// Group 2 has frozen the shard for group 3, in configuration 2.
        fn frozen() -> Shards {
            let mut shards = Shards::created();
            shards.change(2, 5, 2, ShardChange::Frozen { to: Some(3), hash: 0 });
            shards
        }

        fn installed() -> Shards {
            let mut shards = Shards::frozen();
            shards.change(3, 4, 2, ShardChange::Installed { from: 2, frozen: 2, hash: 0 });
            shards
        }

        fn snapshot(&mut self, group: u32, index: u64, bytes: u64) -> CheckResult {
            self.0.check_snapshot((NodeId(group), Index(0)), place(group, index), bytes, bytes, 100)
        }
    }

    const FULL: u64 = ENCODING_FACTOR * (SIZE + PER_SHARD);

    #[test]
    fn a_large_command_has_room_until_two_snapshots_cover_it() {
        let mut shards = Shards::created();
        let node = NodeId(2);
        let check = |shards: &mut Shards, index| {
            shards.0.check_snapshot((node, Index(index)), place(2, index), FULL, 1 << 20, 100)
        };
        assert!(check(&mut shards, 3).is_err());
        shards.0.large_command_appended(node, Index(6), 1 << 20);
        assert_eq!([5, 7, 9].map(|index| check(&mut shards, index).is_ok()), [true, true, false]);
    }

    #[test]
    fn a_snapshot_may_take_the_size_of_the_served_shards() {
        let mut shards = Shards::created();
        assert_eq!(shards.snapshot(2, 2, FULL), Ok(()));
        assert!(shards.snapshot(2, 2, FULL + SLACK + 1).unwrap_err().contains("has to keep"));
        assert!(shards.snapshot(2, 1, FULL).is_err(), "the shard did not exist yet");
        assert_eq!(
            shards.snapshot(1, 9, u64::MAX),
            Ok(()),
            "groups without shards are not limited here"
        );
    }

    #[test]
    fn a_frozen_copy_counts_until_it_is_deleted() {
        let mut shards = Shards::installed();
        assert_eq!(shards.snapshot(2, 9, FULL), Ok(()));
        shards.change(2, 10, 2, ShardChange::Deleted);
        assert!(shards.snapshot(2, 10, FULL).is_err());
        assert_eq!(shards.snapshot(2, 9, FULL), Ok(()), "an older snapshot still has the copy");
    }

    #[test]
    fn a_group_may_store_parts_of_a_shard_that_it_is_receiving() {
        let mut shards = Shards::frozen();
        assert_eq!(shards.snapshot(3, 3, FULL), Ok(()), "the group has had no shard yet");
        let mut shards = Shards::installed();
        assert_eq!(shards.snapshot(3, 3, FULL), Ok(()));
        assert_eq!(shards.snapshot(3, 4, FULL), Ok(()));
        shards.change(3, 6, 3, ShardChange::Frozen { to: Some(2), hash: 0 });
        shards.change(3, 7, 3, ShardChange::Deleted);
        assert!(shards.snapshot(3, 7, FULL).is_err());
    }

    #[test]
    fn the_previous_snapshot_may_still_contain_a_deleted_copy() {
        let mut shards = Shards::installed();
        assert_eq!(shards.snapshot(2, 8, FULL), Ok(()));
        shards.change(2, 10, 2, ShardChange::Deleted);
        let both = DISK_FACTOR * (FULL + SLACK) + DISK_SLACK;
        assert_eq!(
            shards.0.check_snapshot((NodeId(2), Index(0)), place(2, 11), 0, both, 100),
            Ok(())
        );
        assert!(
            shards.0.check_snapshot((NodeId(2), Index(0)), place(2, 12), 0, both, 100).is_err(),
            "the previous snapshot no longer has the copy"
        );
    }

    #[test]
    fn a_removal_may_wait_only_for_the_snapshots_that_have_already_begun() {
        let mut shards = Shards::installed();
        assert_eq!(shards.snapshot(2, 8, FULL), Ok(()));
        shards.change(2, 10, 2, ShardChange::Deleted);
        let outcomes = [11, 12, 13, 14].map(|index| {
            let server = (NodeId(2), Index(index.max(13)));
            shards.0.check_snapshot(server, place(2, index), 0, DISK_FACTOR * FULL, 100).is_ok()
        });
        assert_eq!(outcomes, [true, true, true, false]);
    }

    #[test]
    fn a_group_that_gets_its_own_shard_back_stores_it_once() {
        let mut shards = Shards::created();
        shards.change(2, 5, 2, ShardChange::Frozen { to: None, hash: 0 });
        shards.change(2, 6, 3, ShardChange::Installed { from: 2, frozen: 2, hash: 0 });
        shards.change(2, 6, 2, ShardChange::Deleted);
        assert_eq!(shards.snapshot(2, 6, FULL), Ok(()));
        assert!(shards.snapshot(2, 6, 2 * FULL).is_err());
    }

    #[test]
    fn a_disk_that_only_grows_is_a_violation() {
        let mut shards = Shards::created();
        let most = DISK_FACTOR * (FULL + SLACK) + DISK_SLACK;
        assert_eq!(
            shards.0.check_snapshot((NodeId(2), Index(0)), place(2, 2), SIZE, most, 100),
            Ok(())
        );
        assert!(
            shards
                .0
                .check_snapshot((NodeId(2), Index(0)), place(2, 2), SIZE, most + 1, 100)
                .unwrap_err()
                .contains("the disk holds")
        );
    }
}
