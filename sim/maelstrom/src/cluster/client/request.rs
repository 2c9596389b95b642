//! One request and its reply, in any workload.

use super::WorkloadClient;
use super::lin_kv::ABSENT_KEY;
use crate::checkers::NODE_PROTOCOL;
use crate::wire::{self, JsonMessage};
use crate::workload::Workload;
use futures::FutureExt;
use labrpc::lock;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;

/// After this time without a reply, the outcome of an operation is unknown, as in Maelstrom.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// For `lin-kv`, and for `echo` under faults. With `--latency`, at least ten times that.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How a request has ended.
pub enum RequestEnd {
    /// With the reply of the expected type.
    Confirmed(JsonMessage),
    ErrorCode(u64),
    NoValidReply,
}

impl WorkloadClient {
    /// A request that is no part of the key/value history. Returns the reply if it is a success.
    pub(super) async fn call(&mut self, body: Value, result: &str) -> Option<JsonMessage> {
        let fields = body.as_object().expect("a body is an object");
        let arguments = fields.iter().filter(|it| it.0 != "type").map(|it| format!(" {}", it.1));
        let (asked, arguments) = (fields["type"].as_str()?, String::from_iter(arguments));
        self.cluster.referee.began(self.number, format!("{asked}{arguments}"));
        let (text, reply) = match self.request(body, result).await {
            RequestEnd::Confirmed(reply) => {
                (reply.body.get(result).map_or("ok".into(), Value::to_string), Some(reply))
            }
            RequestEnd::ErrorCode(code) => (format!("error {code}"), None),
            RequestEnd::NoValidReply => ("no reply".into(), None),
        };
        self.cluster.referee.ended(self.number, wire::excerpt(text.as_bytes()));
        reply
    }

    /// Like [`call`](Self::call), but returns the field `result`, whose type `form` describes.
    pub(super) async fn fetch<T: DeserializeOwned>(
        &mut self,
        body: Value,
        result: &str,
        form: &str,
    ) -> Option<T> {
        let reply = self.call(body, result).await?;
        let value = reply.body.get(result).and_then(|it| T::deserialize(it).ok());
        if value.is_none() {
            let asked = reply.type_name()?.trim_end_matches("_ok");
            self.reject(asked, &reply, &format!("its `{result}` must be {form}"));
        }
        value
    }

    /// Whether the last request has had no effect, and never will.
    pub(super) fn was_refused(&self) -> bool {
        self.last_error.is_some_and(wire::is_definite)
    }

    fn timeout(&self) -> Duration {
        let latency = self.cluster.rules.latency;
        match (self.cluster.workload, self.cluster.has_faults) {
            (Workload::LinKv, _) | (Workload::Echo, true) => {
                SHORT_TIMEOUT.max(5 * (latency.min.0 + latency.max.0))
            }
            _ => REPLY_TIMEOUT,
        }
    }

    /// `result` names the field that the reply adds to the general ones. It is empty if none does.
    pub(super) async fn request(&mut self, mut body: Value, result: &str) -> RequestEnd {
        let (id, server) = (self.env.next_id_in_boot(), self.server());
        body["msg_id"] = id.into();
        self.last_error = None;
        let asked = body["type"].as_str().expect("a request has a type");
        let line = wire::encode(&self.name, &server, &body);
        self.env.send(self.servers[0], self.cluster.kind(Some(asked)), line);
        lock(&self.cluster.statistics).client_messages += 1;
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
                self.check_fields(asked, result, &reply);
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

    fn check_fields(&self, asked: &str, result: &str, reply: &JsonMessage) {
        let is_known = |(name, value): (&String, &Value)| match name.as_str() {
            "type" | "in_reply_to" => true,
            "msg_id" => value.is_number(),
            name => name == result,
        };
        if !reply.body.iter().all(is_known) {
            let example = format!("a node answered `{asked}` with `{}`", reply.quoted_body());
            self.cluster.warn(&example, "Maelstrom refuses a reply with other fields than its own");
        }
    }

    /// Skips all other messages, such as late replies. Any server may reply.
    async fn reply_to(&self, id: u64, asked: &str) -> Option<JsonMessage> {
        let (mut timeout, mut unaddressed) = (self.env.sleep(self.timeout()).fuse(), None);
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

    pub(super) fn reject(&self, asked: &str, reply: &JsonMessage, rule: &str) {
        let (sender, body) = (wire::excerpt(reply.src.as_bytes()), reply.quoted_body());
        let detail = format!("{sender} answered `{asked}` with `{body}`; {rule}");
        self.cluster.referee.violate(NODE_PROTOCOL, detail);
    }
}
