//! Operations on the store, for HTTP and gRPC. Each one counts in the metrics and in the
//! load of its shard.

use super::conditions::Validators;
use super::problem::Problem;
use crate::client::{Client, ClientError, Consistency, Incarnation, ListQuery, ReadResult};
use crate::gateway::Context;
use crate::gateway::load::KeyRequest;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use bytes::Bytes;
use kvapi::{KeyInfo, MAX_VALUE, OpKind, OpStatus, Precondition, Ttl, Txn, TxnOp, TxnReply};
use shardlab::kvraft::KvCommand;
use shardlab::kvraft::{Expect, KvReply, MAX_SCAN_BYTES};
use shardlab::rsm::TooLarge;
use std::pin::{Pin, pin};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// The last log entry that the server had applied when it answered a stale read.
static APPLIED_INDEX: HeaderName = HeaderName::from_static("shardlab-applied-index");
/// How long a scan may wait for other scans.
const SCAN_WAIT: Duration = Duration::from_secs(10);

/// What differs between the users of these operations.
#[derive(Clone, Copy)]
pub struct GatewayInterface {
    /// The label in the metrics.
    pub name: &'static str,
    /// A page ends with the item that reaches this size.
    pub page_bytes: usize,
    /// Whether the reply to a write has an entity tag. Without one, a cheaper command suffices.
    pub tags_writes: bool,
}

pub const HTTP: GatewayInterface =
    GatewayInterface { name: "http", page_bytes: MAX_SCAN_BYTES, tags_writes: true };

/// Keys with their values, and whether there are more.
pub type Page = (Vec<(Bytes, Bytes)>, bool);

/// Reads a key that must exist.
pub async fn read(
    context: &Context,
    interface: GatewayInterface,
    key: Bytes,
    consistency: Consistency,
) -> Result<(ReadResult, Validators), Problem> {
    let reading = async {
        let incarnation = context.client.incarnation().await?;
        let (found, revision) = context.client.read_with_revision(key.clone(), consistency).await?;
        let validators = Validators::new(incarnation, found.version, revision);
        match found.value {
            Some(_) => Ok((found, validators)),
            None => Err(absent().with_headers(staleness_headers(&found, consistency))),
        }
    };
    observe(context, interface, "get", Some(&key), pin!(reading)).await
}

/// Like [`read`], but at the leader of the key's group.
pub async fn read_at_leader(
    context: &Context,
    interface: GatewayInterface,
    key: Bytes,
) -> Result<(Bytes, Validators), Problem> {
    let reading = async {
        let incarnation = context.client.incarnation().await?;
        let (value, info) = context.client.read_with_info(key.clone()).await?.ok_or_else(absent)?;
        Ok((value, Validators::new(incarnation, info.version, info.value_revision)))
    };
    observe(context, interface, "get", Some(&key), pin!(reading)).await
}

/// The headers that say how old the result of a stale read can be.
pub fn staleness_headers(found: &ReadResult, consistency: Consistency) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if consistency == Consistency::Stale {
        headers.insert(APPLIED_INDEX.clone(), found.index.0.into());
        // Round up: the value must not seem newer than it is.
        let age = found.age.map_or(0, |age| age.as_millis().div_ceil(1_000) as u64);
        headers.insert(header::AGE, age.into());
    }
    headers
}

/// Reads a page of keys, of at most the size that the interface allows.
pub async fn scan(
    context: &Context,
    interface: GatewayInterface,
    query: ListQuery,
) -> Result<Page, Problem> {
    let scanning = async {
        let _permit = timeout(SCAN_WAIT, context.scans.acquire()).await.map_err(|_| {
            let detail = "this node has too many listings in progress; retry later";
            Problem::refused(StatusCode::TOO_MANY_REQUESTS, detail)
        })?;
        Ok(context.client.list(ListQuery { bytes: interface.page_bytes as u64, ..query }).await?)
    };
    observe(context, interface, "scan", None, pin!(scanning)).await
}

/// Executes a write. With a token, the same write has no effect when it is sent again. Returns the
/// validators of the key after the write.
pub async fn write(
    context: &Context,
    interface: GatewayInterface,
    op: TxnOp,
    token: Option<Bytes>,
) -> Result<Validators, Problem> {
    let name = match (&op.kind, op.condition) {
        (OpKind::Append(_), _) => "append",
        (OpKind::Delete, _) => "delete",
        (_, Precondition::Always) => "put",
        (_, Precondition::Present) => "update",
        _ => "cas",
    };
    let group = context.client.locate(&op.key).map(|(_, group)| group);
    let writing = async {
        let _turn = context.turns.wait(group).await?;
        execute(&context.client, interface, &op, token).await
    };
    let written = observe(context, interface, name, Some(&op.key), pin!(writing)).await;
    match written {
        Ok(validators) => Ok(validators),
        Err(problem) => Err(Box::pin(problem.naming_disks(&context.client, &op.key)).await),
    }
}

/// A write has two forms, and its token belongs to the one that came first. A retry may arrive
/// through the other interface.
async fn execute(
    client: &Client,
    interface: GatewayInterface,
    op: &TxnOp,
    token: Option<Bytes>,
) -> Result<Validators, Problem> {
    let incarnation = client.incarnation().await?;
    let is_plain_first = !interface.tags_writes;
    for is_plain in [is_plain_first, !is_plain_first] {
        let executed = match is_plain {
            true => execute_as_command(client, op.clone(), token.clone()).await?,
            false => execute_as_batch(client, incarnation, op, token.clone()).await?,
        };
        if let Some(validators) = executed {
            return Ok(validators);
        }
    }
    let detail = "not executed: another write had this `Idempotency-Key`";
    Err(Problem::refused(StatusCode::UNPROCESSABLE_ENTITY, detail))
}

/// Returns `None` if the token belongs to another command.
async fn execute_as_batch(
    client: &Client,
    incarnation: Incarnation,
    op: &TxnOp,
    token: Option<Bytes>,
) -> Result<Option<Validators>, Problem> {
    // The read tells the revision of the write.
    let ops = vec![op.clone(), TxnOp::new(op.key.clone(), OpKind::Read)];
    let mut txn = Txn { guards: Vec::new(), ops };
    incarnation.resolve_uniques(&mut txn);
    let replies = match client.run_write(KvCommand::Batch(vec![txn]), token).await? {
        KvReply::Batch(replies) => replies,
        KvReply::TokenReused => return Ok(None),
        _ => Vec::new(),
    };
    let [TxnReply::Committed(results)] = &replies[..] else { return Err(unfit()) };
    let [written, read] = &results[..] else { return Err(unfit()) };
    let validators = |key: KeyInfo| Validators::new(incarnation, key.version, key.value_revision);
    let validators = read.before.map(validators).unwrap_or_default();
    match written.status {
        OpStatus::Done if op.kind == OpKind::Delete && written.before.is_none() => Err(absent()),
        OpStatus::Done => Ok(Some(validators)),
        OpStatus::ConditionFailed => Err(validators.mismatch()),
        OpStatus::ValueTooLarge => {
            let added = op.kind.value().map_or(0, Bytes::len) as u64;
            let size = read.before.map_or(0, |key| key.len) + added;
            Err(ClientError::from(TooLarge { size, limit: MAX_VALUE as u64 }).into())
        }
        _ => Err(unfit()),
    }
}

/// Returns `None` if the token belongs to another command, or if no plain command fits the write.
async fn execute_as_command(
    client: &Client,
    TxnOp { key, condition, kind, .. }: TxnOp,
    token: Option<Bytes>,
) -> Result<Option<Validators>, Problem> {
    let expect = match condition {
        Precondition::Always => None,
        Precondition::Absent => Some(Expect::Value(None)),
        Precondition::Present => Some(Expect::Present),
        Precondition::Version(version) => Some(Expect::Version(version)),
        Precondition::ValueRevision(_) => return Ok(None),
    };
    let command = match (kind, expect) {
        (OpKind::Set { ttl, .. }, _) if ttl != Ttl::Never => return Ok(None),
        (OpKind::Set { value, .. }, None) => KvCommand::Put { key, value },
        (OpKind::Set { value, .. }, Some(expect)) => KvCommand::Cas { key, expect, value },
        (OpKind::Append(value), None) => KvCommand::Append { key, value },
        (OpKind::Delete, None) => KvCommand::Delete { key },
        _ => return Ok(None),
    };
    match client.run_write(command, token).await? {
        KvReply::Written { version } => Ok(Some(Validators::of_version(version))),
        KvReply::Deleted { existed: true } => Ok(Some(Validators::default())),
        KvReply::Deleted { existed: false } => Err(absent()),
        KvReply::CasFailed { version, .. } => Err(Validators::of_version(version).mismatch()),
        KvReply::TokenReused => Ok(None),
        _ => Err(unfit()),
    }
}

fn unfit() -> Problem {
    Problem::unknown("outcome unknown: the reply does not fit the command")
}

fn absent() -> Problem {
    Problem::not_found("the key does not exist")
}

/// Runs an operation, and reports how it ended and how long it took. The caller pins the
/// operation, because this future would otherwise hold two copies of it.
async fn observe<T>(
    context: &Context,
    interface: GatewayInterface,
    command: &'static str,
    key: Option<&Bytes>,
    operation: Pin<&mut impl Future<Output = Result<T, Problem>>>,
) -> Result<T, Problem> {
    let start = Instant::now();
    let result = operation.await;
    let elapsed = start.elapsed();
    let outcome = result.as_ref().map_or_else(|problem| problem.outcome, |_| "ok");
    context.metrics.record_request(interface.name, command, outcome, elapsed);
    if let Some(key) = key
        && let Some((shard, group)) = context.client.locate(key)
    {
        let request = KeyRequest { key, shard: shard.0, group, is_write: command != "get" };
        context.load.record([request], elapsed);
    }
    result
}
