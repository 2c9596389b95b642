//! Infers which transactions must precede which others in each serial order, and why.

use super::graph::DependencyGraph;
use super::reads::{KeyObservations, Observations};
use super::{AnomalyKind, ListTxn, TxnEnd, labeled_list, txn_name};
use history::file::ValueLabels;
use std::collections::BTreeSet;

/// Why one transaction must precede another.
#[derive(Clone, Copy)]
pub enum Dependency<'h> {
    /// The value of the first transaction is before that of the second in the list.
    /// If no read shows the second value, it can only be after all values that were read.
    WriteWrite { key: &'h str, first: u64, second: u64, is_read: bool },
    /// The second transaction read a list that ends with the value of the first.
    WriteRead { key: &'h str, value: u64 },
    /// The first transaction read a list without the value of the second.
    ReadWrite { key: &'h str, list: &'h [u64], value: u64 },
    /// The first transaction returned before the second began.
    RealTime,
    /// The second transaction read the value that the first wrote to a register.
    ReadFrom { key: &'h str, value: u64 },
    /// The first transaction wrote the old value of a register, and the second the new one.
    Overwrite(WriteOrder<'h>),
    /// The first transaction read the old value of a register, and the second wrote the new one.
    Overwritten(WriteOrder<'h>),
}

/// A register had one value before another.
#[derive(Clone, Copy)]
pub struct WriteOrder<'h> {
    pub key: &'h str,
    pub old: u64,
    pub new: u64,
    /// The writer of `old`, and a later writer or reader of `new`. `None`: `old` is initial.
    pub reason: Option<[u32; 2]>,
}

impl WriteOrder<'_> {
    fn explain(&self, writer: &str, labels: &ValueLabels) -> String {
        let (key, old, new) = (self.key, labels.text(self.old), labels.text(self.new));
        let why = match self.reason.map(|txns| txns.map(|txn| txn_name(txn as usize))) {
            None => "it is the initial value".into(),
            Some([older, later]) if later == writer => {
                format!("its writer {older} is before {later}")
            }
            Some([older, later]) => {
                format!("its writer {older} is before {later}, which read {new}")
            }
        };
        format!("{key} = {old}, which is older than {writer}'s {new} ({why})")
    }
}

impl Dependency<'_> {
    /// The most basic class of cycles that can have this edge. `None` for real time.
    pub fn class(&self) -> Option<AnomalyKind> {
        match self {
            Dependency::WriteWrite { .. } | Dependency::Overwrite(_) => Some(AnomalyKind::G0),
            Dependency::WriteRead { .. } | Dependency::ReadFrom { .. } => Some(AnomalyKind::G1c),
            Dependency::ReadWrite { .. } | Dependency::Overwritten(_) => Some(AnomalyKind::GSingle),
            Dependency::RealTime => None,
        }
    }

    /// Further transactions that the explanation names.
    pub fn witnesses(&self) -> Option<[usize; 2]> {
        let (Dependency::Overwrite(order) | Dependency::Overwritten(order)) = self else {
            return None;
        };
        order.reason.map(|txns| txns.map(|txn| txn as usize))
    }

    pub fn explain(&self, from: usize, to: usize, labels: &ValueLabels) -> String {
        let (from, to) = (txn_name(from), txn_name(to));
        let reason = match *self {
            Dependency::WriteWrite { key, first, second, is_read } => {
                let (first, second) = (labels.text(first), labels.text(second));
                if is_read {
                    format!("in {key}, {from}'s {first} is followed by {to}'s {second}")
                } else {
                    format!("a read of {key} has {from}'s {first}, but no read has {to}'s {second}")
                }
            }
            Dependency::WriteRead { key, value } => {
                format!("{from} appended {} to {key}, and {to} read that", labels.text(value))
            }
            Dependency::ReadWrite { key, list, value } => {
                let (list, value) = (labeled_list(list, labels), labels.text(value));
                format!("{from} read {key} = {list}, without {to}'s {value}")
            }
            Dependency::RealTime => format!("{from} was reported as committed before {to} began"),
            Dependency::ReadFrom { key, value } => {
                format!("{from} wrote {} to {key}, and {to} read that", labels.text(value))
            }
            Dependency::Overwrite(order) => format!("{from} wrote {}", order.explain(&to, labels)),
            Dependency::Overwritten(order) => format!("{from} read {}", order.explain(&to, labels)),
        };
        format!("{from} is before {to}: {reason}")
    }
}

/// The graph has real time if `is_strict`, and takes at most `memory` bytes for its edges.
pub fn infer<'h>(
    history: &[ListTxn],
    keys: &Observations<'h>,
    is_strict: bool,
    memory: usize,
) -> DependencyGraph<'h> {
    let is_committed = committed(history, keys);
    let spans = Vec::from_iter(history.iter().map(|txn| (txn.began, txn.end)));
    let mut graph = DependencyGraph::new(&spans, &|txn| is_strict && is_committed[txn], memory);
    for (key, known) in keys {
        add_key(&mut graph, key, known, &is_committed);
    }
    graph
}

/// A transaction with an unknown outcome is committed if a read shows any of its values. Otherwise
/// it may be aborted, and that choice adds no dependency.
pub fn committed(history: &[ListTxn], keys: &Observations<'_>) -> Vec<bool> {
    let mut is_committed: Vec<bool> =
        history.iter().map(|txn| matches!(txn.end, TxnEnd::Committed { .. })).collect();
    for known in keys.values() {
        known.order.iter().for_each(|value| is_committed[known.origins[value].txn] = true);
    }
    is_committed
}

/// The committed values of a key that no read shows. They follow all values that were read, so a
/// lost append forms a cycle with any later read.
pub fn unread(known: &KeyObservations<'_>, is_committed: &[bool]) -> Vec<u64> {
    let read: BTreeSet<&u64> = known.order.iter().collect();
    let origins =
        known.origins.iter().filter(|(value, it)| is_committed[it.txn] && !read.contains(value));
    origins.map(|(value, _)| *value).collect()
}

fn add_key<'h>(
    graph: &mut DependencyGraph<'h>,
    key: &'h str,
    known: &KeyObservations<'h>,
    is_committed: &[bool],
) {
    let writer = |value: u64| known.origins[&value].txn;
    let unread = unread(known, is_committed);
    let successors = |length: usize| known.order.get(length..=length).unwrap_or(&unread);
    for (position, &first) in known.order.iter().enumerate() {
        for &second in successors(position + 1) {
            let is_read = position + 1 < known.order.len();
            let dependency = Dependency::WriteWrite { key, first, second, is_read };
            graph.add(writer(first), writer(second), dependency);
        }
    }
    for (&reader, &list) in &known.reads {
        if graph.is_full() {
            return;
        }
        if let Some(&value) = list.last() {
            graph.add(writer(value), reader, Dependency::WriteRead { key, value });
        }
        for &value in successors(list.len()) {
            graph.add(reader, writer(value), Dependency::ReadWrite { key, list, value });
        }
    }
}
