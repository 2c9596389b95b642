//! Holds the requests of clients back while the state lacks background work that they could notice,
//! such as the expiry of keys after a downtime. See [`Reconciler::is_behind`].
//!
//! On full disks, that work could take any time, so requests do not wait for it.
//!
//! [`Reconciler::is_behind`]: crate::rsm::Reconciler::is_behind

use super::Driver;
use super::reads::Readers;
use crate::rsm::machine::StateMachine;

pub(super) struct HeldRequests<M: StateMachine> {
    /// Commands that are not in the log yet.
    commands: Vec<labrpc::Request>,
    /// Queries whose index is applied. Any later state answers them as well.
    readers: Readers<M>,
}

impl<M: StateMachine> HeldRequests<M> {
    pub(super) fn new() -> HeldRequests<M> {
        HeldRequests { commands: Vec::new(), readers: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.commands.len() + self.readers.len()
    }
}

impl<M: StateMachine> Driver<M> {
    /// Whether this server leads, but has not applied the no-op of its term. It then does not know
    /// the state that a new command would meet.
    pub(super) fn lacks_own_term(&self) -> bool {
        self.has_noops && self.reconciler.as_ref().is_some_and(|it| it.can_fall_behind()) && {
            let (term, is_leader) = self.node.state();
            is_leader && self.checkpoints.applied.term != term
        }
    }

    pub(super) fn is_behind(&self) -> bool {
        let is_behind =
            self.reconciler.as_ref().is_some_and(|it| it.is_behind(self.replica.machine()));
        is_behind || self.lacks_own_term()
    }

    pub(super) fn must_hold(&self) -> bool {
        self.is_behind() && (self.lacks_own_term() || !self.leads_full_group())
    }

    fn can_hold(&self) -> bool {
        self.node.state().1 && self.held.len() < self.config.max_waiting_reads
    }

    pub(super) fn hold_command(&mut self, request: labrpc::Request) {
        if self.can_hold() { self.held.commands.push(request) } else { self.turn_away(&request) }
    }

    /// Answers queries whose index is applied, as soon as the state is current.
    pub(super) fn answer_when_current(&mut self, readers: Readers<M>) {
        if !self.must_hold() {
            return readers
                .into_iter()
                .for_each(|(request, query)| self.answer_when_unlocked(request, query));
        }
        for reader in readers {
            if self.can_hold() { self.held.readers.push(reader) } else { self.turn_away(&reader.0) }
        }
    }

    /// Serves the held requests if they need not wait any more, or if this server no longer leads.
    pub(super) fn release_held(&mut self) -> bool {
        if self.held.len() == 0 || self.node.state().1 && self.must_hold() {
            return false;
        }
        let HeldRequests { commands, readers } =
            std::mem::replace(&mut self.held, HeldRequests::new());
        self.answer_when_current(readers);
        for request in commands {
            // In a full group, `Reconciler::prepare` might hold the command again, forever.
            let is_stuck = self.is_behind() && !self.must_hold();
            if is_stuck { self.turn_away(&request) } else { self.handle(request, true) }
        }
        true
    }
}
