//! The incarnation that a client knows, and how it notices a successor of its cluster.

use super::{Client, ClientError, ClientOptions};
use crate::cluster::config::NodeRole;
use crate::cluster::registry::Registry;
use futures::future::BoxFuture;
pub(crate) use shardlab::operations::Incarnation;
use shardlab::shardmaster::ShardConfig;
use std::time::Duration;

/// The time for the controller of a successor to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether another cluster answers at the addresses of this one. This takes a new client: the
/// old one refuses such nodes, because they have forgotten their boots.
pub(super) async fn has_successor(
    own: Incarnation,
    registry: &Registry,
    options: &ClientOptions,
) -> bool {
    let nodes = registry.nodes().into_iter().filter(|node| node.role == NodeRole::Controller);
    let endpoints = Vec::from_iter(nodes.map(|node| node.address));
    let options = ClientOptions { timeout: PROBE_TIMEOUT, ..options.clone() };
    let Ok(client) = Client::connect(&endpoints, options).await else { return false };
    client.controller().incarnation().await.is_ok_and(|(found, _)| found != own.0)
}

impl Client {
    /// The incarnation, for a gateway. Only the first call needs the controller, because a gateway
    /// does not outlive its cluster.
    pub(crate) async fn incarnation(&self) -> Result<Incarnation, ClientError> {
        match self.known_incarnation() {
            Some(known) => Ok(known),
            None => Ok(self.read_incarnation().await?.0),
        }
    }

    pub(crate) fn known_incarnation(&self) -> Option<Incarnation> {
        self.incarnation.get().copied()
    }

    /// Reads the incarnation and the latest configuration. Gives a new cluster its incarnation.
    #[inline(never)]
    pub(super) fn read_incarnation(
        &self,
    ) -> BoxFuture<'_, Result<(Incarnation, ShardConfig), ClientError>> {
        Box::pin(async move {
            let (incarnation, latest) = self.procedures().read_incarnation().await?;
            if !incarnation.is_open(&latest) {
                _ = self.incarnation.set(incarnation);
            }
            Ok((incarnation, latest))
        })
    }
}
