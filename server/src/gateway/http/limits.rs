//! Limits that bound what a slow or hostile client costs.
//!
//! | a client | costs at most |
//! |---|---|
//! | connects | one of [`ClientLimits::connections`], for [`ClientLimits::idle`] |
//! | sends a header | 64 KiB, for [`ClientLimits::idle`] |
//! | sends a body | 2 MiB, for [`ClientLimits::body`] |
//! | writes | one of [`ClientLimits::writes`], until the write ends: see `turns` |
//! | does not read its reply | the reply, for [`ClientLimits::unread`] |

use super::problem::Problem;
use super::screening::{check_content_range, check_digests};
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::StatusCode;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Maximum size of a body, in bytes. In a form or in JSON, a value is longer than in the store.
pub const MAX_BODY: usize = 2 << 20;
/// The most watchers of a node. They share their requests, but each holds pages of changes.
pub(super) const MAX_WATCHERS: usize = 2_048;
/// The most connections of a port, apart from its room for watchers.
const MAX_CONNECTIONS: usize = 1_024;
/// The largest part of the process's file descriptors that connections may use.
const SHARE_OF_DESCRIPTORS: u64 = 4;
/// The number of concurrent writes of all nodes together. Each write needs a session, and a shard
/// has 1,024. The other sessions are for other clients, and for nodes that restart: a shard keeps
/// the sessions from before the restart for a while.
const WRITES_OF_ALL_NODES: usize = 768;

/// Resource limits and timeouts of a listener.
#[derive(Clone, Copy, Debug)]
pub struct ClientLimits {
    pub connections: usize,
    /// The time for a header, and the time between two requests.
    pub idle: Duration,
    /// The time for a body.
    pub body: Duration,
    /// How long a client may leave a reply unread.
    pub unread: Duration,
    /// Writes at the same time.
    pub writes: usize,
    /// How long a write may wait for its turn.
    pub turn: Duration,
    /// Scans at the same time. A scan holds a page of every shard in memory.
    pub scans: usize,
}

impl Default for ClientLimits {
    fn default() -> ClientLimits {
        ClientLimits {
            connections: connection_limit(SHARE_OF_DESCRIPTORS, MAX_CONNECTIONS),
            idle: Duration::from_secs(30),
            body: Duration::from_secs(30),
            unread: Duration::from_secs(30),
            writes: 128,
            scans: 4,
            turn: Duration::from_secs(1),
        }
    }
}

/// The number of connections that need at most the `share`th part of the file descriptors.
fn connection_limit(share: u64, most: usize) -> usize {
    let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    usize::try_from(descriptors.unwrap_or(u64::MAX) / share).unwrap_or(usize::MAX).clamp(1, most)
}

impl ClientLimits {
    /// The limits of each node in a cluster with this number of nodes. With up to 512 nodes, the
    /// writes of all nodes together need at most as many sessions as a shard has.
    pub fn for_cluster(nodes: usize) -> ClientLimits {
        let limits = ClientLimits::default();
        // At least two, so that one group cannot use all.
        let writes = (WRITES_OF_ALL_NODES / nodes.max(1)).clamp(2, limits.writes);
        ClientLimits { writes, ..limits }
    }

    /// Likewise for any number of kinds. gRPC is the third.
    pub(crate) fn for_one_of(self, kinds: u64) -> ClientLimits {
        let connections = connection_limit(kinds * SHARE_OF_DESCRIPTORS, MAX_CONNECTIONS);
        ClientLimits { connections, ..self }
    }

    /// Likewise for a port with watchers. Their connections must not lock out other clients.
    pub(crate) fn with_watchers(self, kinds: u64) -> ClientLimits {
        let most = MAX_CONNECTIONS + MAX_WATCHERS;
        ClientLimits { connections: connection_limit(kinds * SHARE_OF_DESCRIPTORS, most), ..self }
    }

    /// The node's share of the sessions of a shard that the writes of all nodes leave. It is for
    /// the lanes of Redis and memcached.
    pub(crate) fn lane_sessions(&self) -> usize {
        self.writes / 3
    }

    /// Creates one permit for each scan that may be in progress.
    pub fn scan_permits(&self) -> Semaphore {
        Semaphore::new(self.scans)
    }
}

/// Reads the whole body of a request before the request uses anything else.
pub async fn read_body(request: Request, time: Duration) -> Result<Request, Problem> {
    let (parts, body) = request.into_parts();
    let body = read_bytes(body, time).await?;
    check_digests(&parts.headers, &body)?;
    let length = body.len();
    let request = Request::from_parts(parts, Body::from(body));
    check_content_range(&request, length)?;
    Ok(request)
}

/// Reads a body within the limits of size and time.
pub async fn read_bytes(body: Body, time: Duration) -> Result<Bytes, Problem> {
    let too_large = || {
        let detail = format!("not executed: the body exceeds the limit of {MAX_BODY} bytes");
        Problem::refused(StatusCode::PAYLOAD_TOO_LARGE, detail)
    };
    // Do not wait for a body that is too large.
    if body.size_hint().lower() > MAX_BODY as u64 {
        return Err(too_large());
    }
    let reading = async {
        let (mut chunks, mut bytes) = (body.into_data_stream(), BytesMut::new());
        while let Some(chunk) = chunks.next().await {
            let chunk =
                chunk.map_err(|error| Problem::invalid(format!("invalid body: {error}")))?;
            if bytes.len() + chunk.len() > MAX_BODY {
                return Err(too_large());
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes.freeze())
    };
    match timeout(time, reading).await {
        Ok(read) => read,
        Err(_) => {
            let detail = format!("not executed: the body did not arrive within {time:?}");
            Err(Problem::refused(StatusCode::REQUEST_TIMEOUT, detail))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shardlab::shardkv::GroupSettings;

    #[test]
    fn the_writes_of_all_nodes_need_no_more_sessions_than_a_shard_has() {
        for nodes in 1..=512 {
            let sessions = nodes * ClientLimits::for_cluster(nodes).writes;
            assert!(sessions as u64 <= GroupSettings::default().sessions, "{nodes} nodes");
            // For Redis and memcached, each node needs at least three more in each shard.
            let of_lanes = nodes * ClientLimits::for_cluster(nodes).lane_sessions().max(3);
            let with_lanes = (sessions + of_lanes) as u64;
            assert!(nodes > 85 || with_lanes <= GroupSettings::default().sessions, "{nodes}");
        }
    }
}
