//! `ExtendedCall`, the part of [`PlannedCall`] that release 0.1.2 has.

use super::extended::PlannedCall;
use super::{KvOp, PlannedCommand};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[doc(hidden)]
pub enum ExtendedCall {
    Redis(Vec<PlannedCommand>),
    Clear { store_of: String, listed: u64 },
}

impl ExtendedCall {
    pub fn parse(custom: &serde_json::Value) -> Result<ExtendedCall, String> {
        PlannedCall::parse(custom)?;
        ExtendedCall::deserialize(custom).map_err(|error| error.to_string())
    }

    pub fn to_op(&self) -> KvOp {
        KvOp::Custom(serde_json::json!(self))
    }
}
