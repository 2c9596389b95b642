//! The part of the client that waits for shards to move.

use super::{Client, ClientError};
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::{Status, reports_of};
use labrpc::NodeId;
use shardlab::operations::DrainStates;
use shardlab::shardmaster::{ConfigNum, GroupId};

pub use shardlab::operations::{HandoverGoal, PendingHandover};

impl Client {
    /// Like [`Client::join`], but returns the latest configuration if the group has joined and may
    /// still lack shards. So a caller that has stopped waiting for them can begin again.
    ///
    /// # Errors
    /// As for [`Client::join`] and [`Client::configuration`]. `AlreadyJoined` means that
    /// the group has all its shards.
    pub async fn join_or_resume(&self, group: GroupId) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().join_or_resume(group).await?)
    }

    /// Like [`Client::leave`], but returns the latest configuration if a known group is not in it.
    /// So a caller that has stopped waiting for the shards can begin again.
    ///
    /// # Errors
    /// As for [`Client::leave`] and [`Client::configuration`].
    pub async fn leave_or_resume(&self, group: GroupId) -> Result<ConfigNum, ClientError> {
        Ok(self.procedures().leave_or_resume(group).await?)
    }

    /// Tells which groups are not in the configuration, and whether they are safe to switch off.
    /// `nodes` is the result of [`Client::statuses`]. Empty if the controller has no leader.
    pub async fn drain_states(&self, nodes: &[(NodeInfo, Option<Status>)]) -> DrainStates {
        self.procedures().drain_states(&reports_of(nodes)).await
    }

    /// The servers at which the others look for the shards of a group that has left. `None` unless
    /// the group is draining.
    ///
    /// # Errors
    /// [`ClientError::ReadTimeout`].
    pub async fn draining_servers(
        &self,
        group: GroupId,
    ) -> Result<Option<Vec<NodeId>>, ClientError> {
        Ok(self.procedures().draining_servers(group).await?)
    }

    /// Waits until the change that created the configuration `num` is complete, or until
    /// `keeps_waiting` returns false.
    ///
    /// # Errors
    /// The last state of a change that is not complete. The groups continue with it.
    pub async fn wait_for_handover(
        &self,
        goal: HandoverGoal,
        num: ConfigNum,
        keeps_waiting: impl FnMut(&PendingHandover) -> bool,
    ) -> Result<(), PendingHandover> {
        self.procedures().wait_for_handover(goal, num, keeps_waiting).await
    }
}
