//! Observes the disk of a node, for its admin API and its log.

use crate::cluster::disks::{DiskCondition, DiskReport, SpaceReport};
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::DiskSpace;
use labrpc::Time;
use labrpc::net::Host;
use labrpc::net::longest_disk_wait;
use shardlab::rsm;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// An improvement must last this long, so that a disk near a threshold does not flood the log.
const SETTLE_TIME: Duration = Duration::from_secs(10);

pub(super) fn disk_report(host: &Host, own: &NodeInfo, server: &rsm::Server) -> DiskReport {
    let space = DiskSpace::of(Path::new(&own.data_dir)).zip(server.storage().room_for_data());
    DiskReport {
        name: own.name.clone(),
        dir: own.data_dir.clone(),
        space: space.map(|(DiskSpace { free, total }, for_data)| SpaceReport {
            free,
            total,
            for_data,
        }),
        pending_millis: longest_disk_wait(host).as_millis() as u64,
    }
}

/// Logs each change in the condition of the disk.
pub(super) async fn log_disk_problems(host: Arc<Host>, own: NodeInfo, server: rsm::Server) {
    let env = host.env();
    let mut logged = DiskCondition::Good;
    let mut confirmed_at = Time::ZERO;
    loop {
        let report = disk_report(&host, &own, &server);
        let condition = report.condition();
        if condition == logged {
            confirmed_at = env.now();
        } else if condition > logged || env.now().since(confirmed_at) >= SETTLE_TIME {
            for problem in report.problems() {
                tracing::warn!(target: "shardlab::node", node = %own.id, "{problem}");
            }
            if condition == DiskCondition::Good {
                tracing::info!(target: "shardlab::node", node = %own.id, "the disk is back to normal");
            }
            logged = condition;
            confirmed_at = env.now();
        }
        env.sleep(CHECK_INTERVAL).await;
    }
}
