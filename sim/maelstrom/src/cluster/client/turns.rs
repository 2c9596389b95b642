//! Gives each operation of the load to a client that is free when the operation is due.
//!
//! The plan names a client for each operation, and that client wakes up at its time. If the client
//! still waits for a reply, the next one that wakes up or becomes free takes the operation over.

use crate::plans::TimedOp;
use crate::workload::WorkloadOp;
use serde::Deserialize;
use sim::plan::{KvOp, Op, Plan};
use std::collections::VecDeque;
use std::time::Duration;

/// The operations that no client has begun, in the order of their times.
pub(super) struct Turns(VecDeque<TimedOp>);

impl Turns {
    pub(super) fn of(plan: &Plan) -> Turns {
        let all = plan.clients.iter().flat_map(|client| &client.ops).filter_map(|op| match op {
            Op::Kv { op: KvOp::Custom(op), .. } => TimedOp::deserialize(op).ok(),
            _ => None,
        });
        let mut all = Vec::from_iter(all);
        all.sort_by_key(|op| op.at);
        Turns(all.into())
    }

    /// The next operation, if it is due this long after the load began.
    pub(super) fn take_due(&mut self, elapsed: Duration) -> Option<WorkloadOp> {
        self.0.front().filter(|op| op.at.0 <= elapsed)?;
        self.0.pop_front().map(|it| it.op)
    }

    /// Whether the time of some operation is still to come.
    pub(super) fn has_later(&self, elapsed: Duration) -> bool {
        self.0.back().is_some_and(|op| op.at.0 > elapsed)
    }
}
