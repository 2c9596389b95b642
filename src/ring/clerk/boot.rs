//! Asks a node about its boot.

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
    /// The status and the boot of a node that replies.
    pub(crate) async fn survey(&self, node: NodeId) -> Option<(RingStatus, BootReport)> {
        Some((self.status(node).await?, self.boot(node).await?))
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
