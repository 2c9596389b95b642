//! Writes transactions as a history of Jepsen, for the checkers of `check-history`.

use crate::workload::Workload;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim::history::ObjectModel;
use sim::history::file::{HistoryFile, HistoryOptions, TxnWorkload};
use sim::serializability::{TxnCheck, TxnVerdict, WeakIsolation};
use std::collections::BTreeSet;

/// Each model implies those before it, but the four in the middle share one check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum ConsistencyModel {
    ReadUncommitted,
    ReadCommitted,
    MonotonicAtomicView,
    ReadAtomic,
    RepeatableRead,
    SnapshotIsolation,
    Serializable,
    #[value(alias = "strong-serializable")]
    StrictSerializable,
}

#[derive(Default)]
pub struct TxnJournal {
    pub lines: String,
    pub written_keys: BTreeSet<u64>,
    /// Where a reader finds each transaction in the trace.
    places: Vec<String>,
}

impl TxnJournal {
    /// Returns the number of the transaction.
    pub fn invoke(&mut self, place: String, steps: &Value) -> usize {
        self.record(self.places.len(), "invoke", steps);
        self.places.push(place);
        self.places.len() - 1
    }

    /// Each transaction is a process of its own, because a process ends with `info`.
    pub fn record(&mut self, txn: usize, event: &str, steps: &Value) {
        let entry = json!({ "process": txn, "type": event, "f": "txn", "value": steps });
        self.lines += &format!("{entry}\n");
    }

    pub fn verdict(&self, workload: Workload, model: ConsistencyModel) -> TxnVerdict {
        let mut options = HistoryOptions::new(ObjectModel::Kv);
        options.workload = Some(match workload {
            Workload::TxnListAppend => TxnWorkload::ListAppend,
            _ => TxnWorkload::RwRegister,
        });
        let file = match HistoryFile::read(&|| Ok(Box::new(self.lines.as_bytes())), &options) {
            Ok(file) => file,
            Err(why) => return TxnVerdict::Invalid(why.to_string()),
        };
        let place = |txn: usize| self.places[txn].clone();
        let txns = file.txns.as_ref().expect("the options name a workload");
        let check = TxnCheck::new(&file.history, txns, &place);
        let serial = |is_strict| check.run(is_strict, Default::default(), &Default::default());
        match model {
            ConsistencyModel::ReadUncommitted => check.run_weak(WeakIsolation::ReadUncommitted),
            ConsistencyModel::ReadCommitted => check.run_weak(WeakIsolation::ReadCommitted),
            ConsistencyModel::Serializable => serial(false),
            ConsistencyModel::StrictSerializable => serial(true),
            // The others follow from serializability, and imply read committed.
            _ => match check.run_weak(WeakIsolation::ReadCommitted) {
                TxnVerdict::Ok => match serial(false) {
                    TxnVerdict::Violated(found) => TxnVerdict::Invalid(format!(
                        "the history is read committed but not serializable ({}), and no checker \
                         here decides the models between these two",
                        found.title
                    )),
                    verdict => verdict,
                },
                verdict => verdict,
            },
        }
    }
}
