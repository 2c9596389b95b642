//! The loop around `RawNode`: ticks, messages, and the `Ready` protocol with asynchronous writes.

use crate::events::Reported;
use crate::storage::{DiskStorage, last_of, stored_snapshot};
use crate::wire::{self, node};
use crate::{changes, settings};
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use labrpc::{Env, Event, Index, NodeId, Rng, Term, Time};
use protobuf::Message as _;
use raft::prelude::{ConfState, Entry, Message, MessageType, RawNode, Ready, SnapshotStatus};
use raft::{INVALID_ID, StateRole};
use sim::prelude::PeerSetup;
use sim_library::{KvService, LogId, LogRecord, LogStore, MemberChange, next_change};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

pub type DriverCall = Box<dyn FnOnce(&mut RawDriver) + Send>;

pub struct DriverHandle {
    pub calls: mpsc::UnboundedSender<DriverCall>,
    pub state: Mutex<(Term, bool)>,
}

impl DriverHandle {
    pub fn tell(&self, call: impl FnOnce(&mut RawDriver) + Send + 'static) {
        _ = self.calls.unbounded_send(Box::new(call));
    }

    pub fn ask<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut RawDriver) -> Option<T> + Send + 'static,
    ) -> BoxFuture<'_, Option<T>> {
        let (sender, answer) = oneshot::channel();
        self.tell(|driver| _ = sender.send(call(driver)));
        Box::pin(answer.map(Result::unwrap_or_default))
    }
}

pub struct RawDriver {
    env: Env,
    setup: PeerSetup,
    rng: Rng,
    node: RawNode<DiskStorage>,
    service: Arc<KvService>,
    handle: Arc<DriverHandle>,
    reported: Reported,
    /// Each `Ready` that waits for the disk, or for an earlier one.
    unsynced: VecDeque<UnsyncedReady>,
    durable_term: u64,
    /// Committed entries, and when the service takes them.
    committed: (Vec<Entry>, Time),
    /// By their unique contexts.
    reads: BTreeMap<Vec<u8>, WaitingRead>,
}

struct UnsyncedReady {
    number: u64,
    must_sync: bool,
    term: u64,
    snapshot: u64,
    messages: Vec<Message>,
}

struct WaitingRead {
    answer: oneshot::Sender<Index>,
    index: Option<Index>,
    /// The library drops a request without notice.
    deadline: Time,
}

impl RawDriver {
    pub fn new(
        env: Env,
        setup: PeerSetup,
        log: LogStore,
        service: Arc<KvService>,
        handle: Arc<DriverHandle>,
    ) -> raft::Result<RawDriver> {
        if let Some(snapshot) = &log.image().snapshot {
            service.restore(snapshot.last.0, &snapshot.state);
        }
        let initial = ConfState::from((setup.voters.iter().map(|it| it.0.into()), []));
        let storage = DiskStorage { log, initial, needs_snapshot: false.into() };
        let config = settings::config(&env, &setup.knobs, service.applied().0);
        let node = RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!()))?;
        Ok(RawDriver {
            rng: env.rng("driver"),
            reported: Reported::at_boot(&node.raft),
            durable_term: node.raft.term,
            unsynced: VecDeque::new(),
            committed: (Vec::new(), Time::NEVER),
            reads: BTreeMap::new(),
            env,
            setup,
            node,
            service,
            handle,
        })
    }

    pub async fn run(mut self, mut calls: mpsc::UnboundedReceiver<DriverCall>) {
        let (env, tick) = (self.env.clone(), settings::tick(&self.setup.knobs));
        let mut next_tick = env.now() + self.rng.duration_between(Duration::ZERO, tick);
        let mut timer = env.sleep_until(next_tick);
        self.report();
        self.report_members();
        std::future::poll_fn(|context| {
            loop {
                // After a pause or a jump of the clock, one timeout is enough.
                let now = env.now();
                next_tick = next_tick.max(now - self.setup.knobs.election.max.0);
                while next_tick <= now {
                    next_tick += tick;
                    self.tick();
                    self.report();
                    self.reads.retain(|_, read| read.deadline > now);
                }
                let batch = self.setup.knobs.inputs_per_ready.unwrap_or(u32::MAX);
                let has_more = (0..batch).all(|_| {
                    if let Poll::Ready(Some(call)) = calls.poll_next_unpin(context) {
                        call(&mut self);
                    } else if let Poll::Ready(message) = env.poll_recv(context) {
                        self.step(&message.body);
                    } else {
                        return false;
                    }
                    self.report();
                    true
                });
                self.advance(now);
                timer.reset(next_tick.min(self.committed.1));
                if !has_more && timer.poll_unpin(context).is_pending() {
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    fn tick(&mut self) {
        self.node.tick();
        let one_in = settings::REQUESTS.get(&self.env);
        if one_in == 0 || self.rng.below(one_in) > 0 {
            return;
        }
        let log = &self.node.raft.raft_log;
        if log.committed == log.last_index() || settings::GUARD_REQUESTS.get(&self.env) == 0 {
            // The library refuses unless the server follows a leader, and has an entry of its term.
            _ = self.node.request_snapshot();
        }
    }

    #[track_caller]
    fn report(&mut self) {
        self.reported.update(&self.env, &self.node.raft);
        *labrpc::lock(&self.handle.state) = (Term(self.node.raft.term), self.leads());
    }

    fn report_members(&self) {
        self.setup.observer.uses_members(changes::members(&self.members()));
    }

    fn members(&self) -> ConfState {
        self.node.raft.prs().conf().to_conf_state()
    }

    fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    fn id_of(&self, index: u64) -> LogId {
        (Index(index), Term(self.node.raft.raft_log.term(index).expect("the log has the entry")))
    }

    fn step(&mut self, body: &Bytes) {
        let message = Message::parse_from_carllerche_bytes(body).expect("a server wrote it");
        let (from, term) = (node(message.from), Term(message.term));
        let is_vote = message.msg_type == MessageType::MsgRequestVote;
        // The library drops the replies of servers that are no members.
        let is_stranger = self.node.step(message) == Err(raft::Error::StepPeerNotFound);
        let raft = &self.node.raft;
        if term.0 > raft.term && (is_stranger || (is_vote && raft.leader_id != INVALID_ID)) {
            self.env.emit(&Event::Ignored { from, term });
        }
    }

    // --- calls of the service

    pub fn propose(&mut self, command: Bytes) -> Option<LogId> {
        // An index and a term are promised only once, even if the only voter forgets its election.
        if !self.leads() || self.durable_term < self.node.raft.term {
            return None;
        }
        self.node.propose(Vec::new(), command.into()).ok()?;
        Some(self.id_of(self.node.raft.raft_log.last_index()))
    }

    pub fn transfer(&mut self, to: NodeId) {
        if self.leads() {
            self.node.transfer_leader(to.0.into());
        }
    }

    pub fn read(&mut self, answer: oneshot::Sender<Index>) {
        let env = &self.env;
        if self.leads() || settings::FOLLOWER_READS.get(env) == 1 {
            let context = sim_library::encode(&(env.id(), env.boot().0, env.next_id_in_boot()));
            let deadline = env.now() + 2 * self.setup.knobs.election.max.0;
            self.reads.insert(context.to_vec(), WaitingRead { answer, index: None, deadline });
            self.node.read_index(context.into());
        }
    }

    pub fn reconcile(&mut self, wanted: &[NodeId]) -> Option<bool> {
        let (raft, state) = (&self.node.raft, self.members());
        if !self.leads()
            || raft.has_pending_conf()
            || !raft.commit_to_current_term()
            || state.auto_leave
        {
            return None;
        }
        let current = raft.prs().iter().filter(|(_, it)| it.matched >= raft.raft_log.committed);
        let (current, jointly) =
            (current.map(|(id, _)| node(*id)), settings::JOINT.get(&self.env) > 0);
        let step = next_change(&changes::members(&state), wanted, current.collect(), jointly)?;
        if step != MemberChange::Done {
            let change = changes::proposal(&self.env, &state, step);
            self.node.propose_conf_change(Vec::new(), change).ok()?;
        }
        Some(step == MemberChange::Done)
    }

    // --- the `Ready` protocol

    fn advance(&mut self, now: Time) {
        loop {
            if self.node.has_ready() {
                self.handle_ready(now);
            } else if self.committed.1 <= now {
                self.apply();
            } else {
                break;
            }
        }
        if self.node.store().needs_snapshot.take() {
            self.take_snapshot();
        }
        let applied = self.service.applied();
        let is_due = |read: &WaitingRead| read.index.is_some_and(|index| index <= applied);
        while let Some((context, _)) = self.reads.iter().find(|(_, read)| is_due(read)) {
            let read = self.reads.remove(&context.clone()).expect("the read was just found");
            _ = read.answer.send(read.index.expect("the read is due"));
        }
    }

    fn handle_ready(&mut self, now: Time) {
        let mut ready = self.node.ready();
        if self.durable_term == self.node.raft.term || settings::HOLD.get(&self.env) == 0 {
            self.send(ready.take_messages());
        }
        let snapshot = last_of(ready.snapshot()).0;
        if !ready.snapshot().is_empty() {
            self.committed = (Vec::new(), Time::NEVER);
            // A requested snapshot may hold the state that the service has already.
            if settings::REQUESTS.get(&self.env) == 0 || snapshot != self.service.applied() {
                self.service.restore(snapshot, &ready.snapshot().data);
            }
            self.report_members();
        }
        if !ready.committed_entries().is_empty() {
            let longest = Duration::from_millis(settings::APPLY_DELAY.get(&self.env));
            let due = now + self.rng.duration_between(Duration::ZERO, longest);
            self.committed.0.extend(ready.take_committed_entries());
            self.committed.1 = self.committed.1.min(due);
        }
        for state in ready.take_read_states() {
            self.reads
                .entry(state.request_ctx)
                .and_modify(|it| it.index = Some(Index(state.index)));
        }
        let (log, number, must_sync) = (&self.node.store().log, ready.number(), ready.must_sync());
        log.write(self.records(&ready));
        if must_sync {
            let handle = self.handle.clone();
            log.sync_then(move || handle.tell(move |driver| driver.synced(number)));
        }
        let (term, mut messages) = (self.node.raft.term, ready.take_persisted_messages());
        messages.extend(ready.take_messages());
        self.unsynced.push_back(UnsyncedReady {
            number,
            must_sync,
            term,
            snapshot: snapshot.0,
            messages,
        });
        self.node.advance_append_async(ready);
        self.synced(0);
    }

    fn records(&self, ready: &Ready) -> Vec<LogRecord> {
        let mut records = Vec::new();
        if let Some(state) = ready.hs() {
            let (term, vote) = (Term(state.term), (state.vote != 0).then(|| node(state.vote)));
            if self.node.store().log.image().vote != (term, vote, 0) {
                records.push(LogRecord::Vote(term, vote, 0));
            }
            records.push(LogRecord::Commit(self.id_of(state.commit)));
        }
        if let Some(snapshot) = Some(ready.snapshot()).filter(|it| !it.is_empty()) {
            let (last, members) = (last_of(snapshot), snapshot.get_metadata().get_conf_state());
            records.push(LogRecord::Snapshot(stored_snapshot(
                last,
                members,
                snapshot.data.clone(),
            )));
            records.extend([LogRecord::Truncate(last.0.next()), LogRecord::Purge(last)]);
        }
        records.extend(ready.entries().first().map(|it| LogRecord::Truncate(Index(it.index))));
        records.extend(ready.entries().iter().map(|it| LogRecord::Entry(self.reported.entry(it))));
        records
    }

    /// The disk has each `Ready` up to this number.
    fn synced(&mut self, number: u64) {
        while self.unsynced.front().is_some_and(|it| it.number <= number || !it.must_sync) {
            let ready = self.unsynced.pop_front().expect("the queue has a front");
            self.durable_term = ready.term;
            self.node.on_persist_ready(ready.number);
            if ready.snapshot > 0 {
                self.node.advance_apply_to(ready.snapshot);
            }
            self.send(ready.messages);
        }
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            if message.msg_type == MessageType::MsgSnapshot {
                let (to, (index, _)) = (message.to, last_of(message.get_snapshot()));
                self.env.emit(&Event::SnapshotSent { to: node(to), index });
                // The leader waits for a report. No transport knows for sure what has arrived.
                let status = *self.rng.pick(&[SnapshotStatus::Finish, SnapshotStatus::Failure]);
                let report = move |driver: &mut RawDriver| driver.node.report_snapshot(to, status);
                let (handle, sent) =
                    (self.handle.clone(), self.env.sleep(self.setup.knobs.election.min.0));
                self.env.spawn(sent.map(move |()| handle.tell(report)));
            }
            if self.rng.chance(settings::UNREACHABLE.get(&self.env) as u32 * 10_000) {
                let to = message.to;
                self.handle.tell(move |driver| driver.node.report_unreachable(to));
            }
            wire::send(&self.env, &message);
        }
    }

    fn apply(&mut self) {
        for entry in std::mem::replace(&mut self.committed, (Vec::new(), Time::NEVER)).0 {
            let stored = self.reported.entry(&entry);
            self.service.apply(stored.id, &stored.payload);
            if let Some(change) = changes::of_entry(&entry) {
                self.node.apply_conf_change(&change).expect("a committed change is valid");
                self.report_members();
                let steps_down = self.leads() && settings::STEP_DOWN.get(&self.env) == 1;
                if steps_down && !self.node.raft.promotable() {
                    self.node.raft.become_follower(self.node.raft.term, INVALID_ID);
                }
            }
            self.node.advance_apply_to(entry.index);
            self.report();
        }
        if self.service.is_snapshot_due() {
            self.take_snapshot();
        }
    }

    fn take_snapshot(&mut self) {
        let (log, applied) = (&self.node.store().log, self.service.applied());
        if applied <= log.image().covered().0 {
            return;
        }
        let (index, term) = self.id_of(applied.0);
        let snapshot = stored_snapshot((index, term), &self.members(), self.service.snapshot());
        let mut records = vec![LogRecord::Snapshot(snapshot)];
        let purged = index.0.saturating_sub(settings::RETAINED.get(&self.env));
        if purged >= self.node.raft.raft_log.first_index() {
            records.push(LogRecord::Purge(self.id_of(purged)));
        }
        self.env.emit(&Event::Compacted { index, term });
        log.write(records);
        log.sync_then(|| {});
    }
}
