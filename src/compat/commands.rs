//! Converts between the released commands of the key/value stores and their internal forms.
//!
//! The released format has no variant for a cancellation. In messages and logs, a cancellation is
//! therefore a batch with one empty transaction that expects revision `u64::MAX`. No key reaches
//! that revision, so a server of an earlier release aborts the transaction and changes nothing.

use crate::kvraft::operation::{Expect, KvCommand, KvReply};
use crate::kvraft::store::write::KvWrite;
use crate::shardkv::operation::GroupCommand;
use crate::shardkv::store::write::GroupWrite;
use bytes::Bytes;
use kvapi::Transaction;
use kvapi::{ClockTick, KeyGuard, Txn, TxnReply};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::hash::{Hash, Hasher};

const CANCELLATION_REVISION: u64 = u64::MAX;

fn encode_cancellation(key: &Bytes) -> Txn {
    let guard = KeyGuard { key: key.clone(), revision: CANCELLATION_REVISION };
    Txn { guards: vec![guard], ops: Vec::new() }
}

/// Tells a cancellation from an ordinary batch.
fn decode_batch(batch: Vec<Transaction>) -> KvWrite {
    if let [txn] = &batch[..]
        && txn.ops.is_empty()
        && let [KeyGuard { key, revision: CANCELLATION_REVISION }] = &txn.guards[..]
    {
        return KvWrite::Cancel { key: key.clone() };
    }
    KvWrite::Batch(batch)
}

/// [`KvWrite::Cancel`] as a released command.
pub(crate) fn released_cancellation(key: &Bytes) -> KvCommand {
    KvCommand::Batch(vec![encode_cancellation(key)])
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

/// The format of a [`KvWrite`]. Logs contain the position of a variant, so a new one goes last.
/// The fields are generic so that encoding can borrow them while decoding owns them.
#[derive(Hash, Serialize, Deserialize)]
enum EncodedWrite<B, E, T> {
    Put { key: B, value: B },
    Append { key: B, value: B },
    Delete { key: B },
    Cas { key: B, expect: E, value: B },
    Batch(T),
    Tick(ClockTick),
}

impl KvWrite {
    /// The transaction that represents [`KvWrite::Cancel`] in a log, for tools that show logs.
    pub fn logged_cancellation(key: &Bytes) -> Transaction {
        encode_cancellation(key).into()
    }

    fn encoded(&self) -> EncodedWrite<&Bytes, &Expect, Cow<'_, [Transaction]>> {
        match self {
            KvWrite::Put { key, value } => EncodedWrite::Put { key, value },
            KvWrite::Append { key, value } => EncodedWrite::Append { key, value },
            KvWrite::Delete { key } => EncodedWrite::Delete { key },
            KvWrite::Cas { key, expect, value } => EncodedWrite::Cas { key, expect, value },
            KvWrite::Batch(batch) => EncodedWrite::Batch(Cow::Borrowed(batch.as_slice())),
            KvWrite::Tick(tick) => EncodedWrite::Tick(*tick),
            KvWrite::Cancel { key } => {
                EncodedWrite::Batch(Cow::Owned(vec![KvWrite::logged_cancellation(key)]))
            }
        }
    }
}

impl Serialize for KvWrite {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.encoded().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KvWrite {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KvWrite, D::Error> {
        Ok(match EncodedWrite::<Bytes, Expect, Vec<Transaction>>::deserialize(deserializer)? {
            EncodedWrite::Put { key, value } => KvWrite::Put { key, value },
            EncodedWrite::Append { key, value } => KvWrite::Append { key, value },
            EncodedWrite::Delete { key } => KvWrite::Delete { key },
            EncodedWrite::Cas { key, expect, value } => KvWrite::Cas { key, expect, value },
            EncodedWrite::Batch(batch) => decode_batch(batch),
            EncodedWrite::Tick(tick) => KvWrite::Tick(tick),
        })
    }
}

/// A shard stores the hashes of commands in its receipts, so the hash is part of the format.
impl Hash for KvWrite {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.encoded().hash(state);
    }
}

impl From<KvCommand> for KvWrite {
    fn from(command: KvCommand) -> KvWrite {
        match command {
            KvCommand::Put { key, value } => KvWrite::Put { key, value },
            KvCommand::Append { key, value } => KvWrite::Append { key, value },
            KvCommand::Delete { key } => KvWrite::Delete { key },
            KvCommand::Cas { key, expect, value } => KvWrite::Cas { key, expect, value },
            KvCommand::Batch(batch) => decode_batch(batch.into_iter().map(Txn::into).collect()),
            KvCommand::Tick(tick) => KvWrite::Tick(tick),
        }
    }
}

impl From<GroupCommand> for GroupWrite {
    fn from(command: GroupCommand) -> GroupWrite {
        match command {
            GroupCommand::Client(command) => GroupWrite::Client(command.into()),
            GroupCommand::ClientOnce { token, command } => {
                GroupWrite::ClientOnce { token, command: command.into() }
            }
            GroupCommand::AdoptConfig(config) => GroupWrite::AdoptConfig(config),
            GroupCommand::InstallPiece { shard, config, offset, total, piece } => {
                GroupWrite::InstallPiece { shard, config, offset, total, piece }
            }
            GroupCommand::DeleteFrozenCopy { shard, config } => {
                GroupWrite::DeleteFrozenCopy { shard, config }
            }
            GroupCommand::ConfirmDeletion { shard, config } => {
                GroupWrite::ConfirmDeletion { shard, config }
            }
            GroupCommand::Ticks(ticks) => GroupWrite::Ticks(ticks),
        }
    }
}

/// The batch for a query. [`Txn`] can hold each transaction that only reads.
pub(crate) fn to_query(batch: Vec<Transaction>) -> Vec<Txn> {
    batch.into_iter().map_while(Transaction::into_released).collect()
}

/// The transactions of a query.
pub(crate) fn of_query(batch: &[Txn]) -> Vec<Transaction> {
    batch.iter().cloned().map(Transaction::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kvraft::machine::Kv;
    use crate::rsm::digest;
    use crate::rsm::writes::AppliesWrites;
    use crate::shardmaster::types::{ConfigNum, ShardConfig, ShardId};
    use kvapi::{Action, KeyOp};
    use kvapi::{ExtendedOp, OpKind, Precondition, Requirement, Ttl, TxnOp};

    const TICK: ClockTick = ClockTick { from: 1, to: 2 };

    fn commands() -> [KvCommand; 7] {
        let key = || Bytes::from("k");
        let value = || Bytes::from("v");
        let plain = [
            OpKind::Read,
            OpKind::Set { value: value(), flags: 3, ttl: Ttl::Millis(4) },
            OpKind::Append(value()),
            OpKind::Prepend(value()),
            OpKind::Delete,
            OpKind::Touch(Ttl::Keep),
            OpKind::Incr(-1),
            OpKind::IncrUnsigned(2),
            OpKind::DecrUnsigned(3),
        ];
        let extended = [
            ExtendedOp::Require { test: Requirement::TtlBelow(7), next: 1 },
            ExtendedOp::SetRange { offset: 3, bytes: value() },
            ExtendedOp::AddDecimal(value()),
            ExtendedOp::CopyPrevious,
            ExtendedOp::Clear { shards: 3, listed: 7 },
        ];
        let mut ops =
            plain.map(|it| TxnOp::new("k", it).only_if(Precondition::Version(5))).to_vec();
        ops.extend(extended.map(|it| it.on("k").returning_value()));
        [
            KvCommand::Put { key: key(), value: value() },
            KvCommand::Append { key: key(), value: value() },
            KvCommand::Delete { key: key() },
            KvCommand::Cas { key: key(), expect: Expect::Version(1), value: value() },
            KvCommand::Batch(vec![Txn { guards: vec![KeyGuard { key: key(), revision: 6 }], ops }]),
            KvCommand::Tick(TICK),
            released_cancellation(&key()),
        ]
    }

    #[test]
    fn a_cancellation_keeps_its_released_bytes() {
        // Variant 4, one transaction, one guard, the key, the revision, and no operations.
        let released = b"\x04\x01\x01\x01k\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x00".to_vec();
        let cancel = KvWrite::Cancel { key: "k".into() };
        assert_eq!(labgob::encode(&cancel).unwrap(), released);
        assert_eq!(labgob::decode::<KvWrite>(&released).unwrap(), cancel);
        assert_eq!(KvWrite::from(labgob::decode::<KvCommand>(&released).unwrap()), cancel);
    }

    #[test]
    fn a_cancellation_gets_the_same_reply_as_its_transaction() {
        let key = Bytes::from("k");
        let batch = KvWrite::Batch(vec![KvWrite::logged_cancellation(&key)]);
        let reply = Kv::default().apply_write(&KvWrite::Cancel { key });
        assert_eq!(reply, Kv::default().apply_write(&batch));
        assert!(reply.is_cancelled());
    }

    #[test]
    fn a_batch_that_only_resembles_a_cancellation_stays_a_batch() {
        let txn = KvWrite::logged_cancellation(&Bytes::from("k"));
        let with_op = Transaction { ops: vec![KeyOp::get("k")], ..txn.clone() };
        let mut other_revision = txn.clone();
        other_revision.guards[0].revision -= 1;
        for batch in [vec![with_op], vec![other_revision], vec![txn; 2]] {
            assert_eq!(decode_batch(batch.clone()), KvWrite::Batch(batch));
        }
    }

    #[test]
    fn a_write_has_the_digest_that_receipts_contain_for_its_command() {
        for command in commands() {
            assert_eq!(digest::of(&KvWrite::from(command.clone())), digest::of(&command));
        }
    }

    #[test]
    fn a_server_decodes_no_write_that_release_0_1_2_would_skip() {
        let op = KeyOp::new("k", Action::CopyPrevious).only_if(Precondition::Absent);
        let bytes = labgob::encode(&KvWrite::Batch(vec![op.into()])).unwrap();
        assert!(labgob::decode::<KvCommand>(&bytes).is_err());
        assert!(labgob::decode::<KvWrite>(&bytes).is_err());
    }

    #[test]
    fn a_write_has_the_bytes_of_its_command() {
        let shard = ShardId(1);
        let config = ConfigNum(2);
        let others = [
            GroupCommand::AdoptConfig(ShardConfig::first(2)),
            GroupCommand::InstallPiece { shard, config, offset: 3, total: 4, piece: "p".into() },
            GroupCommand::DeleteFrozenCopy { shard, config },
            GroupCommand::ConfirmDeletion { shard, config },
            GroupCommand::ClientOnce { token: "t".into(), command: KvCommand::Tick(TICK) },
            GroupCommand::Ticks(vec![(shard, TICK)]),
        ];
        for command in commands().map(GroupCommand::Client).into_iter().chain(others) {
            let bytes = labgob::encode(&command).unwrap();
            let write = GroupWrite::from(command);
            assert_eq!(labgob::encode(&write).unwrap(), bytes, "{write:?}");
            assert_eq!(labgob::decode::<GroupWrite>(&bytes).unwrap(), write);
        }
    }
}
