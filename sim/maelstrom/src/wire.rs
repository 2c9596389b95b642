//! The messages of Maelstrom's protocol, and the names of nodes. Knows nothing about processes.

use bytes::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The sender of `init`. It is no node of the simulation.
pub const INITIALIZER: &str = "c0";

/// The most characters of a program's output that an error quotes.
const QUOTED_CHARS: usize = 100;

/// One line of the protocol.
#[derive(Deserialize)]
pub struct JsonMessage {
    /// May name another node than the sender: a proxy passes a request on as it is.
    pub src: String,
    pub dest: String,
    pub body: Map<String, Value>,
    #[serde(flatten)]
    pub other_fields: Map<String, Value>,
    #[serde(skip)]
    line: Vec<u8>,
}

impl JsonMessage {
    /// The error completes a sentence that begins with the name of the node.
    pub fn parse(line: &[u8]) -> Result<JsonMessage, String> {
        let Ok(Value::Object(mut fields)) = serde_json::from_slice(line) else {
            let line = excerpt(line);
            return Err(format!(
                "wrote a line that is not a JSON object: `{line}`; write logs to standard error"
            ));
        };
        // The derived code would build the body a second time.
        let body = fields.get_mut("body").and_then(Value::as_object_mut).map(std::mem::take);
        let message = serde_json::from_value(fields.into()).map_err(|why| {
            let line = excerpt(line);
            let why = excerpt(why.to_string().as_bytes());
            format!("wrote `{line}`: {why}; a message has `src`, `dest` and an object `body`")
        })?;
        Ok(JsonMessage { line: line.into(), body: body.unwrap_or_default(), ..message })
    }

    /// A field of the body as its sender has written it, with all digits of its numbers.
    pub fn exact_field(&self, name: &str) -> Option<&str> {
        ["body", name].into_iter().try_fold(str::from_utf8(&self.line).ok()?, |object, name| {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(object).ok()?;
            Some(fields.get(name).copied()?.get())
        })
    }

    /// The `type` of the body. Messages between servers need none.
    pub fn type_name(&self) -> Option<&str> {
        self.body.get("type")?.as_str()
    }

    pub fn in_reply_to(&self) -> Option<u64> {
        self.body.get("in_reply_to")?.as_u64()
    }

    /// The body, for an error.
    pub fn quoted_body(&self) -> String {
        excerpt(json!(self.body).to_string().as_bytes())
    }
}

/// A message without its newline.
pub fn encode(src: &str, dest: &str, body: &Value) -> Bytes {
    json!({ "src": src, "dest": dest, "body": body }).to_string().into()
}

/// A valid message as Maelstrom delivers it: with an `id` first. The body keeps its text, and so
/// the order of its keys and the digits of its numbers.
pub fn with_id(line: &[u8], id: u64) -> Vec<u8> {
    let mut fields: BTreeMap<String, &RawValue> =
        serde_json::from_slice(line).expect("the line was parsed when it was sent");
    fields.remove("id");
    let mut text = Vec::with_capacity(line.len() + 32);
    text.extend(format!("{{\"id\":{id}").bytes());
    for (name, value) in fields.iter().rev() {
        text.push(b',');
        serde_json::to_writer(&mut text, name).expect("a vector takes any text");
        text.push(b':');
        text.extend_from_slice(value.get().as_bytes());
    }
    text.push(b'}');
    text
}

/// The start of a program's output, as one line that is safe for a terminal.
pub fn excerpt(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let shown = text.chars().take(QUOTED_CHARS).map(|it| if it.is_control() { ' ' } else { it });
    let rest = if text.chars().nth(QUOTED_CHARS).is_some() { "..." } else { "" };
    shown.chain(rest.chars()).collect()
}

/// The names of the servers in messages.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FirstNode {
    /// Count from n0, as Maelstrom does with --node-count
    N0 = 0,
    /// Count from n1, as traces do, and as Maelstrom does without --node-count
    N1 = 1,
}

impl FirstNode {
    pub fn name_of(self, server: NodeId) -> String {
        format!("n{}", server.0 - 1 + self as u32)
    }

    /// Explains why a message has no receiver. Completes a sentence like [`JsonMessage::parse`].
    pub fn unknown_destination(self, dest: &str, servers: u32) -> String {
        let first = self.name_of(NodeId(1));
        let last = self.name_of(NodeId(servers));
        let advice = match dest {
            "n0" => "add `--first-node n0` to count the nodes as Maelstrom does".into(),
            _ => format!("send to a server, `{first}` to `{last}`, or to the `src` of a request"),
        };
        format!("sent a message to the unknown node `{}`; {advice}", excerpt(dest.as_bytes()))
    }
}

/// Whether an error code promises that the operation has no effect, now or later. All other codes,
/// such as 0 (timeout), 13 (crash) and the codes of a program, leave the outcome unknown.
pub fn is_definite(code: u64) -> bool {
    matches!(code, 1 | 10 | 11 | 12 | 14 | 20 | 21 | 22 | 30)
}

/// Whether an error code may stand for any refusal: an abort, a conflict, or a code of the program.
pub fn is_general(code: u64) -> bool {
    matches!(code, 14 | 30 | 1000..)
}

/// The error code for a key that does not exist.
pub const NO_SUCH_KEY: u64 = 20;
/// The error code for a compare-and-set whose `from` is not the value.
pub const VALUE_DIFFERS: u64 = 22;
