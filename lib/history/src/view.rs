//! Histories whose transactions can have any operation.
//!
//! A [`History`] holds only the operations of release 0.1.2. So the runner and the reader of files
//! keep all transactions in a [`TxnTable`] beside it, and leave their calls in the history empty.
//! Checkers and reports read both through a [`HistoryView`].

use crate::call::{KvCall, NO_KEY};
use crate::{Call, History, Key, OpId, Operation, rules};
use kvapi::Transaction;
use kvapi::Txn;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Deref;

/// The transactions of a history.
#[derive(Clone, Default, Debug)]
pub struct TxnTable(BTreeMap<OpId, Transaction>);

impl TxnTable {
    /// Keeps the call of an operation if it is a transaction. Returns the call for the history.
    pub fn add(&mut self, id: OpId, call: KvCall) -> Call {
        call.into_plain().unwrap_or_else(|txn| {
            self.0.insert(id, txn);
            Call::Txn(Txn::default())
        })
    }

    /// Moves each transaction into the history if that can hold it, for users of the public API.
    pub fn move_into(&mut self, history: &mut History) {
        self.0.retain(|id, txn| {
            let Some(released) = KvCall::Txn(txn.clone()).into_call() else { return true };
            history.operations[id.0].call = released;
            false
        });
    }

    pub(crate) fn first(&self) -> Option<OpId> {
        self.0.keys().next().copied()
    }

    /// Follows the insertion of operations at the start of the history.
    pub(crate) fn shift(&mut self, inserted: usize) {
        let all = std::mem::take(&mut self.0).into_iter();
        self.0.extend(all.map(|(id, txn)| (OpId(id.0 + inserted), txn)));
    }
}

/// A history with its transactions.
#[derive(Clone, Copy, Debug)]
pub struct HistoryView<'h> {
    pub history: &'h History,
    pub txns: Option<&'h TxnTable>,
}

impl<'h> From<&'h History> for HistoryView<'h> {
    fn from(history: &'h History) -> HistoryView<'h> {
        HistoryView { history, txns: None }
    }
}

impl<'h> HistoryView<'h> {
    #[inline]
    pub fn operation(self, id: OpId) -> OperationView<'h> {
        let operation = &self.history.operations[id.0];
        let txns = self.txns.filter(|_| matches!(operation.call, Call::Txn(_)));
        OperationView { operation, txn: txns.and_then(|txns| txns.0.get(&id)) }
    }

    pub fn operations(self) -> impl Iterator<Item = OperationView<'h>> {
        (0..self.history.operations.len()).map(move |nth| self.operation(OpId(nth)))
    }
}

/// An operation with its transaction. These methods replace those of its field `call`.
#[derive(Clone, Copy, Debug)]
pub struct OperationView<'h> {
    pub operation: &'h Operation,
    /// From the table.
    txn: Option<&'h Transaction>,
}

impl<'h> From<&'h Operation> for OperationView<'h> {
    fn from(operation: &'h Operation) -> OperationView<'h> {
        OperationView { operation, txn: None }
    }
}

impl Deref for OperationView<'_> {
    type Target = Operation;

    fn deref(&self) -> &Operation {
        self.operation
    }
}

impl<'h> OperationView<'h> {
    /// `None` for any other call.
    #[inline]
    pub fn txn(self) -> Option<Cow<'h, Transaction>> {
        let Call::Txn(released) = &self.call else { return None };
        Some(self.txn.map_or_else(|| Cow::Owned(released.clone().into()), Cow::Borrowed))
    }

    pub fn to_call(self) -> KvCall {
        self.txn.map_or_else(|| self.call.clone().into(), |txn| KvCall::Txn(txn.clone()))
    }

    #[inline]
    pub fn key(self) -> &'h Key {
        match self.txn {
            Some(txn) => rules::keys_of(txn).next().unwrap_or(&NO_KEY),
            None => self.operation.call.key(),
        }
    }

    pub fn keys(self) -> impl Iterator<Item = &'h Key> {
        self.operation.call.keys().chain(self.txn.into_iter().flat_map(rules::keys_of))
    }

    #[inline]
    pub fn is_read(self) -> bool {
        self.txn.map_or_else(|| self.call.is_read(), rules::only_reads)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::At;
    use kvapi::Precondition;
    use kvapi::{Action, KeyOp};

    #[test]
    fn a_transaction_that_no_release_has_stays_in_the_table() {
        let add = KeyOp::new("k", Action::AddDecimal("1".into()));
        let calls =
            [add.clone(), add.only_if(Precondition::Present)].map(|op| KvCall::Txn(op.into()));
        let (mut history, mut table) = (History::new(), TxnTable::default());
        for (nth, call) in calls.iter().enumerate() {
            history.invoke(0, table.add(OpId(nth), call.clone()), At::default());
        }
        table.move_into(&mut history);
        assert_eq!(table.first(), Some(OpId(1)));

        history.operations.insert(0, history.operations[0].clone());
        table.shift(1);
        let view = HistoryView { history: &history, txns: Some(&table) };
        assert_eq!(Vec::from_iter(view.operations().skip(1).map(OperationView::to_call)), calls);
        assert!(
            view.operations().all(|it| it.key() == "k" && it.keys().eq(["k"]) && !it.is_read())
        );
    }
}
