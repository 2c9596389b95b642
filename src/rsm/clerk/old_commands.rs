//! A rare decision for simulations: a clerk sends a command again, long after its reply.
//!
//! The network might do so at any time. But its duplicates are seldom late enough to outlive a
//! session, or to meet a shard that has moved away and back.

use super::{ServiceClerk, encoded};
use crate::rsm::machine::StateMachine;
use crate::rsm::message::Request;
use labrpc::{NodeId, Time};

/// The number of commands from which a clerk chooses.
const KEPT: usize = 8;

impl<M: StateMachine> ServiceClerk<M> {
    /// Keeps this request if it is a command, and sends one of the kept commands.
    #[cold]
    pub(super) fn repeat_old_command(
        &mut self,
        server: NodeId,
        request: &Request<M::Command, M::Query>,
    ) {
        if matches!(request, Request::Operate { .. } | Request::ApplyIdempotent(_)) {
            self.old_commands.push((self.kinds.for_request(request), encoded(request, 0)));
        }
        if !self.old_commands.is_empty() {
            let nth = self.env.next_id_in_boot() as usize % self.old_commands.len();
            let (kind, body) = self.old_commands[nth].clone();
            drop(self.env.start_call(server, kind, body, Time::NEVER));
            if self.old_commands.len() > KEPT {
                self.old_commands.remove(nth);
            }
        }
    }
}
