//! The isolation levels that promise no serial order: Adya's PL-1 and PL-2.
//!
//! Their graphs have no read-write dependencies and no real time. As in Elle, a transaction may
//! find other values at each read, and may miss its own writes.

use super::dependencies::{Dependency, WriteOrder};
use super::graph::DependencyGraph;
use super::{AnomalyKind, LocatedAnomaly, TxnCheck, TxnEnd, TxnVerdict, cycles, reads, txn_name};
use history::file::{MicroOp, TxnWorkload, ValueLabels};
use std::collections::{BTreeMap, BTreeSet};

/// A level for [`TxnCheck::run_weak`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WeakIsolation {
    /// Forbids G0, and values that no transaction wrote.
    ReadUncommitted,
    /// Also forbids G1a, G1b and G1c.
    ReadCommitted,
}

/// By key and value: the writer, and its step.
type RegisterWriters = BTreeMap<(u64, u64), (usize, usize)>;

impl TxnCheck<'_> {
    /// Looks for the anomalies that a level forbids. The values of a key must be unique.
    ///
    /// A register shows the order of two writes only if the second writer has read the first value.
    pub fn run_weak(&self, level: WeakIsolation) -> TxnVerdict {
        let may_be_dirty = level == WeakIsolation::ReadUncommitted;
        let outcome = match self.txns.workload {
            TxnWorkload::ListAppend => self.lists().map(|it| self.weak_lists(&it, may_be_dirty)),
            TxnWorkload::RwRegister => {
                self.writers().map(|it| self.weak_registers(&it, may_be_dirty))
            }
        };
        match outcome {
            Ok(Ok(())) => TxnVerdict::Ok,
            Ok(Err(found)) => self.with_steps(TxnVerdict::Violated(found.violation())),
            Err(why) => TxnVerdict::Invalid(why),
        }
    }

    fn weak_lists(
        &self,
        history: &[super::ListTxn],
        may_be_dirty: bool,
    ) -> Result<(), LocatedAnomaly> {
        let mut graph = DependencyGraph::new(&self.spans, &|_| false, usize::MAX);
        let keys = reads::examine_weakly(history, &self.txns.labels, may_be_dirty, &mut graph)?;
        for (key, known) in keys {
            let writer = |value: u64| known.origins[&value].txn;
            // A dirty read does not prove that its writer has committed.
            let counts = |value: &u64| !may_be_dirty || self.is_committed(writer(*value));
            let order = known.order.iter().copied().filter(counts);
            for (first, second) in order.clone().zip(order.skip(1)) {
                let dependency = Dependency::WriteWrite { key, first, second, is_read: true };
                graph.add(writer(first), writer(second), dependency);
            }
        }
        self.forbid_cycles(&graph)
    }

    fn writers(&self) -> Result<RegisterWriters, String> {
        let mut writers = RegisterWriters::new();
        for (txn, steps) in self.txns.steps.iter().enumerate() {
            for (nth, step) in steps.iter().enumerate() {
                if let MicroOp::Write(key, value) = *step
                    && (writers.insert((key, value), (txn, nth)).is_some()
                        || value == self.initial(key))
                {
                    let (key, value) = (self.key_text(key), self.txns.labels.text(value));
                    return Err(format!("{key} gets {value} twice; the level needs unique values"));
                }
            }
        }
        Ok(writers)
    }

    fn initial(&self, key: u64) -> u64 {
        self.txns.initial.get(&key).copied().unwrap_or(ValueLabels::NIL)
    }

    fn last_write(&self, txn: usize, key: u64) -> Option<u64> {
        self.txns.steps[txn].iter().rev().find_map(|step| match *step {
            MicroOp::Write(written, value) if written == key => Some(value),
            _ => None,
        })
    }

    fn weak_registers(
        &self,
        writers: &RegisterWriters,
        may_be_dirty: bool,
    ) -> Result<(), LocatedAnomaly> {
        let keys = self.txns.steps.iter().flatten().map(MicroOp::key);
        let names = BTreeMap::from_iter(keys.map(|key| (key, self.key_text(key))));
        let mut graph = DependencyGraph::new(&self.spans, &|_| false, usize::MAX);
        for txn in (0..self.spans.len()).filter(|txn| self.is_committed(*txn)) {
            let mut touched = BTreeSet::new();
            for (nth, step) in self.txns.steps[txn].iter().enumerate() {
                let is_first = touched.insert(step.key());
                let MicroOp::Read(id, read) = step else { continue };
                let (key, value) = (&*names[id], read[0]);
                let fail = |kind, why: &str, writer| {
                    let (name, value) = (txn_name(txn), self.txns.labels.text(value));
                    let evidence = format!("{name} read {key} = {value}, but {why}");
                    Err(LocatedAnomaly::of_read(kind, evidence, txn, writer))
                };
                let writer = match writers.get(&(*id, value)) {
                    None if value == self.initial(*id) => continue,
                    None => return fail(AnomalyKind::Garbage, "no transaction wrote that", None),
                    Some(&(writer, at)) if writer == txn && at > nth && !may_be_dirty => {
                        return fail(AnomalyKind::Internal, "it writes that only later", None);
                    }
                    Some(&(writer, _)) if writer == txn => continue,
                    Some(&(writer, _)) => writer,
                };
                let is_last = self.last_write(writer, *id) == Some(value);
                if let Some(new) = self.last_write(txn, *id).filter(|_| is_first && is_last) {
                    let reason = Some([writer as u32, txn as u32]);
                    let order = WriteOrder { key, old: value, new, reason };
                    graph.add(writer, txn, Dependency::Overwrite(order));
                }
                if may_be_dirty {
                    continue;
                }
                if self.spans[writer].1 == TxnEnd::Aborted {
                    return fail(AnomalyKind::G1a, "its writer was aborted", Some(writer));
                }
                if !is_last {
                    return fail(AnomalyKind::G1b, "its writer replaced it", Some(writer));
                }
                graph.add(writer, txn, Dependency::ReadFrom { key, value });
            }
        }
        self.forbid_cycles(&graph)
    }

    fn forbid_cycles(&self, graph: &DependencyGraph<'_>) -> Result<(), LocatedAnomaly> {
        let Some(cycle) = cycles::find(graph) else { return Ok(()) };
        Err(cycle.explain(&self.txns.labels, &|txn| self.describe(txn)))
    }
}
