//! How a server answers queries: from its state, when Raft has determined the index of the read and
//! the server has applied it (thesis 6.4), or after a read barrier in the log.

use super::replies::rejection;
use super::{Driver, Waiter};
use crate::raft::{Index, ProposeError, ReplyFuture};
use crate::rsm::bugs::bug;
use crate::rsm::config::Reads;
use crate::rsm::machine::StateMachine;
use crate::rsm::message::{Consistency, Response};
use crate::rsm::observation::Observation;
use crate::rsm::replica::LogCommand;
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// Queries that wait for the same index or log entry.
pub(super) type Readers<M> = Vec<(labrpc::Request, <M as StateMachine>::Query)>;

/// Queries that need an index from Raft.
pub(super) struct IndexedReads<M: StateMachine> {
    /// Queries that the next request for an index will include.
    queued: Readers<M>,
    requested: Vec<RequestedIndex<M>>,
    /// The number of queries in both lists.
    pub(super) count: usize,
}

/// An index that Raft has been asked for, and the queries that wait for it.
struct RequestedIndex<M: StateMachine> {
    answer: ReplyFuture<Index>,
    readers: Readers<M>,
}

impl<M: StateMachine> IndexedReads<M> {
    pub(super) fn new() -> IndexedReads<M> {
        IndexedReads { queued: Vec::new(), requested: Vec::new(), count: 0 }
    }

    pub(super) fn push(&mut self, request: labrpc::Request, query: M::Query) {
        self.queued.push((request, query));
        self.count += 1;
    }

    /// Requests an index for the queued queries. Queries that arrive meanwhile wait and share the
    /// next index, so under load one round of heartbeats serves many. If `is_fast`, they need not
    /// wait.
    fn request_index(&mut self, is_fast: bool, request: impl FnOnce() -> ReplyFuture<Index>) {
        if self.queued.is_empty() || (!self.requested.is_empty() && !is_fast) {
            return;
        }
        let readers = std::mem::take(&mut self.queued);
        self.requested.push(RequestedIndex { answer: request(), readers });
    }

    /// Adds the queries whose index Raft has determined, or failed to determine, to `answered`.
    #[inline]
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        answered: &mut Vec<(Result<Index, ProposeError>, Readers<M>)>,
    ) {
        if self.requested.is_empty() {
            return;
        }
        let count = &mut self.count;
        self.requested.retain_mut(|read| match Pin::new(&mut read.answer).poll(context) {
            Poll::Ready(answer) => {
                *count -= read.readers.len();
                answered.push((answer, std::mem::take(&mut read.readers)));
                false
            }
            Poll::Pending => true,
        });
    }
}

impl<M: StateMachine> Driver<M> {
    /// Whether no further query may wait for an index from Raft.
    pub(super) fn has_too_many_reads(&self) -> bool {
        self.reads.count + self.follower_reads.count >= self.config.max_waiting_reads
    }

    /// Accepts a query that this server answers whether it leads or not.
    pub(super) fn accept_replica_query(
        &mut self,
        request: labrpc::Request,
        query: M::Query,
        consistency: Consistency,
    ) {
        match consistency {
            Consistency::Linearizable if bug!(self, StaleReadAsLinearizable) => {
                self.answer_queries(vec![(request, query)]);
            }
            // Only a leader can append a barrier. The others name the leader.
            Consistency::Linearizable if self.config.reads == Reads::ThroughLog => {
                self.queued_barrier_reads.push((request, query));
            }
            Consistency::Stale if self.has_caught_up || bug!(self, StaleReadAfterRestart) => {
                self.answer_stale_query(&request, &query);
            }
            Consistency::Linearizable | Consistency::Stale if self.has_too_many_reads() => {
                self.respond(&request, Response::Busy);
            }
            // Before it restarted, this server may have shown clients a later state. The first
            // index that Raft determines covers that state.
            Consistency::Linearizable | Consistency::Stale => {
                self.follower_reads.push(request, query);
            }
        }
    }

    /// Asks Raft for the indexes of the queued queries.
    pub(super) fn confirm_reads(&mut self) {
        let node = &self.node;
        // With a lease, Raft may answer at once.
        self.reads.request_index(self.has_lease, || node.read_owned());
        self.follower_reads.request_index(false, || node.follower_read());
    }

    /// Answers the queries whose indexes are known.
    pub(super) fn poll_confirming_reads(&mut self, context: &mut Context<'_>) -> bool {
        if self.reads.count + self.follower_reads.count == 0 {
            return false;
        }
        let mut answered = Vec::new();
        self.reads.poll(context, &mut answered);
        self.follower_reads.poll(context, &mut answered);
        let progress = !answered.is_empty();
        for (answer, readers) in answered {
            match answer {
                Ok(index) => {
                    assert!(
                        index <= self.replica.applied(),
                        "Raft confirms a read only after its index is applied"
                    );
                    self.has_caught_up = true;
                    self.answer_when_current(readers);
                }
                Err(ProposeError::NoEntryOfTerm) => self.queued_barrier_reads.extend(readers),
                Err(error) if bug!(in self.env.tuning(), RefusedReadsKeepPlaces) => {
                    self.reads.count += readers.len();
                    self.reject_readers(&readers, error);
                }
                Err(error) => self.reject_readers(&readers, error),
            }
        }
        progress
    }

    /// Proposes a read barrier for the queued queries. Only one barrier is in flight: queries that
    /// arrive meanwhile need a later one, and share it. So a slow log does not fill with barriers.
    pub(super) fn propose_read_barrier(&mut self) -> bool {
        let due = !self.queued_barrier_reads.is_empty()
            && (!self.barrier_in_flight || bug!(self, EachRetryIsLogged));
        if due {
            self.barrier_in_flight = true;
            let readers = std::mem::take(&mut self.queued_barrier_reads);
            self.propose(LogCommand::ReadBarrier, Waiter::Readers(readers));
        }
        due
    }

    pub(super) fn reject_readers(
        &self,
        readers: &[(labrpc::Request, M::Query)],
        error: ProposeError,
    ) {
        readers.iter().for_each(|(request, _)| self.respond(request, rejection(error)));
    }

    /// Answers queries from the current state.
    pub(super) fn answer_queries(&mut self, readers: Readers<M>) {
        readers.iter().for_each(|(request, query)| self.answer_query(request, query));
    }

    pub(super) fn answer_query(&mut self, request: &labrpc::Request, query: &M::Query) {
        let index = self.replica.applied();
        let answer = self.run_query(query);
        self.respond(request, Response::Read { index, answer });
    }

    fn answer_stale_query(&mut self, request: &labrpc::Request, query: &M::Query) {
        let age = if bug!(in self.env.tuning(), LeaderStatesNoAge) && self.node.state().1 {
            std::time::Duration::ZERO
        } else {
            self.env.now().since(self.node.view().current_at)
        };
        // Round up: the state must not seem newer than it is.
        let age_millis = age.as_nanos().div_ceil(1_000_000) as u64;
        let server = self.env.id();
        let index = self.replica.applied();
        let answer = self.run_query(query);
        self.respond(request, Response::StaleRead { server, index, age_millis, answer });
    }

    fn run_query(&mut self, query: &M::Query) -> M::Answer {
        let answer = self.replica.query(query);
        if M::is_query_refusal(&answer) && self.observer.is_some() {
            let index = self.replica.applied();
            let query = Bytes::from(labgob::encode(query).expect("it was decoded from a request"));
            self.observe(|_| Observation::Refused { index, request: &query, is_query: true });
        }
        answer
    }
}
