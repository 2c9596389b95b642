//! Connects the key/value store to the simulator, which runs the clerks on separate nodes.

use super::clerk::Clerk;
use super::operation::{self, KvAnswer, KvCommand, KvQuery};
use super::server_config::{KINDS, KvConfig, digest_of_snapshot};
use crate::raft::{BootError, Node};
use crate::rsm::lab::{self as adapter, LabService};
use crate::rsm::{Bug, Failure, LogCommand, Malformed, Observer, ReplicaAnswer, RetryPolicy};
use futures::future::BoxFuture;
use kvapi::{ClockTick, Txn, TxnReply};
use labrpc::{Env, Index, Kind, NodeId, Time};
use sim_model::history::{Call, Expect, Reply};
use sim_model::system::PeerSetup;
use sim_model::system::kv::{
    CallError, ChangesReply, ChangesRequest, ClerkReply, ClerkSetup, KvClerk, KvSystem,
    LogPosition, LoggedOperation, ReplicaReply,
};

/// This repository's key/value store, for [`adapter::SimAdapter`].
pub struct ShardlabKv;

impl LabService for ShardlabKv {
    const NAME: &'static str = "kvraft";
    const CLIENT_KINDS: &'static [Kind] = &adapter::kinds(KINDS);

    fn boot(
        env: Env,
        setup: PeerSetup,
        observer: Observer,
    ) -> BoxFuture<'static, Result<Node, BootError>> {
        let (raft, options, service) = adapter::config(&env, &setup);
        let mut config = KvConfig { raft, options, service };
        config.plant(setup.bug.as_deref().and_then(Bug::named));
        Box::pin(adapter::boot(env, config, observer))
    }

    fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
        digest_of_snapshot(content)
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        Some(self)
    }
}

impl KvSystem for ShardlabKv {
    fn has_extended_ops(&self) -> bool {
        true
    }

    fn clerk(&self, env: Env, setup: ClerkSetup) -> Box<dyn KvClerk> {
        let bug = setup.bug.as_deref().and_then(Bug::named);
        let retry_policy = RetryPolicy { bug, ..adapter::retry_policy(&setup.knobs) };
        // All servers that a clerk contacts belong to the same group.
        let contains_servers =
            |group: &Vec<NodeId>| setup.servers.iter().any(|server| group.contains(server));
        let group = setup.groups.iter().position(contains_servers).map_or(1, |at| at as u32 + 1);
        Box::new(LabClerk {
            clerk: Clerk::new(env.clone(), setup.servers, retry_policy),
            env,
            retry_policy,
            group,
        })
    }

    fn exposes_log(&self) -> bool {
        true
    }

    fn decode_calls(&self, _: u32, bytes: &[u8]) -> Vec<LoggedOperation> {
        match labgob::decode(bytes) {
            Ok(LogCommand::Operate { session, seq, command }) => {
                to_calls([session.0, seq], command, false)
            }
            _ => Vec::new(),
        }
    }

    fn decode_ticks(&self, _: u32, bytes: &[u8]) -> Vec<(Option<u32>, ClockTick)> {
        match labgob::decode(bytes) {
            Ok(LogCommand::Sessionless(KvCommand::Tick(tick))) => vec![(None, tick)],
            _ => Vec::new(),
        }
    }
}

struct LabClerk {
    clerk: Clerk,
    env: Env,
    retry_policy: RetryPolicy,
    /// The number of the group that the clerk contacts.
    group: u32,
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

    fn call_batch(
        &mut self,
        batch: Vec<Txn>,
        deadline: Time,
    ) -> BoxFuture<'_, Result<Vec<ClerkReply>, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            let (at, replies) = self.clerk.transact(batch).await.map_err(adapter::to_call_error)?;
            Ok(replies.into_iter().map(|reply| self.reply(at, Reply::Txn(reply))).collect())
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
            let query = to_query(call).expect("only reads go to any server");
            let consistency = adapter::consistency(may_be_stale);
            let answer = self.clerk.query_replica(query, consistency).await;
            let ReplicaAnswer { answer, index, staleness } =
                answer.map_err(adapter::to_call_error)?;
            let answer =
                self.reply(index, read_reply(index, answer).map_err(adapter::to_call_error)?);
            Ok(adapter::replica_reply(answer, staleness))
        })
    }

    fn changes<'a>(
        &'a mut self,
        request: &'a ChangesRequest,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ChangesReply, CallError>> {
        Box::pin(async move {
            self.set_deadline(deadline);
            let answer = self.clerk.changes(request.prefix.clone(), request.after).await;
            let (index, page) = answer.map_err(adapter::to_call_error)?;
            Ok(ChangesReply { page, position: LogPosition { group: self.group, index } })
        })
    }
}

impl LabClerk {
    fn set_deadline(&mut self, deadline: Time) {
        let policy = adapter::retry_policy_until(deadline, &self.env, self.retry_policy);
        self.clerk.set_retry_policy(policy);
    }

    async fn execute(&mut self, call: &Call) -> Result<ClerkReply, Failure> {
        if let Call::Txn(txn) = call {
            let (index, replies) = self.clerk.transact(vec![txn.clone()]).await?;
            return Ok(self.reply(index, txn_reply(replies)?));
        }
        if let Some(query) = to_query(call) {
            let (index, answer) = self.clerk.query(query).await?;
            return Ok(self.reply(index, read_reply(index, answer)?));
        }
        let command = to_command(call.clone()).expect("every call that is not a read is a write");
        let (index, reply) = self.clerk.command(command).await?;
        Ok(self.reply(index, write_reply(reply)?))
    }

    fn reply(&self, index: Index, reply: Reply) -> ClerkReply {
        ClerkReply { reply, positions: vec![LogPosition { group: self.group, index }] }
    }
}

/// The query for a call of the laboratory; `None` for a write or a transaction.
fn to_query(call: &Call) -> Option<KvQuery> {
    Some(match call.clone() {
        Call::Get { key } => KvQuery::Get { key },
        Call::Scan { prefix, limit, after: None } => KvQuery::Scan { prefix, limit: limit.into() },
        Call::Scan { prefix, limit, after: Some(after) } => {
            KvQuery::ScanAfter { prefix, after, limit: limit.into() }
        }
        _ => return None,
    })
}

/// The command for a call of the laboratory; `None` for a get or a scan.
pub(crate) fn to_command(call: Call) -> Option<KvCommand> {
    Some(match call {
        Call::Get { .. } | Call::Scan { .. } => return None,
        Call::Put { key, value } => KvCommand::Put { key, value },
        Call::Append { key, value } => KvCommand::Append { key, value },
        Call::Delete { key } => KvCommand::Delete { key },
        Call::Cas { key, expect, value } => {
            let expect = match expect {
                Expect::Value(value) => operation::Expect::Value(value),
                Expect::Version(version) => operation::Expect::Version(version),
                Expect::Present => operation::Expect::Present,
            };
            KvCommand::Cas { key, expect, value }
        }
        Call::Txn(txn) => KvCommand::Batch(vec![txn]),
    })
}

/// The inverse of [`to_command`]. A tick has no call, and a batch one for each transaction.
pub(crate) fn to_calls(
    id: [u64; 2],
    command: KvCommand,
    has_receipt: bool,
) -> Vec<LoggedOperation> {
    let logged = |call| LoggedOperation { id, call, has_receipt };
    let call = match command {
        KvCommand::Put { key, value } => Call::Put { key, value },
        KvCommand::Append { key, value } => Call::Append { key, value },
        KvCommand::Delete { key } => Call::Delete { key },
        KvCommand::Cas { key, expect, value } => {
            let expect = match expect {
                operation::Expect::Value(value) => Expect::Value(value),
                operation::Expect::Version(version) => Expect::Version(version),
                operation::Expect::Present => Expect::Present,
            };
            Call::Cas { key, expect, value }
        }
        KvCommand::Batch(batch) => return batch.into_iter().map(Call::Txn).map(logged).collect(),
        KvCommand::Cancel { key } => Call::Txn(KvCommand::logged_cancellation(&key)),
        KvCommand::Tick(_) => return Vec::new(),
    };
    vec![logged(call)]
}

/// The element of a batch of one.
pub(crate) fn only<T>(batch: Vec<T>) -> Option<T> {
    <[T; 1]>::try_from(batch).ok().map(|[only]| only)
}

/// Converts the replies to a batch of one transaction.
pub(crate) fn txn_reply(replies: Vec<TxnReply>) -> Result<Reply, Failure> {
    only(replies).map(Reply::Txn).ok_or(Failure::Unknown)
}

/// Converts the reply to a write. `TooLarge` becomes a failure.
pub(crate) fn write_reply(reply: operation::KvReply) -> Result<Reply, Failure> {
    Ok(match reply {
        operation::KvReply::Written { version } => Reply::Written { version },
        operation::KvReply::Deleted { existed } => Reply::Deleted { existed },
        operation::KvReply::CasFailed { value, version } => Reply::CasFailed { value, version },
        operation::KvReply::TooLarge(error) => return Err(error.into()),
        operation::KvReply::Batch(replies) => txn_reply(replies)?,
        // The laboratory uses each token for one command, and its clients send no ticks.
        operation::KvReply::TokenReused
        | operation::KvReply::Ticked
        | operation::KvReply::NotServed => {
            return Err(Failure::Unknown);
        }
    })
}

fn read_reply(index: Index, answer: KvAnswer) -> Result<Reply, Failure> {
    Ok(match answer {
        KvAnswer::Value { value, version } => Reply::Value { value, version },
        KvAnswer::Entries { items, more } => {
            // A scan returns no versions. 0 means that the version is unknown.
            let items = items.into_iter().map(|(key, value)| (key, value, 0)).collect();
            Reply::Entries { items, more, index: index.0 }
        }
        KvAnswer::Batch(_) | KvAnswer::Changes(_) => return Err(Failure::Unknown),
    })
}
