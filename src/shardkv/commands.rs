//! Dispatches each committed command. A client's command goes to `serving.rs`, and the steps of a
//! migration go to `handoff.rs`. [`GroupWrite`] is the internal form of [`super::GroupCommand`].

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::GroupReply;
use super::store::write::GroupWrite;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::rsm::writes::AppliesWrites;
use labrpc::Index;

impl AppliesWrites for ShardKv {
    type Write = GroupWrite;

    fn apply_write(&mut self, command: &GroupWrite) -> GroupReply {
        match command {
            // A client's command needs a session and goes through `apply_write_once`.
            GroupWrite::Client(_) | GroupWrite::ClientOnce { .. } => GroupReply::Changed(false),
            GroupWrite::AdoptConfig(config) => GroupReply::Changed(self.adopt(config)),
            GroupWrite::InstallPiece { shard, config, offset, total, piece } => {
                GroupReply::Changed(self.install(*shard, *config, *offset, *total, piece))
            }
            GroupWrite::DeleteFrozenCopy { shard, config } => self.delete(*shard, *config),
            GroupWrite::ConfirmDeletion { shard, config } => {
                GroupReply::Changed(self.awaiting_delete.remove(&(*shard, *config)).is_some())
            }
            GroupWrite::Ticks(ticks) => {
                self.tick(ticks);
                GroupReply::Changed(true)
            }
        }
    }

    fn apply_write_once(
        &mut self,
        index: Index,
        by: (SessionId, u64),
        command: &GroupWrite,
    ) -> ApplyOutcome<GroupReply> {
        let Some((command, token)) = command.of_client() else {
            // Clients must not send the group's own commands.
            return ApplyOutcome::Refused(GroupReply::Changed(false));
        };
        bug!(self, TokenIgnored => let token = None);
        self.execute(index, by, command, token)
    }

    fn cached_outcome(
        &self,
        (session, seq): (SessionId, u64),
        command: &GroupWrite,
        is_leader: bool,
    ) -> Option<ApplyOutcome<GroupReply>> {
        let Some((command, _)) = command.of_client() else {
            return Some(ApplyOutcome::Refused(GroupReply::Changed(false)));
        };
        let shard = self.shard_of(command.key());
        match self.refusal(shard) {
            None => {
                let outcome = self.owned.rows().get(&shard)?.cached_reply(session, seq)?;
                Some(outcome.map(GroupReply::Done))
            }
            // Refusing here is only an optimization that keeps most misdirected commands out of the
            // log. `execute` rejects the rest.
            Some(refusal) if is_leader && !bug!(self, WriteRevivesDeletedShard) => {
                Some(ApplyOutcome::Refused(refusal))
            }
            Some(_) => None,
        }
    }
}
