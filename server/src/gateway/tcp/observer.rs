//! Counts the transactions of a lane in the metrics and in the load of its shard, with the same
//! names as the requests over HTTP.

use super::lane::Submission;
use crate::cluster::load::LoadRecorder;
use crate::metrics::Metrics;
use kvapi::{OpKind, OpResult, OpStatus, Txn, TxnReply};
use protocols::BackendError;
use shardlab::shardmaster::GroupId;
use std::sync::Arc;
use std::time::Instant;

pub struct RequestObserver {
    metrics: Arc<Metrics>,
    load: LoadRecorder,
    shard: u32,
    /// The group that has last executed a batch of the shard.
    pub group: Option<GroupId>,
}

impl RequestObserver {
    pub fn new(metrics: Arc<Metrics>, load: LoadRecorder, shard: u32) -> RequestObserver {
        RequestObserver { metrics, load, shard, group: None }
    }

    /// A transaction counts for its first key.
    pub fn record_load<'a>(&self, answered: impl Iterator<Item = &'a Submission>, now: Instant) {
        let Some(group) = self.group else { return };
        // No client has chosen the key of a flush.
        let answered = answered.filter(|submission| submission.txn.as_clear().is_none());
        let requests = answered.filter_map(|Submission { txn, since, .. }| {
            Some((&txn.keys().next()?[..], !txn.is_read_only(), now - *since))
        });
        self.load.record_all(self.shard, group, requests);
    }

    pub fn record_outcome(
        &self,
        Submission { interface, command, since, .. }: &Submission,
        result: &Result<TxnReply, BackendError>,
        now: Instant,
    ) {
        let outcome = match result {
            Ok(TxnReply::Committed(results)) => match &results[..] {
                [only] => outcome_of(command, only),
                _ => "ok",
            },
            Ok(TxnReply::Aborted) => "condition_failed",
            Err(BackendError::NotExecuted(_)) => "unavailable",
            Err(BackendError::Unknown) => "unknown",
        };
        self.metrics.record_request(interface, command, outcome, now - *since);
    }
}

/// The label `command` of a transaction.
pub fn command_name(txn: &Txn) -> &'static str {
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
