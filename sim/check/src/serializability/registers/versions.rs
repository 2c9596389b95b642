//! Reduces each transaction to the versions that it finds and leaves, and detects the anomalies
//! that need no order. A version is a key with a value. It may have several writers.

use crate::serializability::{AnomalyKind, LocatedAnomaly, TxnCheck, TxnEnd, txn_name};
use history::file::{MicroOp, ValueLabels};
use std::collections::BTreeMap;

pub struct RegisterKey {
    pub name: String,
    pub initial: usize,
}

#[derive(Default)]
pub struct RegisterVersion {
    pub key: usize,
    pub value: u64,
    pub writers: Vec<usize>,
    pub readers: Vec<usize>,
}

#[derive(Default)]
pub struct RegisterTxn {
    pub reads: Vec<usize>,
    pub writes: Vec<usize>,
}

/// An aborted transaction has no effect here. One with an unknown outcome has its writes, and no
/// reads. If it did not take effect, it can be the last in the order.
#[derive(Default)]
pub struct RegisterHistory {
    pub keys: Vec<RegisterKey>,
    pub versions: Vec<RegisterVersion>,
    pub txns: Vec<RegisterTxn>,
    /// For each transaction: about when it took effect. This only guides the search.
    pub ranks: Vec<u64>,
}

impl RegisterHistory {
    pub fn of(check: &TxnCheck<'_>) -> Result<RegisterHistory, LocatedAnomaly> {
        let RegisterHistory { mut keys, mut versions, mut txns, ranks } = Default::default();
        let (mut key_ids, mut version_ids) = (BTreeMap::new(), BTreeMap::new());
        for txn in 0..check.spans.len() {
            let mut version = |key: usize, value: u64| {
                *version_ids.entry((key, value)).or_insert_with(|| {
                    versions.push(RegisterVersion { key, value, ..RegisterVersion::default() });
                    versions.len() - 1
                })
            };
            let mut effect = RegisterTxn::default();
            for (label, [found, left]) in effects(check, txn)? {
                let key = *key_ids.entry(label).or_insert_with(|| {
                    let value = check.txns.initial.get(&label).unwrap_or(&ValueLabels::NIL);
                    let initial = version(keys.len(), *value);
                    keys.push(RegisterKey { name: check.key_text(label), initial });
                    keys.len() - 1
                });
                effect.reads.extend(found.map(|value| version(key, value)));
                effect.writes.extend(left.map(|value| version(key, value)));
            }
            effect.reads.iter().for_each(|read| versions[*read].readers.push(txn));
            txns.push(effect);
        }
        let mut history = RegisterHistory { keys, versions, txns, ranks };
        history.add_writers(check);
        history.check_origins(check)?;
        Ok(history)
    }

    fn add_writers(&mut self, check: &TxnCheck<'_>) {
        let end = |txn: &usize| match check.spans[*txn].1 {
            TxnEnd::Committed { at } => at,
            TxnEnd::Aborted | TxnEnd::Unknown => u64::MAX,
        };
        for (txn, RegisterTxn { writes, .. }) in self.txns.iter_mut().enumerate() {
            let is_unread = |version: &usize| self.versions[*version].readers.is_empty();
            if !check.is_committed(txn) && writes.iter().all(is_unread) {
                writes.clear();
            }
            writes.iter().for_each(|write| self.versions[*write].writers.push(txn));
        }
        for (txn, RegisterTxn { writes, .. }) in self.txns.iter().enumerate() {
            let readers = writes.iter().flat_map(|version| self.certain_readers(*version));
            self.ranks.push(readers.map(end).fold(end(&txn), u64::min));
        }
    }

    /// The ways in which a key gets this value: its writers, and the start of the history.
    fn origins(&self, version: usize) -> usize {
        let RegisterVersion { key, writers, .. } = &self.versions[version];
        writers.len() + usize::from(self.keys[*key].initial == version)
    }

    /// The versions that a node of the graph reads and writes. An instant has none.
    pub fn effect(&self, node: usize) -> (&[usize], &[usize]) {
        self.txns.get(node).map_or((&[], &[]), |RegisterTxn { reads, writes }| (reads, writes))
    }

    pub fn has_only_certain_reads(&self) -> bool {
        self.txns.iter().flat_map(|txn| &txn.reads).all(|version| self.origins(*version) == 1)
    }

    /// The readers of a version, unless it is unclear whose write they read.
    pub fn certain_readers(&self, version: usize) -> &[usize] {
        if self.origins(version) == 1 { &self.versions[version].readers } else { &[] }
    }

    fn check_origins(&self, check: &TxnCheck<'_>) -> Result<(), LocatedAnomaly> {
        for (txn, RegisterTxn { reads, writes }) in self.txns.iter().enumerate() {
            let has_none = |it: &&usize| self.origins(**it) == usize::from(writes.contains(it));
            let Some(version) = reads.iter().find(has_none) else { continue };
            let RegisterVersion { key, value, .. } = self.versions[*version];
            let key = &self.keys[key].name;
            let writes_it = |step: &MicroOp| {
                *step == MicroOp::Write(step.key(), value) && check.key_text(step.key()) == *key
            };
            let writer = check.txns.steps.iter().position(|steps| steps.iter().any(writes_it));
            let (kind, why) = match writer {
                None => (AnomalyKind::Garbage, "no transaction wrote that value".into()),
                Some(it) if it == txn => {
                    (AnomalyKind::Internal, "it writes that only later".into())
                }
                Some(it) if check.spans[it].1 == TxnEnd::Aborted => (
                    AnomalyKind::G1a,
                    format!("its writer {} was reported as aborted", txn_name(it)),
                ),
                Some(it) => (AnomalyKind::G1b, format!("its writer {} replaced it", txn_name(it))),
            };
            let value = check.txns.labels.text(value);
            let evidence = format!("{} read {key} = {value}, but {why}", txn_name(txn));
            return Err(LocatedAnomaly::of_read(kind, evidence, txn, writer));
        }
        Ok(())
    }
}

/// For each key: the value that a transaction finds, and the one that it leaves.
fn effects(
    check: &TxnCheck<'_>,
    txn: usize,
) -> Result<BTreeMap<u64, [Option<u64>; 2]>, LocatedAnomaly> {
    let mut keys = BTreeMap::new();
    for step in check.txns.steps[txn].iter().filter(|_| check.spans[txn].1 != TxnEnd::Aborted) {
        let [found, left] = keys.entry(step.key()).or_insert([None; 2]);
        match step {
            MicroOp::Write(_, value) => *left = Some(*value),
            MicroOp::Read(..) if !check.is_committed(txn) => {}
            MicroOp::Read(key, value) => {
                let known = left.unwrap_or_else(|| *found.get_or_insert(value[0]));
                if known != value[0] {
                    let [value, known] = [value[0], known].map(|it| check.txns.labels.text(it));
                    let (name, key) = (txn_name(txn), check.key_text(*key));
                    let verb = if left.is_some() { "wrote" } else { "read" };
                    let evidence = format!("{name} read {key} = {value} after it {verb} {known}");
                    return Err(LocatedAnomaly::of_read(
                        AnomalyKind::Internal,
                        evidence,
                        txn,
                        None,
                    ));
                }
            }
        }
    }
    Ok(keys)
}
