//! Connects the sharded store to the simulator. Group 1 of a plan is the shard controller. Every
//! other group of the plan is a replica group, and keeps its number.

use super::bugs::Bug;
use super::clerk::{Clerk, ReplicaRead};
use super::listing::ListQuery;
use super::migration::Timing;
use super::operation::{GroupCommand, GroupQuery};
use super::server_config::{GroupConfig, KINDS, MIGRATION_KINDS, digest_of_snapshot};
use super::settings::GroupSettings;
use super::transaction::Transacted;
use super::transaction::message::{Part, TxnStep};
use crate::kvraft::lab::{only, to_calls, to_command, write_reply};
use crate::kvraft::operation::KvCommand;
use crate::operations;
use crate::raft::{BootError, Node};
use crate::rsm::digest;
use crate::rsm::lab::{self as adapter, LabService};
use crate::rsm::{Failure, LogCommand, Malformed, Observer, RetryPolicy};
use crate::shardmaster::lab::ControllerClerk;
use crate::shardmaster::{self, GroupId, ShardId, shard_of};
use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::{ClockTick, Txn, TxnReply};
use labrpc::settings;
use labrpc::{Env, Kind, NodeId, Time};
use sim_model::OperatedCluster;
use sim_model::history::{Call, Reply};
use sim_model::plan::Knobs;
use sim_model::system::PeerSetup;
use sim_model::system::controller::{Controller, ControllerSystem};
use sim_model::system::kv::{
    CallError, ChangesReply, ChangesRequest, ClerkReply, ClerkSetup, KvClerk, KvSystem,
    LogPosition, LoggedOperation, LoggedPart, ReplicaReply,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// This repository's sharded store, for [`adapter::SimAdapter`].
pub struct ShardlabShards;

/// The number of the shard controller's group in a plan.
const MASTER: u32 = 1;

pub(crate) fn group_settings(group: GroupId, knobs: &Knobs) -> GroupSettings {
    GroupSettings {
        group,
        shards: knobs.shards,
        sessions: knobs.max_sessions.into(),
        piece: knobs.shard_chunk.into(),
        change_log_bytes: knobs.change_log_bytes.into(),
        bug: None,
    }
}

fn config(env: &Env, setup: &PeerSetup) -> GroupConfig {
    let (raft, options, service) = adapter::config(env, setup);
    let settings = group_settings(GroupId(setup.group.into()), &setup.knobs);
    let masters = setup.groups[MASTER as usize - 1].clone();
    let retry_policy =
        RetryPolicy { deadline: Duration::from_secs(1), ..adapter::retry_policy(&setup.knobs) };
    let window = settings::SHARD_WINDOW.limit(&env.tuning(), Timing::default().window);
    let timing = Timing { retry_policy, window, ..Timing::default() };
    let mut config =
        GroupConfig { raft, options, service, settings, masters: masters.into(), timing };
    config.plant(setup.bug.as_deref().and_then(Bug::named));
    config
}

/// The kinds of messages that clients send to the groups and to the shard controller.
const CLIENT_KINDS: [Kind; 6] = {
    let [register, operate, query] = adapter::kinds(KINDS);
    let [master_register, master_operate, master_query] = adapter::kinds(shardmaster::KINDS);
    [register, operate, query, master_register, master_operate, master_query]
};

impl LabService for ShardlabShards {
    const NAME: &'static str = "shardkv";
    const CLIENT_KINDS: &'static [Kind] = &CLIENT_KINDS;
    const GROUP_KINDS: &'static [Kind] = &adapter::kinds(MIGRATION_KINDS);
    const HAS_GROUPS: bool = true;

    fn boot(
        env: Env,
        setup: PeerSetup,
        observer: Observer,
    ) -> BoxFuture<'static, Result<Node, BootError>> {
        Box::pin(async move {
            let group = setup.group;
            let servers = setup.servers.clone();
            let server = if group == MASTER {
                // Every client of the store registers with the controller. With the limit of the
                // plan, these registrations would keep evicting the session of the administrator.
                let knobs = Knobs { max_sessions: Knobs::default().max_sessions, ..setup.knobs };
                let config = shardmaster::lab::config(&env, &PeerSetup { knobs, ..setup });
                adapter::boot_server(env.clone(), config, observer).await?
            } else {
                adapter::boot_server(env.clone(), config(&env, &setup), observer).await?
            };
            operations::lab::serve(env, &server, group, servers);
            Ok(server.node().clone())
        })
    }

    /// The tag of a snapshot tells whether it belongs to a group or to the controller.
    fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
        digest_of_snapshot(content).or_else(|_| shardmaster::digest_of_snapshot(content))
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        Some(self)
    }

    fn as_controller(&self) -> Option<&dyn ControllerSystem> {
        Some(self)
    }
}

impl ControllerSystem for ShardlabShards {
    fn controller(&self, env: Env, setup: ClerkSetup) -> Box<dyn Controller> {
        let masters = setup.groups[MASTER as usize - 1].clone();
        Box::new(ControllerClerk::new(env, masters, &setup.knobs, Some(setup.groups)))
    }
}

impl KvSystem for ShardlabShards {
    fn has_extended_ops(&self) -> bool {
        true
    }

    fn has_transactions_across_shards(&self) -> bool {
        true
    }

    fn decode_parts(&self, _: u32, bytes: &[u8]) -> Vec<LoggedPart> {
        let Ok(LogCommand::Sessionless(GroupCommand::Txn(command))) = labgob::decode(bytes) else {
            return Vec::new();
        };
        let TxnStep::Prepare { plan, parts, .. } = command.step else { return Vec::new() };
        let logged = |(shard, part): (ShardId, Part)| LoggedPart {
            shard: shard.0,
            shards: plan.shards.iter().map(|shard| shard.0).collect(),
            txn: part.txn,
        };
        command.shards.into_iter().zip(parts).map(logged).collect()
    }

    fn operated(&self) -> Option<&dyn OperatedCluster> {
        Some(&operations::lab::LabOperator)
    }

    fn clerk(&self, env: Env, setup: ClerkSetup) -> Box<dyn KvClerk> {
        let masters = setup.groups[MASTER as usize - 1].clone();
        let retry_policy = adapter::retry_policy(&setup.knobs);
        Box::new(LabClerk {
            clerk: Clerk::new(env.clone(), masters.clone(), retry_policy),
            other: None,
            masters,
            env,
            retry_policy,
        })
    }

    fn exposes_log(&self) -> bool {
        true
    }

    fn decode_calls(&self, group: u32, bytes: &[u8]) -> Vec<LoggedOperation> {
        // The controller's commands might decode as commands of the store.
        if group == MASTER {
            return Vec::new();
        }
        let Ok(LogCommand::Operate { session, seq, command }) = labgob::decode(bytes) else {
            return Vec::new();
        };
        match command {
            GroupCommand::Client(command)
            | GroupCommand::StampedWrite { token: None, command, .. } => {
                to_calls([session.0, seq], command, false)
            }
            GroupCommand::ClientOnce { token, command }
            | GroupCommand::StampedWrite { token: Some(token), command, .. } => {
                // No sequence number is that high.
                to_calls([digest::of(&(command.key(), token)), u64::MAX], command, true)
            }
            _ => Vec::new(),
        }
    }

    fn decode_ticks(&self, group: u32, bytes: &[u8]) -> Vec<(Option<u32>, ClockTick)> {
        match labgob::decode(bytes) {
            Ok(LogCommand::Sessionless(
                GroupCommand::Ticks(ticks) | GroupCommand::StampedTicks { ticks, .. },
            )) if group != MASTER => {
                ticks.into_iter().map(|(shard, tick)| (Some(shard.0), tick)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn decode_query(&self, group: u32, bytes: &[u8]) -> Option<Call> {
        let query: GroupQuery = labgob::decode(bytes).ok().filter(|_| group != MASTER)?;
        let scan = |prefix, after, limit: u64| {
            let limit = u32::try_from(limit).unwrap_or(u32::MAX);
            Some(Call::Scan { prefix, limit, after })
        };
        match query {
            GroupQuery::Get { key } => Some(Call::Get { key }),
            GroupQuery::Scan { prefix, limit, .. } => scan(prefix, None, limit),
            GroupQuery::ScanAfter { prefix, after, limit, .. } => scan(prefix, Some(after), limit),
            GroupQuery::List { query, .. } => scan(query.prefix, query.after, query.limit),
            GroupQuery::Batch(batch) => only(batch).map(Call::Txn),
            GroupQuery::Status | GroupQuery::Pull { .. } | GroupQuery::Changes { .. } => None,
            GroupQuery::Parts(_) => None,
        }
    }

    fn shard_of(&self, knobs: &Knobs, key: &[u8]) -> Option<u32> {
        // Not the function of the store, or the checks would repeat its mistakes.
        Some(sim_model::history::shard_of_key(key, knobs.shards))
    }
}

struct LabClerk {
    clerk: Clerk,
    /// The clerk that repeats operations. Most clients have none.
    other: Option<Clerk>,
    masters: Vec<NodeId>,
    env: Env,
    retry_policy: RetryPolicy,
}

impl KvClerk for LabClerk {
    fn call<'a>(
        &'a mut self,
        call: &'a Call,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ClerkReply, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            self.execute(call).await.map_err(adapter::to_call_error)
        })
    }

    fn call_twice<'a>(
        &'a mut self,
        call: &'a Call,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ClerkReply, CallError>> {
        Box::pin(async move {
            let command = to_command(call.clone()).expect("only writes are repeated");
            self.execute_twice(&command, deadline).await.map_err(adapter::to_call_error)
        })
    }

    fn call_batch(
        &mut self,
        batch: Vec<Txn>,
        deadline: Time,
    ) -> BoxFuture<'_, Result<Vec<ClerkReply>, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            self.transact(&batch).await.map_err(adapter::to_call_error)
        })
    }

    fn read_replica<'a>(
        &'a mut self,
        call: &'a Call,
        may_be_stale: bool,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ReplicaReply, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            let consistency = adapter::consistency(may_be_stale);
            let read = self.clerk.read_replica(call.key().clone(), consistency).await;
            let ReplicaRead { position, value, version, staleness } =
                read.map_err(adapter::to_call_error)?;
            let reply = Reply::Value { value, version };
            let answer = ClerkReply { reply, positions: vec![to_position(position)] };
            Ok(adapter::replica_reply(answer, staleness))
        })
    }

    fn changes<'a>(
        &'a mut self,
        ChangesRequest { shard, prefix, after }: &'a ChangesRequest,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ChangesReply, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            let shard = ShardId(shard.expect("each key of this service has a shard"));
            let answer = self.clerk.changes(shard, prefix.clone(), *after).await;
            let (position, page) = answer.map_err(adapter::to_call_error)?;
            Ok(ChangesReply { page, position: to_position(position) })
        })
    }
}

impl LabClerk {
    fn set_deadline(&mut self, deadline: Time) {
        let policy = adapter::retry_policy_until(deadline, &self.env, self.retry_policy);
        self.clerk.set_retry_policy(policy);
    }

    /// Sends a command through two clerks, each with half of the time.
    async fn execute_twice(
        &mut self,
        command: &KvCommand,
        deadline: Time,
    ) -> Result<ClerkReply, Failure> {
        let LabClerk { clerk, other, masters, env, retry_policy } = self;
        let token = Bytes::from(format!("{} {}", env.id(), env.next_id_in_boot()));
        let other =
            other.get_or_insert_with(|| Clerk::new(env.clone(), masters.clone(), *retry_policy));
        let middle = env.now() + deadline.since(env.now()) / 2;
        let mut reply = Err(Failure::Unknown);
        for (clerk, deadline) in [(clerk, middle), (other, deadline)] {
            clerk.set_retry_policy(adapter::retry_policy_until(deadline, env, *retry_policy));
            // If one clerk gets no reply, the reply of the other is still valid.
            reply = clerk.command_once(token.clone(), command.clone()).await.or(reply);
        }
        // Without a reply, the command of either clerk may still take effect.
        let (position, reply) = reply.map_err(|_| Failure::Unknown)?;
        Ok(ClerkReply { reply: write_reply(reply)?, positions: vec![to_position(position)] })
    }

    async fn transact(&mut self, batch: &[Txn]) -> Result<Vec<ClerkReply>, Failure> {
        let transacted = self.clerk.transact_in_detail(batch).await?;
        let count = self.clerk.config().map_or(1, |config| config.shards.len() as u32);
        let (Transacted::InGroup { replies, .. } | Transacted::Across { replies, .. }) =
            &transacted;
        let positions_of = |txn: &Txn| match &transacted {
            Transacted::InGroup { position, .. } => vec![to_position(*position)],
            Transacted::Across { positions, .. } => {
                let shards = BTreeSet::from_iter(txn.keys().map(|key| shard_of(key, count)));
                shards.iter().filter_map(|it| positions.get(it).copied().map(to_position)).collect()
            }
        };
        let answer = |(txn, reply): (&Txn, &TxnReply)| ClerkReply {
            reply: Reply::Txn(reply.clone()),
            positions: positions_of(txn),
        };
        Ok(batch.iter().zip(replies).map(answer).collect())
    }

    async fn execute(&mut self, call: &Call) -> Result<ClerkReply, Failure> {
        match call.clone() {
            Call::Get { key } => {
                let (position, value, version) = self.clerk.read(key).await?;
                Ok(ClerkReply {
                    reply: Reply::Value { value, version },
                    positions: vec![to_position(position)],
                })
            }
            Call::Scan { prefix, limit, after } => {
                let found = self.clerk.list(ListQuery::new(prefix, after, limit.into())).await?;
                // A scan returns no versions. 0 means that the version is unknown.
                let items = found.items.into_iter().map(|(key, value)| (key, value, 0)).collect();
                let positions = found.positions.into_values().map(to_position).collect();
                Ok(ClerkReply {
                    reply: Reply::Entries { items, more: found.more, index: 0 },
                    positions,
                })
            }
            Call::Txn(txn) => only(self.transact(&[txn]).await?).ok_or(Failure::Unknown),
            call => {
                let command = to_command(call).expect("every call that is not a read is a write");
                let (position, reply) = self.clerk.command(command).await?;
                Ok(ClerkReply {
                    reply: write_reply(reply)?,
                    positions: vec![to_position(position)],
                })
            }
        }
    }
}

/// Groups have the same numbers as in the plan.
fn to_position(position: super::LogPosition) -> LogPosition {
    LogPosition {
        group: u32::try_from(position.group.0).unwrap_or(u32::MAX),
        index: position.index,
    }
}
