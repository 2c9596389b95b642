//! Finds a short cycle of dependencies, in the most basic class that has one.

use super::dependencies::Dependency;
use super::graph::DependencyGraph;
use super::{Anomaly, AnomalyKind, LocatedAnomaly, txn_name};
use history::file::ValueLabels;
use std::collections::{BTreeMap, VecDeque};

/// Each class allows all cycles of the classes before it.
const CLASSES: [AnomalyKind; 4] =
    [AnomalyKind::G0, AnomalyKind::G1c, AnomalyKind::GSingle, AnomalyKind::G2];

/// After this many edges in one class, the shortest cycle so far is short enough.
const MAX_EXAMINED: usize = 10_000_000;

/// Edges, each with the transaction that it leaves and the one that it enters.
type CycleEdges<'h> = Vec<(usize, usize, Dependency<'h>)>;

pub struct Cycle<'h> {
    pub kind: AnomalyKind,
    pub needs_real_time: bool,
    pub edges: CycleEdges<'h>,
}

impl Cycle<'_> {
    /// `describe` gives the outcome and the steps of a transaction.
    pub fn explain(
        &self,
        labels: &ValueLabels,
        describe: &dyn Fn(usize) -> String,
    ) -> LocatedAnomaly {
        let Cycle { kind, needs_real_time, ref edges } = *self;
        let mut txns = Vec::from_iter(edges.iter().map(|edge| edge.0));
        for witness in edges.iter().flat_map(|edge| edge.2.witnesses()).flatten() {
            if !txns.contains(&witness) {
                txns.push(witness);
            }
        }
        let mut evidence = format!("no order of these {} transactions fits", txns.len());
        for txn in &txns {
            evidence += &format!("\n  {} {}", txn_name(*txn), describe(*txn));
        }
        for (from, to, dependency) in edges {
            evidence += &format!("\n  {}", dependency.explain(*from, *to, labels));
        }
        LocatedAnomaly { anomaly: Anomaly { kind, needs_real_time, evidence }, txns }
    }
}

pub fn find<'h>(graph: &DependencyGraph<'h>) -> Option<Cycle<'h>> {
    // A correct history costs no search.
    if graph.sorted(&[]).is_some() {
        return None;
    }
    let mut classes = [false, true].into_iter().flat_map(|it| CLASSES.map(|kind| (kind, it)));
    classes.find_map(|(kind, needs_real_time)| {
        let allows = |dependency: &Dependency<'_>| match dependency.class() {
            None => needs_real_time,
            Some(AnomalyKind::G0) => true,
            Some(AnomalyKind::G1c) => kind != AnomalyKind::G0,
            Some(_) => matches!(kind, AnomalyKind::GSingle | AnomalyKind::G2),
        };
        let components = &graph.components(&allows);
        let mut search = CycleSearch { graph, kind, allows: &allows, components, examined: 0 };
        let mut best: Option<CycleEdges<'h>> = None;
        for start in (0..graph.edges.len()).filter(|txn| components[*txn].is_some()) {
            best = search.through(start, best.as_ref().map_or(usize::MAX, Vec::len)).or(best);
            if search.examined > MAX_EXAMINED {
                break;
            }
        }
        let edges = best?;
        // The search for G-single may have given up.
        let misses = edges.iter().filter(|edge| edge.2.class() == Some(AnomalyKind::GSingle));
        let kind = if misses.count() == 1 { AnomalyKind::GSingle } else { kind };
        Some(Cycle { kind, needs_real_time, edges })
    })
}

struct CycleSearch<'a, 'h> {
    graph: &'a DependencyGraph<'h>,
    kind: AnomalyKind,
    allows: &'a dyn Fn(&Dependency<'_>) -> bool,
    components: &'a [Option<usize>],
    examined: usize,
}

impl<'h> CycleSearch<'_, 'h> {
    /// A breadth-first search for a cycle of fewer than `shortest` edges. Its states are a
    /// transaction, and whether the way there has used the one read-write edge of G-single.
    fn through(&mut self, start: usize, shortest: usize) -> Option<CycleEdges<'h>> {
        let DependencyGraph { edges, by_start, first_later, .. } = self.graph;
        let mut reached_by: BTreeMap<_, ((usize, usize), &Dependency<'h>)> = BTreeMap::new();
        let mut queue = VecDeque::from([(start, 0, 1)]);
        // Real time has already led to the rest of `by_start`.
        let mut ends = [if (self.allows)(&Dependency::RealTime) { by_start.len() } else { 0 }; 2];
        while let Some((from, used, length)) = queue.pop_front().filter(|it| it.2 < shortest) {
            let first = first_later[from].min(ends[used]);
            let later = &by_start[first..std::mem::replace(&mut ends[used], first)];
            self.examined += edges[from].len() + later.len();
            let later = later.iter().map(|to| (*to, &Dependency::RealTime));
            for (to, dependency) in edges[from].iter().map(|it| (it.0, &it.1)).chain(later) {
                let is_limited =
                    self.kind == AnomalyKind::GSingle && dependency.class() == Some(self.kind);
                let now_used = used + usize::from(is_limited);
                if self.components[to] != self.components[start]
                    || now_used > 1
                    || !(self.allows)(dependency)
                {
                    continue;
                }
                if to == start {
                    let (mut cycle, mut state) = (vec![(from, to, *dependency)], (from, used));
                    while let Some(&(before, dependency)) = reached_by.get(&state) {
                        cycle.push((before.0, state.0, *dependency));
                        state = before;
                    }
                    cycle.reverse();
                    return Some(cycle);
                }
                reached_by.entry((to, now_used)).or_insert_with(|| {
                    queue.push_back((to, now_used, length + 1));
                    ((from, used), dependency)
                });
            }
        }
        None
    }
}
