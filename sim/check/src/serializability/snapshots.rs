//! Decides whether transactions on lists have snapshot isolation: Adya's PL-SI, without real time.
//!
//! Each transaction has two instants: it reads at its *start*, and writes at its *commit*. A
//! dependency orders one instant of each transaction. Two writers of a key must not overlap. The
//! level holds exactly if some order of all instants meets these demands (Cerone and Gotsman,
//! 2018). Reads show the order of most writers. For the others, this module searches.

use super::cycles::{self, Cycle};
use super::dependencies::{self, Dependency};
use super::graph::DependencyGraph;
use super::reads::{self, Observations};
use super::{AnomalyKind, TxnCheck, TxnVerdict, TxnViolation, txn_name};
use crate::SearchWatch;
use crate::lin::Limits;
use history::file::TxnWorkload;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The search gives up when its attempts have placed this many instants.
const MAX_WORK: usize = 200_000_000;

const fn start(txn: usize) -> usize {
    2 * txn
}

const fn commit(txn: usize) -> usize {
    2 * txn + 1
}

/// The instants that a dependency orders.
fn instants(from: usize, to: usize, dependency: &Dependency<'_>) -> (usize, usize) {
    match dependency {
        Dependency::ReadWrite { .. } => (start(from), commit(to)),
        _ => (commit(from), start(to)),
    }
}

impl TxnCheck<'_> {
    /// Decides whether the transactions have snapshot isolation. `None` unless they work on lists.
    pub fn run_snapshots(&self, limits: Limits, watch: &SearchWatch) -> Option<TxnVerdict> {
        let has_lists = self.txns.workload == TxnWorkload::ListAppend;
        has_lists.then(|| self.with_steps(self.check_snapshots(limits, watch)))
    }

    fn check_snapshots(&self, limits: Limits, watch: &SearchWatch) -> TxnVerdict {
        let history = match self.lists() {
            Ok(history) => history,
            Err(why) => return TxnVerdict::Invalid(why),
        };
        let keys = match reads::examine(&history, &self.txns.labels) {
            Ok(keys) => keys,
            Err(found) => return TxnVerdict::Violated(found.violation()),
        };
        let graph = dependencies::infer(&history, &keys, false, limits.memory / 2);
        let mut schedule = Schedule::of(&graph, &keys, &dependencies::committed(&history, &keys));
        let first = match schedule.attempt() {
            Attempt::Cycle => return TxnVerdict::Violated(self.forbidden_cycle(&graph, &schedule)),
            _ if graph.is_full() => return TxnVerdict::Unknown,
            Attempt::Found => return TxnVerdict::Ok,
            Attempt::Overlap(first) => first,
        };
        match schedule.search(first, watch) {
            Ok(()) => TxnVerdict::Ok,
            Err(None) => TxnVerdict::Unknown,
            Err(Some(Overlap { key, txns })) => {
                let (key, known) = keys.iter().nth(key).expect("the schedule counts these keys");
                let [one, other] = txns.map(txn_name);
                let has_reads = txns.iter().all(|txn| known.reads.contains_key(txn));
                TxnVerdict::Violated(TxnViolation {
                    title: if has_reads { "lost update" } else { "concurrent writes" },
                    needs_real_time: false,
                    evidence: format!(
                        "{one} and {other} both append to {key}, so one must commit before the other \
                         starts, but neither order fits the reads"
                    ),
                    txns: txns.into(),
                })
            }
        }
    }

    /// A cycle in which no read-write dependency directly follows another.
    fn forbidden_cycle(&self, graph: &DependencyGraph<'_>, schedule: &Schedule) -> TxnViolation {
        let explain = |cycle: Cycle<'_>| {
            cycle.explain(&self.txns.labels, &|txn| self.describe(txn)).violation()
        };
        if let Some(basic) = cycles::find(graph).filter(|it| it.kind != AnomalyKind::G2) {
            return explain(basic);
        }
        let edge = |(earlier, later): (usize, usize)| {
            let (from, to) = (earlier / 2, later / 2);
            let mut edges = graph.edges[from].iter().filter(|it| it.0 == to);
            let found = edges.find(|(_, it)| instants(from, to, it) == (earlier, later))?;
            Some((from, to, found.1))
        };
        let edges = schedule.cycle().into_iter().filter_map(edge).collect();
        let found = explain(Cycle { kind: AnomalyKind::G2, needs_real_time: false, edges });
        TxnViolation { title: "G-nonadjacent (snapshots that disagree)", ..found }
    }
}

/// Two writers of a key, by the position of the key.
#[derive(Clone, Copy)]
struct Overlap {
    key: usize,
    txns: [usize; 2],
}

enum Attempt {
    Found,
    Cycle,
    /// The order has had to start the second writer before the commit of the first.
    Overlap(Overlap),
}

struct Schedule {
    /// For each instant: those that must follow it.
    later: Vec<Vec<usize>>,
    /// For each transaction: the keys for which no read shows its order among other writers.
    contested: Vec<Vec<usize>>,
    /// After an attempt: for each instant, how many earlier ones are not placed.
    waits_for: Vec<usize>,
    work: usize,
}

impl Schedule {
    fn of(graph: &DependencyGraph<'_>, keys: &Observations<'_>, is_committed: &[bool]) -> Schedule {
        let count = graph.edges.len();
        let mut later = Vec::from_iter((0..count).flat_map(|txn| [vec![commit(txn)], Vec::new()]));
        for (from, edges) in graph.edges.iter().enumerate() {
            for (to, dependency) in edges {
                let (earlier, next) = instants(from, *to, dependency);
                later[earlier].push(next);
            }
        }
        let mut contested = vec![Vec::new(); count];
        for (key, known) in keys.values().enumerate() {
            let unread = dependencies::unread(known, is_committed);
            let writers = BTreeSet::from_iter(unread.iter().map(|value| known.origins[value].txn));
            writers.iter().filter(|_| writers.len() > 1).for_each(|txn| contested[*txn].push(key));
        }
        Schedule { later, contested, waits_for: Vec::new(), work: 0 }
    }

    /// Places all instants. A contested transaction starts only when nothing else can be placed.
    fn attempt(&mut self) -> Attempt {
        self.work += self.later.len();
        self.waits_for = vec![0; self.later.len()];
        self.later.iter().flatten().for_each(|next| self.waits_for[*next] += 1);
        let mut ready = Vec::from_iter((0..self.later.len()).filter(|it| self.waits_for[*it] == 0));
        let (mut deferred, mut holders, mut overlap) = (BTreeSet::new(), BTreeMap::new(), None);
        loop {
            let instant = match ready.pop() {
                Some(it) if it == start(it / 2) && !self.contested[it / 2].is_empty() => {
                    deferred.insert(it / 2);
                    continue;
                }
                Some(it) => it,
                None => {
                    self.work += deferred.len();
                    let Some(txn) = self.best_start(&deferred, &holders) else { break };
                    deferred.remove(&txn);
                    for &key in &self.contested[txn] {
                        let holder = holders.insert(key, txn);
                        overlap = overlap.or(holder.map(|it| Overlap { key, txns: [it, txn] }));
                    }
                    start(txn)
                }
            };
            if instant == commit(instant / 2) {
                self.contested[instant / 2].iter().for_each(|key| _ = holders.remove(key));
            }
            for &next in &self.later[instant] {
                self.waits_for[next] -= 1;
                ready.extend((self.waits_for[next] == 0).then_some(next));
            }
        }
        match self.waits_for.iter().any(|count| *count > 0) {
            true => Attempt::Cycle,
            false => overlap.map_or(Attempt::Found, Attempt::Overlap),
        }
    }

    /// Prefers a transaction whose keys are free, and among those one that can commit at once.
    fn best_start(
        &self,
        deferred: &BTreeSet<usize>,
        holders: &BTreeMap<usize, usize>,
    ) -> Option<usize> {
        let is_free =
            |txn: &&usize| self.contested[**txn].iter().all(|key| !holders.contains_key(key));
        let mut free = deferred.iter().filter(is_free);
        let at_once = free.clone().find(|txn| self.waits_for[commit(**txn)] == 1);
        at_once.or_else(|| free.next()).or(deferred.first()).copied()
    }

    /// Tries both orders of each two writers that overlap. Fails with two that no order fits, or
    /// with `None` at a limit.
    fn search(&mut self, first: Overlap, watch: &SearchWatch) -> Result<(), Option<Overlap>> {
        // Each has an edge in `later`, and says whether that is its second order.
        let (mut choices, mut outcome) = (Vec::new(), Attempt::Overlap(first));
        while self.work < MAX_WORK && !watch.is_stopped() {
            let (overlap, is_second) = match outcome {
                Attempt::Found => return Ok(()),
                Attempt::Overlap(overlap) => (overlap, false),
                Attempt::Cycle => self.retreat(&mut choices).ok_or(Some(first))?,
            };
            // Without this test, unrelated earlier choices would all be tried again.
            if is_second && self.has_no_order(overlap, &choices) {
                return Err(Some(overlap));
            }
            let (earlier, next) = edge(overlap, is_second);
            self.later[earlier].push(next);
            choices.push((overlap, is_second));
            outcome = self.attempt();
        }
        Err(None)
    }

    /// Takes choices back, up to the last one that has a second order left.
    fn retreat(&mut self, choices: &mut Vec<(Overlap, bool)>) -> Option<(Overlap, bool)> {
        loop {
            let (overlap, is_second) = choices.pop()?;
            self.later[edge(overlap, is_second).0].pop();
            if !is_second {
                return Some((overlap, true));
            }
        }
    }

    /// Whether both orders of two writers form a cycle even without the choices so far.
    fn has_no_order(&mut self, overlap: Overlap, choices: &[(Overlap, bool)]) -> bool {
        let edges = Vec::from_iter(choices.iter().map(|(it, is_second)| edge(*it, *is_second)));
        edges.iter().for_each(|(earlier, _)| _ = self.later[*earlier].pop());
        let fails = [false, true].into_iter().all(|is_second| {
            let (earlier, next) = edge(overlap, is_second);
            self.later[earlier].push(next);
            let outcome = self.attempt();
            self.later[earlier].pop();
            matches!(outcome, Attempt::Cycle)
        });
        edges.into_iter().for_each(|(earlier, next)| self.later[earlier].push(next));
        fails
    }

    /// The edges of a short cycle, after an attempt that has ended in one.
    fn cycle(&self) -> Vec<(usize, usize)> {
        // An instant that is not placed has such a predecessor, so the way back enters a cycle.
        let mut before = vec![0; self.later.len()];
        let stuck = || (0..self.later.len()).filter(|it| self.waits_for[*it] > 0);
        stuck().for_each(|it| self.later[it].iter().for_each(|next| before[*next] = it));
        let way = std::iter::successors(stuck().next(), |it| Some(before[*it]));
        let first = way.take(self.later.len() + 1).last().expect("the attempt has left an instant");
        let (mut reached_by, mut queue) = (BTreeMap::new(), VecDeque::from([first]));
        while let Some(from) = queue.pop_front().filter(|_| !reached_by.contains_key(&first)) {
            for &next in &self.later[from] {
                reached_by.entry(next).or_insert_with(|| {
                    queue.push_back(next);
                    from
                });
            }
        }
        let into = |instant: usize| (reached_by[&instant], instant);
        let back =
            std::iter::successors(Some(into(first)), |it| (it.0 != first).then(|| into(it.0)));
        Vec::from_iter(back).into_iter().rev().collect()
    }
}

/// The edge by which one writer commits before the other starts.
fn edge(Overlap { txns: [one, other], .. }: Overlap, is_second: bool) -> (usize, usize) {
    if is_second { (commit(other), start(one)) } else { (commit(one), start(other)) }
}
