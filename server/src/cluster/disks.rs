//! The state of a node's disk. The node's log, `cluster status`, the dashboard and errors all judge
//! and describe it here, so that they agree.

use super::admin::{self, AdminReply, AdminRequest};
use bytesize::ByteSize;
use futures::future::join_all;
use labrpc::{Env, NodeId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A disk has stalled if a write or sync has been pending for this long.
const STALL_TIME: Duration = Duration::from_secs(3);
/// A disk is slow if each of its latest syncs has taken this long.
const SLOW_TIME: Duration = Duration::from_millis(250);
/// With less space for new data, a node has practically none.
const FULL_BYTES: u64 = 1 << 10;
/// With less space for new data, a node may refuse the largest writes.
const REFUSING_BYTES: u64 = 2 * kvapi::MAX_BATCH_BYTES as u64;
/// With this much space for new data, even the largest disk is not low on space.
const AMPLE_BYTES: u64 = 1 << 30;

/// Whether a disk of `total` bytes with this much space for new data needs attention. The alert
/// `ShardlabDiskNearlyFull` has the same rule.
pub(crate) fn is_low_on_space(for_data: u64, total: u64) -> bool {
    for_data < (total / 20).clamp(REFUSING_BYTES, AMPLE_BYTES)
}

/// For a stalled disk, how long its oldest write or sync has been pending. For any other, a shorter
/// time that its latest syncs have taken at least.
pub(crate) fn wait_millis(pending: Duration, usual_sync: Duration) -> u64 {
    let below_stall = STALL_TIME - Duration::from_millis(1);
    let wait = if pending >= STALL_TIME { pending } else { usual_sync.min(below_stall) };
    wait.as_millis() as u64
}

/// What a node says about its disk. It is part of the wire format.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct DiskReport {
    pub name: String,
    pub dir: String,
    /// `None` if the file system tells no size.
    pub space: Option<SpaceReport>,
    /// See [`wait_millis`].
    pub wait_millis: u64,
}

/// In bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct SpaceReport {
    pub free: u64,
    pub total: u64,
    /// The keys and values that still fit.
    pub for_data: u64,
}

/// The worst problem of a disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum DiskCondition {
    Good,
    Slow,
    Low,
    /// The node may refuse writes.
    Refusing,
    Stalled,
}

impl DiskReport {
    /// `None` if the node does not reply in time.
    pub(crate) async fn ask(env: &Env, node: NodeId, timeout: Duration) -> Option<DiskReport> {
        match admin::call(env, node, &AdminRequest::Disk, env.now() + timeout).await? {
            AdminReply::Disk(report) => Some(report),
            _ => None,
        }
    }

    pub(crate) fn condition(&self) -> DiskCondition {
        match self.space {
            _ if self.stall().is_some() => DiskCondition::Stalled,
            _ if self.may_refuse_writes() => DiskCondition::Refusing,
            Some(space) if is_low_on_space(space.for_data, space.total) => DiskCondition::Low,
            _ if self.slowness().is_some() => DiskCondition::Slow,
            _ => DiskCondition::Good,
        }
    }

    pub(crate) fn may_refuse_writes(&self) -> bool {
        self.space.is_some_and(|space| space.for_data < REFUSING_BYTES)
    }

    /// What is wrong with the disk, one line for each problem.
    pub(crate) fn problems(&self) -> impl Iterator<Item = String> {
        [self.stall(), self.shortage(), self.slowness()].into_iter().flatten()
    }

    pub(crate) fn slowness(&self) -> Option<String> {
        let DiskReport { name, dir, wait_millis, .. } = self;
        (SLOW_TIME..STALL_TIME).contains(&Duration::from_millis(*wait_millis)).then(|| {
            format!(
                "{name} has a slow disk: its latest syncs in `{dir}` took {wait_millis} ms or more"
            )
        })
    }

    pub(crate) fn stall(&self) -> Option<String> {
        let DiskReport { name, dir, .. } = self;
        let pending = Duration::from_millis(self.wait_millis);
        let seconds = pending.as_secs();
        (pending >= STALL_TIME).then(|| {
            format!(
                "{name} has a stalled disk: a write or sync in `{dir}` has been pending for \
                 {seconds} s"
            )
        })
    }

    pub(crate) fn shortage(&self) -> Option<String> {
        let DiskReport { name, dir, .. } = self;
        let space = self.space.filter(|space| is_low_on_space(space.for_data, space.total))?;
        let free = ByteSize(space.free);
        Some(if space.for_data < FULL_BYTES {
            format!(
                "{name} is out of disk space: `{dir}` has {free} free, which it reserves for \
                 checkpoints and deletes"
            )
        } else {
            format!(
                "{name} is low on disk space: `{dir}` has {free} free, enough for about {} of new \
                 data after the reserve for checkpoints and deletes",
                ByteSize(space.for_data)
            )
        })
    }
}

/// The problems of the disks of these nodes, one line for each.
pub async fn ask_for_disk_problems(
    env: &Env,
    nodes: impl IntoIterator<Item = NodeId>,
    timeout: Duration,
) -> Vec<String> {
    let reports = join_all(nodes.into_iter().map(|node| DiskReport::ask(env, node, timeout))).await;
    reports.iter().flatten().flat_map(DiskReport::problems).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_by_its_usual_syncs_and_stalled_by_one_pending_call() {
        let condition = |pending, usual| {
            let wait_millis =
                wait_millis(Duration::from_millis(pending), Duration::from_millis(usual));
            DiskReport { name: "S1".into(), dir: "d".into(), space: None, wait_millis }.condition()
        };
        assert_eq!(condition(2_000, 5), DiskCondition::Good);
        assert_eq!(condition(0, 300), DiskCondition::Slow);
        assert_eq!(condition(0, 9_000), DiskCondition::Slow);
        assert_eq!(condition(3_000, 5), DiskCondition::Stalled);
    }

    #[test]
    fn a_large_disk_is_not_low_on_space_with_gigabytes_left() {
        assert!(!is_low_on_space(12 << 30, 252 << 30));
        assert!(is_low_on_space(900 << 20, 252 << 30));
        assert!(!is_low_on_space(60 << 20, 1 << 30));
        assert!(is_low_on_space(40 << 20, 1 << 30));
        assert!(is_low_on_space(4 << 20, 30 << 20));
    }
}
