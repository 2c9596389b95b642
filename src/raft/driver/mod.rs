//! The driver connects the pure core to the network, the disk and the clock.
//!
//! Each server runs a single task. It feeds inputs to the core (messages, calls from the service,
//! completed writes and timeouts), takes one [`Ready`](super::Ready), and does the work listed
//! there. A write is polled like any other input, so the server keeps communicating while its disk
//! is busy.
//!
//! Start with the contract in [`super::ready`], then read:
//!
//! 1. `node.rs`: the interface that a service uses.
//! 2. This file: the main loop, `Driver::run`, and its inputs.
//! 3. `work.rs`: sending, writing and delivering what the core asks for.
//! 4. `mailbox.rs`: the queues between the service and the driver.
//! 5. `errand_runner.rs` and `keepalive.rs`: the I/O that helps a slow follower catch up.
//! 6. `gauges.rs`: what a simulation checks about memory and queues.

mod errand_runner;
mod gauges;
pub(super) mod keepalive;
pub(super) mod mailbox;
pub(super) mod node;
mod work;

use super::config::Config;
use super::core::{Input, Raft, View};
use super::message::{InstallSnapshot, Message};
use super::storage::snapshot_store::{Backlog, SnapshotStore};
use super::types::{Index, Role};
use crate::gauge;
use bytes::Bytes;
use errand_runner::ErrandRunner;
use futures::future::BoxFuture;
use keepalive::Keepalive;
use labrpc::persister::Persister;
use labrpc::{DiskError, Env, NodeId, Sleep, Time};
use mailbox::lock;
use node::{Call, DriverOptions, PendingCalls, Shared};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

/// What a write returns: the persister, for the next write, and the result.
pub(super) type Written = (Box<Persister>, Result<(), DiskError>);

/// At most one write is in progress.
enum DiskState {
    Idle(Box<Persister>),
    Busy(u64, BoxFuture<'static, Written>),
    /// Only while a write is being started.
    Changing,
}

pub(super) struct Driver {
    env: Env,
    config: Config,
    options: DriverOptions,
    raft: Raft,
    shared: Arc<Shared>,
    disk: DiskState,
    snapshots: Box<dyn SnapshotStore>,
    backlog: Backlog,
    /// Whether the store still has snapshots before the latest one.
    has_old_snapshots: bool,
    /// For each follower, the chunk that the store is reading, with its request.
    reading: BTreeMap<NodeId, (InstallSnapshot, BoxFuture<'static, (Bytes, bool)>)>,
    /// Completes when the store can accept another chunk from the leader.
    receiving: Option<BoxFuture<'static, ()>>,
    /// The latest chunk that arrived while the store was busy.
    waiting_chunk: Option<(NodeId, InstallSnapshot)>,
    errands: ErrandRunner,
    keepalive: Option<Keepalive>,
    calls: PendingCalls,
    /// The version of the membership that the service sees.
    membership_version: u64,
    /// The highest index that the core knows to be applied.
    applied: Index,
    timer: Sleep,
    /// When `timer` will wake this task; `None` until the timer is first polled.
    timer_deadline: Option<Time>,
    /// The source of inputs that was polled last.
    source: usize,
    /// Whether no message and no call was waiting a moment ago. A new one will wake this task.
    is_drained: bool,
    /// Whether the write in progress has not been polled yet.
    is_write_new: bool,
    /// The latest reading of the clock.
    now: Time,
    /// The buffer in which messages are encoded.
    scratch: Vec<u8>,
    checks_gauges: bool,
}

impl Driver {
    /// Creates the driver of a server that has read its disk.
    pub fn new(
        raft: Raft,
        shared: Arc<Shared>,
        persister: Persister,
        snapshots: Box<dyn SnapshotStore>,
        config: Config,
        options: DriverOptions,
        env: Env,
    ) -> Box<Driver> {
        let timer = env.sleep_until(raft.deadline());
        Box::new(Driver {
            raft,
            shared,
            options,
            disk: DiskState::Idle(Box::new(persister)),
            snapshots,
            backlog: Backlog::default(),
            has_old_snapshots: false,
            reading: BTreeMap::new(),
            receiving: None,
            waiting_chunk: None,
            errands: ErrandRunner::default(),
            keepalive: None,
            calls: PendingCalls::default(),
            membership_version: 0,
            applied: Index(0),
            timer,
            timer_deadline: None,
            source: 0,
            is_drained: false,
            is_write_new: false,
            now: Time::ZERO,
            scratch: Vec::new(),
            checks_gauges: gauge::are_checked(&env.tuning()),
            config,
            env,
        })
    }

    /// Runs the server until its process or its simulated boot ends.
    pub async fn run(mut self: Box<Self>) {
        loop {
            let ready = self.raft.ready();
            self.publish_view();
            self.carry_out(ready);
            if self.checks_gauges {
                self.raft.check_gauges();
            }
            if self.shared.shows_queues.load(Ordering::Relaxed) {
                self.show_queues();
            }
            if let Err(error) = poll_fn(|context| self.poll_inputs(context)).await {
                // After a failed write or sync, the content of the disk is unknown. If the server
                // continued, it could send promises that the disk does not hold. A restart reads
                // the actual content.
                let why =
                    format!("{error}: the server stops; restart it when the disk works again");
                self.env.halt(&why).await;
            }
        }
    }

    /// Updates the state that the service sees, and wakes the service if leadership has changed.
    #[inline]
    fn publish_view(&mut self) {
        let mut published = lock(&self.shared.view);
        let view = self.raft.view();
        let before = std::mem::replace(&mut *published, view);
        drop(published);
        let memberships = &self.raft.volatile.memberships;
        if self.membership_version != memberships.version {
            self.membership_version = memberships.version;
            *lock(&self.shared.membership) = Arc::new(memberships.latest().clone());
        }
        if view.leader.is_some() && (before.term, before.leader) != (view.term, view.leader) {
            self.shared.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
        let led_term = |view: &View| (view.role == Role::Leader).then_some(view.term);
        if led_term(&before) != led_term(&view) {
            self.shared.deliveries.wake();
        }
    }

    // --- inputs

    /// Steps the core with the available inputs, up to the limit. Completes after at least one
    /// input, or when the disk has failed.
    #[inline]
    fn poll_inputs(&mut self, context: &mut Context<'_>) -> Poll<Result<(), DiskError>> {
        // Right after a batch of inputs, the reading of the clock for that batch is still good
        // enough.
        if !self.is_drained {
            self.now = self.env.now();
        }
        let mut count = 0;
        let waits = self.raft.waits_for_service();
        // The store is a fence, which costs far more than the load.
        if self.shared.wants_applied.load(Ordering::SeqCst) != waits {
            self.shared.wants_applied.store(waits, Ordering::SeqCst);
        }
        let applied = Index(self.shared.applied.load(Ordering::SeqCst));
        if applied > self.applied {
            self.applied = applied;
            self.raft.step(self.now, Input::Applied { index: applied });
            count += 1;
        }
        if !self.reading.is_empty() {
            self.poll_outgoing_chunks(context);
        }
        if let Some(chunk) = self.poll_waiting_chunk(context) {
            self.step(chunk);
            count += 1;
        }
        if self.keepalive.is_some()
            && let Some(heartbeat) =
                Keepalive::poll(&mut self.keepalive, context, &self.env, self.config.heartbeat)
        {
            self.step(heartbeat);
            count += 1;
        }
        if self.is_drained && count == 0 && !self.is_write_new && self.is_timer_set() {
            self.is_drained = false;
            return Poll::Pending;
        }
        self.poll_sources(context, count)
    }

    /// Continues a batch of `count` inputs. The sources take turns, so that none starves.
    #[inline]
    fn poll_sources(
        &mut self,
        context: &mut Context<'_>,
        mut count: usize,
    ) -> Poll<Result<(), DiskError>> {
        let limit = self.options.inputs_per_ready.map_or(usize::MAX, |most| most.max(1));
        let mut source = self.source;
        let mut last = self.source;
        let mut is_disk_polled = false;
        while count < limit {
            source = (source + 1) % 4;
            let has_input = match source {
                // No write begins during a batch, and one that ends later wakes this task.
                0 => !std::mem::replace(&mut is_disk_polled, true) && self.poll_disk(context)?,
                1 => self.poll_timer(context),
                // The work since the last poll can only have affected the disk and the timer.
                _ if self.is_drained => false,
                2 => self.poll_message(context),
                _ => !self.shared.calls.is_idle() && self.poll_call(context),
            };
            if has_input {
                count += 1;
                last = source;
                self.source = source;
            } else if source == last {
                self.is_drained = count > 0;
                return if count > 0 { Poll::Ready(Ok(())) } else { Poll::Pending };
            }
        }
        Poll::Ready(Ok(()))
    }

    #[inline]
    fn step(&mut self, input: Input) {
        if needs_clock(&self.config, &input) {
            self.now = self.env.now();
        }
        self.raft.step(self.now, input);
    }

    /// Like the other sources, steps the core with one input, and returns whether there was one.
    #[inline]
    fn poll_disk(&mut self, context: &mut Context<'_>) -> Result<bool, DiskError> {
        let DiskState::Busy(seq, write) = &mut self.disk else { return Ok(false) };
        let seq = *seq;
        self.is_write_new = false;
        let Poll::Ready((persister, result)) = write.as_mut().poll(context) else {
            return Ok(false);
        };
        self.disk = DiskState::Idle(persister);
        result?;
        self.step(Input::Durable { seq });
        Ok(true)
    }

    /// If the deadline has moved later, the timer keeps its old, earlier deadline: each heartbeat
    /// moves the deadline, and an extra wake-up costs less than a reset each time.
    #[inline]
    fn is_timer_set(&self) -> bool {
        self.timer_deadline.is_some_and(|at| self.now < at && at <= self.raft.deadline())
    }

    #[inline]
    fn poll_timer(&mut self, context: &mut Context<'_>) -> bool {
        if self.is_timer_set() {
            return false;
        }
        let deadline = self.raft.deadline();
        self.timer.reset(deadline);
        self.timer_deadline = Some(deadline);
        if self.now < deadline && Pin::new(&mut self.timer).poll(context).is_pending() {
            return false;
        }
        // The clock may have passed the deadline since the last reading. With that reading, the
        // timeout would have no effect, and no other would follow.
        self.now = self.now.max(deadline);
        self.step(Input::Timeout);
        true
    }

    #[inline]
    fn poll_message(&mut self, context: &mut Context<'_>) -> bool {
        let Poll::Ready(incoming) = &self.env.poll_recv(context) else { return false };
        self.receive(incoming.from, &incoming.body);
        true
    }

    #[inline(never)]
    fn receive(&mut self, from: NodeId, body: &[u8]) {
        // Ignore a message that does not decode: its sender runs another version.
        let Ok(mut message) = labgob::decode(body) else { return };
        Keepalive::observe(&mut self.keepalive, (from, &message), &self.env, self.config.heartbeat);
        if let Some(term) = self.backlog.lacks_space(&mut *self.snapshots, &mut message, body.len())
        {
            // As if the network had lost the message, except that its term counts (§5.1) and that
            // no election follows.
            if term > self.raft.term() {
                self.raft.become_follower(term, None);
            }
            if term == self.raft.term() {
                self.step(Input::LeaderIsAlive { leader: from });
            }
            return;
        }
        // The reply to a chunk asks for the next one. So a chunk that waits slows the leader to the
        // speed of the disk.
        match message {
            Message::InstallSnapshot(chunk)
                if self.receiving.is_some() && chunk.term == self.raft.term() =>
            {
                // Keep the first copy of a chunk, because a retransmission is shorter.
                let place = |it: &InstallSnapshot| (it.term, it.snapshot.last, it.offset);
                if self.waiting_chunk.as_ref().is_none_or(|(_, it)| place(it) != place(&chunk)) {
                    self.waiting_chunk = Some((from, chunk));
                }
                self.step(Input::LeaderIsAlive { leader: from });
            }
            message => self.step(Input::Message { from, message }),
        }
    }

    fn poll_waiting_chunk(&mut self, context: &mut Context<'_>) -> Option<Input> {
        self.receiving.take_if(|wait| wait.as_mut().poll(context).is_ready()).map(drop)?;
        let (from, chunk) = self.waiting_chunk.take()?;
        Some(Input::Message { from, message: Message::InstallSnapshot(chunk) })
    }

    /// Sends the chunks that the store has read, unless their leadership has ended meanwhile.
    #[inline(never)]
    fn poll_outgoing_chunks(&mut self, context: &mut Context<'_>) {
        let View { role, term, .. } = self.raft.view();
        for (to, (request, mut read)) in std::mem::take(&mut self.reading) {
            if (role, term) != (Role::Leader, request.term) {
                continue;
            }
            match read.as_mut().poll(context) {
                Poll::Ready(content) => self.send_chunk(to, request, content),
                Poll::Pending => _ = self.reading.insert(to, (request, read)),
            }
        }
    }

    #[inline(never)]
    fn poll_call(&mut self, context: &mut Context<'_>) -> bool {
        let Poll::Ready(call) = self.shared.calls.poll(context) else { return false };
        self.calls.last_id += 1;
        let id = self.calls.last_id;
        let input = match call {
            Call::Start(command, caller) => {
                self.calls.proposals.insert(id, caller);
                Input::Propose { id, command }
            }
            Call::Read(caller) => {
                self.calls.reads.insert(id, caller);
                Input::Read { id }
            }
            Call::FollowerRead(caller) => {
                self.calls.reads.insert(id, caller);
                Input::FollowerRead { id }
            }
            Call::Snapshot(index, content) => {
                self.snapshots.offer(index, content);
                Input::Compact { index }
            }
            Call::ChangeMembership(change, asked_at, caller) => {
                let now = self.env.now();
                if let Some(Err(error)) =
                    asked_at.map(|at| self.raft.confirm_voters(change, at, now))
                {
                    _ = caller.send(Err(error));
                    return true;
                }
                self.calls.proposals.insert(id, caller);
                Input::ChangeMembership { id, change }
            }
            Call::Entries(prev, caller) => {
                _ = caller.send(self.raft.entries_after(prev));
                return true;
            }
            Call::Transfer(to) => Input::Transfer { to },
            Call::SegmentLoaded(prev, entries) => {
                self.raft.on_segment_loaded(prev, entries);
                return true;
            }
        };
        self.step(input);
        true
    }
}

/// Whether the core needs the exact time of this input. For all other inputs, the last reading of
/// the clock is good enough.
///
/// A lease must be valid when a read arrives, or when a follower asks for the index of a read. And
/// a follower that receives a heartbeat denies its vote for the shortest election timeout. With an
/// old reading of the clock, this time could begin before the leader sent the heartbeat, and end
/// before the lease.
fn needs_clock(config: &Config, input: &Input) -> bool {
    let is_timed = matches!(input, Input::Read { .. } | Input::FollowerRead { .. })
        || matches!(input, Input::Message { .. } | Input::LeaderIsAlive { .. });
    config.lease.is_some() && is_timed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::config::Drift;
    use crate::raft::message::TimeoutNow;
    use crate::raft::types::Term;

    #[test]
    fn leases_need_the_time_at_which_a_read_or_a_message_arrives() {
        let leader = NodeId(2);
        let without = Config::new(NodeId(1), [NodeId(1), leader]);
        let drift = Drift { slowest: 999_000, fastest: 1_001_000 };
        let with = Config { lease: Some(drift), ..without.clone() };
        let message = Message::TimeoutNow(TimeoutNow { term: Term(1) });
        let message = Input::Message { from: leader, message };
        for input in [Input::Read { id: 1 }, Input::FollowerRead { id: 1 }, message] {
            assert!(needs_clock(&with, &input), "{input:?}");
            assert!(!needs_clock(&without, &input), "{input:?} without leases");
        }
        assert!(!needs_clock(&with, &Input::Timeout));
    }
}
