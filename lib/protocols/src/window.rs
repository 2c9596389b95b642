//! Keeps the commands of a connection in order.
//!
//! The transactions of consecutive commands form a *window*, which goes to the store as one batch.
//! The store executes a batch in order, and a connection has only one batch in flight. So its
//! commands take effect in their order, whichever shards and groups hold their keys.

use crate::bugs::{bug, execute_all_at_once};
use crate::{Backend, BackendError, BatchOutcome, TxnResult};
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, MAX_VALUE, OpResult, OpStatus, Txn, TxnOp, TxnReply};

/// A window is full when it has this many operations, or this many bytes of keys and values. Each
/// window costs a round trip, but the windows of several connections should fit into one batch.
pub(crate) const WINDOW_OPS: usize = MAX_BATCH_OPS / 4;
const WINDOW_BYTES: usize = MAX_VALUE;
/// Between windows, a connection keeps the memory for at most this many commands.
pub(crate) const IDLE_COMMANDS: usize = 64;

/// The transactions of a connection whose results it has not used yet.
#[derive(Default)]
pub(crate) struct Window {
    /// The results of the oldest transactions.
    results: std::vec::IntoIter<TxnResult>,
    /// See [`BatchOutcome::reservation`].
    reservation: Option<Box<dyn Send>>,
    /// The later transactions, which have not been executed.
    pending: Vec<Txn>,
    /// The size of all transactions since `pending` was last empty.
    ops: usize,
    bytes: usize,
}

impl Window {
    /// Adds a transaction that is within the limits of a batch.
    pub(crate) fn push(&mut self, txn: Txn) {
        self.ops += txn.op_count();
        self.bytes += txn.size();
        self.pending.push(txn);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.ops >= WINDOW_OPS || self.bytes >= WINDOW_BYTES
    }

    /// Gets results for the first pending transactions, unless earlier results are still unused.
    pub(crate) async fn execute(&mut self, backend: &dyn Backend) {
        if self.has_result() || self.pending.is_empty() {
            return;
        }
        let later = self.pending.split_off(self.batch_len());
        let batch = std::mem::take(&mut self.pending);
        let outcome = match bug!(backend, "pipeline-submitted-at-once") {
            false => backend.execute(batch),
            true => execute_all_at_once(backend, batch),
        };
        let BatchOutcome { results, rest, reservation } = outcome.await;
        assert!(!results.is_empty(), "a backend returns at least one result");
        self.results = results.into_iter();
        self.reservation = reservation;
        self.pending = rest;
        self.pending.extend(later);
        if self.pending.is_empty() {
            self.pending.shrink_to(IDLE_COMMANDS);
            self.ops = 0;
            self.bytes = 0;
        }
    }

    pub(crate) fn has_result(&self) -> bool {
        self.results.len() > 0
    }

    /// The result of the oldest transaction; `None` if it has not been executed.
    pub(crate) fn take_result(&mut self) -> Option<TxnResult> {
        let result = self.results.next();
        if !self.has_result() {
            self.results = Default::default();
            self.reservation = None;
        }
        result
    }

    /// Turns the only transaction that is left, which has these operations and a result, into one
    /// transaction for each operation. Those that the store could not execute together are pending.
    pub(crate) fn separate(&mut self, ops: Vec<TxnOp>) {
        let results = match self.results.next().expect("the transaction has a result") {
            Ok(TxnReply::Committed(all)) => {
                let done = all.into_iter().take_while(|it| it.status != OpStatus::ReplyTooLarge);
                done.map(|result| Ok(TxnReply::Committed(vec![result]))).collect()
            }
            Err(BackendError::Refused(_)) => Vec::new(),
            failure => vec![failure; ops.len()],
        };
        ops.into_iter().skip(results.len()).for_each(|op| self.push(op.into()));
        self.results = results.into_iter();
    }

    /// How many of the pending transactions fit into one batch.
    fn batch_len(&self) -> usize {
        let fits = |ops, bytes| ops <= MAX_BATCH_OPS && bytes <= MAX_BATCH_BYTES;
        if fits(self.ops, self.bytes) {
            return self.pending.len();
        }
        let mut ops = 0;
        let mut bytes = 0;
        let fitting = self.pending.iter().take_while(|txn| {
            ops += txn.op_count();
            bytes += txn.size();
            fits(ops, bytes)
        });
        fitting.count().max(1)
    }
}

/// Why a command of several transactions has no result.
pub(crate) struct Incomplete {
    /// The number of operations that have been executed.
    pub done: usize,
    pub error: BackendError,
}

/// Executes the transactions of one command, which have no guards, until one of them fails.
/// Returns the results of all operations.
pub(crate) async fn execute_series(
    backend: &dyn Backend,
    series: Vec<Txn>,
) -> Result<Vec<OpResult>, Incomplete> {
    let mut window = Window::default();
    series.into_iter().for_each(|txn| window.push(txn));
    let mut results = Vec::new();
    let mut failure = None;
    while failure.is_none() && !window.pending.is_empty() {
        window.execute(backend).await;
        while let Some(result) = window.take_result() {
            match result {
                Ok(TxnReply::Committed(part)) => results.extend(part),
                // Without guards, no correct store aborts a transaction.
                Ok(TxnReply::Aborted) | Err(BackendError::Unknown) => {
                    failure = Some(BackendError::Unknown);
                }
                Err(error) => _ = failure.get_or_insert(error),
            }
        }
    }
    match failure {
        None => Ok(results),
        Some(error) => Err(Incomplete { done: results.len(), error }),
    }
}
