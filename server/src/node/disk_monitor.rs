//! Observes the disk of a node, for its admin API and its log.

use crate::cluster::disks::{DiskCondition, DiskReport, SpaceReport, wait_millis};
use crate::cluster::status::DiskSpace;
use labrpc::Time;
use labrpc::net::{Host, longest_disk_wait, usual_sync_time};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// An improvement must last this long, so that a disk near a threshold does not flood the log.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// The disk of a node of either store.
pub(crate) struct DiskMonitor {
    pub host: Arc<Host>,
    pub name: String,
    pub dir: String,
    /// Returns how many bytes of keys and values still fit.
    pub room_for_data: Box<dyn Fn() -> Option<u64> + Send + Sync>,
}

impl DiskMonitor {
    /// Begins to log each change in the condition of the disk.
    pub(crate) fn start(self) -> Arc<DiskMonitor> {
        let monitor = Arc::new(self);
        monitor.host.env().spawn(monitor.clone().log_problems());
        monitor
    }

    pub(crate) fn report(&self) -> DiskReport {
        let space = DiskSpace::of(Path::new(&self.dir)).zip((self.room_for_data)());
        DiskReport {
            name: self.name.clone(),
            dir: self.dir.clone(),
            space: space.map(|(DiskSpace { free, total }, for_data)| SpaceReport {
                free,
                total,
                for_data,
            }),
            wait_millis: wait_millis(longest_disk_wait(&self.host), usual_sync_time(&self.host)),
        }
    }

    async fn log_problems(self: Arc<Self>) {
        let env = self.host.env();
        let mut logged = DiskCondition::Good;
        let mut confirmed_at = Time::ZERO;
        loop {
            let report = self.report();
            let condition = report.condition();
            if condition == logged {
                confirmed_at = env.now();
            } else if condition > logged || env.now().since(confirmed_at) >= SETTLE_TIME {
                for problem in report.problems() {
                    tracing::warn!(target: "shardlab::node", node = %env.id(), "{problem}");
                }
                if condition == DiskCondition::Good {
                    tracing::info!(target: "shardlab::node", node = %env.id(), "the disk is back to normal");
                }
                logged = condition;
                confirmed_at = env.now();
            }
            env.sleep(CHECK_INTERVAL).await;
        }
    }
}
