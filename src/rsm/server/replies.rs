//! How the driver replies to those who wait for a log entry.

use super::{Driver, Waiter};
use crate::raft::{self, Index, ProposeError, Term};
use crate::rsm::bugs::bug;
use crate::rsm::machine::{StateMachine, TooLarge};
use crate::rsm::message::Response;
use crate::rsm::pending_replies::OperationKey;
use crate::rsm::sessions::ApplyOutcome;
use labrpc::NodeId;
use std::collections::BTreeMap;

impl<M: StateMachine> Driver<M> {
    /// Figure 2, leaders, second rule: respond once the entry is applied.
    ///
    /// Replies to the waiters of all entries up to `index`, which were applied or are covered by a
    /// snapshot. The waiter of the entry at `index` gets `outcome`, if `has_term` accepts the term
    /// of the waiter. The other waiters are abandoned.
    pub(super) fn reply_up_to(
        &mut self,
        index: Index,
        has_term: impl Fn(Term) -> bool,
        outcome: &ApplyOutcome<M::Reply>,
    ) {
        while let Some(first) = self.waiters.first_entry().filter(|it| it.key().0 <= index) {
            let ((at, term), waiter) = first.remove_entry();
            if at < index || !(has_term(term) || bug!(self, ReplyByIndexOnly)) {
                self.abandon(waiter);
                continue;
            }
            match waiter {
                Waiter::Client(key) => self.reply_outcome(key, outcome),
                Waiter::Readers(readers) => {
                    self.barrier_in_flight = false;
                    self.answer_when_current(readers);
                }
                Waiter::Reconciler(_) => self.reconciling.in_log -= 1,
                Waiter::Barrier(request) => self.respond(&request, Response::Committed(index)),
            }
        }
    }

    /// Abandons the waiters of earlier terms after a change of leadership. Their entries may still
    /// be committed, but this server may never learn of it.
    pub(super) fn check_leadership(&mut self) {
        let (term, is_leader) = self.node.state();
        let leader_term = is_leader.then_some(term);
        if std::mem::replace(&mut self.leader_term, leader_term) == leader_term
            || bug!(self, ReplyByIndexOnly)
        {
            return;
        }
        let (kept, lost): (BTreeMap<_, _>, BTreeMap<_, _>) = std::mem::take(&mut self.waiters)
            .into_iter()
            .partition(|((_, term), _)| Some(*term) == leader_term);
        self.waiters = kept;
        lost.into_values().for_each(|waiter| self.abandon(waiter));
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        self.node.view().leader
    }

    /// Replies to a waiter whose entry may or may not be committed.
    pub(super) fn abandon(&mut self, waiter: Waiter<M>) {
        let leader = self.leader();
        match waiter {
            Waiter::Client(key) => self.reply(key, &Response::Unknown(leader)),
            Waiter::Reconciler(_) => self.reconciling.in_log -= 1,
            // These have no effect, so the client can safely retry them.
            Waiter::Readers(_) | Waiter::Barrier(_) => {
                self.reject(waiter, ProposeError::NotLeader(leader));
            }
        }
    }

    /// Replies to a waiter whose command Raft did not accept.
    pub(super) fn reject(&mut self, waiter: Waiter<M>, error: ProposeError) {
        match waiter {
            Waiter::Client(key) => self.reply(key, &rejection(error)),
            Waiter::Barrier(request) => self.respond(&request, rejection(error)),
            Waiter::Reconciler(command) => self.reject_background(command, error),
            Waiter::Readers(readers) => {
                if !bug!(in self.env.tuning(), LostBarrierBlocksReads) {
                    self.barrier_in_flight = false;
                }
                self.reject_readers(&readers, error);
            }
        }
    }

    pub(super) fn response<'a>(
        &self,
        outcome: &'a ApplyOutcome<M::Reply>,
    ) -> Response<&'a M::Reply, M::Answer> {
        match outcome {
            ApplyOutcome::Registered(session) => Response::Registered(*session),
            ApplyOutcome::Executed(index, reply)
            | ApplyOutcome::Repeated(index, reply)
            | ApplyOutcome::SessionlessDone(index, reply) => {
                Response::Done { index: *index, reply }
            }
            ApplyOutcome::Refused(reply) => Response::RefusedByState(reply),
            ApplyOutcome::Expired => Response::Expired,
            ApplyOutcome::Stale => Response::Stale,
            ApplyOutcome::Nothing => Response::Unknown(self.leader()),
        }
    }

    pub(super) fn reply_outcome(&mut self, key: OperationKey, outcome: &ApplyOutcome<M::Reply>) {
        let response = self.response(outcome);
        self.reply(key, &response);
    }

    /// Sends the response to every request that waits for the operation.
    pub(super) fn reply(&mut self, key: OperationKey, response: &Response<&M::Reply, M::Answer>) {
        self.admission.forget(key);
        for request in self.pending_replies.take(key) {
            self.respond(&request, response.clone());
        }
    }

    #[track_caller]
    pub(super) fn respond(
        &self,
        request: &labrpc::Request,
        response: Response<&M::Reply, M::Answer>,
    ) {
        // After a failed read, the response may be wrong. The server is about to stop.
        if self.replica.view().check().is_err() {
            return;
        }
        let bytes = labgob::encode(&response).expect("responses are far below the limit");
        self.env.reply(request, bytes);
    }
}

/// The response to a request that Raft rejected. The request had no effect.
pub(super) fn rejection<R, A>(error: ProposeError) -> Response<R, A> {
    match error {
        ProposeError::NotLeader(leader) => Response::NotLeader(leader),
        ProposeError::TooLarge(size) => {
            Response::TooLarge(TooLarge { size: size as u64, limit: raft::MAX_COMMAND as u64 })
        }
        // `Change` concerns membership changes, which clients of a service do not request.
        ProposeError::Busy | ProposeError::NoEntryOfTerm | ProposeError::Change(_) => {
            Response::Busy
        }
    }
}
