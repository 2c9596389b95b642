//! Decides whether a history of transactions on lists is strictly serializable.
//!
//! The method is that of Elle (Kingsbury and Alvaro, VLDB 2020). Each append has a unique value, so
//! a read shows which appends preceded it, and in which order. That gives the dependencies between
//! transactions. A serial order exists exactly if each read is well-formed and the dependencies
//! have no cycle. The names of the anomalies are from Adya's thesis (1999).
//!
//! [`TxnCheck`] checks the transactions of a history file, also those on registers, and also for a
//! [`WeakIsolation`] or for snapshot isolation.
//!
//! This module knows nothing of runs, servers and shards.

mod cycles;
mod dependencies;
mod elle;
#[cfg(test)]
mod elle_tests;
mod graph;
mod isolation;
mod reads;
mod registers;
mod snapshots;
#[cfg(test)]
mod snapshots_tests;
#[cfg(test)]
mod tests;

pub use elle::{TxnCheck, TxnVerdict, TxnViolation};
pub use isolation::WeakIsolation;

use history::file::ValueLabels;
use std::fmt;

/// A step of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListStep {
    /// Appends a value to the list of a key. No other step appends this value to this key.
    Append(String, u64),
    /// Reads the list of a key. The list counts only if the transaction is reported as committed.
    Read(String, Vec<u64>),
}

/// What a client has learned about its transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TxnEnd {
    /// The transaction is committed.
    Committed {
        /// When the client learned that, on the scale of [`ListTxn::began`].
        at: u64,
    },
    /// The transaction never takes effect.
    Aborted,
    /// The transaction may take effect at any time after it began, or never.
    Unknown,
}

impl TxnEnd {
    fn text(self) -> &'static str {
        match self {
            TxnEnd::Committed { .. } => "committed",
            TxnEnd::Aborted => "aborted",
            TxnEnd::Unknown => "outcome unknown",
        }
    }
}

/// A transaction of a history. Reports name it by its position: the first is tx1.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListTxn {
    /// The number of the event at which the client invoked the transaction.
    pub began: u64,
    /// The steps, in order.
    pub steps: Vec<ListStep>,
    /// The outcome.
    pub end: TxnEnd,
}

impl ListTxn {
    /// The steps as text, with the lists that a committed transaction has read.
    pub fn steps_text(&self) -> String {
        let text = |step: &ListStep| match (step, self.end) {
            (ListStep::Append(key, value), _) => format!("append {value} to {key}"),
            (ListStep::Read(key, list), TxnEnd::Committed { .. }) => {
                format!("read {key} = {}", list_text(list))
            }
            (ListStep::Read(key, _), _) => format!("read {key}"),
        };
        self.steps.iter().map(text).collect::<Vec<_>>().join(", ")
    }
}

/// The ways in which a history can fail to be strictly serializable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AnomalyKind {
    /// A read contains a value that no transaction appended to this key.
    Garbage,
    /// A read contains a value twice.
    Duplicate,
    /// A read contradicts the other steps of its own transaction.
    Internal,
    /// A read contains an append without the preceding append of the same transaction before it.
    ReorderedAppends,
    /// Of two reads of a key, neither is a prefix of the other.
    IncompatibleOrder,
    /// A read contains a value of an aborted transaction.
    G1a,
    /// A read contains only the first appends of another transaction to this key.
    G1b,
    /// A cycle of write-write dependencies.
    G0,
    /// A cycle of write-write and write-read dependencies.
    G1c,
    /// A cycle with exactly one read-write dependency.
    GSingle,
    /// A cycle with several read-write dependencies.
    G2,
}

impl AnomalyKind {
    fn title(self) -> &'static str {
        match self {
            AnomalyKind::Garbage => "garbage read",
            AnomalyKind::Duplicate => "duplicate append",
            AnomalyKind::Internal => "internal inconsistency",
            AnomalyKind::ReorderedAppends => "reordered appends",
            AnomalyKind::IncompatibleOrder => "incompatible orders",
            AnomalyKind::G1a => "G1a (aborted read)",
            AnomalyKind::G1b => "G1b (intermediate read)",
            AnomalyKind::G0 => "G0 (write cycle)",
            AnomalyKind::G1c => "G1c (circular information flow)",
            AnomalyKind::GSingle => "G-single (a read misses a write)",
            AnomalyKind::G2 => "G2 (write skew)",
        }
    }
}

/// Why a history is not strictly serializable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Anomaly {
    /// The class of the anomaly.
    pub kind: AnomalyKind,
    /// Whether only real time rules out a serial order. The history is then serializable, but not
    /// strictly.
    pub needs_real_time: bool,
    /// The evidence. For a cycle, it has one line for each transaction and for each edge.
    pub evidence: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let real_time = if self.needs_real_time { " in real time" } else { "" };
        write!(f, "{}{real_time}: {}", self.kind.title(), self.evidence)
    }
}

/// An anomaly, and the positions of its transactions.
struct LocatedAnomaly {
    anomaly: Anomaly,
    txns: Vec<usize>,
}

impl LocatedAnomaly {
    fn of_read(kind: AnomalyKind, evidence: String, reader: usize, other: Option<usize>) -> Self {
        let anomaly = Anomaly { kind, needs_real_time: false, evidence };
        LocatedAnomaly { anomaly, txns: other.into_iter().chain([reader]).collect() }
    }
}

/// Checks a history. The answer is exact: the check neither searches nor gives up.
///
/// # Errors
/// The most basic anomaly of the history. A cycle is the shortest of its class, unless the graph
/// is very large.
pub fn check(history: &[ListTxn]) -> Result<(), Anomaly> {
    let labels = ValueLabels::default();
    let observations = reads::examine(history, &labels).map_err(|found| found.anomaly)?;
    let describe =
        |at: usize| format!("({}): {}", history[at].end.text(), history[at].steps_text());
    let cycle = cycles::find(&dependencies::infer(history, &observations, true, usize::MAX));
    cycle.map_or(Ok(()), |cycle| Err(cycle.explain(&labels, &describe).anomaly))
}

/// The name of the transaction at this position of a history. In a trace, `T1` is a term.
pub fn txn_name(position: usize) -> String {
    format!("tx{}", position + 1)
}

/// A list as text. A long list shows only its end, where reads differ.
pub fn list_text(list: &[u64]) -> String {
    labeled_list(list, &ValueLabels::default())
}

fn labeled_list(list: &[u64], labels: &ValueLabels) -> String {
    const SHOWN: usize = 5;
    let hidden = list.len().saturating_sub(SHOWN);
    let shown: Vec<String> = list[hidden..].iter().map(|it| labels.text(*it)).collect();
    format!("[{}{}]", if hidden > 0 { "..., " } else { "" }, shown.join(", "))
}
