//! Finds the disks that explain a refusal or a timeout.

use super::Client;
use crate::cluster::config::NodeRole;
use crate::cluster::disks::{DiskCondition, DiskReport};
use crate::cluster::registry::NodeInfo;
use futures::FutureExt;
use futures::future::BoxFuture;
use kvapi::NO_ROOM;
use labrpc::{NodeId, Time};
use std::time::Duration;

/// An error waits at most this long for the reports.
const REPORT_TIMEOUT: Duration = Duration::from_millis(900);
/// A gateway can refuse thousands of writes in this time, and asks only once for all of them.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

type DiskReports = Vec<(NodeInfo, DiskReport)>;

/// The latest reports, and when they arrived.
pub(super) type RecentDiskReports = futures::lock::Mutex<Option<(Time, DiskReports)>>;

impl Client {
    /// The reports of the nodes that reply. Waits for no node that is known to be down.
    #[inline(never)]
    pub(crate) fn disk_reports(&self) -> BoxFuture<'_, DiskReports> {
        Box::pin(async move {
            let env = self.env();
            let nodes = self.nodes();
            let ask = |node| DiskReport::ask(&env, node, REPORT_TIMEOUT).boxed();
            let mut replies = self.survey(&nodes, REPORT_TIMEOUT, ask, |_| false).await.replies;
            nodes
                .into_iter()
                .filter_map(|node| replies.remove(&node.id).map(|it| (node, it)))
                .collect()
        })
    }

    async fn recent_disk_reports(&self) -> DiskReports {
        let mut recent = self.recent_disks.lock().await;
        let now = self.env().now();
        if let Some((_, reports)) = recent.as_ref().filter(|it| now.since(it.0) < REPORT_LIFETIME) {
            return reports.clone();
        }
        let reports = self.disk_reports().await;
        *recent = Some((self.env().now(), reports.clone()));
        reports
    }
}

/// Why a write of this key was refused for lack of disk space, in one line. Names the servers of
/// its group that are short of space, the fullest first.
pub async fn explain_refusal(client: &Client, key: &[u8]) -> String {
    let group = client.locate(key).map(|(_, group)| NodeRole::Group(group));
    let mut reports = client.recent_disk_reports().await;
    reports.retain(|(node, it)| group.is_none_or(|own| own == node.role) && it.may_refuse_writes());
    reports.sort_by_key(|(_, report)| report.space.map(|space| space.for_data));
    let Some(fullest) = reports.first().and_then(|(_, report)| report.shortage()) else {
        return NO_ROOM.into();
    };
    let others = Vec::from_iter(reports[1..].iter().map(|(_, report)| &*report.name)).join(", ");
    let others =
        if others.is_empty() { others } else { format!("; also short of space: {others}") };
    format!("{NO_ROOM} ({fullest}{others})").replace(char::is_control, " ")
}

/// The problems of all disks, one line for each.
pub async fn disk_problems(client: &Client) -> Vec<(NodeId, String)> {
    let reports = client.disk_reports().await;
    reports.iter().flat_map(|(node, report)| report.problems().map(|it| (node.id, it))).collect()
}

/// Like [`disk_problems`], but only of the disks that can make a request fail.
pub async fn urgent_disk_problems(client: &Client) -> Vec<String> {
    let mut reports = client.disk_reports().await;
    reports.retain(|(_, report)| report.condition() >= DiskCondition::Refusing);
    reports.iter().flat_map(|(_, report)| report.problems()).collect()
}
