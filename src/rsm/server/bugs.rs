//! The planted bugs of the driver that need more than one line.

use super::{Driver, Waiter};
use crate::rsm::machine::StateMachine;
use crate::rsm::replica::Replica;

impl<M: StateMachine> Driver<M> {
    /// `ack-on-append`: replies to a client as soon as its command is proposed.
    pub(super) fn reply_before_commit(&mut self, waiter: &Waiter<M>, command: &[u8]) {
        if let Waiter::Client(key) = waiter
            && self.node.state().1
            && self.proposals.is_empty()
            && self.node.view().last.index == self.replica.applied()
        {
            // Compute the reply that the client would get after the commit, on a copy of the state.
            let applied = self.replica.applied();
            let state = self.replica.snapshot();
            let settings = self.replica.settings().clone();
            let copy = Replica::<M>::restore(self.config, settings, applied, &state);
            let outcome = copy.expect("it is a snapshot").apply(applied.next(), command);
            self.reply_outcome(*key, &outcome);
        }
    }
}
