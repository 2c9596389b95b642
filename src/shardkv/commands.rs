//! Dispatches each committed command. A client's command goes to `serving.rs`, and the steps of a
//! migration go to `handoff.rs`. Those of two-phase commit go to `transaction/participant.rs`.

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::{GroupCommand, GroupReply};
use crate::rsm::machine::OwnSessions;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use labrpc::Index;

impl ShardKv {
    /// Executes a command that needs no session.
    pub(super) fn apply_own(&mut self, index: Index, command: &GroupCommand) -> GroupReply {
        match command {
            // A client's command needs a session and goes through `apply_once`.
            GroupCommand::Client(_)
            | GroupCommand::ClientOnce { .. }
            | GroupCommand::StampedWrite { .. } => GroupReply::Changed(false),
            GroupCommand::AdoptConfig(config) => GroupReply::Changed(self.adopt(config)),
            GroupCommand::InstallPiece { shard, config, offset, total, piece } => {
                GroupReply::Changed(self.install(*shard, *config, *offset, *total, piece))
            }
            GroupCommand::DeleteFrozenCopy { shard, config } => self.delete(*shard, *config),
            GroupCommand::ConfirmDeletion { shard, config } => {
                GroupReply::Changed(self.awaiting_delete.remove(&(*shard, *config)).is_some())
            }
            GroupCommand::Ticks(ticks) => {
                self.tick(ticks, None);
                GroupReply::Changed(true)
            }
            GroupCommand::Txn(command) => self.apply_step(index, command),
            GroupCommand::Upgrade => {
                GroupReply::Changed(!std::mem::replace(&mut self.is_upgraded, true))
            }
            GroupCommand::StampedTicks { stamp, ticks } => {
                self.tick(ticks, Some(*stamp));
                GroupReply::Changed(true)
            }
        }
    }
}

impl OwnSessions<ShardKv> for ShardKv {
    fn apply_once(
        &mut self,
        index: Index,
        session: SessionId,
        seq: u64,
        command: &GroupCommand,
    ) -> ApplyOutcome<GroupReply> {
        let stamp = command.write_stamp();
        let Some((command, token)) = command.of_client() else {
            // Clients must not send the group's own commands.
            return ApplyOutcome::Refused(GroupReply::Changed(false));
        };
        bug!(self, TokenIgnored => let token = None);
        self.execute(index, (session, seq), command, token, stamp)
    }

    fn cached_reply(
        &self,
        session: SessionId,
        seq: u64,
        command: &GroupCommand,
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
