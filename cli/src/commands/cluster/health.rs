//! What `cluster status` and `cluster members` say about groups in trouble.

use super::requests::STATUS_TIMEOUT;
use crate::commands::CliError;
use crate::commands::target::wait_for_leader;
use server::client::Client;
use server::{DrainState, DrainStates, GroupHealth, GroupMembers, NodeInfo, NodeRole, Status};
use std::time::Duration;

/// Prints the problems of a group on stderr, because scripts read the other output.
fn warn(group: &GroupHealth) {
    group.problems().iter().for_each(|problem| userio::errln!("warning: {problem}"));
}

/// Omits the groups that are safe to switch off.
pub fn warn_about_all(nodes: &[(NodeInfo, Option<Status>)], states: &DrainStates) {
    let needed = nodes.iter().filter(|(it, _)| states.get(&it.role) != Some(&DrainState::Drained));
    GroupHealth::of(needed.cloned()).iter().for_each(warn);
}

/// The members according to the leader. Waits for an election, but not for a majority that is down.
pub async fn current_members(
    client: &Client,
    role: NodeRole,
    timeout: Duration,
) -> Result<GroupMembers, CliError> {
    let group = client.group_health(role, STATUS_TIMEOUT.min(timeout)).await;
    if let Some(leader) = group.leader() {
        warn(&group);
        return Ok(leader.members.clone());
    }
    if group.lacks_majority() && client.nodes().iter().any(|node| node.role == role) {
        let problems = group.problems().join("; ");
        return Err(CliError::unknown(format!(
            "{problems}; start the servers that are down, or use `cluster recover` if they are \
             permanently lost"
        )));
    }
    Ok(wait_for_leader(client, role, timeout).await?.members)
}
