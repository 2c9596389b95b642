//! What a client sends on one connection of Redis or memcached, as data.
//!
//! Any selection of the steps is a valid pipeline, so the shrinker can remove each of them.

use super::{ClientProtocol, PlannedOp};
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};

/// The most steps of a pipeline.
const MAX_STEPS: usize = 256;
/// The most keys or operations of a step.
const MAX_PARTS: usize = 16;
/// The size of the longest text, in bytes. So no command comes near a limit of the store.
const MAX_TEXT: usize = 250;

/// Commands that a client sends without waiting for the replies to earlier ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// The client skips the steps that this protocol cannot express.
    pub via: ClientProtocol,
    /// In the order in which the client sends them.
    pub steps: Vec<PipelineStep>,
}

/// A part of a pipeline. memcached has only `Op` and `Wait`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
#[allow(missing_docs)]
pub enum PipelineStep {
    /// The command that stands for this operation.
    Op(PlannedOp),
    Mget(Vec<String>),
    Mset {
        keys: Vec<String>,
        value: String,
    },
    Del(Vec<String>),
    IncrByFloat {
        key: String,
        amount: String,
    },
    Echo(String),
    Watch(Vec<String>),
    Unwatch,
    /// `MULTI`, these commands, and `EXEC`.
    Exec(Vec<PlannedOp>),
    /// `MULTI`, these commands, and `DISCARD`.
    Discard(Vec<PlannedOp>),
    /// A whole `SCAN` for the pattern `prefix*suffix`, in pages of `count` keys.
    Scan {
        prefix: String,
        suffix: String,
        count: u8,
    },
    /// The client waits for all replies, and then for this time.
    Wait(SimDuration),
}

impl Pipeline {
    pub(super) fn check(&self) -> Result<(), String> {
        let within = |count: usize, what: &str, most: usize| match count {
            1.. if count <= most => Ok(()),
            _ => Err(format!("a pipeline has {count} {what}; must be 1 to {most}")),
        };
        within(self.steps.len(), "steps", MAX_STEPS)?;
        for step in &self.steps {
            use PipelineStep::*;
            match step {
                Mget(keys) | Mset { keys, .. } | Del(keys) | Watch(keys) => {
                    within(keys.len(), "keys in a step", MAX_PARTS)?;
                }
                Exec(ops) | Discard(ops) => within(ops.len(), "operations in a step", MAX_PARTS)?,
                Scan { count, .. } => within((*count).into(), "keys in a page", u8::MAX.into())?,
                Op(_) | IncrByFloat { .. } | Echo(_) | Unwatch | Wait(_) => {}
            }
            within(longest_text(&serde_json::json!(step)).max(1), "bytes in a text", MAX_TEXT)?;
        }
        Ok(())
    }
}

fn longest_text(json: &serde_json::Value) -> usize {
    match json {
        serde_json::Value::String(text) => text.len(),
        serde_json::Value::Array(items) => items.iter().map(longest_text).fold(0, usize::max),
        serde_json::Value::Object(fields) => fields.values().map(longest_text).fold(0, usize::max),
        _ => 0,
    }
}
