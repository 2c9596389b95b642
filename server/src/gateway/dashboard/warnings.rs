//! Decides what in a cluster needs attention, and says so in sentences.

use super::overview::{GroupOverview, Health, NodeCondition, ShardOverview, ShardState, Warning};
use crate::cluster::config::NodeRole;
use crate::cluster::health::GroupHealth;
use shardlab::operations::{DrainState, DrainStates};
use std::cmp::Reverse;

/// The share of all requests that makes a shard hot, in percent.
const HOT_SHARE: f64 = 30.0;
/// A hot shard also gets at least this multiple of its fair share.
const HOT_FACTOR: f64 = 3.0;
/// With fewer requests per second in the whole cluster, no shard is hot.
const BUSY: f64 = 100.0;

/// Returns the warnings, the most urgent ones first.
pub(super) fn warnings(
    replies: &[GroupHealth],
    groups: &[GroupOverview],
    shards: &[ShardOverview],
    stalls: &[String],
) -> Vec<Warning> {
    let mut warnings: Vec<Warning> = replies.iter().filter_map(without_leader).collect();
    if !shards.is_empty() && shards.iter().all(|shard| shard.state == ShardState::Unassigned) {
        warnings.push(Warning {
            health: Health::Critical,
            text: "No group owns a shard, so no key can be read or written.".into(),
        });
    }
    warnings
        .extend(stalls.iter().map(|text| Warning { health: Health::Warning, text: text.clone() }));
    let cut_off = replies.iter().flat_map(|it| it.statuses().filter(|node| it.is_cut_off(node)));
    let cut_off: Vec<&str> = cut_off.map(|status| &*status.name).collect();
    let mut lagging = with_condition(groups, NodeCondition::Lagging);
    lagging.retain(|name| !cut_off.contains(name));
    let conditions = [
        (with_condition(groups, NodeCondition::Down), "does not reply.", "do not reply."),
        (cut_off, "does not hear from its leader.", "do not hear from their leaders."),
        (
            lagging,
            "lags: it has not applied what its group committed a second ago.",
            "lag: they have not applied what their groups committed a second ago.",
        ),
        (
            with_condition(groups, NodeCondition::DiskNearlyFull),
            "is low on disk space.",
            "are low on disk space.",
        ),
    ];
    for (names, one, several) in conditions {
        if let Some(names_as_text) = join(&names) {
            let problem = if names.len() == 1 { one } else { several };
            let text = format!("{names_as_text} {problem}");
            warnings.push(Warning { health: Health::Warning, text });
        }
    }
    warnings.extend(hot_shard(shards));
    warnings.sort_by_key(|warning| Reverse(warning.health));
    warnings
}

pub(super) fn overall_health(warnings: &[Warning]) -> Health {
    warnings.iter().map(|warning| warning.health).max().unwrap_or(Health::Good)
}

/// Says in short sentences how the cluster is. Without an earlier round, a replica that is behind
/// may or may not lag.
pub(super) fn summarize(
    groups: &[GroupOverview],
    shards: &[ShardOverview],
    has_history: bool,
) -> String {
    let leaderless = groups.iter().filter(|group| group.leader.is_none()).count();
    let down = with_condition(groups, NodeCondition::Down).len();
    let lagging = with_condition(groups, NodeCondition::Lagging).len();
    let moving = shards.iter().filter(|shard| shard.state == ShardState::Moving).count();
    let mut sentences = vec![describe_leaders(groups)];
    for (count, one, several) in [
        (down, "node does not reply", "nodes do not reply"),
        (lagging, "replica lags", "replicas lag"),
        (moving, "shard is moving", "shards are moving"),
    ] {
        match count {
            0 => {}
            1 => sentences.push(format!("1 {one}.")),
            _ => sentences.push(format!("{count} {several}.")),
        }
    }
    let mut logs = groups.iter().flat_map(|group| &group.nodes).filter_map(|node| node.log);
    if leaderless + down + lagging == 0 && (has_history || logs.all(|log| log.lag == 0)) {
        sentences.push("Every replica is up to date.".into());
    }
    sentences.join(" ")
}

/// The controller has a leader too, but is not one of the groups.
fn describe_leaders(all: &[GroupOverview]) -> String {
    let (controller, groups): (Vec<_>, Vec<_>) =
        all.iter().partition(|it| it.role == NodeRole::Controller);
    let is_controller_led = controller.iter().all(|it| it.leader.is_some());
    let leaderless = groups.iter().filter(|it| it.leader.is_none()).count();
    let of_controller = if is_controller_led { "" } else { "The controller has no leader. " };
    match (groups.len(), leaderless) {
        (_, 0) if !is_controller_led => of_controller.trim_end().into(),
        (0, _) => "The controller has a leader.".into(),
        (1, 0) => "The controller and the group have leaders.".into(),
        (2, 0) => "The controller and both groups have leaders.".into(),
        (total, 0) => format!("The controller and all {total} groups have leaders."),
        (1, _) => format!("{of_controller}The group has no leader."),
        (total, 1) => format!("{of_controller}1 of {total} groups has no leader."),
        (total, several) => format!("{of_controller}{several} of {total} groups have no leader."),
    }
}

/// A further sentence of the summary for each group that is not in the configuration.
pub(super) fn describe_drains(drains: &DrainStates) -> String {
    let sentences = drains.iter().map(|(group, state)| match state {
        DrainState::Drained => format!(" The nodes of {group} are safe to switch off."),
        _ => format!(" The nodes of {group} may still have outgoing shards."),
    });
    sentences.collect()
}

/// A group without a leader serves no requests. If it has a majority, it is about to elect one.
fn without_leader(group: &GroupHealth) -> Option<Warning> {
    let reason = group.outage()?;
    let (name, consequence) = match group.role {
        NodeRole::Controller => {
            ("The controller".into(), "New clients fail, and no shard can be assigned,")
        }
        NodeRole::Group(group) => (format!("Group {}", group.0), "Its keys are unavailable"),
    };
    let text = format!("{name} {reason}. {consequence} until a leader is elected.");
    Some(Warning { health: Health::Critical, text })
}

fn hot_shard(shards: &[ShardOverview]) -> Option<Warning> {
    let requests = |shard: &ShardOverview| shard.reads + shard.writes;
    let total: f64 = shards.iter().map(requests).sum();
    let hottest = shards.iter().max_by(|one, other| requests(one).total_cmp(&requests(other)))?;
    let share = 100.0 * requests(hottest) / total;
    let is_hot =
        total >= BUSY && share >= HOT_SHARE && share >= HOT_FACTOR * 100.0 / shards.len() as f64;
    is_hot.then(|| Warning {
        health: Health::Warning,
        text: format!("Shard {} gets {share:.0} % of all requests.", hottest.shard),
    })
}

/// Returns the names of the nodes with this condition.
fn with_condition(groups: &[GroupOverview], condition: NodeCondition) -> Vec<&str> {
    let nodes = groups.iter().flat_map(|group| &group.nodes);
    nodes.filter(|node| node.condition == condition).map(|node| &*node.name).collect()
}

/// Joins names as in a sentence. Returns `None` if there are none.
fn join(names: &[&str]) -> Option<String> {
    match names {
        [] => None,
        [only] => Some((*only).into()),
        [others @ .., last] => Some(format!("{} and {last}", others.join(", "))),
    }
}
