//! Infers which transactions must precede which others in each serial order, and why.

use super::reads::{KeyObservations, Observations};
use super::{ListTxn, TxnEnd, list_text, txn_name};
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
}

impl Dependency<'_> {
    pub fn explain(&self, from: usize, to: usize) -> String {
        let (from, to) = (txn_name(from), txn_name(to));
        let reason = match *self {
            Dependency::WriteWrite { key, first, second, is_read: true } => {
                format!("in {key}, {from}'s {first} is followed by {to}'s {second}")
            }
            Dependency::WriteWrite { key, first, second, is_read: false } => {
                format!("a read of {key} has {from}'s {first}, but no read has {to}'s {second}")
            }
            Dependency::WriteRead { key, value } => {
                format!("{from} appended {value} to {key}, and {to} read that")
            }
            Dependency::ReadWrite { key, list, value } => {
                format!("{from} read {key} = {}, without {to}'s {value}", list_text(list))
            }
            Dependency::RealTime => format!("{from} was reported as committed before {to} began"),
        };
        format!("{from} is before {to}: {reason}")
    }
}

/// For each transaction: the transactions that must follow it.
pub type DependencyGraph<'h> = Vec<Vec<(usize, Dependency<'h>)>>;

pub fn infer<'h>(history: &[ListTxn], keys: &Observations<'h>) -> DependencyGraph<'h> {
    // A transaction with an unknown outcome is committed if a read shows any of its values.
    // Otherwise it may be aborted, and that choice adds no dependency.
    let mut is_committed: Vec<bool> =
        history.iter().map(|txn| matches!(txn.end, TxnEnd::Committed { .. })).collect();
    for known in keys.values() {
        known.order.iter().for_each(|value| is_committed[known.origins[value].txn] = true);
    }
    let mut graph = vec![Vec::new(); history.len()];
    for (key, known) in keys {
        add_key(&mut graph, key, known, &is_committed);
    }
    for (edges, txn) in graph.iter_mut().zip(history) {
        let TxnEnd::Committed { at } = txn.end else { continue };
        let later = (0..history.len()).filter(|to| is_committed[*to] && at < history[*to].began);
        edges.extend(later.map(|to| (to, Dependency::RealTime)));
    }
    graph
}

fn add_key<'h>(
    graph: &mut DependencyGraph<'h>,
    key: &'h str,
    known: &KeyObservations<'h>,
    is_committed: &[bool],
) {
    let writer = |value: u64| known.origins[&value].txn;
    let mut add = |from: usize, to: usize, dependency| {
        if from != to {
            graph[from].push((to, dependency));
        }
    };
    // A committed value that no read shows follows all values that were read. A lost append thus
    // forms a cycle with any later read.
    let read: BTreeSet<u64> = known.order.iter().copied().collect();
    let is_unread = |value: &u64| is_committed[writer(*value)] && !read.contains(value);
    let unread: Vec<u64> = known.origins.keys().copied().filter(is_unread).collect();
    let successors = |length: usize| known.order.get(length..=length).unwrap_or(&unread);
    for (position, &first) in known.order.iter().enumerate() {
        for &second in successors(position + 1) {
            let is_read = read.contains(&second);
            let dependency = Dependency::WriteWrite { key, first, second, is_read };
            add(writer(first), writer(second), dependency);
        }
    }
    for (&reader, &list) in &known.reads {
        if let Some(&value) = list.last() {
            add(writer(value), reader, Dependency::WriteRead { key, value });
        }
        for &value in successors(list.len()) {
            add(reader, writer(value), Dependency::ReadWrite { key, list, value });
        }
    }
}
