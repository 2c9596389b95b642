//! The client of the shard controller.

use super::incarnation;
use super::machine::ShardMaster;
use super::operation::{MasterCommand, MasterQuery, MasterReply};
use super::server_config::KINDS;
use super::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use crate::rsm::{self, Failure, Request, Response, RetryPolicy};
use labrpc::{Env, Index, NodeId, Time};

/// A client of the shard controller. Its operations run sequentially.
///
/// # Errors
/// Every operation can fail. The [`Failure`] tells whether the command may have been executed. No
/// command is executed twice. If the controller rejects a command, the operation succeeds and
/// returns [`MasterReply::Refused`].
pub struct MasterClerk(rsm::ServiceClerk<ShardMaster>);

impl MasterClerk {
    /// The clerk registers a session before its first command.
    ///
    /// # Panics
    /// If `servers` is empty.
    pub fn new(
        env: Env,
        servers: impl Into<rsm::SharedServers>,
        retry_policy: RetryPolicy,
    ) -> MasterClerk {
        MasterClerk(rsm::ServiceClerk::new(env, servers, KINDS, retry_policy))
    }

    pub fn set_retry_policy(&mut self, retry_policy: RetryPolicy) {
        self.0.set_retry_policy(retry_policy);
    }

    /// Executes a command. Returns its log index and its reply.
    pub async fn command(
        &mut self,
        command: MasterCommand,
    ) -> Result<(Index, MasterReply), Failure> {
        self.0.command(command).await
    }

    /// The configuration with this number. Returns the latest one for `None` and for numbers that
    /// do not exist yet. Also returns the index of the last log entry that the server had applied.
    pub async fn read(&mut self, num: Option<ConfigNum>) -> Result<(Index, ShardConfig), Failure> {
        self.0.query(MasterQuery(num)).await
    }

    /// [`MasterClerk::read`] without the index.
    pub async fn query(&mut self, num: Option<ConfigNum>) -> Result<ShardConfig, Failure> {
        Ok(self.read(num).await?.1)
    }

    /// Returns the cluster's incarnation, or 0 if it has none, and the latest configuration. The
    /// incarnation is a number that distinguishes a cluster from an earlier one on the same
    /// servers.
    pub async fn incarnation(&mut self) -> Result<(u64, ShardConfig), Failure> {
        let (incarnation, latest) =
            incarnation::of_answer(self.0.query(incarnation::QUERY).await?.1);
        Ok((incarnation.unwrap_or(0), latest))
    }

    /// Sets the incarnation, unless the cluster has one or a group has ever joined.
    pub async fn propose_incarnation(&mut self, incarnation: u64) -> Result<(), Failure> {
        self.command(incarnation::to_command(incarnation)).await.map(drop)
    }

    /// Checks whether the server that answers, which need not be the leader, supports incarnations.
    pub async fn knows_incarnations(&mut self, deadline: Time) -> Result<bool, Failure> {
        match self.0.request(Request::LocalRead(incarnation::QUERY), deadline).await? {
            Response::Read { answer, .. } => Ok(incarnation::of_answer(answer).0.is_some()),
            _ => Err(Failure::Unknown),
        }
    }

    /// Adds groups with their servers.
    pub async fn join(
        &mut self,
        groups: impl IntoIterator<Item = (GroupId, Vec<NodeId>)>,
    ) -> Result<MasterReply, Failure> {
        let command = MasterCommand::Join { groups: groups.into_iter().collect() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Removes groups.
    pub async fn leave(
        &mut self,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> Result<MasterReply, Failure> {
        let command = MasterCommand::Leave { groups: groups.into_iter().collect() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Assigns a shard to a group.
    pub async fn move_shard(
        &mut self,
        shard: ShardId,
        to: GroupId,
    ) -> Result<MasterReply, Failure> {
        let command = MasterCommand::Move { shard, to };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }
}
