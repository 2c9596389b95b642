//! Commands and queries of the key/value store, and their results.
//!
//! An absent key has version 0. An existing key has a value and a version, which starts at 1 and
//! increases by 1 with every write. If a deleted key is written again, its version is 1 again.

use super::store::growth;
use super::store::limits::{check_batch, first_key, within};
use crate::rsm::machine::{CommandInfo, TooLarge};
use bytes::Bytes;
use kvapi::{ChangePage, ClockTick, Txn, TxnReply};
use labrpc::Tuning;
use labrpc::settings;
use serde::{Deserialize, Serialize};

pub use kvapi::{MAX_KEY, MAX_VALUE};

/// Maximum number of entries in the result of a scan.
pub const MAX_SCAN: u64 = 1 << 10;
/// A scan stops when its result has reached this size, in bytes.
pub const MAX_SCAN_BYTES: usize = 4 << 20;

/// Returns the number of items and the number of bytes at which a page of keys or changes ends.
pub(crate) fn page_limits(tuning: &Tuning) -> (u64, usize) {
    (
        settings::PAGE_ITEMS.limit(tuning, MAX_SCAN),
        settings::PAGE_BYTES.limit(tuning, MAX_SCAN_BYTES),
    )
}

/// A write. `store/encoding.rs` serializes and hashes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KvCommand {
    /// Sets the value. The key loses its flags and its TTL.
    Put {
        key: Bytes,
        value: Bytes,
    },
    /// Appends to the value. An absent key counts as empty.
    Append {
        key: Bytes,
        value: Bytes,
    },
    Delete {
        key: Bytes,
    },
    /// Compare-and-set: sets the value if the key meets the condition.
    Cas {
        key: Bytes,
        expect: Expect,
        value: Bytes,
    },
    /// Executes transactions in order. A batch lets many clients of a gateway share one log entry.
    Batch(Vec<Txn>),
    /// Advances the clock of the store. Only the leader may propose a tick.
    Tick(ClockTick),
    /// Withdraws a command that was refused for lack of disk space. It uses up that command's
    /// sequence number, so a delayed copy is treated as a duplicate. The key selects the shard.
    Cancel {
        key: Bytes,
    },
}

/// The empty key that `key()` returns for a command without keys.
pub(super) static NO_KEY: Bytes = Bytes::new();

impl KvCommand {
    /// The key, or the first of several; empty if the command has none.
    pub fn key(&self) -> &Bytes {
        match self {
            KvCommand::Put { key, .. }
            | KvCommand::Append { key, .. }
            | KvCommand::Delete { key }
            | KvCommand::Cas { key, .. }
            | KvCommand::Cancel { key } => key,
            KvCommand::Batch(batch) => first_key(batch),
            KvCommand::Tick(_) => &NO_KEY,
        }
    }

    /// The keys to which the command can give a new TTL.
    pub(crate) fn keys_with_new_ttls(&self) -> impl Iterator<Item = &Bytes> {
        let batch = if let KvCommand::Batch(batch) = self { &batch[..] } else { &[] };
        let ops = batch.iter().flat_map(|txn| &txn.ops);
        ops.filter(|op| op.kind.may_start_ttl()).map(|op| &op.key)
    }

    /// Checks the sizes of all keys and values, and describes the command.
    ///
    /// # Errors
    /// [`TooLarge`] if a key exceeds [`MAX_KEY`], a value exceeds [`MAX_VALUE`], or a batch exceeds
    /// [`kvapi::MAX_BATCH_OPS`] or [`kvapi::MAX_BATCH_BYTES`].
    pub fn admit(&self) -> Result<CommandInfo, TooLarge> {
        within(self.key(), MAX_KEY)?;
        let mut info = CommandInfo::default();
        match self {
            KvCommand::Put { value, .. }
            | KvCommand::Append { value, .. }
            | KvCommand::Cas { value, .. } => {
                if let KvCommand::Cas { expect: Expect::Value(Some(expected)), .. } = self {
                    within(expected, MAX_VALUE)?;
                }
                within(value, MAX_VALUE)?;
                info.adds_data = true;
            }
            KvCommand::Batch(batch) => {
                check_batch(batch)?;
                let ops = batch.iter().flat_map(|txn| &txn.ops);
                info.generated_bytes = ops.map(|op| op.kind.padding() as u64).sum();
                info.adds_data = batch.iter().any(growth::adds_data);
            }
            KvCommand::Tick(_) => info.is_internal = true,
            KvCommand::Delete { .. } | KvCommand::Cancel { .. } => {}
        }
        Ok(info)
    }
}

/// The condition of a [`KvCommand::Cas`].
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum Expect {
    /// The key has this value. `None` requires the key to be absent.
    Value(Option<Bytes>),
    /// The key has this version. Version 0 requires the key to be absent.
    Version(u64),
    /// The key exists, with any value.
    Present,
}

/// The result of a [`KvCommand`].
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum KvReply {
    /// The key has the new value and this version.
    Written { version: u64 },
    /// The key is absent. `existed` tells whether it was present before.
    Deleted { existed: bool },
    /// The key did not meet the condition. It keeps this value and version.
    CasFailed { value: Option<Bytes>, version: u64 },
    /// The append would exceed [`MAX_VALUE`]. The value is unchanged.
    TooLarge(TooLarge),
    /// Not executed: the token of the command belongs to another command (see
    /// [`crate::shardkv::Clerk::command_once`]).
    TokenReused,
    /// The replies to the first transactions of a batch, at least one. The store stops when these
    /// replies contain [`kvapi::MAX_BATCH_BYTES`] of values, and does not execute the others. A
    /// shard also stops before a transaction whose keys are locked, even before the first.
    Batch(Vec<TxnReply>),
    /// For [`KvCommand::Tick`].
    Ticked,
    /// Not executed, and never will be: the first transaction of the batch has keys in a shard that
    /// the group does not serve.
    NotServed,
}

/// A read.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum KvQuery {
    Get {
        key: Bytes,
    },
    /// Returns the first entries whose keys start with a prefix.
    Scan {
        prefix: Bytes,
        /// Maximum number of entries; [`MAX_SCAN`] applies as well.
        limit: u64,
    },
    /// Like [`KvQuery::Scan`], but only for keys after the key `after`, which need not exist.
    ScanAfter {
        prefix: Bytes,
        after: Bytes,
        /// Maximum number of entries; [`MAX_SCAN`] applies as well.
        limit: u64,
    },
    /// Runs transactions that only read. Every operation counts as [`kvapi::OpKind::Read`].
    Batch(Vec<Txn>),
    /// Returns the changes to keys with a prefix, after the revision `after`.
    Changes {
        prefix: Bytes,
        after: u64,
    },
}

/// The result of a [`KvQuery`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KvAnswer {
    /// For [`KvQuery::Get`]. `value` is `None` if the key is absent.
    Value { value: Option<Bytes>, version: u64 },
    /// For [`KvQuery::Scan`] and [`KvQuery::ScanAfter`].
    Entries {
        /// Keys and values, sorted by key.
        items: Vec<(Bytes, Bytes)>,
        /// True if further keys have the prefix.
        more: bool,
    },
    /// For [`KvQuery::Batch`]; as [`KvReply::Batch`]. Empty if the batch exceeds a limit.
    Batch(Vec<TxnReply>),
    /// For [`KvQuery::Changes`].
    Changes(ChangePage),
}
