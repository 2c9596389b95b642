//! Measures the cost of simulating the key/value service with everything enabled: codec, digest,
//! disk, oracle and linearizability check.
//!
//! `cargo bench --bench kvraft`, or `cargo bench --bench kvraft -- ROUNDS`

mod common;

use shardlab::kvraft::lab::ShardlabKv;
use shardlab::rsm::lab::SimAdapter;
use sim::scenario::kv;
use std::sync::Arc;

fn main() {
    common::measure(&[kv::suite(Arc::new(SimAdapter(ShardlabKv)))]);
}
