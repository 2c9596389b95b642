//! Checks the transactions of a history file, which are those of Elle's two workloads.

use super::{ListStep, ListTxn, LocatedAnomaly, TxnEnd};
use super::{cycles, dependencies, labeled_list, reads, registers, txn_name};
use crate::SearchWatch;
use crate::lin::Limits;
use history::file::{MicroOp, MicroTxns, TxnWorkload};
use history::{History, Outcome};
use std::collections::BTreeMap;

/// The result of [`TxnCheck::run`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TxnVerdict {
    /// A serial order exists, or a weak level has no anomaly.
    Ok,
    /// No serial order exists.
    Violated(TxnViolation),
    /// The check reached its memory limit, or was stopped.
    Unknown,
    /// Why the history is not one of its workload.
    Invalid(String),
}

/// Why transactions have no serial order.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TxnViolation {
    /// The name of the anomaly.
    pub title: &'static str,
    /// Whether the evidence relies on real time.
    pub needs_real_time: bool,
    /// One sentence, and then a line for each transaction and for each edge of a cycle.
    pub evidence: String,
    /// The positions of the transactions in the evidence.
    pub txns: Vec<usize>,
}

impl LocatedAnomaly {
    pub(super) fn violation(self) -> TxnViolation {
        let LocatedAnomaly { anomaly, txns } = self;
        let (title, needs_real_time) = (anomaly.kind.title(), anomaly.needs_real_time);
        TxnViolation { title, needs_real_time, evidence: anomaly.evidence, txns }
    }
}

/// The transactions of a [`HistoryFile`](history::file::HistoryFile), ready for a check.
pub struct TxnCheck<'h> {
    pub(super) txns: &'h MicroTxns,
    pub(super) spans: Vec<(u64, TxnEnd)>,
    /// Names a transaction for the user, for example by its client.
    whose: &'h dyn Fn(usize) -> String,
}

impl<'h> TxnCheck<'h> {
    /// `whose` says where the user finds the transaction at a position.
    pub fn new(
        history: &History,
        txns: &'h MicroTxns,
        whose: &'h dyn Fn(usize) -> String,
    ) -> TxnCheck<'h> {
        let spans = history.operations.iter().map(|operation| {
            let end = match operation.outcome {
                Outcome::Ok { at, .. } => TxnEnd::Committed { at: at.nth },
                Outcome::Fail { .. } => TxnEnd::Aborted,
                Outcome::Unknown => TxnEnd::Unknown,
            };
            (operation.invoked.nth, end)
        });
        TxnCheck { txns, spans: spans.collect(), whose }
    }

    /// Decides whether a serial order exists. If `is_strict`, the order must respect real time.
    pub fn run(&self, is_strict: bool, limits: Limits, watch: &SearchWatch) -> TxnVerdict {
        self.with_steps(match self.txns.workload {
            TxnWorkload::ListAppend => self.check_lists(is_strict, limits),
            TxnWorkload::RwRegister => registers::check(self, is_strict, limits, watch),
        })
    }

    /// Adds the transactions to evidence that has only one line.
    pub(super) fn with_steps(&self, mut verdict: TxnVerdict) -> TxnVerdict {
        if let TxnVerdict::Violated(TxnViolation { evidence, txns, .. }) = &mut verdict
            && !evidence.contains('\n')
        {
            txns.dedup();
            for txn in txns {
                *evidence += &format!("\n  {} {}", txn_name(*txn), self.describe(*txn));
            }
        }
        verdict
    }

    /// The steps of a transaction as text, with what a committed one has read.
    pub fn steps_text(&self, txn: usize) -> String {
        let (labels, has_lists) =
            (&self.txns.labels, self.txns.workload == TxnWorkload::ListAppend);
        let text = |step: &MicroOp| {
            let (key, verb) =
                (self.key_text(step.key()), if has_lists { "append" } else { "write" });
            match step {
                MicroOp::Write(_, value) => format!("{verb} {} to {key}", labels.text(*value)),
                MicroOp::Read(..) if !self.is_committed(txn) => format!("read {key}"),
                MicroOp::Read(_, list) if has_lists => {
                    format!("read {key} = {}", labeled_list(list, labels))
                }
                MicroOp::Read(_, value) => format!("read {key} = {}", labels.text(value[0])),
            }
        };
        Vec::from_iter(self.txns.steps[txn].iter().map(text)).join(", ")
    }

    /// For each value that a committed read shows: its writer, and that reader.
    pub fn observed_writes(&self) -> impl Iterator<Item = (usize, usize)> {
        let steps = || {
            self.txns
                .steps
                .iter()
                .enumerate()
                .flat_map(|(txn, all)| all.iter().map(move |it| (txn, it)))
        };
        let writers = BTreeMap::from_iter(steps().filter_map(|(txn, step)| match step {
            MicroOp::Write(key, value) => Some(((*key, *value), txn)),
            MicroOp::Read(..) => None,
        }));
        let reads = steps().filter(|(txn, _)| self.is_committed(*txn)).flat_map(|(txn, step)| {
            let values = if let MicroOp::Read(_, values) = step { &values[..] } else { &[] };
            values.iter().map(move |value| ((step.key(), *value), txn))
        });
        reads.filter_map(move |(value, reader)| Some((*writers.get(&value)?, reader)))
    }

    pub(super) fn is_committed(&self, txn: usize) -> bool {
        matches!(self.spans[txn].1, TxnEnd::Committed { .. })
    }

    /// Keys are often numbers, like the values.
    pub(super) fn key_text(&self, key: u64) -> String {
        format!("key {}", self.txns.labels.text(key))
    }

    pub(super) fn describe(&self, txn: usize) -> String {
        format!("({}, {}): {}", self.spans[txn].1.text(), (self.whose)(txn), self.steps_text(txn))
    }

    fn check_lists(&self, is_strict: bool, limits: Limits) -> TxnVerdict {
        let history = match self.lists() {
            Ok(history) => history,
            Err(why) => return TxnVerdict::Invalid(why),
        };
        let observations = match reads::examine(&history, &self.txns.labels) {
            Ok(observations) => observations,
            Err(found) => return TxnVerdict::Violated(found.violation()),
        };
        let graph = dependencies::infer(&history, &observations, is_strict, limits.memory);
        match cycles::find(&graph) {
            Some(cycle) => {
                let found = cycle.explain(&self.txns.labels, &|txn| self.describe(txn));
                TxnVerdict::Violated(found.violation())
            }
            None if graph.is_full() => TxnVerdict::Unknown,
            None => TxnVerdict::Ok,
        }
    }

    /// A client may repeat an aborted append. Only the attempt that can take effect counts then.
    pub(super) fn lists(&self) -> Result<Vec<ListTxn>, String> {
        let empty = |&(began, end): &(u64, TxnEnd)| ListTxn { began, steps: Vec::new(), end };
        let (mut history, mut writers) =
            (Vec::from_iter(self.spans.iter().map(empty)), BTreeMap::new());
        for is_aborted in [false, true] {
            let turn = history.iter_mut().enumerate();
            for (txn, list_txn) in turn.filter(|it| is_aborted == (it.1.end == TxnEnd::Aborted)) {
                list_txn.steps.reserve_exact(self.txns.steps[txn].len());
                for step in &self.txns.steps[txn] {
                    let key = self.key_text(step.key());
                    list_txn.steps.push(match step {
                        MicroOp::Read(_, list) => ListStep::Read(key, list.clone()),
                        MicroOp::Write(id, value) => match writers.insert((id, value), txn) {
                            None => ListStep::Append(key, *value),
                            Some(_) if is_aborted => continue,
                            Some(first) => {
                                return Err(format!(
                                    "{} is appended to {key} twice ({}; {}); list-append needs \
                                     unique values",
                                    self.txns.labels.text(*value),
                                    (self.whose)(first),
                                    (self.whose)(txn)
                                ));
                            }
                        },
                    });
                }
            }
        }
        Ok(history)
    }
}
