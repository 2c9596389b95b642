//! Measures linearizable reads in virtual time, for the `reads` benchmark and a test.

use super::throughput;
use shardlab::kvraft::lab::ShardlabKv;
use shardlab::rsm::lab::SimAdapter;
use sim::runner::{Record, RunOutcome, run_plan};
use sim::scenario::kv::read_throughput;
use sim::system::System;
use std::sync::Arc;

/// Returns the number of reads per second of a cluster of three: by all servers, or only by the
/// leader.
pub fn reads_per_second(anywhere: bool) -> f64 {
    let system = System::Raft(Arc::new(SimAdapter(ShardlabKv)));
    let plan = read_throughput(anywhere, 1);
    assert_eq!(plan.check(), Ok(()));
    let report = run_plan(&system, &plan, Record::Nothing);
    assert_eq!(report.outcome, RunOutcome::Ok, "{}", plan.scenario);
    throughput::operations_per_second(&report)
}
