//! The planted bugs of the clerk that need more than one line.

use super::{ServiceClerk, encoded};
use crate::rsm::machine::StateMachine;
use crate::rsm::message::Request;
use bytes::Bytes;

impl<M: StateMachine> ServiceClerk<M> {
    /// `retry-new-seq`: gives the retry of a command a new sequence number.
    pub(super) fn renumber(
        &mut self,
        request: &Request<M::Command, M::Query>,
        is_retry: bool,
    ) -> Option<Bytes> {
        match *request {
            Request::Operate { session, ref command, .. } if is_retry => {
                self.seq += 1;
                Some(encoded::<_, M::Query>(
                    &Request::Operate { session, seq: self.seq, command },
                    0,
                ))
            }
            _ => None,
        }
    }
}
