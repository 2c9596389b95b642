//! The clients of the workloads `echo` and `lin-kv`: their requests, and what each reply means for
//! the history.
//!
//! A client never repeats a request, because the protocol has no way to detect a duplicate.

use crate::cluster::{ENOUGH_OPERATIONS, NODE_PROTOCOL, ProcessCluster, TICK};
use crate::wire::{self, JsonMessage, NO_SUCH_KEY, VALUE_DIFFERS};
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
/// No client writes this key.
const ABSENT_KEY: u64 = KEYS + 1;
/// After this time without a reply, the outcome of an operation is unknown.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// Without faults, an `echo` must succeed within this time, as in Maelstrom.
const ECHO_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a client that needs a success tries the next server.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// After this many general errors of one server, a client stops waiting for error 20 or 22.
const GENERAL_ERRORS: usize = 3;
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
    /// These two must fail. They count as successes if the reply is one that the checker can judge.
    CasFromUnused(u64),
    CasFromZero(u64),
    /// Maelstrom writes 0, which many languages confuse with an absent value.
    CasToZero(u64),
    WriteZero(u64),
    CasToSame(u64),
}

/// Every case of every operation, whatever the seed has drawn. The operations of a step must
/// succeed in a row: a compare-and-set whose reply is lost changes what the next one expects.
fn final_steps() -> Vec<Vec<WorkloadOp>> {
    use WorkloadOp::*;
    let mut steps = Vec::from_iter((0..KEYS).map(|key| vec![Read(key)]));
    for step in [
        vec![Write(KEYS), Cas(KEYS)],
        vec![CasFromUnused(KEYS)],
        vec![CasFromZero(KEYS)],
        vec![Write(KEYS), CasToZero(KEYS)],
        vec![Write(KEYS), CasToSame(KEYS)],
        vec![WriteZero(KEYS)],
        vec![WriteZero(KEYS), Cas(KEYS)],
    ] {
        steps.extend([step, vec![Read(KEYS)]]);
    }
    steps.extend([Read, CasFromZero, CasFromUnused, Read].map(|op| vec![op(ABSENT_KEY)]));
    steps
}

/// The writes to one key. Error 22 does not name the current value, so the history cannot hold its
/// claim. The clients test it when they know the value for certain.
#[derive(Default)]
struct KeyWrites {
    begun: u64,
    /// The writes that have taken effect, or never will.
    settled: u64,
    /// The value of the last write, if that succeeded and overlapped no other.
    certain: Option<Value>,
}

/// What the clients of a run know together.
#[derive(Default)]
pub struct LoadRecord {
    has_begun: bool,
    attempts: u64,
    successes: u64,
    last_value: u64,
    latest: BTreeMap<u64, Value>,
    writes: BTreeMap<u64, KeyWrites>,
    /// The first error 22 whose claim was false.
    false_mismatch: Option<String>,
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
    /// The code of the reply to the last request, if that was an error.
    last_error: Option<u64>,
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
        WorkloadClient { cluster, env, number, name, servers, last_error: None }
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
            steps = final_steps();
        }
        for ops in steps {
            if !self.insist(&ops, "after all faults ended").await {
                return;
            }
        }
        if let Some(detail) = lock(&self.cluster.load).false_mismatch.take() {
            self.cluster.referee.violate(NODE_PROTOCOL, detail);
        }
    }

    /// Tries one server after another until all these operations succeed in a row.
    async fn insist(&mut self, ops: &[WorkloadOp], when: &str) -> bool {
        let deadline = self.env.now() + self.cluster.wait;
        let expects_error = matches!(
            ops,
            [WorkloadOp::CasFromUnused(_)
                | WorkloadOp::CasFromZero(_)
                | WorkloadOp::Read(ABSENT_KEY)]
        );
        let mut general_errors = BTreeMap::new();
        'servers: while self.env.now() < deadline {
            for op in ops {
                if !self.attempt(*op).await {
                    if let Some(code) = self.last_error.filter(|code| wire::is_general(*code))
                        && expects_error
                    {
                        let count = general_errors.entry(self.servers[0]).or_insert(0);
                        *count += 1;
                        if *count == GENERAL_ERRORS {
                            let rule = "Maelstrom accepts that, but specifies error 20 for an \
                                        absent key and 22 for a wrong `from`";
                            self.cluster.warn(&format!("a request got error {code}"), rule);
                            return true;
                        }
                    }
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
    async fn attempt(&mut self, op: WorkloadOp) -> bool {
        let value = self.unused_value();
        let latest = |key| lock(&self.cluster.load).latest.get(&key).cloned().unwrap_or(json!(0));
        let (key, from, to) = match op {
            WorkloadOp::WarmUp if self.cluster.workload == Workload::LinKv => (KEYS, None, value),
            WorkloadOp::WarmUp => return self.echo(format!("payload {value}")).await,
            WorkloadOp::Echo => return self.echo(format!("Please echo {value}")).await,
            WorkloadOp::Read(key) => return self.read(key).await.is_some(),
            WorkloadOp::Write(key) => (key, None, value),
            WorkloadOp::WriteZero(key) => (key, None, json!(0)),
            WorkloadOp::Cas(key) => (key, Some(latest(key)), value),
            WorkloadOp::CasFromUnused(key) => (key, Some(value), self.unused_value()),
            WorkloadOp::CasFromZero(key) => (key, Some(json!(0)), value),
            WorkloadOp::CasToZero(key) => (key, Some(latest(key)), json!(0)),
            WorkloadOp::CasToSame(key) => (key, Some(latest(key)), latest(key)),
        };
        let must_fail = matches!(op, WorkloadOp::CasFromUnused(_) | WorkloadOp::CasFromZero(_));
        match self.write(key, from, to).await {
            RequestEnd::Confirmed(_) => true,
            RequestEnd::ErrorCode(VALUE_DIFFERS) if key == ABSENT_KEY => {
                let example = "a `cas` of an absent key got error 22";
                self.cluster.warn(example, "Maelstrom accepts that, but specifies error 20");
                true
            }
            RequestEnd::ErrorCode(NO_SUCH_KEY | VALUE_DIFFERS) => must_fail,
            _ => {
                if must_fail && key == KEYS {
                    lock(&self.cluster.load).last_failure += "; a wrong `from` needs error 22";
                }
                false
            }
        }
    }

    fn unused_value(&self) -> Value {
        let mut load = lock(&self.cluster.load);
        load.last_value += 1;
        json!(load.last_value)
    }

    async fn read(&mut self, key: u64) -> Option<Reply> {
        let call = Call::Get { key: text(&json!(key)) };
        self.cluster.referee.invoked(self.number, call.clone());
        let end = self.request(json!({ "type": "read", "key": key })).await;
        let result = self.outcome(&end, &call, key, Value::Null);
        let reply = result.as_ref().ok().cloned();
        self.cluster.referee.returned(self.number, result);
        reply
    }

    /// A write, or with `from` a compare-and-set.
    async fn write(&mut self, key: u64, from: Option<Value>, to: Value) -> RequestEnd {
        let (name, value) = (text(&json!(key)), text(&to));
        let (call, body) = match &from {
            None => (
                Call::Put { key: name, value },
                json!({ "type": "write", "key": key, "value": to }),
            ),
            Some(from) => (
                Call::Cas { key: name, expect: Expect::Value(Some(text(from))), value },
                json!({ "type": "cas", "key": key, "from": from, "to": to }),
            ),
        };
        let (settled, before) = self.with_writes(key, |writes| {
            writes.begun += 1;
            (writes.settled, writes.certain.take())
        });
        self.cluster.referee.invoked(self.number, call.clone());
        let end = self.request(body).await;
        let result = self.outcome(&end, &call, key, to.clone());
        let was_alone = self.with_writes(key, |writes| {
            let was_alone = writes.begun == settled + 1;
            writes.settled += u64::from(!matches!(result, Err(CallError::Unknown)));
            writes.certain = (was_alone && matches!(end, RequestEnd::Confirmed(_))).then_some(to);
            was_alone
        });
        self.cluster.referee.returned(self.number, result);
        // If the read finds another value, the checker explains that better.
        if matches!(end, RequestEnd::ErrorCode(VALUE_DIFFERS))
            && let Some(from) = from.filter(|from| was_alone && before.as_ref() == Some(from))
            && self.read(key).await == Some(Reply::Value { value: Some(text(&from)), version: 0 })
        {
            let server = self.cluster.names.name_of(self.servers[0]);
            lock(&self.cluster.load).false_mismatch.get_or_insert(format!(
                "{server} answered a `cas` from {from} with error 22, but key {key} had this \
                 value; to refuse a request for another reason, use error 11 or 30"
            ));
        }
        end
    }

    fn with_writes<T>(&self, key: u64, change: impl FnOnce(&mut KeyWrites) -> T) -> T {
        change(lock(&self.cluster.load).writes.entry(key).or_default())
    }

    /// The result for the history. Version 0 means that the store has no versions.
    fn outcome(
        &self,
        end: &RequestEnd,
        call: &Call,
        key: u64,
        written: Value,
    ) -> Result<Reply, CallError> {
        let remember = |value: Value| lock(&self.cluster.load).latest.insert(key, value);
        match (end, call) {
            (RequestEnd::Confirmed(reply), Call::Get { .. }) => {
                let Some(value) = reply.body.get("value") else {
                    self.reject("read", reply, "`read_ok` has a `value`");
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
            (RequestEnd::ErrorCode(code), _) if wire::is_definite(*code) => Err(CallError::Refused),
            (RequestEnd::ErrorCode(_) | RequestEnd::NoValidReply, _) => Err(CallError::Unknown),
        }
    }

    async fn echo(&mut self, payload: String) -> bool {
        let payload = json!(payload);
        self.cluster.referee.began(self.number, format!("echo {payload}"));
        let has_succeeded = match self.request(json!({ "type": "echo", "echo": payload })).await {
            RequestEnd::Confirmed(reply) if reply.body.get("echo") != Some(&payload) => {
                self.reject("echo", &reply, &format!("its `echo` must be {payload}"));
                false
            }
            end => matches!(end, RequestEnd::Confirmed(_)),
        };
        if !has_succeeded && self.needs_every_reply() {
            let last = lock(&self.cluster.load).last_failure.clone();
            let detail = format!("without faults, every `echo` must succeed{last}");
            self.cluster.referee.violate(ENOUGH_OPERATIONS, detail);
        }
        let result = if has_succeeded { "ok" } else { "no echo" };
        self.cluster.referee.ended(self.number, result.into());
        has_succeeded
    }

    fn needs_every_reply(&self) -> bool {
        self.cluster.workload == Workload::Echo && !self.cluster.has_faults
    }

    async fn request(&mut self, mut body: Value) -> RequestEnd {
        let (id, server) =
            (self.env.next_id_in_boot(), self.cluster.names.name_of(self.servers[0]));
        body["msg_id"] = id.into();
        self.last_error = None;
        let asked = body["type"].as_str().expect("a request has a type");
        let line = wire::encode(&self.name, &server, &body);
        self.env.send(self.servers[0], self.cluster.kind(Some(asked)), line);
        let failed = |how: &str| {
            let rule =
                if body["key"] == ABSENT_KEY { "; an absent key needs error 20" } else { "" };
            let failure = format!("; the last failure: `{asked}` at {server} got {how}{rule}");
            lock(&self.cluster.load).last_failure = failure;
        };
        let Some(reply) = self.reply_to(id, asked).await else {
            failed("no reply");
            return RequestEnd::NoValidReply;
        };
        match (reply.type_name(), reply.body.get("code").and_then(Value::as_u64)) {
            (Some(name), _) if name.strip_suffix("_ok") == Some(asked) => {
                self.check_fields(asked, &reply);
                RequestEnd::Confirmed(reply)
            }
            (Some("error"), code) => {
                failed(&format!("`{}`", reply.quoted_body()));
                self.last_error = code;
                // Maelstrom's library for Go leaves out the code 0.
                RequestEnd::ErrorCode(code.unwrap_or(0))
            }
            _ => {
                let rule = format!("the reply is `{asked}_ok`, or `error` with a number as `code`");
                self.reject(asked, &reply, &rule);
                RequestEnd::NoValidReply
            }
        }
    }

    fn check_fields(&self, asked: &str, reply: &JsonMessage) {
        let is_known = |(name, value): (&String, &Value)| match (asked, name.as_str()) {
            (_, "type" | "in_reply_to") | ("read", "value") | ("echo", "echo") => true,
            (_, name) => name == "msg_id" && value.is_number(),
        };
        if !reply.body.iter().all(is_known) {
            let example = format!("a node answered `{asked}` with `{}`", reply.quoted_body());
            self.cluster.warn(&example, "Maelstrom refuses a reply with other fields than its own");
        }
    }

    /// Skips all other messages, such as late replies. Any server may reply.
    async fn reply_to(&self, id: u64, asked: &str) -> Option<JsonMessage> {
        let limit = if self.needs_every_reply() { ECHO_TIMEOUT } else { REPLY_TIMEOUT };
        let (mut timeout, mut unaddressed) = (self.env.sleep(limit).fuse(), None);
        loop {
            let message = futures::select_biased! {
                message = self.env.recv().fuse() => message,
                () = timeout => break,
            };
            let reply = JsonMessage::parse(&message.body).expect("the relay has parsed the line");
            let is_result = |name: &str| name == "error" || name.strip_suffix("_ok") == Some(asked);
            match reply.in_reply_to() {
                Some(request) if request == id => return Some(reply),
                None if reply.type_name().is_some_and(is_result) => unaddressed = Some(reply),
                _ => {}
            }
        }
        self.reject(asked, &unaddressed?, "a reply has the request's `msg_id` as `in_reply_to`");
        None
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
