//! Tokens that match only in the cluster that has issued them.
//!
//! A revision never repeats within a cluster, but starts again in a restored one. So whatever a
//! program keeps for a later request also depends on the incarnation of the cluster.

use super::{Client, ClientError, ClientOptions};
use crate::cluster::config::NodeRole;
use crate::cluster::registry::Registry;
use futures::future::{BoxFuture, join_all};
use kvapi::{Precondition, Txn, TxnReply};
use shardlab::rsm::Failure;
use shardlab::shardmaster::{ConfigNum, MasterClerk, ShardConfig};
use std::time::Duration;

/// The time for a server of the controller to answer a question that can stay open.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The random number that tells a cluster from its predecessors. It is 0 in a cluster that an
/// earlier release has created, whose uniques and cursors therefore stay valid in an upgrade.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Incarnation(pub u64);

impl Incarnation {
    /// Exceeds all incarnations. So tokens fit into the 53 bits of a number in JavaScript.
    pub const LIMIT: u64 = 1 << 51;

    /// The token for the value that was written at this revision.
    pub fn unique(self, revision: u64) -> u64 {
        revision.wrapping_add(self.0)
    }

    /// The inverse of [`Incarnation::unique`].
    pub fn revision(self, unique: u64) -> u64 {
        unique.wrapping_sub(self.0)
    }

    /// Replaces the uniques in the conditions of a transaction with revisions.
    pub fn resolve_uniques(self, txn: &mut Txn) {
        for op in &mut txn.ops {
            if let Precondition::ValueRevision(number) = &mut op.condition {
                *number = self.revision(*number);
            }
        }
    }

    /// Replaces the revisions of the values in a reply with uniques.
    pub fn issue_uniques(self, reply: &mut TxnReply) {
        let TxnReply::Committed(results) = reply else { return };
        for key in results.iter_mut().flat_map(|result| &mut result.before) {
            key.value_revision = self.unique(key.value_revision);
        }
    }

    /// Whether another cluster answers at the addresses of this one. This takes a new client: the
    /// old one refuses such nodes, because they have forgotten their boots.
    pub(super) async fn has_successor(self, registry: &Registry, options: &ClientOptions) -> bool {
        let nodes = registry.nodes().into_iter().filter(|node| node.role == NodeRole::Controller);
        let endpoints = Vec::from_iter(nodes.map(|node| node.address));
        let options = ClientOptions { timeout: PROBE_TIMEOUT, ..options.clone() };
        let Ok(client) = Client::connect(&endpoints, options).await else { return false };
        client.controller().incarnation().await.is_ok_and(|(found, _)| found != self.0)
    }

    /// The text before the position in a cursor.
    pub fn cursor_prefix(self) -> String {
        if self.0 == 0 { String::new() } else { format!("{:x}-", self.0) }
    }

    /// Splits a cursor into its incarnation and its position.
    pub fn split_cursor(cursor: &str) -> Option<(Incarnation, &str)> {
        let (number, position) = cursor.split_once('-').unwrap_or(("0", cursor));
        Some((Incarnation(u64::from_str_radix(number, 16).ok()?), position))
    }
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
            let is_open =
                |(number, latest): &(u64, ShardConfig)| *number == 0 && latest.num == ConfigNum(0);
            // The caller has not sent its own operation yet.
            let (mut controller, unsent) = (self.controller(), |_| Failure::Unavailable);
            let mut found = controller.incarnation().await.map_err(unsent)?;
            if is_open(&found) && !self.has_older_controller().await {
                let random = getrandom::u64().expect("the system provides entropy");
                let number = (random % Incarnation::LIMIT).max(1);
                controller.propose_incarnation(number).await.map_err(unsent)?;
                found = controller.incarnation().await.map_err(unsent)?;
            }
            if !is_open(&found) {
                _ = self.incarnation.set(Incarnation(found.0));
            }
            Ok((Incarnation(found.0), found.1))
        })
    }

    /// Whether a server of the controller would ignore a proposal, and then disagree with the rest.
    async fn has_older_controller(&self) -> bool {
        let deadline = self.env().now() + PROBE_TIMEOUT;
        let servers = self.masters.list();
        let answers = servers.iter().map(|server| {
            let mut clerk = MasterClerk::new(self.env(), vec![*server], self.retry_policy);
            async move { clerk.knows_incarnations(deadline).await }
        });
        join_all(answers).await.contains(&Ok(false))
    }
}
