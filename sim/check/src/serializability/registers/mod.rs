//! Decides whether transactions on registers are serializable.
//!
//! A read of a register does not show the order of the writes, so the problem is NP-complete
//! (Papadimitriou, 1979). `inference` adds the dependencies that every serial order has, and a
//! cycle of them is a violation. Their lack of a cycle proves nothing: only `learning` and
//! `search` pass a history, by executing it in a serial order.

mod inference;
mod learning;
mod search;
mod versions;

use super::cycles::{self, Cycle};
use super::dependencies::Dependency;
use super::graph::DependencyGraph;
use super::{TxnCheck, TxnVerdict, TxnViolation};
use crate::SearchWatch;
use crate::lin::Limits;
use versions::RegisterHistory;

/// The steps for each transaction of a search that is only a shortcut.
const QUICK_STEPS: u64 = 20;
/// Rounds of inference times transactions, if the verdict is known and only its report can improve.
const BRIEF_WORK: usize = 50_000;
/// How many transactions of a dead end a report shows.
const SHOWN: usize = 8;

#[derive(PartialEq, Eq)]
enum SerialOrder {
    Found,
    /// With transactions of which none could be next.
    Impossible(Vec<usize>),
    GaveUp,
}

pub fn check(
    txns: &TxnCheck<'_>,
    is_strict: bool,
    limits: Limits,
    watch: &SearchWatch,
) -> TxnVerdict {
    let history = match RegisterHistory::of(txns) {
        Ok(history) => history,
        Err(found) => return TxnVerdict::Violated(found.violation()),
    };
    let check = RegisterCheck { txns, history: &history, memory: limits.memory / 2, watch };
    // Real time narrows the search, and an order that respects it serves both levels.
    match check.decide(true, if is_strict { u64::MAX } else { QUICK_STEPS }) {
        TxnVerdict::Ok => TxnVerdict::Ok,
        _ if !is_strict => check.decide(false, u64::MAX),
        TxnVerdict::Violated(strict) => match check.decide(false, 0) {
            basic @ TxnVerdict::Violated(_) => basic,
            _ => TxnVerdict::Violated(strict),
        },
        undecided => undecided,
    }
}

struct RegisterCheck<'a> {
    txns: &'a TxnCheck<'a>,
    history: &'a RegisterHistory,
    /// For the graph, and again for the search.
    memory: usize,
    watch: &'a SearchWatch,
}

impl RegisterCheck<'_> {
    fn search(&self, graph: &DependencyGraph<'_>, steps_each: u64) -> SerialOrder {
        let run = if self.history.has_only_certain_reads() { learning::run } else { search::run };
        let steps = steps_each.saturating_mul(graph.nodes() as u64);
        run(self.history, graph, (steps, self.memory), self.watch)
    }

    fn decide(&self, is_strict: bool, steps_each: u64) -> TxnVerdict {
        let RegisterCheck { txns, history, memory, watch } = *self;
        let mut graph = DependencyGraph::new(&txns.spans, &|_| is_strict, memory);
        inference::add_reads(history, &mut graph);
        if self.search(&graph, steps_each.min(QUICK_STEPS)) == SerialOrder::Found {
            return TxnVerdict::Ok;
        }
        let rounds = if steps_each == 0 { 2 + BRIEF_WORK / graph.nodes() } else { usize::MAX };
        inference::saturate(history, &mut graph, rounds, watch);
        if let Some(cycle) = cycles::find(&graph) {
            let found = cycle.explain(&txns.txns.labels, &|txn| txns.describe(txn)).violation();
            let title = title(&cycle).unwrap_or(found.title);
            return TxnVerdict::Violated(TxnViolation {
                title,
                needs_real_time: is_strict,
                ..found
            });
        }
        match self.search(&graph, steps_each) {
            SerialOrder::Found => TxnVerdict::Ok,
            SerialOrder::GaveUp => TxnVerdict::Unknown,
            SerialOrder::Impossible(stuck) => TxnVerdict::Violated(TxnViolation {
                title: "no serial order",
                needs_real_time: is_strict,
                evidence: "every order contradicts a read; the search got stuck at".into(),
                txns: stuck,
            }),
        }
    }
}

/// The name of a cycle whose class would mislead.
fn title(cycle: &Cycle<'_>) -> Option<&'static str> {
    use Dependency::{Overwrite, Overwritten};
    match cycle.edges[..] {
        [(.., Overwritten(one)), (.., Overwritten(other))] if one.key == other.key => {
            Some("lost update")
        }
        // Adya's classes need the order of the writes in the database, which is only inferred here.
        _ if cycle.edges.iter().any(|edge| matches!(edge.2, Overwrite(_))) => {
            Some("cycle of dependencies")
        }
        _ => None,
    }
}

/// What the search finds without and with inference. In a test of `check`, one half would hide the
/// mistakes of the other.
#[cfg(test)]
pub fn finds_orders(txns: &TxnCheck<'_>, is_strict: bool) -> [bool; 2] {
    let Ok(history) = &RegisterHistory::of(txns) else { return [false; 2] };
    let check = RegisterCheck { txns, history, memory: usize::MAX, watch: &SearchWatch::default() };
    let mut graph = DependencyGraph::new(&txns.spans, &|_| is_strict, usize::MAX);
    inference::add_reads(history, &mut graph);
    let without = check.search(&graph, u64::MAX);
    inference::saturate(history, &mut graph, usize::MAX, check.watch);
    [without, check.search(&graph, u64::MAX)].map(|order| order == SerialOrder::Found)
}
