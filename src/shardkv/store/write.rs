//! The internal form of a group's commands.

use super::receipts::MAX_TOKEN;
use crate::kvraft::store::write::{KvWrite, within};
use crate::rsm::machine::TooLarge;
use crate::rsm::writes::LoggedWrite;
use crate::shardmaster::types::{ConfigNum, ShardConfig, ShardId};
use bytes::Bytes;
use kvapi::ClockTick;
use serde::{Deserialize, Serialize};

/// The internal form of [`GroupCommand`](crate::shardkv::GroupCommand), which documents the
/// variants. Logs contain the position of a variant, so a new one goes last.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum GroupWrite {
    Client(KvWrite),
    AdoptConfig(ShardConfig),
    InstallPiece { shard: ShardId, config: ConfigNum, offset: u64, total: u64, piece: Bytes },
    DeleteFrozenCopy { shard: ShardId, config: ConfigNum },
    ConfirmDeletion { shard: ShardId, config: ConfigNum },
    ClientOnce { token: Bytes, command: KvWrite },
    Ticks(Vec<(ShardId, ClockTick)>),
}

impl GroupWrite {
    /// The command of a client, with its token if it has one; `None` for the group's own commands.
    pub(crate) fn of_client(&self) -> Option<(&KvWrite, Option<&Bytes>)> {
        match self {
            GroupWrite::Client(command) => Some((command, None)),
            GroupWrite::ClientOnce { token, command } => Some((command, Some(token))),
            _ => None,
        }
    }
}

impl LoggedWrite for GroupWrite {
    fn is_idempotent(&self) -> bool {
        matches!(self, GroupWrite::DeleteFrozenCopy { .. })
    }

    fn generated_bytes(&self) -> u64 {
        self.of_client().map_or(0, |(command, _)| command.generated_bytes())
    }

    fn adds_data(&self) -> bool {
        matches!(self, GroupWrite::InstallPiece { .. })
            || self.of_client().is_some_and(|(command, _)| command.adds_data())
    }

    fn cancellation(&self) -> Option<GroupWrite> {
        self.of_client()?.0.cancellation().map(GroupWrite::Client)
    }

    fn check_size(&self) -> Result<(), TooLarge> {
        let Some((command, token)) = self.of_client() else { return Ok(()) };
        token.map_or(Ok(()), |token| within(token, MAX_TOKEN))?;
        command.check_size()
    }
}
