//! Validates the commands of a sharded cluster's operator.

use super::bounds::within;
use super::operators::servers;
use super::{PlanError, reject};
use crate::plan::Plan;
use crate::plan::cluster_procedure::ClusterProcedure;
use labrpc::sim::SimDuration;

const MAX_WATCHERS: u32 = 1_000;

pub(super) fn procedure(plan: &Plan, place: &str, run: &ClusterProcedure) -> Result<(), PlanError> {
    use ClusterProcedure::*;
    if plan.groups < 2 {
        return reject(place, "needs a controller and a group".into());
    }
    let field = |name| format!("{place}.{name}");
    match run {
        Join { group, .. } | Leave { group, .. } => within(&field("group"), *group, 2, plan.groups),
        Move { shard, group, .. } => {
            within(&field("shard"), *shard, 0, plan.knobs.shards.saturating_sub(1))?;
            within(&field("group"), *group, 2, plan.groups)
        }
        Members { group, voters } => {
            servers(plan, place, voters)?;
            if voters.is_empty() || voters.iter().any(|it| plan.group_of(*it) != Some(*group)) {
                return reject(place, format!("needs voters of group {group}"));
            }
            Ok(())
        }
        Replace { server, by } => {
            servers(plan, place, &[*server, *by])?;
            if plan.group_of(*server) != plan.group_of(*by) {
                return reject(place, "needs two servers of one group".into());
            }
            Ok(())
        }
        Scan { page, .. } => within(&field("page"), *page, 1, u32::MAX),
        Watch { watchers, lasting, .. } => {
            within(&field("watchers"), *watchers, 1, MAX_WATCHERS)?;
            within(&field("lasting"), *lasting, SimDuration::ZERO, plan.limits.time)
        }
        Backup { .. } | Restore | Recover => Ok(()),
    }
}
