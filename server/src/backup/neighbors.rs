//! The nodes that keep their data on the file system to which a backup is written.

use crate::client::Client;
use crate::cluster::config::NodeRole;
use crate::cluster::data_dir::read_identity;
use crate::cluster::registry::NodeInfo;
use crate::cluster::room::ask_for_rooms;
use crate::files::DISK;
use shardlab::operations::ClusterAccess;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time for a node to report its directory or its free space.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The directory with a node's log and state. It may be a link to another file system.
pub(super) fn disk_of(node: &NodeInfo) -> PathBuf {
    Path::new(&node.data_dir).join(DISK)
}

pub(super) fn are_on_one_device(one: &Path, other: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
    device(one).is_some_and(|it| Some(it) == device(other))
}

pub(super) async fn neighbors(client: &Client, file: &Path) -> Vec<NodeInfo> {
    client.refresh_registry(REPLY_TIMEOUT).await;
    let is_neighbor = |node: &NodeInfo| {
        let dir = Path::new(&node.data_dir);
        // A node on another machine may report a path that exists here too.
        let owner = read_identity(dir).ok().flatten();
        owner.is_some_and(|it| it.cluster == client.cluster_id() && it.node == node.id)
            && are_on_one_device(&disk_of(node), file)
    };
    client.nodes().into_iter().filter(is_neighbor).collect()
}

/// Of the nodes on the file system of `file`, the one with the least space for new data: its name,
/// and the bytes that still fit.
pub async fn fullest_neighbor(client: &Client, file: &Path) -> Option<(String, u64)> {
    let mut nodes = neighbors(client, file).await;
    nodes.retain(|node| node.role != NodeRole::Controller);
    let ids = Vec::from_iter(nodes.iter().map(|node| node.id));
    let space = ask_for_rooms(&ClusterAccess::env(client), ids, REPLY_TIMEOUT).await;
    let nodes = nodes.into_iter().filter_map(|node| Some((node.name, *space.get(&node.id)?)));
    nodes.min_by_key(|(_, bytes)| *bytes)
}
