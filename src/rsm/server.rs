//! The driver of a replicated service: one task for each server.
//!
//! The driver accepts requests, proposes commands to Raft, applies committed entries and replies to
//! clients.
//!
//! The most frequent replies to a command are:
//!
//! * its outcome, if the command was applied;
//! * `NotLeader` or `Busy`, if Raft did not accept it;
//! * `Unknown`, if this server lost leadership before it learned the outcome.
//!
//! A waiter is identified by the index *and* the term of its entry, because the entry of another
//! leader may replace an uncommitted one at the same index (thesis 3.5).

mod admission;
mod bugs;
mod checkpoints;
mod encoding;
pub(crate) mod holding;
mod locked;
mod parts;
mod queues;
mod reads;
mod reconciling;
mod replies;

pub use self::parts::{ServerConfig, ServerParts};

use self::admission::Admission;
use self::checkpoints::Checkpoints;
use self::encoding::{encoded, may_take_long};
use self::holding::HeldRequests;
use self::locked::LockedRequests;
use self::reads::{IndexedReads, Readers};
use self::reconciling::{BackgroundCommand, Reconciling};
use super::bugs::bug;
use super::config::{Reads, ServiceConfig};
use super::digest;
use super::machine::StateMachine;
use super::message::{CLOCK, ROOM, Request, Response};
use super::observation::{Observation, Observer};
use super::pending_replies::{OperationKey, PendingReplies};
use super::reconciler::Reconciler;
use super::replica::{LogCommand, Replica, UnknownOperation};
use super::sessions::{ApplyOutcome, SessionId};
use super::storage::Storage;
use super::wall_clock;
use crate::engine::EngineError;
use crate::gauge;
use crate::raft::{
    self, Delivery, Entry, EntryId, Index, Node, Payload, ProposeError, ReplyFuture, Term,
};
use bytes::Bytes;
use labrpc::inspection::{StateMark, StateOrigin};
use labrpc::{Env, settings};
use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

/// The bytes of entries that a server applies in far less than a heartbeat.
const QUICK_BYTES: usize = 1 << 20;

/// A running server of a service. Clones are handles to the same server.
#[derive(Clone)]
pub struct Server {
    node: Node,
    storage: Storage,
    #[cfg_attr(not(feature = "sim"), expect(dead_code))]
    diverted: Diverted,
}

/// A kind of requests that are not for the service, and their handler.
type Diverted = Arc<OnceLock<(labrpc::Kind, Box<dyn Fn(labrpc::Request) + Send + Sync>)>>;

impl Server {
    /// Passes the requests of one kind to `handler`. A real host separates such requests itself.
    #[cfg(feature = "sim")]
    pub(crate) fn divert(
        &self,
        kind: labrpc::Kind,
        handler: impl Fn(labrpc::Request) + Send + Sync + 'static,
    ) {
        _ = self.diverted.set((kind, Box::new(handler)));
    }

    /// Starts Raft with the state on the disk, and serves requests until the node stops. `observer`
    /// receives each [`Observation`].
    ///
    /// # Errors
    /// [`raft::BootError`], if the disk fails, or if the server must not use the files on it.
    pub async fn boot<C: ServerConfig>(
        env: Env,
        config: C,
        observer: Option<Observer>,
    ) -> Result<Server, raft::BootError> {
        let parts = config.into_parts(&env);
        Box::pin(Server::start(env, parts, observer)).await
    }

    async fn start<M: StateMachine>(
        env: Env,
        parts: ServerParts<M>,
        observer: Option<Observer>,
    ) -> Result<Server, raft::BootError> {
        let ServerParts { raft, options, service: config, settings, mut reconciler } = parts;
        let raft = raft::Config { snapshots_are_equal: M::HAS_EQUAL_SNAPSHOTS, ..raft };
        let has_lease = raft.lease.is_some();
        let has_noops = raft.noop_on_election;
        let knows_members = !raft.membership.voters.is_empty();
        let chunk = raft.chunk;
        let (node, storage, initial) = Storage::boot(&env, (raft, options), config).await?;
        reconciler.iter_mut().for_each(|reconciler| reconciler.attach(&node));
        let diverted = Diverted::default();
        let driver: Driver<M> = Driver {
            diverted: diverted.clone(),
            checks_gauges: gauge::are_checked(&env.tuning()),
            next_showing: None,
            env: env.clone(),
            node: node.clone(),
            config,
            observer,
            replica: Replica::new(config, settings).tuned(&env.tuning()),
            checkpoints: Checkpoints::new(storage.clone(), &initial, knows_members, chunk),
            admission: Admission::new(storage.room.clone()),
            pending_replies: PendingReplies::new(&env.tuning()),
            proposals: VecDeque::new(),
            waiters: BTreeMap::new(),
            reads: IndexedReads::new(),
            follower_reads: IndexedReads::new(),
            queued_barrier_reads: Vec::new(),
            barrier_in_flight: false,
            held: HeldRequests::new(),
            locked: LockedRequests::new(),
            has_lease,
            has_noops,
            has_caught_up: false,
            leader_term: None,
            reconciler,
            reconciling: Reconciling::default(),
        };
        Box::new(driver).spawn(&env);
        Ok(Server { node, storage, diverted })
    }

    /// The Raft node, for its status, leadership transfers and membership changes. Do not call
    /// [`Node::deliver`]: the service needs all deliveries.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The checkpoints of this server, for monitoring and scrubbing.
    pub fn storage(&self) -> &Storage {
        &self.storage
    }
}

/// What waits for a log entry.
enum Waiter<M: StateMachine> {
    /// The clients that wait for the outcome of this operation.
    Client(OperationKey),
    /// Queries that run on the state after the entry.
    Readers(Readers<M>),
    /// The reconciler. It gets no reply, because it reads the state.
    Reconciler(BackgroundCommand),
    /// A [`Request::Barrier`].
    Barrier(labrpc::Request),
}

/// A command that Raft has not yet accepted or rejected.
struct Proposal<M: StateMachine> {
    answer: ReplyFuture<EntryId>,
    waiter: Waiter<M>,
}

/// Why a server must stop.
#[derive(Debug, thiserror::Error)]
enum StopReason {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("{0}: the server stops; upgrade it to the version of the other servers")]
    UnknownOperation(#[from] UnknownOperation),
}

struct Driver<M: StateMachine> {
    env: Env,
    node: Node,
    config: ServiceConfig,
    observer: Option<Observer>,
    replica: Replica<M>,
    checkpoints: Checkpoints,
    admission: Admission,
    pending_replies: PendingReplies<labrpc::Request>,
    /// The proposals without an answer. Raft answers them in this order.
    proposals: VecDeque<Proposal<M>>,
    waiters: BTreeMap<(Index, Term), Waiter<M>>,
    /// Queries that only a leader answers.
    reads: IndexedReads<M>,
    /// Queries that this server also answers as a follower.
    follower_reads: IndexedReads<M>,
    /// Queries that the next read barrier will include.
    queued_barrier_reads: Readers<M>,
    barrier_in_flight: bool,
    held: HeldRequests<M>,
    locked: LockedRequests<M>,
    /// True if each leader begins its term with a no-op.
    has_noops: bool,
    /// True if leases are enabled. A read may then need no round of heartbeats.
    has_lease: bool,
    /// True if the state includes everything that this server had applied before it started.
    has_caught_up: bool,
    /// This server's term if it was the leader when the driver last checked.
    leader_term: Option<Term>,
    reconciler: Option<Box<dyn Reconciler<M>>>,
    reconciling: Reconciling,
    diverted: Diverted,
    checks_gauges: bool,
    /// Only in a simulation that checks the queues.
    next_showing: Option<labrpc::Sleep>,
}

impl<M: StateMachine> Driver<M> {
    /// Not inlined, so that other packages link to the drivers that this one has compiled.
    #[inline(never)]
    fn spawn(self: Box<Self>, env: &Env) {
        env.spawn(self.run());
    }

    async fn run(mut self: Box<Self>) {
        match poll_fn(|context| self.poll(context)).await {
            StopReason::Engine(error) => self.checkpoints.storage.fail(error),
            reason => match self.env.halt(&reason.to_string()).await {},
        }
    }

    /// Makes all progress that is possible now. Completes only if the server must stop, with the
    /// reason.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<StopReason> {
        self.show_state(&self.replica);
        loop {
            let mut progress = self.accept_requests(context);
            progress |= self.poll_proposals(context);
            progress |= self.poll_checkpoint(context);
            progress |= self.poll_upkeep(context);
            match self.poll_deliveries(context) {
                Ok(delivered) => progress |= delivered,
                Err(error) => return Poll::Ready(error),
            }
            progress |= self.poll_confirming_reads(context);
            progress |= self.propose_read_barrier();
            // After the deliveries, so that a client still gets the outcome if its entry was
            // applied before leadership changed.
            self.check_leadership();
            progress |= self.poll_reconciler(context);
            progress |= self.release_held();
            progress |= self.poll_locked(context);
            progress |= self.poll_admission(context);
            if let Err(error) = self.replica.view().check() {
                return Poll::Ready(error.into());
            }
            if !progress {
                if self.checks_gauges {
                    self.check_gauges();
                }
                self.show_queues(context);
                return Poll::Pending;
            }
        }
    }

    // --- requests

    /// Handles client requests. A Put arrives as [`Request::Operate`]: a known duplicate gets its
    /// saved reply, and a new command goes to Raft through `submit`.
    fn accept_requests(&mut self, context: &mut Context<'_>) -> bool {
        let mut progress = false;
        while let Poll::Ready(request) = self.env.poll_accept(context) {
            progress = true;
            if let Some((_, handler)) =
                self.diverted.get().filter(|(kind, _)| *kind == request.kind)
            {
                handler(request);
                continue;
            }
            self.handle(request, true);
        }
        self.confirm_reads();
        progress
    }

    /// `may_wait` is false for a command that has already waited for locks.
    fn handle(&mut self, request: labrpc::Request, may_wait: bool) {
        match labgob::decode(&request.body) {
            Ok(Request::Export { index, offset }) => self.export(request, index, offset),
            Ok(_) if settings::NEEDLESS_REFUSALS.happens(&self.env) => self.turn_away(&request),
            Ok(Request::Register { .. }) if self.replica.has_own_sessions() => {
                self.respond(&request, Response::Malformed)
            }
            Ok(Request::Register { nonce }) => {
                let command = LogCommand::<()>::Register { capacity: self.config.max_sessions };
                self.submit(
                    OperationKey::Register(request.from, nonce),
                    request,
                    encoded(&command),
                );
            }
            Ok(Request::Operate { .. } | Request::ApplyIdempotent(_)) if self.must_hold() => {
                self.hold_command(request);
            }
            Ok(Request::Operate { command, .. } | Request::ApplyIdempotent(command))
                if may_wait && self.must_wait_for_locks(&command) =>
            {
                self.wait_for_locks(request, command);
            }
            Ok(Request::Operate { session, seq, command }) => {
                self.submit_command(request, session, seq, command);
            }
            Ok(Request::ApplyIdempotent(command)) => self.submit_idempotent(request, command),
            Ok(Request::Query(query))
                if self.replica.machine().is_immutable(&query)
                    || (bug!(self, LocalRead) || bug!(self, QueryLatestStale))
                        && self.node.state().1 =>
            {
                self.answer_queries(vec![(request, query)]);
            }
            Ok(Request::Query(query)) => match self.config.reads {
                Reads::ReadIndex if self.has_too_many_reads() => self.turn_away(&request),
                Reads::ReadIndex => self.reads.push(request, query),
                Reads::ThroughLog => self.queued_barrier_reads.push((request, query)),
            },
            Ok(Request::LocalRead(query)) => self.answer_queries(vec![(request, query)]),
            Ok(Request::ReplicaQuery { query, consistency }) => {
                self.accept_replica_query(request, query, consistency);
            }
            Ok(Request::Barrier) => {
                self.propose(LogCommand::ReadBarrier, Waiter::Barrier(request));
            }
            Err(_) if request.kind == ROOM => self.report_room(&request),
            Err(_) if request.kind == CLOCK => wall_clock::report(&self.env, &request),
            Err(_) => self.respond(&request, Response::Malformed),
        }
    }

    /// A client stays with a server that is busy, so a follower names the leader instead.
    fn turn_away(&mut self, request: &labrpc::Request) {
        let refusal = match self.node.state() {
            (_, true) => Response::Busy,
            _ => Response::NotLeader(self.node.view().leader),
        };
        self.respond(request, refusal);
    }

    /// Proposes a client's command, unless its outcome is already decided.
    fn submit_command(
        &mut self,
        request: labrpc::Request,
        session: SessionId,
        seq: u64,
        command: M::Command,
    ) {
        let info = match M::admit(&command) {
            Ok(info) if info.is_internal => return self.respond(&request, Response::Malformed),
            Ok(info) => info,
            Err(error) => return self.respond(&request, Response::TooLarge(error)),
        };
        let (_, is_leader) = self.node.state();
        if let Some(outcome) = self.replica.cached_reply(session, seq, &command, is_leader) {
            if matches!(outcome, ApplyOutcome::Refused(_)) && self.observer.is_some() {
                self.observe_refusal(&LogCommand::Operate { session, seq, command });
            }
            return self.respond(&request, self.response(&outcome));
        }
        let prepared = self.prepare(&command);
        let Poll::Ready(prepared) = prepared else { return self.hold_command(request) };
        if self.admit(OperationKey::Operate(session, seq), &request, info) {
            let command = match prepared {
                Some(command) => encoded(&LogCommand::Operate { session, seq, command }),
                // Such a request has the encoding of its `LogCommand`. The log gets a copy, because
                // the body keeps the whole buffer of its connection.
                None => Bytes::copy_from_slice(&request.body),
            };
            self.submit(OperationKey::Operate(session, seq), request, command);
        }
    }

    fn submit_idempotent(&mut self, request: labrpc::Request, command: M::Command) {
        let info = match M::admit(&command) {
            Ok(info) => info,
            Err(error) => return self.respond(&request, Response::TooLarge(error)),
        };
        if !info.is_idempotent {
            return self.respond(&request, Response::Malformed);
        }
        let Poll::Ready(prepared) = self.prepare(&command) else {
            return self.hold_command(request);
        };
        // Equal idempotent commands share one log entry, whichever clients sent them.
        let key = OperationKey::Idempotent(digest::of(&request.body));
        if self.admit(key, &request, info) {
            let command = LogCommand::Sessionless(prepared.unwrap_or(command));
            self.submit(key, request, encoded(&command));
        }
    }

    fn prepare(&mut self, command: &M::Command) -> Poll<Option<M::Command>> {
        let Some(reconciler) = &mut self.reconciler else { return Poll::Ready(None) };
        reconciler.prepare(self.replica.machine(), command)
    }

    /// Proposes a client's command, unless an earlier try is still in flight.
    fn submit(&mut self, key: OperationKey, request: labrpc::Request, command: Bytes) {
        if self.pending_replies.add(key, request) || bug!(self, EachRetryIsLogged) {
            self.propose_encoded(command, Waiter::Client(key));
        }
    }

    fn propose(&mut self, command: LogCommand<M::Command>, waiter: Waiter<M>) {
        self.propose_encoded(encoded(&command), waiter);
    }

    fn propose_encoded(&mut self, command: Bytes, waiter: Waiter<M>) {
        // A follower without room must still send its clients to the leader.
        if !(matches!(waiter, Waiter::Reconciler(_))
            || !self.node.state().1
            || self.admission.room.take(command.len() as u64))
        {
            return self.reject(waiter, ProposeError::Busy);
        }
        bug!(self, AckOnAppend => self.reply_before_commit(&waiter, &command));
        self.proposals.push_back(Proposal { answer: self.node.start_owned(command), waiter });
    }

    fn poll_proposals(&mut self, context: &mut Context<'_>) -> bool {
        let mut progress = false;
        while let Some(proposal) = self.proposals.front_mut()
            && let Poll::Ready(answer) = Pin::new(&mut proposal.answer).poll(context)
        {
            progress = true;
            let waiter = self.proposals.pop_front().expect("it is the first proposal").waiter;
            if let Waiter::Reconciler(_) = waiter {
                self.reconciling.on_answer(answer.is_ok());
            }
            match answer {
                // An entry at this index was already applied. It may be the entry of another
                // leader.
                Ok(id) if id.index <= self.replica.applied() => self.abandon(waiter),
                Ok(id) => {
                    // This server may already have lost leadership. `check_leadership` notices
                    // that, because it then finds a different `leader_term`.
                    self.leader_term = Some(id.term);
                    self.waiters.insert((id.index, id.term), waiter);
                }
                Err(error) => self.reject(waiter, error),
            }
        }
        progress
    }

    // --- the log

    fn poll_deliveries(&mut self, context: &mut Context<'_>) -> Result<bool, StopReason> {
        let before = self.replica.applied();
        let mut bytes = 0;
        while !self.node.has_no_delivery()
            && self.has_room_for_changes()
            && let Poll::Ready(delivery) = self.node.poll_deliver(context)
        {
            match delivery {
                Delivery::Entry(entry) => {
                    bytes += entry.payload.size();
                    if bytes > QUICK_BYTES || may_take_long::<M>(&entry.payload) {
                        self.env.clone().run_long(|| self.apply(entry))?;
                    } else {
                        self.apply(entry)?;
                    }
                }
                Delivery::Snapshot { meta, .. } => {
                    self.env.clone().run_long(|| self.restore(meta.last))?;
                    self.reply_up_to(meta.last.index, |_| false, &ApplyOutcome::Nothing);
                }
            }
        }
        let applied = self.replica.applied();
        if applied != before {
            self.node.applied(applied);
        }
        Ok(applied != before)
    }

    fn apply(&mut self, Entry { id, payload }: Entry) -> Result<(), StopReason> {
        let command = match &payload {
            Payload::Command(command) => Some(command),
            Payload::Noop | Payload::Membership(_) => None,
        };
        if self.checks_gauges {
            self.check_gauges_before_entry();
        }
        let read_before = self.replica.row_bytes();
        let outcome = self.replica.try_apply(id.index, command.map_or(&[], |command| command))?;
        self.replica.view().check()?;
        for (event, source) in self.replica.take_events() {
            self.env.emit_from(&event, source);
        }
        self.mark_state(StateOrigin::Log);
        self.observe(|replica| Observation::Applied {
            index: id.index,
            term: id.term,
            payload: &payload,
            executed: matches!(outcome, ApplyOutcome::Executed(at, _) if at == id.index),
            digest: replica.digest(),
        });
        if let (Some(command), ApplyOutcome::Refused(_)) = (command, &outcome) {
            let index = id.index;
            let request = command;
            self.observe(|_| Observation::Refused { index, request, is_query: false });
        }
        self.reply_up_to(id.index, |term| term == id.term, &outcome);
        self.checkpoints.count(id, &payload, self.replica.row_bytes() - read_before);
        self.checkpoints.is_requested |= settings::EARLY_CHECKPOINTS.happens(&self.env);
        self.checkpoint_if_due();
        Ok(())
    }

    fn show_state(&self, replica: &Replica<M>) {
        replica.parts().into_iter().for_each(|(name, it)| self.env.show_state(name, it));
    }

    /// Lets the report of a failed simulation compare this state with those of other replicas.
    fn mark_state(&self, origin: StateOrigin) {
        let node = self.env.id();
        let index = self.replica.applied().0;
        let mark = || Some(StateMark { node, index, origin, digest: Some(self.replica.digest()) });
        if self.env.mark_state(mark) {
            self.show_state(&self.replica);
        }
    }

    fn observe<'a>(&mut self, observation: impl FnOnce(&Replica<M>) -> Observation<'a>) {
        if let Some(observer) = &mut self.observer {
            observer(observation(&self.replica));
        }
    }

    fn observe_refusal(&mut self, command: &LogCommand<M::Command>) {
        let command = encoded(command);
        self.observe(|replica| Observation::Refused {
            index: replica.applied(),
            request: &command,
            is_query: false,
        });
    }
}
