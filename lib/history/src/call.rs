//! The call of a client, as the runner and the oracle work on it.

use crate::{Expect, Key, Value, rules};
use kvapi::Transaction;

/// The successor of [`Call`](crate::Call), which specifies the variants and the methods. Its
/// transactions can have any operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum KvCall {
    Get { key: Key },
    Put { key: Key, value: Value },
    Append { key: Key, value: Value },
    Delete { key: Key },
    Cas { key: Key, expect: Expect, value: Value },
    Scan { prefix: Key, limit: u32, after: Option<Key> },
    Txn(Transaction),
}

/// The key of a transaction without keys.
pub(crate) static NO_KEY: Key = Key::new();

impl KvCall {
    pub fn key(&self) -> &Key {
        match self {
            KvCall::Get { key }
            | KvCall::Put { key, .. }
            | KvCall::Append { key, .. }
            | KvCall::Delete { key }
            | KvCall::Cas { key, .. }
            | KvCall::Scan { prefix: key, .. } => key,
            KvCall::Txn(txn) => rules::keys_of(txn).next().unwrap_or(&NO_KEY),
        }
    }

    pub fn is_read(&self) -> bool {
        match self {
            KvCall::Txn(txn) => rules::only_reads(txn),
            call => matches!(call, KvCall::Get { .. } | KvCall::Scan { .. }),
        }
    }

    /// Whether the call is a transaction on the keys of several shards.
    pub fn spans_shards(&self, shard_of: impl Fn(&Key) -> Option<u32>) -> bool {
        let KvCall::Txn(txn) = self else { return false };
        let mut shards = rules::keys_of(txn).map(shard_of);
        shards.next().is_some_and(|first| shards.any(|shard| shard != first))
    }
}
