//! The messages of Maelstrom's protocol, and the names of nodes. Knows nothing about processes.

use bytes::Bytes;
use labrpc::NodeId;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The sender of `init`. It is no node of the simulation.
pub const INITIALIZER: &str = "c0";

/// The stores that Maelstrom offers to nodes, and that the laboratory lacks.
const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The most characters of a program's output that an error quotes.
const QUOTED_CHARS: usize = 100;

/// One line of the protocol.
#[derive(Deserialize)]
pub struct JsonMessage {
    /// May name another node than the sender: a proxy passes a request on as it is.
    pub src: String,
    pub dest: String,
    pub body: Map<String, Value>,
}

impl JsonMessage {
    /// The error completes a sentence that begins with the name of the node.
    pub fn parse(line: &[u8]) -> Result<JsonMessage, String> {
        let Ok(json @ Value::Object(_)) = serde_json::from_slice(line) else {
            let line = excerpt(line);
            return Err(format!(
                "wrote a line that is not a JSON object: `{line}`; write logs to standard error"
            ));
        };
        serde_json::from_value(json).map_err(|why| {
            let (line, why) = (excerpt(line), excerpt(why.to_string().as_bytes()));
            format!("wrote `{line}`: {why}; a message has `src`, `dest` and an object `body`")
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

/// The start of a program's output, as one line that is safe for a terminal.
pub fn excerpt(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let shown = text.chars().take(QUOTED_CHARS).map(|it| if it.is_control() { ' ' } else { it });
    let rest = if text.chars().nth(QUOTED_CHARS).is_some() { "..." } else { "" };
    shown.chain(rest.chars()).collect()
}

/// Maelstrom's name of the server that traces call S1 is `n1`.
pub fn server_name(server: NodeId) -> String {
    format!("n{}", server.0)
}

/// Explains why a message has no receiver. Completes a sentence like [`JsonMessage::parse`].
pub fn unknown_destination(dest: &str, servers: u32) -> String {
    let advice = if SERVICES.contains(&dest) {
        "the laboratory does not have the services of Maelstrom".into()
    } else {
        format!("send to a server, `n1` to `n{servers}`, or to the `src` of a request")
    };
    format!("sent a message to the unknown node `{}`; {advice}", excerpt(dest.as_bytes()))
}

/// Whether an error code promises that the operation has no effect, now or later. All other codes,
/// such as 0 (timeout), 13 (crash) and the codes of a program, leave the outcome unknown.
pub fn is_definite(code: u64) -> bool {
    matches!(code, 1 | 10 | 11 | 12 | 14 | 20 | 21 | 22 | 30)
}

/// The error code for a key that does not exist.
pub const NO_SUCH_KEY: u64 = 20;
