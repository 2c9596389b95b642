//! Lets requests wait while another transaction has locked their keys.
//!
//! A state machine must answer each entry at once, so it can only refuse such a request. If clients
//! polled instead, they would fill the log, and would lose each race against the next transaction.

use super::Driver;
use crate::rsm::machine::StateMachine;
use crate::rsm::message::Response;
use futures::FutureExt;
use labrpc::{Index, Sleep, Time};
use std::task::Context;
use std::time::Duration;

/// After this time, a request gets its refusal. Its client would soon try another server.
const MAX_WAIT: Duration = Duration::from_millis(250);

enum Waiting<M: StateMachine> {
    Command(M::Command),
    /// With the last entry that was applied when its wait began.
    Query(M::Query, Index),
}

pub(super) struct LockedRequests<M: StateMachine> {
    /// In the order of their arrival, each with the end of its wait.
    waiting: Vec<(labrpc::Request, Waiting<M>, Time)>,
    /// The last applied entry when the locks were last checked.
    checked_at: Index,
    timer: Option<Sleep>,
}

impl<M: StateMachine> LockedRequests<M> {
    pub(super) fn new() -> LockedRequests<M> {
        LockedRequests { waiting: Vec::new(), checked_at: Index(0), timer: None }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}

impl<M: StateMachine> Driver<M> {
    pub(super) fn must_wait_for_locks(&self, command: &M::Command) -> bool {
        self.replica.machine().meets_lock(command) && self.node.state().1
    }

    pub(super) fn wait_for_locks(&mut self, request: labrpc::Request, command: M::Command) {
        self.begin_wait(request, Waiting::Command(command));
    }

    /// Answers a query whose index is applied, as soon as its keys are not locked.
    pub(super) fn answer_when_unlocked(&mut self, request: labrpc::Request, query: M::Query) {
        let index = self.replica.applied();
        match self.replica.machine().query_meets_lock(&query, index) {
            None => self.answer_query(&request, &query),
            Some(locked) if locked.waits => self.begin_wait(request, Waiting::Query(query, index)),
            Some(locked) => self.respond(&request, Response::Read { index, answer: locked.answer }),
        }
    }

    fn begin_wait(&mut self, request: labrpc::Request, waiting: Waiting<M>) {
        if self.locked.len() >= self.config.max_waiting_reads {
            return self.turn_away(&request);
        }
        self.locked.waiting.push((request, waiting, self.env.now() + MAX_WAIT));
    }

    /// Serves the requests whose keys are free, and those that have waited long enough.
    pub(super) fn poll_locked(&mut self, context: &mut Context<'_>) -> bool {
        let Some(&(.., first_end)) = self.locked.waiting.first() else { return false };
        let index = self.replica.applied();
        let timer = self.locked.timer.get_or_insert_with(|| self.env.sleep_until(first_end));
        if timer.poll_unpin(context).is_pending() && self.locked.checked_at == index {
            return false;
        }
        self.locked.checked_at = index;
        self.locked.timer = None;
        let now = self.env.now();
        for (request, waiting, end) in std::mem::take(&mut self.locked.waiting) {
            match &waiting {
                Waiting::Command(command) if now < end && self.must_wait_for_locks(command) => {}
                Waiting::Command(_) => {
                    self.handle(request, false);
                    continue;
                }
                Waiting::Query(query, began) => {
                    let Some(locked) = self.replica.machine().query_meets_lock(query, *began)
                    else {
                        self.answer_query(&request, query);
                        continue;
                    };
                    if now >= end {
                        self.respond(&request, Response::Read { index, answer: locked.answer });
                        continue;
                    }
                }
            }
            self.locked.waiting.push((request, waiting, end));
        }
        true
    }
}
