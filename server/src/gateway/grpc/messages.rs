//! The messages of `server/proto/shardlab/v1/kv.proto`, which documents them. The generated code is
//! checked in, so that a build needs no compiler for that file. `scripts/xtask/tests/proto.rs`
//! generates it.

pub use prost::Message;
pub use {
    Condition as WriteCondition, condition::Test as ConditionTest,
    watch_response::Kind as WatchKind,
};

include!("shardlab.v1.rs");
