//! Counts transactions in the metrics and in the load of their shards, with the same names as the
//! requests over HTTP.

use crate::gateway::Context;
use crate::gateway::load::KeyRequest;
use kvapi::{OpKind, OpResult, OpStatus, Txn, TxnReply};
use protocols::{BackendError, TxnResult};
use shardlab::shardmaster::shard_of;
use std::time::Duration;

pub struct RequestObserver<'a> {
    pub context: &'a Context,
    /// The name of the protocol in the metrics.
    pub interface: &'static str,
}

impl RequestObserver<'_> {
    /// Counts the transactions that have a result.
    pub fn record(&self, window: &[Txn], results: &[TxnResult], elapsed: Duration) {
        let labels = window.iter().zip(results).map(|(txn, result)| {
            let command = command_name(txn);
            let outcome = match result {
                Ok(TxnReply::Committed(results)) => match &results[..] {
                    [only] => outcome_of(command, only),
                    _ => "ok",
                },
                Ok(TxnReply::Aborted) => "condition_failed",
                Err(BackendError::NotExecuted(_)) => "unavailable",
                Err(BackendError::Refused(_)) => "refused",
                Err(BackendError::Unknown) => "unknown",
            };
            (command, outcome)
        });
        // A pipeline mostly repeats one command.
        let mut labels = labels.peekable();
        while let Some((command, outcome)) = labels.next() {
            let repeats = std::iter::from_fn(|| labels.next_if_eq(&(command, outcome))).count();
            let names = [self.interface, command, outcome];
            self.context.metrics.record_requests(names, 1 + repeats as u64, elapsed);
        }
        self.record_load(&window[..results.len()], elapsed);
    }

    /// Counts a window that the node has not queued.
    pub fn record_refusal(&self, window: &[Txn]) {
        for command in window.iter().map(command_name) {
            self.context.metrics.record_request(self.interface, command, "refused", Duration::ZERO);
        }
    }

    /// A transaction counts for its first key.
    fn record_load(&self, answered: &[Txn], elapsed: Duration) {
        let Some(config) = self.context.client.known_configuration() else { return };
        // No client has chosen the key of a flush.
        let requests = answered.iter().filter(|txn| txn.as_clear().is_none()).filter_map(|txn| {
            let key = txn.keys().next()?;
            let shard = shard_of(key, config.shards.len() as u32);
            let group = config.owner(shard)?;
            Some(KeyRequest { key, shard: shard.0, group, is_write: !txn.is_read_only() })
        });
        self.context.load.record(requests, elapsed);
    }
}

/// The label `command` of a transaction.
fn command_name(txn: &Txn) -> &'static str {
    let [only] = &txn.ops[..] else { return "transaction" };
    match only.kind {
        OpKind::Read => "get",
        OpKind::Set { .. } => "put",
        OpKind::Append(_) | OpKind::Prepend(_) => "append",
        OpKind::Delete => "delete",
        OpKind::Touch(_) => "touch",
        OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => "incr",
        _ => "transaction",
    }
}

fn outcome_of(command: &str, result: &OpResult) -> &'static str {
    let needs_key = matches!(command, "get" | "delete" | "touch");
    match result.status {
        OpStatus::Done if needs_key && result.before.is_none() => "not_found",
        OpStatus::Done | OpStatus::Counted(_) => "ok",
        OpStatus::ConditionFailed => "condition_failed",
        OpStatus::NotANumber
        | OpStatus::Overflow
        | OpStatus::ValueTooLarge
        | OpStatus::ReplyTooLarge => "refused",
    }
}
