//! Tokens that match only in the cluster that has issued them.
//!
//! A revision never repeats within a cluster, but starts again in a restored one. So whatever a
//! program keeps for a later request also depends on the incarnation of the cluster.

use super::access::{ClusterError, ClusterProcedures};
use crate::rsm::Failure;
use crate::shardmaster::{ConfigNum, MasterClerk, ShardConfig};
use futures::future::join_all;
use kvapi::{Precondition, Txn, TxnReply};
use std::time::Duration;

/// The time for a server of the controller to answer a question that can stay open.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The random number that tells a cluster from its predecessors. It is 0 in a cluster that an
/// earlier release has created, whose uniques and cursors therefore stay valid in an upgrade.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Incarnation(pub u64);

impl Incarnation {
    /// Exceeds all incarnations. So tokens fit into the 53 bits of a number in JavaScript.
    pub const LIMIT: u64 = 1 << 51;

    /// Whether the cluster can still get an incarnation.
    pub fn is_open(self, latest: &ShardConfig) -> bool {
        self.0 == 0 && latest.num == ConfigNum(0)
    }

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

impl ClusterProcedures<'_> {
    /// Reads the incarnation and the latest configuration. Gives a new cluster its incarnation.
    pub async fn read_incarnation(&self) -> Result<(Incarnation, ShardConfig), ClusterError> {
        // The caller has not sent its own operation yet.
        let mut controller = self.controller();
        let unsent = |_| Failure::Unavailable;
        let mut found = controller.incarnation().await.map_err(unsent)?;
        if Incarnation(found.0).is_open(&found.1) && !self.has_older_controller().await {
            let number = (self.0.random() % Incarnation::LIMIT).max(1);
            controller.propose_incarnation(number).await.map_err(unsent)?;
            found = controller.incarnation().await.map_err(unsent)?;
        }
        Ok((Incarnation(found.0), found.1))
    }

    /// Whether a server of the controller would ignore a proposal, and then disagree with the rest.
    async fn has_older_controller(&self) -> bool {
        let deadline = self.env().now() + PROBE_TIMEOUT;
        let servers = self.0.controller_servers().list();
        let answers = servers.iter().map(|server| {
            let mut clerk = MasterClerk::new(self.env(), vec![*server], self.retry_policy());
            async move { clerk.knows_incarnations(deadline).await }
        });
        join_all(answers).await.contains(&Ok(false))
    }
}
