//! Writes transactions as a history of Jepsen, for the checkers of `check-history`.

use crate::workload::Workload;
use serde_json::{Value, json};
use sim::ConsistencyModel;
use sim::history::ObjectModel;
use sim::history::file::{HistoryFile, HistoryOptions, TxnWorkload};
use sim::serializability::{TxnCheck, TxnVerdict};
use std::collections::BTreeSet;

#[derive(Default)]
pub struct TxnJournal {
    pub lines: String,
    pub written_keys: BTreeSet<u64>,
    /// The server of each transaction, and where a reader finds the transaction in the trace.
    places: Vec<(String, String)>,
}

impl TxnJournal {
    /// Returns the number of the transaction.
    pub fn invoke(&mut self, server: String, place: String, steps: &Value) -> usize {
        self.record(self.places.len(), "invoke", steps);
        self.places.push((server, place));
        self.places.len() - 1
    }

    /// Each transaction is a process of its own, because a process ends with `info`.
    pub fn record(&mut self, txn: usize, event: &str, steps: &Value) {
        let entry = json!({ "process": txn, "type": event, "f": "txn", "value": steps });
        self.lines += &format!("{entry}\n");
    }

    /// Also returns what the reads lack, if a program without state or replication could pass.
    pub fn verdict(
        &self,
        workload: Workload,
        model: ConsistencyModel,
    ) -> (TxnVerdict, Option<&'static str>) {
        let mut options = HistoryOptions::new(ObjectModel::Kv);
        options.workload = Some(match workload {
            Workload::TxnListAppend => TxnWorkload::ListAppend,
            _ => TxnWorkload::RwRegister,
        });
        let file = match HistoryFile::read(&|| Ok(Box::new(self.lines.as_bytes())), &options) {
            Ok(file) => file,
            Err(why) => return (TxnVerdict::Invalid(why.to_string()), None),
        };
        let place = |txn: usize| self.places[txn].1.clone();
        let txns = file.txns.as_ref().expect("the options name a workload");
        let check = TxnCheck::new(&file.history, txns, &place);
        let verdict = model.judge(&check, Default::default(), &Default::default());
        let server = |txn: usize| &self.places[txn].0;
        let has_several = (0..self.places.len()).any(|txn| server(txn) != server(0));
        let lack = if check.observed_writes().all(|(writer, reader)| writer == reader) {
            Some("no read returned a write of another transaction")
        } else if has_several && check.observed_writes().all(|it| server(it.0) == server(it.1)) {
            Some("no read returned a write that another node had executed")
        } else {
            None
        };
        (verdict.unwrap_or_else(TxnVerdict::Invalid), lack)
    }
}
