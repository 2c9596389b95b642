//! Executes a command whose keys are in several shards as one transaction for each shard, as the
//! proxies of Redis do. Nothing coordinates these transactions, so some can fail alone.

use super::reply::ErrorLine;
use super::routing::shard_of;
use crate::bugs::bug;
use crate::{Backend, BackendError, TxnFuture};
use kvapi::{MAX_BATCH_BYTES, OpResult, OpStatus, Txn, TxnOp, TxnReply};
use std::collections::BTreeMap;

/// The transactions of one command, in progress.
pub struct SplitCommand {
    /// For each shard, the positions of its operations in the command, and their results.
    parts: Vec<(Vec<usize>, TxnFuture)>,
    is_read_only: bool,
    /// What each operation stands for, in the plural.
    unit: &'static str,
}

/// Why a split command has no result.
pub enum SplitFailure {
    /// The error is true of the command as a whole.
    Whole(BackendError),
    /// Some shards have executed their writes, and the others never will.
    Partial(ErrorLine),
}

impl SplitCommand {
    /// Submits all parts at once, so that each keeps its place in the pipeline of its shard.
    pub fn submit(txn: Txn, backend: &dyn Backend) -> SplitCommand {
        let is_read_only = txn.is_read_only();
        // A flush is the only command with extended operations in several shards.
        let unit = if txn.has_extended_ops() { "shards" } else { "keys" };
        let mut by_shard: BTreeMap<u32, (Vec<usize>, Vec<TxnOp>)> = BTreeMap::new();
        let mut ops = txn.ops;
        if bug!(backend, "split-results-by-shard") {
            ops.sort_by_key(|op| shard_of(&op.key, backend));
        }
        for (position, op) in ops.into_iter().enumerate() {
            by_shard.entry(shard_of(&op.key, backend)).or_default().extend([(position, op)]);
        }
        let submit = |(positions, ops)| (positions, backend.submit(Txn { guards: vec![], ops }));
        SplitCommand { parts: by_shard.into_values().map(submit).collect(), is_read_only, unit }
    }

    /// The results of all operations, in the order of the command.
    pub async fn results(self) -> Result<Vec<OpResult>, SplitFailure> {
        let keys: usize = self.parts.iter().map(|(positions, _)| positions.len()).sum();
        let (mut results, mut bytes, mut refusal) = (Vec::with_capacity(keys), 0, None);
        for (positions, reply) in self.parts {
            match reply.await {
                Ok(TxnReply::Committed(part)) => {
                    let part = part.into_iter().map(|result| within_limit(result, &mut bytes));
                    results.extend(positions.into_iter().zip(part));
                }
                // A later part can still have an effect, or an unknown outcome.
                Err(BackendError::NotExecuted(reason)) if !self.is_read_only => {
                    refusal.get_or_insert(reason);
                }
                Err(error) => return Err(SplitFailure::Whole(error)),
                // A part has no guards, so no correct store aborts it.
                Ok(TxnReply::Aborted) => return Err(SplitFailure::Whole(BackendError::Unknown)),
            }
        }
        let unit = self.unit;
        match (refusal, results.len()) {
            (None, _) => {
                results.sort_unstable_by_key(|(position, _)| *position);
                Ok(results.into_iter().map(|(_, result)| result).collect())
            }
            (Some(reason), 0) => Err(SplitFailure::Whole(BackendError::NotExecuted(reason))),
            (Some(reason), done) => Err(SplitFailure::Partial(
                format!("ERR partly executed: only for {done} of {keys} {unit}: {reason}").into(),
            )),
        }
    }
}

/// Applies the limit of one shard's reply to the whole command, whose values have `bytes` so far.
fn within_limit(result: OpResult, bytes: &mut usize) -> OpResult {
    let Some(value) = &result.value else { return result };
    if *bytes >= MAX_BATCH_BYTES {
        return OpResult { status: OpStatus::ReplyTooLarge, value: None, ..result };
    }
    *bytes += value.len();
    result
}
