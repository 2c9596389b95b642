//! How much more data each node of a cluster or a ring can take, for status tables and dashboards.

use super::admin::{self, AdminReply, AdminRequest};
use bytesize::ByteSize;
use futures::future::join_all;
use labrpc::{Env, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The bytes of keys and values that still fit on each node that tells.
pub type NodeRooms = BTreeMap<NodeId, u64>;

/// Asks running nodes.
pub async fn ask_for_rooms(
    env: &Env,
    nodes: impl IntoIterator<Item = NodeId>,
    timeout: Duration,
) -> NodeRooms {
    let ask = |node| async move {
        match admin::call(env, node, &AdminRequest::Room, env.now() + timeout).await? {
            AdminReply::Room(bytes) => Some((node, bytes?)),
            _ => None,
        }
    };
    join_all(nodes.into_iter().map(ask)).await.into_iter().flatten().collect()
}

/// The cell of a table. It has no space, so that scripts can count the columns.
pub(crate) fn room_cell(rooms: &NodeRooms, node: NodeId) -> String {
    rooms.get(&node).map_or("-".into(), |bytes| ByteSize(*bytes).display().iec_short().to_string())
}
