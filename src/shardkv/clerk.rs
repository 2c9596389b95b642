//! The client of the sharded store: finds the group that owns a key, and follows the key when it
//! moves.
//!
//! A command keeps its sequence number on every retry, even if the retry goes to another group.
//! Because a shard's sessions move with it, the command is executed at most once.
//! `Clerk::run_write` assigns the number, and `Clerk::request` is the retry loop.

mod groups;
mod scan;

use self::groups::GroupLink;
pub use self::scan::{ScanCursor, Scanned};
use super::machine::ShardKv;
use super::operation::{
    GroupAnswer, GroupCommand, GroupQuery, GroupReply, GroupStatus, LogPosition,
};
use super::server_config::KINDS;
use super::shard::Executed;
use super::transaction::Patience;
use super::transaction::message::TxnId;
use crate::kvraft;
use crate::rsm::clerk::{MAX_BACKOFF_FACTOR, out_of_space};
use crate::rsm::{
    self, Consistency, Failure, ReplicaAnswer, Request, Response, RetryPolicy, SessionId,
    Staleness, StateMachine,
};
use crate::shardmaster::{self, ConfigNum, GroupId, ShardConfig, ShardId, ShardMaster, shard_of};
use bytes::Bytes;
use kvapi::ChangePage;
use labrpc::{Env, Event, NodeId, Time};
use std::collections::BTreeMap;

/// The result of a read on any server of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaRead {
    /// The last log entry that the server had applied.
    pub position: LogPosition,
    /// `None` if the key is absent.
    pub value: Option<Bytes>,
    /// 0 if the key is absent.
    pub version: u64,
    /// `None` if the read is linearizable.
    pub staleness: Option<Staleness>,
}

/// A response from [`rsm::ServiceClerk::request`]. The group may still have rejected the request.
pub(super) type GroupResponse = Response<GroupReply, GroupAnswer>;
pub(super) type GroupRequest = Request<GroupCommand, GroupQuery>;

/// A client of the sharded store. Its operations run sequentially.
///
/// # Errors
/// Every operation can fail. The [`Failure`] tells whether the command may have been executed. No
/// command is executed twice.
pub struct Clerk {
    pub(super) env: Env,
    pub(super) retry_policy: RetryPolicy,
    /// Registers the session and provides the configurations.
    master: rsm::ServiceClerk<ShardMaster>,
    masters: rsm::SharedServers,
    /// The latest known configuration.
    pub(super) config: Option<ShardConfig>,
    /// An earlier configuration to try once, because a group has not adopted the latest one yet.
    older: Option<ShardConfig>,
    /// True if the last operation timed out. A short operation may spend all its time on a group
    /// that no longer serves the shard, so the next one first reads the configuration.
    config_is_doubtful: bool,
    /// The groups that the clerk has contacted.
    groups: BTreeMap<GroupId, GroupLink>,
    /// See [`Clerk::avoid`].
    silent: Vec<NodeId>,
    pub(super) session: Option<SessionId>,
    /// The sequence number of the last command, in any group.
    seq: u64,
    /// Whether a group has ever refused a command from this clerk for lack of disk space.
    was_refused: bool,
    pub(super) patience: Patience,
}

impl Clerk {
    /// `masters` are the servers of the shard controller. The clerk registers a session there
    /// before its first command.
    ///
    /// # Panics
    /// If `masters` is empty.
    pub fn new(
        env: Env,
        masters: impl Into<rsm::SharedServers>,
        retry_policy: RetryPolicy,
    ) -> Clerk {
        let masters = masters.into();
        let master =
            rsm::ServiceClerk::new(env.clone(), masters.clone(), shardmaster::KINDS, retry_policy);
        Clerk {
            env,
            retry_policy,
            master,
            masters,
            config: None,
            older: None,
            config_is_doubtful: false,
            groups: BTreeMap::new(),
            silent: Vec::new(),
            session: None,
            seq: 0,
            was_refused: false,
            patience: Patience::default(),
        }
    }

    pub fn set_retry_policy(&mut self, retry_policy: RetryPolicy) {
        self.retry_policy = retry_policy;
        self.master.set_retry_policy(retry_policy);
        self.groups.values_mut().for_each(|link| link.clerk.set_retry_policy(retry_policy));
    }

    /// How long an operation may take.
    pub(crate) fn deadline(&self) -> std::time::Duration {
        self.retry_policy.deadline
    }

    /// Tells the clerk that these servers seem to be down, so that it starts looking for a leader
    /// elsewhere. If one of them is the leader after all, the only cost is a redirect.
    pub fn avoid(&mut self, silent: &[NodeId]) {
        self.master.avoid(silent);
        silent.clone_into(&mut self.silent);
    }

    /// Executes a command. Returns its log position and its reply.
    pub async fn command(
        &mut self,
        command: kvraft::KvCommand,
    ) -> Result<(LogPosition, kvraft::KvReply), Failure> {
        self.run_write(command, None).await
    }

    /// Like [`Clerk::command`], but does not execute the command if another clerk has executed it
    /// with the same token. Returns the same reply, but without the values that a transaction or a
    /// failed compare-and-set has read. After [`super::MAX_RECEIPTS`] later commands with tokens,
    /// the result is [`Failure::Unknown`] instead, for at least [`super::TOKEN_LIFETIME`].
    pub async fn command_once(
        &mut self,
        token: impl Into<Bytes>,
        command: kvraft::KvCommand,
    ) -> Result<(LogPosition, kvraft::KvReply), Failure> {
        self.run_write(command, Some(token.into())).await
    }

    /// [`Clerk::command_once`] if there is a token, and otherwise [`Clerk::command`].
    pub async fn run_write(
        &mut self,
        command: kvraft::KvCommand,
        token: Option<Bytes>,
    ) -> Result<(LogPosition, kvraft::KvReply), Failure> {
        let deadline = self.env.now() + self.retry_policy.deadline;
        match (command, token) {
            (kvraft::KvCommand::Batch(batch), None) => {
                let (position, replies) = self.transact(batch).await?;
                Ok((position, kvraft::KvReply::Batch(replies)))
            }
            (command, token) => self.write(command, token, deadline).await,
        }
    }

    /// Sends a command to the owner of its first key.
    pub(super) async fn write(
        &mut self,
        command: kvraft::KvCommand,
        token: Option<Bytes>,
        deadline: Time,
    ) -> Result<(LogPosition, kvraft::KvReply), Failure> {
        let key = command.key().clone();
        let has_token = token.is_some();
        let command = match token {
            None => GroupCommand::Client(command),
            Some(token) => GroupCommand::ClientOnce { token, command },
        };
        ShardKv::admit(&command)?;
        let target = || Target::Key(key.clone());
        if self.was_refused
            && let Some((_, link)) = self.route(&target())
        {
            link.clerk.check_room(&command).await?;
        }
        let TxnId { session, seq } = self.next_id(deadline).await?;
        let request = Request::Operate { session, seq, command };
        let mut answer = match self.request(target(), &request, deadline).await {
            Err(Failure::CrossShard) if has_token => return Err(Failure::TokenAcrossShards),
            answer => answer?,
        };
        if let Some((cancel, refusal)) = out_of_space::cancellation::<ShardKv>(&request, &answer.1)
        {
            self.was_refused = true;
            let cancelled = Box::pin(self.request(target(), &cancel, deadline)).await;
            let (group, response) = cancelled.or(Err(Failure::Unknown))?;
            answer = (group, out_of_space::outcome::<ShardKv>(response, refusal));
        }
        match answer {
            (_, Response::Done { index, reply: GroupReply::Done(Executed { group, reply }) }) => {
                match reply {
                    kvraft::KvReply::TooLarge(error) => Err(error.into()),
                    reply => Ok((LogPosition { group, index }, reply)),
                }
            }
            (_, Response::TooLarge(error)) => Err(error.into()),
            (_, Response::Expired) => {
                self.session = None;
                let shards = self.config.as_ref().map(|config| config.shards.len() as u32);
                let shard = shards.map(|shards| shard_of(&key, shards).0);
                self.env.emit(&Event::SessionExpired { session: session.0, shard });
                Err(Failure::Unknown)
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// The session, which it registers first if necessary, and the next sequence number.
    pub(super) async fn next_id(&mut self, deadline: Time) -> Result<TxnId, Failure> {
        let session = match self.session {
            Some(session) => session,
            None => {
                self.seq = 0;
                // If the registration fails, the command itself was never sent.
                self.master.register(deadline).await.map_err(|_| Failure::Unavailable)?
            }
        };
        self.session = Some(session);
        self.seq += 1;
        Ok(TxnId { session, seq: self.seq })
    }

    /// The latest known configuration.
    pub fn config(&self) -> Option<&ShardConfig> {
        self.config.as_ref()
    }

    /// The value and version of a key; `None` and 0 if the key is absent. Also returns the last log
    /// entry that the server had applied.
    pub async fn read(
        &mut self,
        key: impl Into<Bytes>,
    ) -> Result<(LogPosition, Option<Bytes>, u64), Failure> {
        let key = key.into();
        match self.query(Target::Key(key.clone()), GroupQuery::Get { key }).await? {
            (position, kvraft::KvAnswer::Value { value, version }) => {
                Ok((position, value, version))
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// Like [`Clerk::read`], but any server of the group may answer, not only its leader.
    pub async fn read_replica(
        &mut self,
        key: impl Into<Bytes>,
        consistency: Consistency,
    ) -> Result<ReplicaRead, Failure> {
        let key = key.into();
        match self.query_replica(key.clone(), GroupQuery::Get { key }, consistency).await? {
            (position, kvraft::KvAnswer::Value { value, version }, staleness) => {
                Ok(ReplicaRead { position, value, version, staleness })
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// Runs a query about the shard of `key` on any server of its group.
    pub async fn query_replica(
        &mut self,
        key: Bytes,
        query: GroupQuery,
        consistency: Consistency,
    ) -> Result<(LogPosition, kvraft::KvAnswer, Option<Staleness>), Failure> {
        let deadline = self.env.now() + self.retry_policy.deadline;
        let request = Request::ReplicaQuery { query, consistency };
        loop {
            let (group, response) =
                self.request(Target::Key(key.clone()), &request, deadline).await?;
            match response.into_replica_answer() {
                Some(ReplicaAnswer { answer: GroupAnswer::Found(answer), index, staleness }) => {
                    return Ok((LogPosition { group, index }, answer, staleness));
                }
                Some(ReplicaAnswer { answer: GroupAnswer::Locked, .. }) => {
                    self.pause(deadline).await
                }
                _ => return Err(Failure::Unknown),
            }
        }
    }

    /// Returns the value of a key, or `None` if the key is absent.
    pub async fn get(&mut self, key: impl Into<Bytes>) -> Result<Option<Bytes>, Failure> {
        Ok(self.read(key).await?.1)
    }

    /// The changes in a shard to keys with this prefix, after the revision `after`. To learn the
    /// current revision, pass `u64::MAX`. Also returns the last log entry that the server had
    /// applied.
    pub async fn changes(
        &mut self,
        shard: ShardId,
        prefix: Bytes,
        after: u64,
    ) -> Result<(LogPosition, ChangePage), Failure> {
        let query = GroupQuery::Changes { shard, prefix, after };
        match self.query(Target::Shard(shard), query).await? {
            (position, kvraft::KvAnswer::Changes(page)) => Ok((position, page)),
            _ => Err(Failure::Unknown),
        }
    }

    /// Runs a linearizable query on one shard.
    async fn query(
        &mut self,
        target: Target,
        query: GroupQuery,
    ) -> Result<(LogPosition, kvraft::KvAnswer), Failure> {
        let deadline = self.env.now() + self.retry_policy.deadline;
        match self.request(target, &Request::Query(query), deadline).await? {
            (group, Response::Read { index, answer: GroupAnswer::Found(answer) }) => {
                Ok((LogPosition { group, index }, answer))
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// The status of the group with these servers.
    ///
    /// # Panics
    /// If `servers` is empty.
    pub async fn status(&mut self, servers: Vec<NodeId>) -> Result<GroupStatus, Failure> {
        let mut clerk =
            rsm::ServiceClerk::<ShardKv>::new(self.env.clone(), servers, KINDS, self.retry_policy);
        match clerk.query(GroupQuery::Status).await? {
            (_, GroupAnswer::Status(status)) => Ok(status),
            _ => Err(Failure::Unknown),
        }
    }

    /// Sets the value of a key.
    pub async fn put(
        &mut self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<kvraft::KvReply, Failure> {
        let command = kvraft::KvCommand::Put { key: key.into(), value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Appends to the value of a key.
    pub async fn append(
        &mut self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<kvraft::KvReply, Failure> {
        let command = kvraft::KvCommand::Append { key: key.into(), value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    pub async fn delete(&mut self, key: impl Into<Bytes>) -> Result<kvraft::KvReply, Failure> {
        let command = kvraft::KvCommand::Delete { key: key.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Compare-and-set: sets the value of a key if the key meets the condition.
    pub async fn cas(
        &mut self,
        key: impl Into<Bytes>,
        expect: kvraft::Expect,
        value: impl Into<Bytes>,
    ) -> Result<kvraft::KvReply, Failure> {
        let command = kvraft::KvCommand::Cas { key: key.into(), expect, value: value.into() };
        let (_, reply) = self.command(command).await?;
        Ok(reply)
    }

    /// Sends a request to the owner of a shard, and to the next owner if the shard moves, until a
    /// group executes it. Also returns that group.
    pub(super) async fn request(
        &mut self,
        target: Target,
        request: &GroupRequest,
        deadline: Time,
    ) -> Result<(GroupId, GroupResponse), Failure> {
        let end = overtime_end(request, deadline);
        let mut may_be_executed = false;
        let mut backoff_factor = 1;
        self.older = None;
        if self.config_is_doubtful {
            // Leave time for the known group: the controller may be the one that is down.
            let now = self.env.now();
            let half = now + deadline.since(now) / 2;
            _ = self.refresh_config(self.controller_deadline(half)).await;
        }
        loop {
            let now = self.env.now();
            let policy = self.retry_policy;
            if now >= deadline {
                self.config_is_doubtful = true;
                return Err(if may_be_executed { Failure::Unknown } else { Failure::Unavailable });
            }
            let shard_count = self.config.as_ref().map_or(1, |config| config.shards.len() as u32);
            if let Some((group, link)) = self.route(&target) {
                let servers = link.servers.len() as u32;
                // Do not wait for a dead group until the deadline: another group may own the shard
                // by now.
                let until = deadline.min(now + policy.attempt_timeout * servers + policy.backoff);
                let answer = link.request(request, shard_count, until, end).await;
                if let Some(failure) = answer
                    .as_ref()
                    .ok()
                    .and_then(|response| self.shard_count_error(group, response))
                {
                    return Err(failure);
                }
                match answer {
                    Ok(
                        Response::RefusedByState(GroupReply::CrossShard)
                        | Response::Read { answer: GroupAnswer::CrossShard, .. },
                    ) => {
                        // An earlier owner, which was upgraded, may have executed the batch.
                        let is_batch = matches!(
                            request,
                            Request::Operate { command: GroupCommand::Client(_), .. }
                        );
                        let is_unknown = is_batch && may_be_executed;
                        return Err(if is_unknown {
                            Failure::Unknown
                        } else {
                            Failure::CrossShard
                        });
                    }
                    Ok(response) if !is_not_served(&response) => return Ok((group, response)),
                    // This group has an older configuration. The owner in that configuration may
                    // not have adopted the latest one either, and then it still serves the shard.
                    Ok(response) if self.older.is_none() && self.is_behind(&response) => {
                        may_be_executed = true;
                        self.select_older_config(&response, deadline).await;
                        continue;
                    }
                    // The network may deliver a duplicate of the request after the group has
                    // received the shard.
                    Ok(_) | Err(Failure::Unknown) => may_be_executed = true,
                    Err(_) => {}
                }
            }
            let before = self.config.as_ref().map(|config| config.num);
            self.older = None;
            // Do not wait for a dead controller until the deadline: the known group may serve the
            // next try.
            let refreshed = self.refresh_config(self.controller_deadline(deadline)).await;
            if refreshed.is_err() || self.config.as_ref().map(|config| config.num) == before {
                let pause = self.env.now() + policy.backoff * backoff_factor;
                self.env.sleep_until(pause.min(deadline)).await;
                // A server that keeps rejecting the request may be a deposed leader. It rejects
                // requests without asking the other servers, so it may not know that the group has
                // a new leader.
                if backoff_factor == MAX_BACKOFF_FACTOR
                    && let Some((_, link)) = self.route(&target)
                {
                    link.clerk.skip_leader();
                }
                backoff_factor = (backoff_factor * 2).min(MAX_BACKOFF_FACTOR);
            }
        }
    }

    /// The deadline for one request to the shard controller: late enough to try each of its servers
    /// once.
    fn controller_deadline(&self, deadline: Time) -> Time {
        deadline.min(
            self.env.now()
                + self.retry_policy.attempt_timeout * self.masters.list().len() as u32
                + self.retry_policy.backoff,
        )
    }

    /// True if the group that rejected the request has an older configuration than this client.
    fn is_behind(&self, response: &GroupResponse) -> bool {
        self.config
            .as_ref()
            .zip(wrong_group(response))
            .is_some_and(|(known, (its, _))| its < known.num)
    }

    /// The failure if the group is configured for a different number of shards than the controller.
    fn shard_count_error(&self, group: GroupId, response: &GroupResponse) -> Option<Failure> {
        let (_, has) = wrong_group(response)?;
        let controller = self.config.as_ref()?.shards.len() as u32;
        (has != controller).then_some(Failure::ShardCountMismatch {
            group: group.0,
            has,
            controller,
        })
    }

    /// For the next try, selects the configuration of the group that is behind. If the controller
    /// does not answer, the next try uses the latest known configuration again.
    async fn select_older_config(&mut self, response: &GroupResponse, deadline: Time) {
        let request =
            Request::Query(shardmaster::MasterQuery(wrong_group(response).map(|(its, _)| its)));
        let until = self.controller_deadline(deadline);
        self.older = match self.master.request(request, until).await {
            Ok(Response::Read { answer, .. }) if answer.is_valid() => Some(answer),
            _ => self.config.clone(),
        };
    }

    /// Reads the latest configuration.
    async fn refresh_config(&mut self, deadline: Time) -> Result<(), Failure> {
        let request = Request::Query(shardmaster::MasterQuery(None));
        match self.master.request(request, deadline).await? {
            Response::Read { answer, .. } if answer.is_valid() => {
                self.config = Some(answer);
                self.config_is_doubtful = false;
                Ok(())
            }
            _ => Err(Failure::Unavailable),
        }
    }

    /// The presumed owner of the shard, and the link to it.
    fn route(&mut self, target: &Target) -> Option<(GroupId, &mut GroupLink)> {
        let config = self.older.as_ref().or(self.config.as_ref())?;
        let shard = match target {
            Target::Key(key) => shard_of(key, config.shards.len() as u32),
            Target::Shard(shard) => *shard,
        };
        let group = config.owner(shard)?;
        let servers = config.groups.get(&group)?;
        let new_link = || GroupLink {
            servers: servers.clone(),
            clerk: rsm::ServiceClerk::new(
                self.env.clone(),
                servers.clone(),
                KINDS,
                self.retry_policy,
            ),
            is_upgraded: false,
        };
        let link = self.groups.entry(group).or_insert_with(new_link);
        if link.servers != *servers {
            *link = new_link();
        }
        // The configuration can lack a member, for example if the group joined during a change.
        link.clerk.follow_unlisted_leader();
        link.clerk.avoid(&self.silent);
        link.clerk.stops_at_unlisted_leader = true;
        Some((group, link))
    }
}

/// The shard that a request concerns.
pub(super) enum Target {
    /// The shard of this key.
    Key(Bytes),
    Shard(ShardId),
}

/// When a reply that is still arriving is cut off. A large page may finish after the deadline,
/// because the caller of a scan cannot know its size in advance.
fn overtime_end(request: &GroupRequest, deadline: Time) -> Time {
    match request {
        Request::Query(
            GroupQuery::Scan { .. } | GroupQuery::ScanAfter { .. } | GroupQuery::List { .. },
        ) => Time::NEVER,
        _ => deadline,
    }
}

/// For a `WrongGroup` response, returns the group's configuration and its number of shards.
fn wrong_group(response: &GroupResponse) -> Option<(ConfigNum, u32)> {
    match response {
        Response::RefusedByState(GroupReply::WrongGroup { config, shards })
        | Response::Done { reply: GroupReply::WrongGroup { config, shards }, .. }
        | Response::Read { answer: GroupAnswer::WrongGroup { config, shards }, .. }
        | Response::StaleRead { answer: GroupAnswer::WrongGroup { config, shards }, .. } => {
            Some((*config, *shards))
        }
        _ => None,
    }
}

/// True if the group does not serve the shard, or not yet.
fn is_not_served(response: &GroupResponse) -> bool {
    match response {
        Response::RefusedByState(_) => true,
        Response::Done { reply, .. } => {
            matches!(reply, GroupReply::WrongGroup { .. } | GroupReply::NotReady { .. })
        }
        Response::Read { answer, .. } | Response::StaleRead { answer, .. } => {
            matches!(answer, GroupAnswer::WrongGroup { .. } | GroupAnswer::NotReady { .. })
        }
        _ => false,
    }
}
