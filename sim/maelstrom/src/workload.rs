//! The workloads of Maelstrom, and their operations as plans have them.

use serde::{Deserialize, Serialize};

/// The requests that a program must answer.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    /// Return the payload of each request
    Echo,
    /// Read, write, and compare-and-set the keys of a linearizable store
    LinKv,
    /// Generate ids that no node has returned before
    UniqueIds,
    /// Spread messages to all nodes
    Broadcast,
    /// Add elements to a replicated set
    GSet,
    /// Increase a replicated counter
    GCounter,
    /// Increase and decrease a replicated counter
    PnCounter,
    /// Append to logs, poll them, and commit offsets
    Kafka,
    /// Execute transactions that read and write registers
    TxnRwRegister,
    /// Execute transactions that read and append to lists
    TxnListAppend,
}

/// An operation in a plan. Values are chosen during the run: each is unique for its key, so that a
/// read identifies its write, and a compare-and-set expects the latest value that a client has
/// seen.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadOp {
    Echo,
    Kv(RegisterOp, u64),
    Generate,
    AddElement,
    ReadSet,
    Add(i8),
    ReadCounter,
    Send(u64),
    /// Continues where this client has left each log, and commits the offsets that it gets.
    Poll(Vec<u64>),
    ListOffsets(Vec<u64>),
    Txn(Vec<PlannedAccess>),
}

/// An operation of `lin-kv`, without its key.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RegisterOp {
    Read,
    Write,
    Cas,
    /// These two must fail. They count as successes if the reply is one that the checker can judge.
    CasFromUnused,
    CasFromZero,
    /// Maelstrom writes 0, which many languages confuse with an absent value.
    CasToZero,
    WriteZero,
    CasToSame,
}

/// A step of a transaction, with its key.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlannedAccess {
    Read(u64),
    Write(u64),
}

/// The load of `lin-kv` uses the keys below this number. The key with this number shows that a
/// cluster serves.
pub const KEYS: u64 = 4;

impl Workload {
    pub fn name(self) -> &'static str {
        match self {
            Workload::Echo => "echo",
            Workload::LinKv => "lin-kv",
            Workload::UniqueIds => "unique-ids",
            Workload::Broadcast => "broadcast",
            Workload::GSet => "g-set",
            Workload::GCounter => "g-counter",
            Workload::PnCounter => "pn-counter",
            Workload::Kafka => "kafka",
            Workload::TxnRwRegister => "txn-rw-register",
            Workload::TxnListAppend => "txn-list-append",
        }
    }

    pub fn has_txns(self) -> bool {
        matches!(self, Workload::TxnRwRegister | Workload::TxnListAppend)
    }

    /// The operation that shows that a cluster serves.
    pub fn probe(self) -> WorkloadOp {
        match self {
            Workload::Echo => WorkloadOp::Echo,
            Workload::LinKv => WorkloadOp::Kv(RegisterOp::Write, KEYS),
            Workload::UniqueIds => WorkloadOp::Generate,
            Workload::Broadcast | Workload::GSet => WorkloadOp::AddElement,
            Workload::GCounter | Workload::PnCounter => WorkloadOp::Add(1),
            Workload::Kafka => WorkloadOp::Send(0),
            Workload::TxnRwRegister | Workload::TxnListAppend => {
                WorkloadOp::Txn(vec![PlannedAccess::Write(0)])
            }
        }
    }

    /// Whether the load may contain an operation.
    pub fn allows(self, op: &WorkloadOp) -> bool {
        use {Workload::*, WorkloadOp as Op};
        match op {
            Op::Echo => self == Echo,
            Op::Kv(_, key) => self == LinKv && *key < KEYS,
            Op::Generate => self == UniqueIds,
            Op::AddElement | Op::ReadSet => matches!(self, Broadcast | GSet),
            Op::Add(..0) => self == PnCounter,
            Op::Add(_) | Op::ReadCounter => matches!(self, GCounter | PnCounter),
            Op::Send(_) | Op::Poll(_) | Op::ListOffsets(_) => self == Kafka,
            Op::Txn(steps) => self.has_txns() && !steps.is_empty(),
        }
    }
}
