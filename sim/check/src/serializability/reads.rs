//! The anomalies that need no graph, and the order of the appends to each key.

use super::dependencies::Dependency;
use super::graph::DependencyGraph;
use super::{AnomalyKind, ListStep, ListTxn, LocatedAnomaly, TxnEnd, labeled_list, txn_name};
use history::file::ValueLabels;
use std::collections::{BTreeMap, BTreeSet};

/// Where an appended value comes from.
#[derive(Clone, Copy)]
pub struct AppendOrigin {
    pub txn: usize,
    /// The previous and the next value that this transaction appends to the same key.
    previous: Option<u64>,
    next: Option<u64>,
}

/// What a history shows of one key.
#[derive(Default)]
pub struct KeyObservations<'h> {
    /// All appends, with any outcome.
    pub origins: BTreeMap<u64, AppendOrigin>,
    /// The longest list that was read. All other reads are prefixes of it.
    pub order: &'h [u64],
    longest_reader: usize,
    /// For each committed transaction that reads the key: the list before its own appends.
    pub reads: BTreeMap<usize, &'h [u64]>,
}

pub type Observations<'h> = BTreeMap<&'h str, KeyObservations<'h>>;

/// Examines each read of a committed transaction.
pub fn examine<'h>(
    history: &'h [ListTxn],
    labels: &'h ValueLabels,
) -> Result<Observations<'h>, LocatedAnomaly> {
    let mut keys = index_appends(history);
    for (txn, ListTxn { steps, end, .. }) in history.iter().enumerate() {
        if !matches!(end, TxnEnd::Committed { .. }) {
            continue;
        }
        let mut appended: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for step in steps {
            match step {
                ListStep::Append(key, value) => appended.entry(key).or_default().push(*value),
                ListStep::Read(key, list) => {
                    let (read, known) =
                        (ListRead { txn, key, list, labels }, keys.entry(key).or_default());
                    read.check_values(known, &|txn| history[txn].end == TxnEnd::Aborted)?;
                    let before = read.check_own_steps(known, appended.entry(key).or_default())?;
                    read.check_other_txns(known, before)?;
                    read.extend_order(known)?;
                    known.reads.insert(txn, before);
                }
            }
        }
    }
    Ok(keys)
}

/// Like [`examine`], for a level at which the reads of a transaction may differ. Adds the
/// write-read dependencies to the graph, unless reads may be dirty.
pub fn examine_weakly<'h>(
    history: &'h [ListTxn],
    labels: &'h ValueLabels,
    may_be_dirty: bool,
    graph: &mut DependencyGraph<'h>,
) -> Result<Observations<'h>, LocatedAnomaly> {
    let (mut keys, mut unordered) = (index_appends(history), BTreeSet::new());
    for (txn, ListTxn { steps, end, .. }) in history.iter().enumerate() {
        for (nth, step) in steps.iter().enumerate() {
            let (ListStep::Read(key, list), TxnEnd::Committed { .. }) = (step, end) else {
                continue;
            };
            let (read, known) = (ListRead { txn, key, list, labels }, keys.entry(key).or_default());
            read.check_values(known, &|txn| !may_be_dirty && history[txn].end == TxnEnd::Aborted)?;
            if may_be_dirty {
                unordered.extend(read.extend_order(known).is_err().then_some(&**key));
                continue;
            }
            let is_shown = |later: &ListStep| match later {
                ListStep::Append(to, value) => to == key && list.contains(value),
                ListStep::Read(..) => false,
            };
            if steps[nth..].iter().any(is_shown) {
                return read.fail(AnomalyKind::Internal, "which has a later append of it", None);
            }
            if let Some(last) = list.iter().rposition(|value| known.origins[value].txn != txn) {
                read.check_other_txns(known, &list[..=last])?;
                let value = list[last];
                graph.add(known.origins[&value].txn, txn, Dependency::WriteRead { key, value });
            }
            read.extend_order(known)?;
        }
    }
    keys.retain(|key, _| !unordered.contains(key));
    Ok(keys)
}

fn index_appends(history: &[ListTxn]) -> Observations<'_> {
    let mut keys = Observations::new();
    for (txn, ListTxn { steps, .. }) in history.iter().enumerate() {
        let mut latest = BTreeMap::new();
        for step in steps {
            let ListStep::Append(key, value) = step else { continue };
            let origins = &mut keys.entry(key).or_default().origins;
            let previous = latest.insert(key, *value);
            if let Some(origin) = previous.and_then(|previous| origins.get_mut(&previous)) {
                origin.next = Some(*value);
            }
            let known = origins.insert(*value, AppendOrigin { txn, previous, next: None });
            assert!(known.is_none(), "the history appends {value} to `{key}` twice");
        }
    }
    keys
}

struct ListRead<'h> {
    txn: usize,
    key: &'h str,
    list: &'h [u64],
    labels: &'h ValueLabels,
}

impl<'h> ListRead<'h> {
    fn text(&self, list: &[u64]) -> String {
        labeled_list(list, self.labels)
    }

    fn fail<T>(
        &self,
        kind: AnomalyKind,
        why: &str,
        writer: Option<usize>,
    ) -> Result<T, LocatedAnomaly> {
        let (txn, list) = (txn_name(self.txn), self.text(self.list));
        let evidence = format!("{txn} read {} = {list}, {why}", self.key);
        Err(LocatedAnomaly::of_read(kind, evidence, self.txn, writer))
    }

    /// Each value must come from one append that may have taken effect.
    fn check_values(
        &self,
        known: &KeyObservations<'_>,
        is_aborted: &dyn Fn(usize) -> bool,
    ) -> Result<(), LocatedAnomaly> {
        let mut seen = BTreeSet::new();
        for value in self.list {
            let Some(origin) = known.origins.get(value) else {
                let value = self.labels.text(*value);
                let why = format!("but no transaction appended {value} to this key");
                return self.fail(AnomalyKind::Garbage, &why, None);
            };
            if !seen.insert(value) {
                let value = self.labels.text(*value);
                let why = format!("which has {value} twice; {} appended it", txn_name(origin.txn));
                return self.fail(AnomalyKind::Duplicate, &why, Some(origin.txn));
            }
            if is_aborted(origin.txn) {
                let writer = txn_name(origin.txn);
                let value = self.labels.text(*value);
                let why = format!("but {value} is from {writer}, which was reported as aborted");
                return self.fail(AnomalyKind::G1a, &why, Some(origin.txn));
            }
        }
        Ok(())
    }

    /// Returns the list without `own`, the appends of this transaction before the read.
    fn check_own_steps(
        &self,
        known: &KeyObservations<'_>,
        own: &[u64],
    ) -> Result<&'h [u64], LocatedAnomaly> {
        let Some(before) = self.list.strip_suffix(own) else {
            let why = format!("which does not end with its own appends {}", self.text(own));
            return self.fail(AnomalyKind::Internal, &why, None);
        };
        if let Some(value) = before.iter().find(|value| known.origins[value].txn == self.txn) {
            let why = format!("but it appends {} only later", self.labels.text(*value));
            return self.fail(AnomalyKind::Internal, &why, None);
        }
        match known.reads.get(&self.txn) {
            Some(first) if *first != before => {
                let why = format!("but it found {} there in an earlier step", self.text(first));
                self.fail(AnomalyKind::Internal, &why, None)
            }
            _ => Ok(before),
        }
    }

    /// The appends of each other transaction must be in order, and the last ones complete.
    fn check_other_txns(
        &self,
        known: &KeyObservations<'_>,
        before: &[u64],
    ) -> Result<(), LocatedAnomaly> {
        for (position, value) in before.iter().enumerate() {
            let AppendOrigin { txn, previous, .. } = known.origins[value];
            let is_missing = |value: &u64| before[..position].iter().rev().all(|it| it != value);
            if let Some(previous) = previous.filter(is_missing) {
                let [previous, value] = [previous, *value].map(|it| self.labels.text(it));
                let why = format!("but {} appended {previous} before {value}", txn_name(txn));
                return self.fail(AnomalyKind::ReorderedAppends, &why, Some(txn));
            }
        }
        if let Some(last) = before.last()
            && let AppendOrigin { txn, next: Some(next), .. } = known.origins[last]
        {
            let [last, next] = [*last, next].map(|it| self.labels.text(it));
            let why = format!("but {} appended both {last} and {next}", txn_name(txn));
            return self.fail(AnomalyKind::G1b, &why, Some(txn));
        }
        Ok(())
    }

    fn extend_order(&self, known: &mut KeyObservations<'h>) -> Result<(), LocatedAnomaly> {
        if let Some(at) = self.list.iter().zip(known.order).position(|(one, other)| one != other) {
            let (one, other) = (self.text(&self.list[..=at]), self.text(&known.order[..=at]));
            let (reader, earlier) = (txn_name(self.txn), txn_name(known.longest_reader));
            let evidence = format!(
                "the first {} values of {} are {one} for {reader}, but {other} for {earlier}",
                at + 1,
                self.key
            );
            let (kind, other) = (AnomalyKind::IncompatibleOrder, Some(known.longest_reader));
            return Err(LocatedAnomaly::of_read(kind, evidence, self.txn, other));
        }
        if self.list.len() > known.order.len() {
            (known.order, known.longest_reader) = (self.list, self.txn);
        }
        Ok(())
    }
}
