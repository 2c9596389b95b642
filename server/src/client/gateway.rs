//! The part of the client that a node's gateways need, in addition to what other programs use.

use super::clerks::Purpose;
use super::{Client, ClientError, ClientOptions, start_host};
use crate::cluster::registry::{NodeInfo, Registry};
use bytes::Bytes;
use labrpc::net::Host;
use shardlab::kvraft::{KvCommand, KvReply};
use shardlab::rsm::Failure;
use shardlab::shardmaster::{GroupId, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;

impl Client {
    /// Creates the client of a node's gateways. It has its own connections, so that large requests
    /// do not delay the messages between servers.
    ///
    /// # Errors
    /// [`ClientError::Start`] if the client cannot start, and [`ClientError::Connect`] if the
    /// cluster has no controller.
    pub(crate) fn for_gateways(
        cluster: u64,
        nodes: Vec<NodeInfo>,
        options: &ClientOptions,
    ) -> Result<Client, ClientError> {
        let host = start_host(cluster, BTreeMap::new(), options)?;
        let registry = Registry::default();
        registry.learn(&host, nodes);
        let client = Client::of_host(host, registry, cluster, options);
        let client = client.map(|client| Client { options: None, ..client });
        client.ok_or_else(|| ClientError::Connect("the cluster has no controller".into()))
    }

    /// Sends the requests for the server of this process to its host directly, without TCP.
    pub(crate) fn link_to(&self, server: &Host) {
        self.host.link_to(server);
        self.avoid_silent_peers_of(server.env().id());
    }

    /// Executes a command. With a token, the command is executed only once, even if several clients
    /// send it: see [`shardlab::shardkv::Clerk::command_once`].
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn execute(
        &self,
        command: KvCommand,
        token: Option<Bytes>,
    ) -> Result<KvReply, ClientError> {
        self.run_write(command, token).await
    }

    /// Like [`Client::execute`], for any operations.
    pub(crate) async fn run_write(
        &self,
        command: KvCommand,
        token: Option<Bytes>,
    ) -> Result<KvReply, ClientError> {
        let mut clerk = self.take_clerk(Purpose::Write);
        let outcome = clerk.run_write(command, token).await;
        drop(clerk);
        if matches!(outcome, Err(Failure::Unavailable)) && self.has_no_groups().await {
            return Err(ClientError::NoOwner);
        }
        match outcome {
            Ok((_, KvReply::TooLarge(refused))) | Err(Failure::TooLarge(refused)) => {
                Err(refused.into())
            }
            Ok((_, reply)) => Ok(reply),
            Err(failure) => Err(failure.into()),
        }
    }

    /// The total time for one operation.
    pub(crate) fn timeout(&self) -> Duration {
        self.retry_policy.deadline
    }

    /// The shard of a key and the group that owns it, as far as this client knows.
    pub(crate) fn locate(&self, key: &[u8]) -> Option<(ShardId, GroupId)> {
        self.clerks.locate(key)
    }
}
