//! Admin requests that a command repeats or follows up until they have taken effect.

use crate::commands::local::{POLL_INTERVAL, STOP_TIMEOUT};
use crate::commands::{CliError, CliResult};
use labrpc::NodeId;
use server::NodeInfo;
use server::client::Client;
use std::time::{Duration, Instant};

/// Timeout for one request to a node.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks a node on another machine to stop, and waits until it no longer replies.
pub async fn stop_by_request(client: &Client, node: NodeId, name: &str) -> CliResult {
    if !client.stop(node, STATUS_TIMEOUT).await {
        return Err(CliError::unknown(format!("{name} does not reply")));
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    while client.status(node, STATUS_TIMEOUT).await.is_some() {
        if Instant::now() >= deadline {
            return Err(CliError::unknown(format!(
                "{name} accepted the stop request but still replies"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Sends the client's registry to all nodes until every node that replies has it, so that the nodes
/// find new ones at once.
pub async fn sync_registries(client: &Client, deadline: Instant) -> CliResult {
    while !client.publish_registry(STATUS_TIMEOUT).await {
        if Instant::now() >= deadline {
            return Err(CliError::unknown(
                "the nodes did not update their registries in time: retry",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Fails if the other machines of the cluster cannot reach one of the chosen nodes.
pub fn require_reachable(client: &Client, is_chosen: impl Fn(&NodeInfo) -> bool) -> CliResult {
    client.describe_loopback(is_chosen).map(CliError::failed).map_or(Ok(()), Err)
}
