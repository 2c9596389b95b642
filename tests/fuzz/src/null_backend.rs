//! A store without state for the protocols, so that all memory in use belongs to the connection.
//!
//! The last byte of a key decides the result, so a fuzzer reaches every kind of reply:
//!
//! | last byte | result |
//! |---|---|
//! | `!` | the outcome is unknown |
//! | `?` | the transaction is not executed |
//! | another odd byte | the key has the value `1` |
//! | an even byte | the key is absent |

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use kvapi::{KeyInfo, OpKind, OpResult, OpStatus, Precondition, Txn, TxnOp, TxnReply};
use protocols::{
    Backend, BackendError, BatchFuture, BatchOutcome, Endpoint, Permission, ShardOwner,
};

const SHARDS: u32 = 2;
/// The store executes only this many transactions of a batch.
const LONGEST_PREFIX: usize = 50;
/// The keys that a listing finds, in order.
const KEYS: [&[u8]; 2] = [b"a", b"c"];
const INFO: KeyInfo =
    KeyInfo { len: 1, flags: 0, version: 1, revision: 1, value_revision: 1, ttl_millis: Some(1) };

/// The store. It panics if a batch violates the contract of [`Backend::execute`].
#[derive(Clone, Copy, Default)]
pub struct NullBackend {
    /// Whether clients must authenticate. The password `a` allows writes, and `b` allows reads.
    pub has_passwords: bool,
}

fn execute(op: &TxnOp) -> OpResult {
    let exists = op.key.last().is_some_and(|byte| byte % 2 == 1);
    let holds = match op.condition {
        Precondition::Always => true,
        Precondition::Absent => !exists,
        Precondition::Present => exists,
        Precondition::Version(version) => version == u64::from(exists),
        Precondition::ValueRevision(revision) => exists && revision == 1,
    };
    let status = match op.kind {
        _ if !holds => OpStatus::ConditionFailed,
        OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => OpStatus::Counted(1),
        _ => OpStatus::Done,
    };
    let value = (exists && op.returns_value).then_some(Bytes::from_static(b"1"));
    OpResult { status, before: exists.then_some(INFO), value }
}

impl Backend for NullBackend {
    fn shards(&self) -> u32 {
        SHARDS
    }

    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_> {
        let ops: usize = batch.iter().map(Txn::op_count).sum();
        assert!((1..=kvapi::MAX_BATCH_OPS).contains(&ops), "a batch of {ops} operations");
        let result = |txn: &Txn| match txn.keys().next().expect("a transaction has a key").last() {
            Some(b'!') => Err(BackendError::Unknown),
            Some(b'?') => Err(BackendError::NotExecuted("no leader".into())),
            _ => Ok(TxnReply::Committed(txn.ops.iter().map(execute).collect())),
        };
        let results = batch.iter().take(LONGEST_PREFIX).map(result).collect();
        ready(BatchOutcome::new(batch, results)).boxed()
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        _: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        let keys = KEYS.map(Bytes::from_static).into_iter();
        let mut keys = keys.filter(|key| key.starts_with(&prefix) && Some(key) > after.as_ref());
        ready(Ok((keys.next().into_iter().collect(), keys.next().is_some()))).boxed()
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        ready(Ok(KEYS.len() as u64)).boxed()
    }

    fn unix_millis(&self) -> u64 {
        1_800_000_000_000
    }

    fn permission(&self, password: Option<&[u8]>) -> Permission {
        match (self.has_passwords, password) {
            (false, _) | (_, Some(b"a")) => Permission::Write,
            (_, Some(b"b")) => Permission::Read,
            _ => Permission::Nothing,
        }
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        let node = Endpoint { node: 1, host: "127.0.0.1".into(), port: 1, is_own: true };
        vec![Some(ShardOwner { group: 1, nodes: vec![node] }), None]
    }

    fn redirection(&self, shard: u32) -> Option<Endpoint> {
        (shard == 1).then(|| Endpoint { node: 2, host: "127.0.0.1".into(), port: 2, is_own: false })
    }
}

/// Extends the digest of a connection's replies by one byte.
pub fn add_to_digest(digest: u64, byte: u8) -> u64 {
    (digest.rotate_left(5) ^ (u64::from(byte) + 1)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
