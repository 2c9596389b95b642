//! Gives the keys the values that they had before the history.

use super::contents::{HistoryError, HistoryFile};
use super::micro::{MicroOp, MicroTxns, TxnWorkload, ValueLabels};
use super::options::HistoryOptions;
use crate::{At, Call, Operation, Outcome, ParseError, ProcessId, Reply};
use std::collections::BTreeSet;

/// All initial writes share one event for their invocation, and one for their return.
pub const EVENTS: u64 = 2;

pub fn apply(file: &mut HistoryFile, options: &HistoryOptions) -> Result<(), HistoryError> {
    let has_values = matches!(options.initial, Some(Some(_))) || !options.initial_of.is_empty();
    match &mut file.txns {
        Some(txns) if has_values || options.absent.is_some() => apply_to_txns(txns, options),
        None if has_values => prepend_writes(file, options),
        _ => Ok(()),
    }
}

fn apply_to_txns(txns: &mut MicroTxns, options: &HistoryOptions) -> Result<(), HistoryError> {
    if txns.workload == TxnWorkload::ListAppend {
        let why = "lists begin empty; leave out `--initial` and `--absent`".into();
        return Err(HistoryError::Invalid(ParseError { place: "list-append".into(), why }));
    }
    let absent = options.absent.as_ref().map(|value| txns.labels.of_text(value));
    let unless_absent = |value| if Some(value) == absent { ValueLabels::NIL } else { value };
    for step in txns.steps.iter_mut().flatten() {
        if let Some(value) = options.initial_value(txns.labels.text(step.key()).as_bytes()) {
            txns.initial.insert(step.key(), unless_absent(txns.labels.of_text(value)));
        }
        match step {
            MicroOp::Write(_, value) => *value = unless_absent(*value),
            MicroOp::Read(_, values) => values.iter_mut().for_each(|it| *it = unless_absent(*it)),
        }
    }
    Ok(())
}

fn prepend_writes(file: &mut HistoryFile, options: &HistoryOptions) -> Result<(), HistoryError> {
    let mut keys = BTreeSet::from_iter(options.initial_of.keys());
    for operation in &file.history.operations {
        match (&operation.call, &operation.outcome) {
            (_, Outcome::Ok { reply: Reply::Entries { items, .. }, .. }) => {
                keys.extend(items.iter().map(|item| &item.0));
            }
            (Call::Scan { .. }, _) => {}
            _ => keys.extend(operation.call.keys()),
        }
    }
    file.bytes += keys.len() * (3 * size_of::<Operation>() + options.bytes_per_access);
    if file.bytes > options.memory {
        return Err(HistoryError::TooLarge("its initial values".into()));
    }
    let writes = Vec::from_iter(keys.into_iter().filter_map(|key| {
        let reply = Reply::Written { version: 0 };
        Some(Operation {
            process: ProcessId::Name("initial".into()),
            call: Call::Put { key: key.clone(), value: options.initial_value(key)?.clone() },
            invoked: At::default(),
            outcome: Outcome::Ok { reply, at: At { nth: 1, nanos: 0 } },
        })
    }));
    for operation in &mut file.history.operations {
        operation.invoked.nth += EVENTS;
        if let Outcome::Ok { at, .. } | Outcome::Fail { at } = &mut operation.outcome {
            at.nth += EVENTS;
        }
    }
    file.history.annotations.iter_mut().for_each(|fault| fault.at.nth += EVENTS);
    file.initial_writes = writes.len();
    file.history.operations.splice(..0, writes);
    Ok(())
}
