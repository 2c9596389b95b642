//! The requests of a shard's new owner to its previous owner.

use super::Timing;
use crate::gauge;
use crate::rsm::{Request, Response, ServiceClerk};
use crate::shardkv::bugs::bug;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use crate::shardkv::server_config::MIGRATION_KINDS;
use crate::shardkv::settings::{GroupSettings, MAX_PIECE};
use crate::shardkv::shard::ShardSource;
use crate::shardmaster::{self, ConfigNum, ShardId, ShardMaster};
use bytes::Bytes;
use labrpc::{Env, Event, NodeId, Time};
use std::time::Duration;

/// The longest pause before the next attempt to fetch a shard that could not be decoded, or that
/// the source did not have.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// After this number of answers without a valid piece, [`Event::ShardMissing`] is emitted. The
/// first few are normal: a new leader may ask for a shard that its group has already received,
/// because the leader has not yet applied the entry with the last piece.
const MISSING_REPORT_AFTER: u32 = 7;

/// A client of the group that has the frozen copy of a shard.
pub struct SourceClient {
    pub env: Env,
    pub config: GroupSettings,
    pub clerk: ServiceClerk<ShardKv>,
    /// Asked for the new servers of the source group if the old ones do not answer.
    pub master: ServiceClerk<ShardMaster>,
    pub source: ShardSource,
    pub timing: Timing,
}

impl SourceClient {
    /// Fetches a piece of a shard, and returns the command that installs it in `config`.
    pub(super) async fn fetch(
        &mut self,
        shard: ShardId,
        config: ConfigNum,
        offset: u64,
    ) -> GroupCommand {
        let (total, piece) = self.pull(shard, offset).await;
        if gauge::are_checked(&self.env.tuning()) {
            gauge::check("piece", "bytes in a piece", piece.len() as u64, self.config.piece);
        }
        bug!(self, DeleteBeforeInstall => self.delete_early(shard, offset, total, &piece).await);
        GroupCommand::InstallPiece { shard, config, offset, total, piece }
    }

    /// Fetches a piece of a frozen shard. Also returns the size of the whole encoded shard.
    async fn pull(&mut self, shard: ShardId, offset: u64) -> (u64, Bytes) {
        let query = GroupQuery::Pull {
            shard,
            config: self.source.config,
            offset,
            max_bytes: self.config.piece,
        };
        let mut missing = 0;
        loop {
            let deadline = self.env.now() + self.timing.retry_policy.deadline;
            let request = Request::Query(query.clone());
            match self.clerk.request_with_overtime(&request, deadline, Time::NEVER).await {
                Ok(Response::Read { answer: GroupAnswer::Chunk { total, piece }, .. })
                    if is_valid_piece(offset, total, &piece) =>
                {
                    return (total, piece);
                }
                Ok(Response::Read {
                    answer: GroupAnswer::Gone | GroupAnswer::Chunk { .. },
                    ..
                }) => {
                    missing += 1;
                    self.on_missing(shard, missing).await;
                }
                Ok(Response::Read { .. }) => {}
                _ => self.on_timeout().await,
            }
            self.env.sleep(backoff(self.timing.backoff, missing)).await;
        }
    }

    /// The source does not have the shard, or sent an invalid piece, for the `times`th time.
    async fn on_missing(&mut self, shard: ShardId, times: u32) {
        if times == MISSING_REPORT_AFTER {
            let group = self.config.group.0;
            let from = self.source.group.0;
            let frozen = self.source.config.0;
            self.env.emit(&Event::ShardMissing { group, shard: shard.0, from, frozen });
        }
        self.refresh_servers().await;
    }

    /// Repeats the delete command until the source acknowledges it.
    pub async fn delete(&mut self, shard: ShardId) {
        let command = GroupCommand::DeleteFrozenCopy { shard, config: self.source.config };
        // No client waits for a deletion, and each repetition after its commit adds an entry.
        let policy = &mut self.timing.retry_policy;
        let patient = (policy.attempt_timeout * 4).min(policy.deadline / 2);
        policy.attempt_timeout = policy.attempt_timeout.max(patient);
        self.clerk.set_retry_policy(*policy);
        loop {
            match self.clerk.apply_idempotent(command.clone()).await {
                Ok((_, GroupReply::Changed(_))) => return,
                Ok(_) => {}
                Err(_) => {
                    bug!(self, DeletionPresumed => return);
                    self.on_timeout().await;
                }
            }
            self.env.sleep(self.timing.backoff).await;
        }
    }

    async fn on_timeout(&mut self) {
        self.timing.extend_attempts(&mut self.clerk);
        self.refresh_servers().await;
    }

    /// Adds the servers that the source group has in the latest configuration. They may be new: the
    /// members of the group may have changed, or the group may have left and joined again.
    ///
    /// No configuration has the new members of a group that has left. So if there is no new server,
    /// this adds the leader that the old ones name.
    async fn refresh_servers(&mut self) {
        let Ok((_, latest)) = self.master.query(shardmaster::MasterQuery(None)).await else {
            return;
        };
        let current = latest.groups.get(&self.source.group).into_iter().flatten();
        let known = self.source.servers.len();
        let added: Vec<NodeId> =
            current.copied().filter(|server| !self.source.servers.contains(server)).collect();
        self.source.servers.extend(added);
        if self.source.servers.len() == known {
            self.source.servers.extend(self.clerk.unlisted_leader);
        }
        if let Some(&server) = self.source.servers.get(known) {
            let env = self.env.clone();
            let servers = self.source.servers.clone();
            self.clerk = ServiceClerk::new(env, servers, MIGRATION_KINDS, self.timing.retry_policy);
            self.clerk.presume_leader(server);
        }
    }
}

/// Exponential back-off: doubles with each failure, up to [`MAX_BACKOFF`].
pub fn backoff(initial: Duration, failures: u32) -> Duration {
    initial.saturating_mul(1 << failures.min(20)).min(MAX_BACKOFF.max(initial))
}

/// Checks that a piece is neither empty nor too large, and fits into a shard of this size. A source
/// that runs another version may answer with anything, and an empty piece would be proposed to the
/// log again and again.
fn is_valid_piece(offset: u64, total: u64, piece: &[u8]) -> bool {
    let size = piece.len() as u64;
    let end = offset.saturating_add(piece.len() as u64);
    (1..=MAX_PIECE).contains(&size) && end <= total
}
