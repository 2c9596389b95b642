//! The operations that the stores define for [`KvOp::Custom`], as a black box defines its own.

use super::KvOp;
use super::pipeline::Pipeline;
use serde::{Deserialize, Serialize};

/// One call of a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the field names are self-explanatory")]
pub enum PlannedCall {
    /// One command of Redis, or several between `MULTI` and `EXEC`.
    Redis(Vec<PlannedCommand>),
    /// Deletes all keys in the store of a key: see [`kvapi::OpKind::Clear`].
    Clear { store_of: String, listed: u64 },
    /// A `Clear` in a transaction that also reads the key, or guards it. The store must not clear.
    MixedClear { store_of: String, guarded: bool },
    /// Several commands on one connection.
    Pipeline(Pipeline),
}

/// A command of Redis. `equal` chooses `IFEQ` or `IFNE`, with the value that the client last saw.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
#[expect(missing_docs, reason = "Redis documents its commands")]
pub enum PlannedCommand {
    Set { key: String, value: String, equal: bool },
    Delex { key: String, equal: bool },
    Pexpire { key: String, millis: u32, option: ExpireOption },
    PexpireTime { key: String },
    GetRange { key: String, start: u16, end: u16 },
    SetRange { key: String, offset: u16, value: String },
    IncrByFloat { key: String, hundredths: i32 },
    MsetNx { keys: [String; 2], value: String },
    Rename { from: String, to: String, nx: bool },
}

/// The condition of `PEXPIRE`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "Redis documents its options")]
pub enum ExpireOption {
    Nx,
    Xx,
    Gt,
    Lt,
}

/// A command has up to four operations.
const MAX_COMMANDS: usize = kvapi::MAX_BATCH_OPS / 4;

impl PlannedCall {
    /// Reads the content of a [`KvOp::Custom`].
    ///
    /// # Errors
    /// What is wrong with the content.
    pub fn parse(custom: &serde_json::Value) -> Result<PlannedCall, String> {
        match PlannedCall::deserialize(custom) {
            Ok(PlannedCall::Redis(all)) if !(1..=MAX_COMMANDS).contains(&all.len()) => {
                Err(format!("{} commands; must be 1 to {MAX_COMMANDS}", all.len()))
            }
            Ok(PlannedCall::Pipeline(it)) => it.check().map(|()| PlannedCall::Pipeline(it)),
            parsed => parsed.map_err(|error| error.to_string().escape_debug().to_string()),
        }
    }

    /// The call as an operation of a client.
    pub fn to_op(&self) -> KvOp {
        KvOp::Custom(serde_json::json!(self))
    }
}
