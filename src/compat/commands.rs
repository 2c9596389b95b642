//! Converts the released commands and queries of the key/value stores.

use crate::kvraft::operation::KvCommand;
use crate::kvraft::write::KvWrite;
use crate::shardkv::operation::GroupCommand;
use crate::shardkv::write::GroupWrite;
use kvapi::Txn;
use kvapi::internal::Transaction;

impl From<KvCommand> for KvWrite {
    fn from(command: KvCommand) -> KvWrite {
        match command {
            KvCommand::Put { key, value } => KvWrite::Put { key, value },
            KvCommand::Append { key, value } => KvWrite::Append { key, value },
            KvCommand::Delete { key } => KvWrite::Delete { key },
            KvCommand::Cas { key, expect, value } => KvWrite::Cas { key, expect, value },
            KvCommand::Batch(batch) => KvWrite::Batch(batch.into_iter().map(Txn::into).collect()),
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
    use crate::kvraft::operation::Expect;
    use crate::rsm::digest;
    use crate::shardmaster::types::{ConfigNum, ShardConfig, ShardId};
    use bytes::Bytes;
    use kvapi::internal::{Action, KeyOp};
    use kvapi::{ClockTick, ExtendedOp, KeyGuard, OpKind, Precondition, Requirement, Ttl, TxnOp};

    const TICK: ClockTick = ClockTick { from: 1, to: 2 };

    fn commands() -> [KvCommand; 6] {
        let (key, value) = (|| Bytes::from("k"), || Bytes::from("v"));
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
        ]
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
        let (shard, config) = (ShardId(1), ConfigNum(2));
        let others = [
            GroupCommand::AdoptConfig(ShardConfig::first(2)),
            GroupCommand::InstallPiece { shard, config, offset: 3, total: 4, piece: "p".into() },
            GroupCommand::DeleteFrozenCopy { shard, config },
            GroupCommand::ConfirmDeletion { shard, config },
            GroupCommand::ClientOnce { token: "t".into(), command: KvCommand::Tick(TICK) },
            GroupCommand::Ticks(vec![(shard, TICK)]),
        ];
        for command in commands().map(GroupCommand::Client).into_iter().chain(others) {
            let (bytes, write) = (labgob::encode(&command).unwrap(), GroupWrite::from(command));
            assert_eq!(labgob::encode(&write).unwrap(), bytes, "{write:?}");
            assert_eq!(labgob::decode::<GroupWrite>(&bytes).unwrap(), write);
        }
    }
}
