//! The size limits of commands and queries.

use crate::kvraft::operation::NO_KEY;
use crate::rsm::machine::TooLarge;
use bytes::Bytes;
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, MAX_KEY, MAX_VALUE, Txn};

/// The first key of a batch; empty if it has none.
pub(crate) fn first_key(batch: &[Txn]) -> &Bytes {
    batch.iter().flat_map(Txn::keys).next().unwrap_or(&NO_KEY)
}

/// Checks the size of a batch, and of its keys and values.
pub(crate) fn check_batch(batch: &[Txn]) -> Result<(), TooLarge> {
    // An empty transaction has a reply too.
    at_most(batch.iter().map(|txn| txn.op_count().max(1)).sum(), MAX_BATCH_OPS)?;
    for txn in batch {
        txn.keys().try_for_each(|key| within(key, MAX_KEY))?;
        let mut values = txn.ops.iter().filter_map(|op| op.kind.value());
        values.try_for_each(|value| within(value, MAX_VALUE))?;
    }
    at_most(batch.iter().map(Txn::size).sum(), MAX_BATCH_BYTES)
}

/// Checks that a byte string is not longer than `limit`.
pub(crate) fn within(bytes: &[u8], limit: usize) -> Result<(), TooLarge> {
    at_most(bytes.len(), limit)
}

fn at_most(size: usize, limit: usize) -> Result<(), TooLarge> {
    let size = size as u64;
    let limit = limit as u64;
    if size > limit { Err(TooLarge { size, limit }) } else { Ok(()) }
}
