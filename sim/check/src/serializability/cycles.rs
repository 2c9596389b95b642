//! Finds a short cycle of dependencies, in the most basic class that has one.

use super::dependencies::{Dependency, DependencyGraph};
use super::{Anomaly, AnomalyKind, ListTxn, TxnEnd, txn_name};
use std::collections::VecDeque;

/// Each class allows all cycles of the classes before it.
const CLASSES: [AnomalyKind; 4] =
    [AnomalyKind::G0, AnomalyKind::G1c, AnomalyKind::GSingle, AnomalyKind::G2];

/// Edges, each with the transaction that it leaves and the one that it enters.
type Cycle<'h> = Vec<(usize, usize, Dependency<'h>)>;

pub fn find(history: &[ListTxn], graph: &DependencyGraph<'_>) -> Option<Anomaly> {
    let suspects = after_cycles(graph);
    for needs_real_time in [false, true] {
        for kind in CLASSES {
            let through = |start: &usize| shortest_cycle(graph, *start, kind, needs_real_time);
            let Some(cycle) = suspects.iter().filter_map(through).min_by_key(Vec::len) else {
                continue;
            };
            let mut evidence = format!("no order of these {} transactions fits", cycle.len());
            for &(position, ..) in &cycle {
                let txn = &history[position];
                let end = if txn.end == TxnEnd::Unknown { "outcome unknown" } else { "committed" };
                evidence += &format!("\n  {} ({end}): {}", txn_name(position), txn.steps_text());
            }
            for (from, to, dependency) in cycle {
                evidence += &format!("\n  {}", dependency.explain(from, to));
            }
            return Some(Anomaly { kind, needs_real_time, evidence });
        }
    }
    None
}

/// The transactions that a topological sort cannot place. A correct history has none, and so costs
/// no search.
fn after_cycles(graph: &DependencyGraph<'_>) -> Vec<usize> {
    let mut waits_for = vec![0_usize; graph.len()];
    graph.iter().flatten().for_each(|(to, _)| waits_for[*to] += 1);
    let mut ready: Vec<usize> = (0..graph.len()).filter(|txn| waits_for[*txn] == 0).collect();
    while let Some(txn) = ready.pop() {
        for (to, _) in &graph[txn] {
            waits_for[*to] -= 1;
            if waits_for[*to] == 0 {
                ready.push(*to);
            }
        }
    }
    (0..graph.len()).filter(|txn| waits_for[*txn] > 0).collect()
}

/// A breadth-first search. Its states are a transaction, and whether the way there has used the one
/// read-write edge that G-single allows.
fn shortest_cycle<'h>(
    graph: &DependencyGraph<'h>,
    start: usize,
    kind: AnomalyKind,
    with_real_time: bool,
) -> Option<Cycle<'h>> {
    let mut reached_by = vec![[None; 2]; graph.len()];
    let mut queue = VecDeque::from([(start, 0)]);
    while let Some((from, used)) = queue.pop_front() {
        for &(to, dependency) in &graph[from] {
            let now_used = match (dependency, kind) {
                (Dependency::RealTime, _) if !with_real_time => continue,
                (Dependency::WriteRead { .. }, AnomalyKind::G0) => continue,
                (Dependency::ReadWrite { .. }, AnomalyKind::GSingle) if used == 0 => 1,
                (Dependency::ReadWrite { .. }, _) if kind != AnomalyKind::G2 => continue,
                _ => used,
            };
            if to == start {
                let (mut cycle, mut state) = (vec![(from, to, dependency)], (from, used));
                while let Some(((before, used), dependency)) = reached_by[state.0][state.1] {
                    cycle.push((before, state.0, dependency));
                    state = (before, used);
                }
                cycle.reverse();
                return Some(cycle);
            }
            if reached_by[to][now_used].is_none() {
                reached_by[to][now_used] = Some(((from, used), dependency));
                queue.push_back((to, now_used));
            }
        }
    }
    None
}
