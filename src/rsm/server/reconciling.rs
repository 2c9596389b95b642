//! Proposes the commands of the reconciler.
//!
//! A command that finds the log full waits here, and gets the next free place. Otherwise clients
//! would take that place, and the reconciler would repeat its work, such as the fetch of a shard.

use super::{Driver, Waiter, encoded};
use crate::raft::{Index, ProposeError, Term};
use crate::rsm::bugs::bug;
use crate::rsm::machine::StateMachine;
use crate::rsm::reconciler::ERROR_BACKOFF;
use crate::rsm::replica::LogCommand;
use bytes::Bytes;
use futures::FutureExt;
use labrpc::{Sleep, settings};
use std::task::Context;
use std::time::Duration;

/// The pause of the reconciler after a command for which the disk had no room.
const NO_ROOM_BACKOFF: Duration = Duration::from_millis(500);

/// An encoded command of the reconciler.
#[derive(Clone)]
pub(super) struct BackgroundCommand {
    bytes: Bytes,
    /// The command waits only while this server leads this term.
    leader_term: Option<Term>,
    /// Whether commands of clients may have entered the log since the reconciler returned it.
    has_waited: bool,
}

#[derive(Default)]
pub(super) struct Reconciling {
    /// The number of commands that are proposed, but not yet applied, lost or rejected.
    pub in_log: usize,
    /// How many of them Raft has not answered.
    unanswered: usize,
    /// The commands that wait for room in the log, in order.
    pub waiting: Vec<BackgroundCommand>,
    /// The last applied entry at the last proposal. Each later one makes room.
    applied: Index,
    /// Set after Raft has rejected a command.
    backoff: Option<Sleep>,
}

impl Reconciling {
    pub fn on_answer(&mut self, is_accepted: bool) {
        self.unanswered -= 1;
        if is_accepted {
            // Commands may be lost, but they must keep their order.
            self.waiting.clear();
        }
    }
}

impl<M: StateMachine> Driver<M> {
    pub(super) fn poll_reconciler(&mut self, context: &mut Context<'_>) -> bool {
        let leader_term = self.leader_term.filter(|_| !self.lacks_own_term());
        let Some(reconciler) = &mut self.reconciler else { return false };
        let it = &mut self.reconciling;
        it.waiting.retain(|command| command.leader_term == leader_term);
        it.backoff.take_if(|backoff| backoff.poll_unpin(context).is_ready());
        if !it.waiting.is_empty() {
            reconciler.on_delay();
            it.waiting.iter_mut().for_each(|command| command.has_waited = true);
        }
        // A new command must not enter the queue before one that Raft may still reject.
        let must_pause =
            if it.waiting.is_empty() { it.backoff.is_some() } else { it.unanswered > 0 };
        if must_pause {
            return false;
        }
        let open = it.in_log + it.waiting.len();
        let commands = reconciler.poll(context, self.replica.machine(), leader_term, open);
        let has_commands = !commands.is_empty();
        for command in commands {
            let bytes = encoded(&LogCommand::Sessionless(&command));
            let open = self.reconciling.in_log + self.reconciling.waiting.len();
            if !self.admit_background(&command, bytes.len(), open) {
                // The reconciler repeats what is lost.
                self.reconciling.backoff = Some(self.env.sleep(NO_ROOM_BACKOFF));
                continue;
            }
            if bug!(self, ConfigNotInLog) || bug!(self, LocalClockExpiry) {
                self.replica.apply(self.replica.applied(), &bytes);
                continue;
            }
            let command = BackgroundCommand { bytes, leader_term, has_waited: false };
            if settings::DUPLICATE_BACKGROUND_COMMANDS.happens(&self.env) {
                self.reconciling.waiting.push(command.clone());
            }
            self.reconciling.waiting.push(command);
        }
        self.propose_waiting() || has_commands
    }

    fn propose_waiting(&mut self) -> bool {
        let it = &mut self.reconciling;
        let applied = self.replica.applied();
        if it.waiting.is_empty() || it.backoff.is_some() && it.applied == applied {
            return false;
        }
        it.applied = applied;
        it.backoff = None;
        it.in_log += it.waiting.len();
        it.unanswered += it.waiting.len();
        for mut command in std::mem::take(&mut it.waiting) {
            if let Some(reconciler) = self.reconciler.as_mut().filter(|_| command.has_waited)
                && let Ok(LogCommand::Sessionless(mut decoded)) = labgob::decode(&command.bytes)
            {
                reconciler.renew(&mut decoded);
                command.bytes = encoded(&LogCommand::Sessionless(&decoded));
            }
            self.propose_encoded(command.bytes.clone(), Waiter::Reconciler(command));
        }
        true
    }

    pub(super) fn reject_background(&mut self, command: BackgroundCommand, error: ProposeError) {
        self.reconciling.in_log -= 1;
        self.reconciling.backoff = Some(self.env.sleep(ERROR_BACKOFF));
        if error == ProposeError::Busy {
            self.reconciling.waiting.push(command);
        }
    }
}
