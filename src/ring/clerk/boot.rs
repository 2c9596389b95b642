//! Asks a node about its boot. A node of an earlier release drops that request, so the clerk must
//! tell such a node from a lost message.

use super::{REPLY_TIMEOUT, RingClerk};
use crate::ring::RingStatus;
use crate::ring::packet::{BootReport, ClerkAnswer, ClerkRequest};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use labrpc::NodeId;
use std::future::ready;
use std::time::Duration;

/// The clerk sends the request up to this many times, at this interval.
const REQUESTS: u32 = 8;
const INTERVAL: Duration = Duration::from_millis(100);

impl RingClerk {
    /// The status of a node that replies, and its boot unless it runs an earlier release.
    pub(crate) async fn survey(&self, node: NodeId) -> Option<(RingStatus, Option<BootReport>)> {
        let status = self.status(node).await?;
        if let Some(boot) = self.boot(node).await {
            return Some((status, Some(boot)));
        }
        // The node may have stopped after its status.
        Some((self.status(node).await?, self.boot(node).await))
    }

    async fn boot(&self, node: NodeId) -> Option<BootReport> {
        let deadline = self.env.now() + REPLY_TIMEOUT;
        let ask = |nth| async move {
            self.env.sleep(INTERVAL * nth).await;
            match self.exchange(node, &ClerkRequest::Boot, REPLY_TIMEOUT, deadline).await? {
                ClerkAnswer::Boot(report) => Some(report),
                _ => None,
            }
        };
        FuturesUnordered::from_iter((0..REQUESTS).map(ask)).filter_map(ready).next().await
    }
}
