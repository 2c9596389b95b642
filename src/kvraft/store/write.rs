//! The internal form of the store's commands, and their size limits.

use super::growth;
use crate::kvraft::operation::{Expect, NO_KEY};
use crate::rsm::machine::TooLarge;
use crate::rsm::writes::LoggedWrite;
use bytes::Bytes;
use kvapi::Transaction;
use kvapi::{ClockTick, MAX_BATCH_BYTES, MAX_BATCH_OPS, MAX_KEY, MAX_VALUE};

/// The internal form of [`KvCommand`](crate::kvraft::KvCommand), which documents the shared
/// variants. Unlike that released type, it can gain variants, and its transactions can contain any
/// operation. `compat/commands.rs` serializes and hashes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KvWrite {
    Put {
        key: Bytes,
        value: Bytes,
    },
    Append {
        key: Bytes,
        value: Bytes,
    },
    Delete {
        key: Bytes,
    },
    Cas {
        key: Bytes,
        expect: Expect,
        value: Bytes,
    },
    Batch(Vec<Transaction>),
    Tick(ClockTick),
    /// Withdraws a command that was refused for lack of disk space. It uses up that command's
    /// sequence number, so a delayed copy is treated as a duplicate. The key selects the shard.
    Cancel {
        key: Bytes,
    },
}

impl KvWrite {
    /// The key, or the first of several; empty if the command has none.
    pub fn key(&self) -> &Bytes {
        match self {
            KvWrite::Put { key, .. }
            | KvWrite::Append { key, .. }
            | KvWrite::Delete { key }
            | KvWrite::Cas { key, .. }
            | KvWrite::Cancel { key } => key,
            KvWrite::Batch(batch) => first_key(batch),
            KvWrite::Tick(_) => &NO_KEY,
        }
    }
}

impl LoggedWrite for KvWrite {
    fn is_internal(&self) -> bool {
        matches!(self, KvWrite::Tick(_))
    }

    fn generated_bytes(&self) -> u64 {
        let KvWrite::Batch(batch) = self else { return 0 };
        batch.iter().flat_map(|txn| &txn.ops).map(|op| op.action.padding() as u64).sum()
    }

    fn adds_data(&self) -> bool {
        match self {
            KvWrite::Put { .. } | KvWrite::Append { .. } | KvWrite::Cas { .. } => true,
            KvWrite::Batch(batch) => batch.iter().any(growth::adds_data),
            KvWrite::Delete { .. } | KvWrite::Tick(_) | KvWrite::Cancel { .. } => false,
        }
    }

    fn cancellation(&self) -> Option<KvWrite> {
        Some(KvWrite::Cancel { key: self.key().clone() })
    }

    fn check_size(&self) -> Result<(), TooLarge> {
        within(self.key(), MAX_KEY)?;
        match self {
            KvWrite::Put { value, .. } | KvWrite::Append { value, .. } => within(value, MAX_VALUE),
            KvWrite::Cas { expect: Expect::Value(Some(expected)), value, .. } => {
                within(expected, MAX_VALUE)?;
                within(value, MAX_VALUE)
            }
            KvWrite::Cas { value, .. } => within(value, MAX_VALUE),
            KvWrite::Batch(batch) => check_batch(batch),
            KvWrite::Delete { .. } | KvWrite::Tick(_) | KvWrite::Cancel { .. } => Ok(()),
        }
    }
}

/// The first key of a batch; empty if it has none.
pub(crate) fn first_key(batch: &[Transaction]) -> &Bytes {
    batch.iter().flat_map(Transaction::keys).next().unwrap_or(&NO_KEY)
}

/// Checks the size of a batch, and of its keys and values.
pub(crate) fn check_batch(batch: &[Transaction]) -> Result<(), TooLarge> {
    // An empty transaction has a reply too.
    at_most(batch.iter().map(|txn| txn.op_count().max(1)).sum(), MAX_BATCH_OPS)?;
    for txn in batch {
        txn.keys().try_for_each(|key| within(key, MAX_KEY))?;
        let mut values = txn.ops.iter().filter_map(|op| op.action.value());
        values.try_for_each(|value| within(value, MAX_VALUE))?;
    }
    at_most(batch.iter().map(Transaction::size).sum(), MAX_BATCH_BYTES)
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
