//! The clients of the workloads `echo` and `lin-kv`: their requests, and what each reply means for
//! the history.
//!
//! A client never repeats a request, because the protocol has no way to detect a duplicate.

use crate::cluster::{ENOUGH_OPERATIONS, NODE_PROTOCOL, ProcessCluster, TICK};
use crate::wire::{self, JsonMessage, NO_SUCH_KEY, server_name};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::{Env, NodeId, lock};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim::history::{Call, Expect, Reply};
use sim::system::black_box::BlackBoxClient;
use sim::system::kv::CallError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The load uses the keys below this number. The key with this number shows that a cluster serves.
pub const KEYS: u64 = 4;
/// After this time without a reply, the outcome of an operation is unknown.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a client that needs a success tries the next server.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A run fails if fewer operations of its load succeed.
const MIN_SUCCESSES: u64 = 10;

/// The requests that a program must answer.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    /// Return the payload of each request
    Echo,
    /// Read, write, and compare-and-set the keys of a linearizable store
    LinKv,
}

impl Workload {
    pub fn name(self) -> &'static str {
        match self {
            Workload::Echo => "echo",
            Workload::LinKv => "lin-kv",
        }
    }
}

/// An operation in a plan. Values are chosen during the run: each one is unique, so that a read
/// identifies its write, and a compare-and-set expects the latest value that a client has seen.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadOp {
    /// Waits until the cluster serves. The load and the faults begin after this operation.
    WarmUp,
    Echo,
    Read(u64),
    Write(u64),
    Cas(u64),
}

/// What the clients of a run know together.
#[derive(Default)]
pub struct LoadRecord {
    has_begun: bool,
    attempts: u64,
    successes: u64,
    last_value: u64,
    latest: BTreeMap<u64, Value>,
    /// The last operation that did not succeed, and why.
    last_failure: String,
}

/// How a request has ended.
enum RequestEnd {
    /// With the reply of the expected type.
    Confirmed(JsonMessage),
    ErrorCode(u64),
    NoValidReply,
}

pub struct WorkloadClient {
    cluster: Arc<ProcessCluster>,
    env: Env,
    number: u32,
    name: String,
    /// The client contacts the first of these servers.
    servers: Vec<NodeId>,
}

impl BlackBoxClient for WorkloadClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let op = WorkloadOp::deserialize(op).expect("the plan comes from `scenarios`");
            while !matches!(op, WorkloadOp::WarmUp) && !lock(&self.cluster.load).has_begun {
                self.env.sleep(10 * TICK).await;
            }
            let has_succeeded = self.attempt(op).await;
            if let WorkloadOp::WarmUp = op {
                let is_serving = has_succeeded || self.insist(&[op], "before any fault").await;
                lock(&self.cluster.load).has_begun = is_serving;
            } else {
                let mut load = lock(&self.cluster.load);
                load.attempts += 1;
                load.successes += u64::from(has_succeeded);
            }
        })
    }
}

impl WorkloadClient {
    pub fn new(
        cluster: Arc<ProcessCluster>,
        env: Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> WorkloadClient {
        let name = format!("c{number}");
        cluster.register(&name, env.id());
        WorkloadClient { cluster, env, number, name, servers }
    }

    /// Requires that the load had successes, and that each kind of operation succeeds again. Reads
    /// all keys, so that the history shows a lost write.
    pub async fn verify(mut self) {
        let too_few = {
            let LoadRecord { attempts, successes, last_failure, .. } = &*lock(&self.cluster.load);
            (*successes < MIN_SUCCESSES).then(|| {
                format!(
                    "only {successes} of {attempts} operations succeeded, and a run needs \
                     {MIN_SUCCESSES} (a short run may need more --time){last_failure}"
                )
            })
        };
        if let Some(detail) = too_few {
            return self.cluster.referee.violate(ENOUGH_OPERATIONS, detail);
        }
        let mut steps = vec![vec![WorkloadOp::Echo]];
        if self.cluster.workload == Workload::LinKv {
            steps = Vec::from_iter((0..KEYS).map(|key| vec![WorkloadOp::Read(key)]));
            // A compare-and-set whose reply is lost changes the value that the next one expects.
            steps.push(vec![WorkloadOp::Write(KEYS), WorkloadOp::Cas(KEYS)]);
        }
        for ops in steps {
            if !self.insist(&ops, "after all faults ended").await {
                return;
            }
        }
    }

    /// Tries one server after another until all these operations succeed in a row.
    async fn insist(&mut self, ops: &[WorkloadOp], when: &str) -> bool {
        let deadline = self.env.now() + self.cluster.wait;
        'servers: while self.env.now() < deadline {
            for op in ops {
                if !self.attempt(*op).await {
                    self.servers.rotate_left(1);
                    self.env.sleep(RETRY_PAUSE).await;
                    continue 'servers;
                }
            }
            return true;
        }
        let (wait, last) = (self.cluster.wait, lock(&self.cluster.load).last_failure.clone());
        let detail = format!("{when}, no server served a client within {wait:?}{last}");
        self.cluster.referee.violate(ENOUGH_OPERATIONS, detail);
        false
    }

    /// Executes an operation once, and returns whether it has succeeded.
    async fn attempt(&self, op: WorkloadOp) -> bool {
        let value = {
            let mut load = lock(&self.cluster.load);
            load.last_value += 1;
            json!(load.last_value)
        };
        let put = |key| {
            let call = Call::Put { key: text(&json!(key)), value: text(&value) };
            (key, call, json!({ "type": "write", "key": key, "value": value }))
        };
        let (key, call, body) = match (op, self.cluster.workload) {
            (WorkloadOp::Echo, _) | (_, Workload::Echo) => return self.echo(&value).await,
            (WorkloadOp::WarmUp, _) => put(KEYS),
            (WorkloadOp::Write(key), _) => put(key),
            (WorkloadOp::Read(key), _) => {
                (key, Call::Get { key: text(&json!(key)) }, json!({ "type": "read", "key": key }))
            }
            (WorkloadOp::Cas(key), _) => {
                let from = lock(&self.cluster.load).latest.get(&key).cloned().unwrap_or(json!(0));
                let expect = Expect::Value(Some(text(&from)));
                let call = Call::Cas { key: text(&json!(key)), expect, value: text(&value) };
                (key, call, json!({ "type": "cas", "key": key, "from": from, "to": value }))
            }
        };
        self.cluster.referee.invoked(self.number, call.clone());
        let result = self.outcome(self.request(body).await, &call, key, value);
        let has_succeeded = matches!(result, Ok(Reply::Value { .. } | Reply::Written { .. }));
        self.cluster.referee.returned(self.number, result);
        has_succeeded
    }

    /// The result for the history. Version 0 means that the store has no versions.
    fn outcome(
        &self,
        end: RequestEnd,
        call: &Call,
        key: u64,
        written: Value,
    ) -> Result<Reply, CallError> {
        let remember = |value: Value| lock(&self.cluster.load).latest.insert(key, value);
        match (end, call) {
            (RequestEnd::Confirmed(reply), Call::Get { .. }) => {
                let Some(value) = reply.body.get("value") else {
                    self.reject("read", &reply, "`read_ok` has a `value`");
                    return Err(CallError::Unknown);
                };
                let value = Some(value).filter(|value| !value.is_null());
                value.cloned().map(remember);
                Ok(Reply::Value { value: value.map(text), version: 0 })
            }
            (RequestEnd::Confirmed(_), _) => {
                remember(written);
                Ok(Reply::Written { version: 0 })
            }
            (RequestEnd::ErrorCode(NO_SUCH_KEY), Call::Get { .. }) => {
                Ok(Reply::Value { value: None, version: 0 })
            }
            (RequestEnd::ErrorCode(NO_SUCH_KEY), Call::Cas { .. }) => {
                Ok(Reply::CasFailed { value: None, version: 0 })
            }
            // This includes a failed comparison, whose reply does not have the current value.
            (RequestEnd::ErrorCode(code), _) if wire::is_definite(code) => Err(CallError::Refused),
            (RequestEnd::ErrorCode(_) | RequestEnd::NoValidReply, _) => Err(CallError::Unknown),
        }
    }

    async fn echo(&self, number: &Value) -> bool {
        let payload = json!(format!("payload {number}"));
        self.cluster.referee.began(self.number, format!("echo {payload}"));
        let has_succeeded = match self.request(json!({ "type": "echo", "echo": payload })).await {
            RequestEnd::Confirmed(reply) if reply.body.get("echo") != Some(&payload) => {
                self.reject("echo", &reply, &format!("its `echo` must be {payload}"));
                false
            }
            end => matches!(end, RequestEnd::Confirmed(_)),
        };
        let result = if has_succeeded { "ok" } else { "no echo" };
        self.cluster.referee.ended(self.number, result.into());
        has_succeeded
    }

    async fn request(&self, mut body: Value) -> RequestEnd {
        let (id, server) = (self.env.next_id_in_boot(), server_name(self.servers[0]));
        body["msg_id"] = id.into();
        let asked = body["type"].as_str().expect("a request has a type");
        let line = wire::encode(&self.name, &server, &body);
        self.env.send(self.servers[0], self.cluster.kind(Some(asked)), line);
        let failed = |how: &str| {
            let failure = format!("; the last failure: `{asked}` at {server} got {how}");
            lock(&self.cluster.load).last_failure = failure;
        };
        let Some(reply) = self.reply_to(id).await else {
            failed("no reply");
            return RequestEnd::NoValidReply;
        };
        match (reply.type_name(), reply.body.get("code").and_then(Value::as_u64)) {
            (Some(name), _) if name.strip_suffix("_ok") == Some(asked) => {
                RequestEnd::Confirmed(reply)
            }
            (Some("error"), Some(code)) => {
                failed(&format!("`{}`", reply.quoted_body()));
                RequestEnd::ErrorCode(code)
            }
            _ => {
                let rule = format!("the reply is `{asked}_ok`, or `error` with a number as `code`");
                self.reject(asked, &reply, &rule);
                RequestEnd::NoValidReply
            }
        }
    }

    /// Skips late replies to earlier requests. Any server may reply.
    async fn reply_to(&self, id: u64) -> Option<JsonMessage> {
        let mut timeout = self.env.sleep(REPLY_TIMEOUT).fuse();
        loop {
            let message = futures::select_biased! {
                message = self.env.recv().fuse() => message,
                () = timeout => return None,
            };
            let reply = JsonMessage::parse(&message.body).expect("the relay has parsed the line");
            if reply.in_reply_to() == Some(id) {
                return Some(reply);
            }
        }
    }

    fn reject(&self, asked: &str, reply: &JsonMessage, rule: &str) {
        let (sender, body) = (wire::excerpt(reply.src.as_bytes()), reply.quoted_body());
        let detail = format!("{sender} answered `{asked}` with `{body}`; {rule}");
        self.cluster.referee.violate(NODE_PROTOCOL, detail);
    }
}

/// A key or a value in the history. The number 1 and the string "1" differ.
fn text(value: &Value) -> Bytes {
    value.to_string().into()
}
