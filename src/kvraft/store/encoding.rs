//! The form of a [`KvCommand`] in logs, messages and digests.
//!
//! A cancellation is stored as a batch with one empty transaction that expects revision `u64::MAX`,
//! which no key reaches. Receipts contain hashes of this form, so it cannot change.

use crate::kvraft::operation::{Expect, KvCommand, KvReply};
use bytes::Bytes;
use kvapi::{ClockTick, KeyGuard, Txn, TxnReply};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::hash::{Hash, Hasher};

const CANCELLATION_REVISION: u64 = u64::MAX;

/// Tells a cancellation from an ordinary batch.
fn decode_batch(batch: Vec<Txn>) -> KvCommand {
    if let [txn] = &batch[..]
        && txn.ops.is_empty()
        && let [KeyGuard { key, revision: CANCELLATION_REVISION }] = &txn.guards[..]
    {
        return KvCommand::Cancel { key: key.clone() };
    }
    KvCommand::Batch(batch)
}

impl KvReply {
    /// The reply to a cancellation.
    pub(crate) fn cancelled() -> KvReply {
        KvReply::Batch(vec![TxnReply::Aborted])
    }

    /// An ordinary batch can have the same reply, but only if it changed nothing, because a batch
    /// of several transactions never stops after an aborted one.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, KvReply::Batch(replies) if replies[..] == [TxnReply::Aborted])
    }
}

/// The format of a [`KvCommand`]. Logs contain the position of a variant, so a new one goes last.
/// The fields are generic so that encoding can borrow them while decoding owns them.
#[derive(Hash, Serialize, Deserialize)]
enum EncodedCommand<B, E, T> {
    Put { key: B, value: B },
    Append { key: B, value: B },
    Delete { key: B },
    Cas { key: B, expect: E, value: B },
    Batch(T),
    Tick(ClockTick),
}

impl KvCommand {
    /// The transaction that represents [`KvCommand::Cancel`] in a log, for tools that show logs.
    pub fn logged_cancellation(key: &Bytes) -> Txn {
        let guard = KeyGuard { key: key.clone(), revision: CANCELLATION_REVISION };
        Txn { guards: vec![guard], ops: Vec::new() }
    }

    fn encoded(&self) -> EncodedCommand<&Bytes, &Expect, Cow<'_, [Txn]>> {
        match self {
            KvCommand::Put { key, value } => EncodedCommand::Put { key, value },
            KvCommand::Append { key, value } => EncodedCommand::Append { key, value },
            KvCommand::Delete { key } => EncodedCommand::Delete { key },
            KvCommand::Cas { key, expect, value } => EncodedCommand::Cas { key, expect, value },
            KvCommand::Batch(batch) => EncodedCommand::Batch(Cow::Borrowed(batch.as_slice())),
            KvCommand::Tick(tick) => EncodedCommand::Tick(*tick),
            KvCommand::Cancel { key } => {
                EncodedCommand::Batch(Cow::Owned(vec![KvCommand::logged_cancellation(key)]))
            }
        }
    }
}

impl Serialize for KvCommand {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.encoded().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KvCommand {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KvCommand, D::Error> {
        Ok(match EncodedCommand::<Bytes, Expect, Vec<Txn>>::deserialize(deserializer)? {
            EncodedCommand::Put { key, value } => KvCommand::Put { key, value },
            EncodedCommand::Append { key, value } => KvCommand::Append { key, value },
            EncodedCommand::Delete { key } => KvCommand::Delete { key },
            EncodedCommand::Cas { key, expect, value } => KvCommand::Cas { key, expect, value },
            EncodedCommand::Batch(batch) => decode_batch(batch),
            EncodedCommand::Tick(tick) => KvCommand::Tick(tick),
        })
    }
}

/// A shard stores the hashes of commands in its receipts, so the hash is part of the format.
impl Hash for KvCommand {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.encoded().hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kvraft::machine::Kv;
    use crate::rsm::digest;
    use crate::rsm::machine::StateMachine;
    use kvapi::{OpKind, Precondition, TxnOp};
    use labrpc::Index;

    #[test]
    fn a_cancellation_keeps_its_bytes() {
        // Variant 4, one transaction, one guard, the key, the revision, and no operations.
        let stored = b"\x04\x01\x01\x01k\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x00".to_vec();
        let cancel = KvCommand::Cancel { key: "k".into() };
        assert_eq!(labgob::encode(&cancel).unwrap(), stored);
        assert_eq!(labgob::decode::<KvCommand>(&stored).unwrap(), cancel);
    }

    #[test]
    fn a_command_has_the_bytes_and_the_digest_of_its_variant_in_the_format() {
        let key = Bytes::from("k");
        let put = KvCommand::Put { key: key.clone(), value: "v".into() };
        assert_eq!(labgob::encode(&put).unwrap(), b"\x00\x01k\x01v");
        let batch = KvCommand::Batch(vec![KvCommand::logged_cancellation(&key)]);
        assert_eq!(digest::of(&KvCommand::Cancel { key }), digest::of(&batch));
    }

    #[test]
    fn a_cancellation_gets_the_same_reply_as_its_transaction() {
        let key = Bytes::from("k");
        let batch = KvCommand::Batch(vec![KvCommand::logged_cancellation(&key)]);
        let reply = Kv::default().apply(Index(1), &KvCommand::Cancel { key });
        assert_eq!(reply, Kv::default().apply(Index(1), &batch));
        assert!(reply.is_cancelled());
    }

    #[test]
    fn a_batch_that_only_resembles_a_cancellation_stays_a_batch() {
        let txn = KvCommand::logged_cancellation(&Bytes::from("k"));
        let with_op = Txn { ops: vec![TxnOp::get("k")], ..txn.clone() };
        let mut other_revision = txn.clone();
        other_revision.guards[0].revision -= 1;
        for batch in [vec![with_op], vec![other_revision], vec![txn; 2]] {
            assert_eq!(decode_batch(batch.clone()), KvCommand::Batch(batch));
        }
    }

    #[test]
    fn an_operation_that_takes_no_condition_is_not_decoded_with_one() {
        let op = TxnOp::new("k", OpKind::CopyPrevious).only_if(Precondition::Absent);
        let bytes = labgob::encode(&KvCommand::Batch(vec![op.into()])).unwrap();
        assert!(labgob::decode::<KvCommand>(&bytes).is_err());
    }
}
