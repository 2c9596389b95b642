//! Judges the results that clients get. Knows nothing about messages, processes and modules.
//!
//! An error is the detail of a violation. `lin-kv` needs no checker here: the runner has it.

mod counter;
mod ids;
#[cfg(test)]
mod tests;
mod txns;

use crate::workload::Workload;
use labrpc::Time;
use sim::oracle::CheckInfo;
use sim::{KafkaLog, SetElements};
use std::collections::BTreeMap;

/// A run uses only the checker of its workload.
#[derive(Default)]
pub struct WorkloadCheckers {
    pub ids: ids::IssuedIds,
    pub set: SetElements<Time>,
    pub counter: counter::PossibleSums,
    pub logs: BTreeMap<u64, KafkaLog>,
    pub txns: txns::TxnJournal,
}

pub const NODE_PROTOCOL: &CheckInfo = &CheckInfo::external(
    "node-protocol",
    "A node keeps running, answers `init`, and writes only messages of the protocol",
    "Maelstrom, doc/protocol.md",
    "Write one JSON object a line to standard output, and flush it. Write everything else to \
     standard error, which the log of the node keeps.",
);

pub const ENOUGH_OPERATIONS: &CheckInfo = &CheckInfo::external(
    "enough-operations",
    "Operations succeed before the faults, under load, and after the faults have ended",
    "Maelstrom's statistics checker",
    "A history without successful operations is linearizable, and proves nothing. Find out which \
     errors the clients receive, or which request gets no reply.",
);

pub const CLIENT_AVAILABILITY: &CheckInfo = &CheckInfo::external(
    "client-availability",
    "The share of the operations that --availability names succeeds",
    "Maelstrom's availability checker",
    "A node that waits for another node cannot answer during a partition. Answer from the local \
     state, and replicate afterwards.",
);

const UNIQUE_IDS: &CheckInfo = &CheckInfo::external(
    "unique-ids",
    "No two requests get the same id",
    "Maelstrom, doc/workloads.md",
    "Counters and clocks of two nodes can be equal, and a counter begins again after a restart.",
);

const COMPLETE_SET: &CheckInfo = &CheckInfo::external(
    "complete-set",
    "In the end, each node has every element that was acknowledged or read, and only added ones",
    "Jepsen's checker set-full",
    "Send an element again until its receiver confirms it. If nodes crash, sync the element to the \
     disk before you acknowledge it.",
);

const COUNTER_SUM: &CheckInfo = &CheckInfo::external(
    "counter-sum",
    "In the end, each node has the sum of all acknowledged additions and of any of the others",
    "Maelstrom, doc/workloads.md",
    "Look for an addition that is lost, overwritten or counted twice. A read of `seq-kv` may be \
     stale unless it follows a write of the same node.",
);

const LOG_OFFSETS: &CheckInfo = &CheckInfo::external(
    "log-offsets",
    "Each message has one offset of its own, and polls return all messages in this order",
    "Maelstrom, doc/workloads.md",
    "Assign an offset in one atomic step. Let a poll stop at an offset whose message may still \
     arrive.",
);

const TXN_ISOLATION: &CheckInfo = &CheckInfo::external(
    "txn-isolation",
    "Transactions have no anomaly that --consistency-models forbids",
    "Adya's thesis (1999), and Elle",
    "Make all writes of a transaction visible at once. A node that answers without the others \
     cannot be serializable.",
);

/// The check that judges the results of a workload.
pub fn check_of(workload: Workload) -> Option<&'static CheckInfo> {
    match workload {
        Workload::Echo | Workload::LinKv => None,
        Workload::UniqueIds => Some(UNIQUE_IDS),
        Workload::Broadcast | Workload::GSet => Some(COMPLETE_SET),
        Workload::GCounter | Workload::PnCounter => Some(COUNTER_SUM),
        Workload::Kafka => Some(LOG_OFFSETS),
        Workload::TxnRwRegister | Workload::TxnListAppend => Some(TXN_ISOLATION),
    }
}
