//! The simulated backend of [`crate::Env`]: each operation of a node is a step of the world.
//!
//! Before an operation changes the world or waits, it checks whether its boot is still running. If
//! the boot has ended, the operation has no effect, and waiting never ends. This also applies to
//! operations in `Drop` while the tasks of a crashed boot are dropped.

use super::disk_ops::Issued;
use super::inspection::{endless_disk_wait, waits_for};
use super::observe::{Effect, Observed};
use super::probe::Activity;
use super::tasks;
use super::world::{BootId, SharedWorld, World};
use crate::disk_op::{DiskError, DiskOp};
use crate::event::{Event, SourceLine};
use crate::id::NodeId;
use crate::inspection::Blockage;
use crate::message::{CallError, Direction, Kind, OneWayMessage, Request};
use crate::rng::Rng;
use crate::time::Time;
use bytes::Bytes;
use futures::future::BoxFuture;
use madsim::runtime::NodeHandle;
use std::future::{Future, poll_fn};
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

/// One boot of one node.
pub(crate) struct SimEnv {
    pub shared: Arc<SharedWorld>,
    /// The id of the node. A second process of the node has the same id, but another `boot_id`.
    pub id: NodeId,
    pub boot_id: BootId,
    pub machine: NodeHandle,
    /// The last number that [`SimEnv::next_id_in_boot`] returned.
    pub unique_numbers: AtomicU64,
}

impl SimEnv {
    pub fn next_id_in_boot(&self) -> u64 {
        self.unique_numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub fn refuse_outdated_peers(&self) {
        self.shared.lock().nodes[self.boot_id.node.slot()].verifies_peers = true;
    }

    pub fn use_disk_of(&self, owner: NodeId) {
        self.shared.lock().nodes[self.boot_id.node.slot()].disk_owner = Some(owner);
    }

    /// Only a planted bug calls this function.
    pub fn plant_boot_number_bug(&self) {
        self.shared.lock().nodes[self.boot_id.node.slot()].trusts_boot_numbers = true;
    }

    #[inline]
    pub fn now(&self) -> Time {
        let world = self.shared.lock();
        world.nodes[self.boot_id.node.slot()].clock.local(world.now)
    }

    pub fn rng(&self, purpose: &str) -> Rng {
        let world = self.shared.lock();
        Rng::of_node(world.seed, self.boot_id.node, self.boot_id.boot, purpose)
            .following(world.fork.reseed.clone())
    }

    /// Spawns a boxed task, so that the executor is compiled only once.
    #[track_caller]
    pub fn spawn(&self, task: BoxFuture<'static, ()>) {
        let is_running = self.shared.lock().is_running(self.boot_id);
        if is_running {
            let origin = (self.boot_id, Some(Location::caller()));
            tasks::spawn_in_boot(&self.shared, &self.machine, origin, task);
        }
    }

    #[track_caller]
    pub fn spawn_in_kernel(&self, task: BoxFuture<'static, ()>) {
        let Some(driver) = self.shared.lock().driver.clone() else { return };
        let activity = Activity::task(self.boot_id.node, Some(Location::caller()));
        tasks::spawn(&self.shared, &driver, Some(activity), task);
    }

    pub fn wall_time(&self) -> std::time::Duration {
        /// Each run begins at this wall-clock time, in nanoseconds: in the year 2020.
        const START: u64 = 1_600_000_000_000_000_000;
        let world = self.shared.lock();
        let offset = world.nodes[self.boot_id.node.slot()].wall_clock_offset;
        std::time::Duration::from_nanos((START + world.now).saturating_add_signed(offset))
    }

    pub fn wall_clock_offset(&self) -> i64 {
        self.shared.lock_without_time().nodes[self.boot_id.node.slot()].wall_clock_offset
    }

    pub fn send(&self, to: NodeId, kind: Kind, body: Bytes, source: SourceLine) {
        let mut world = self.shared.lock();
        if world.before_effect(self.boot_id, Effect::Send, kind.name()) {
            world.source = Some(source);
            world.transmit(self.boot_id.node, to, kind, Direction::OneWay, 0, body);
            world.after_effect(self.boot_id, Effect::Send, kind.name());
        }
    }

    #[track_caller]
    pub fn reply(&self, request: &Request, body: Bytes) {
        let mut world = self.shared.lock();
        let Request { from, kind, call, .. } = *request;
        if world.before_effect(self.boot_id, Effect::Reply, kind.name()) {
            world.source = Some(Location::caller());
            world.transmit(self.boot_id.node, from, kind, Direction::Reply, call, body);
            world.after_effect(self.boot_id, Effect::Reply, kind.name());
        }
    }

    pub fn try_recv(&self) -> Option<OneWayMessage> {
        let mut world = self.shared.lock_without_time();
        if !world.is_running(self.boot_id) {
            return None;
        }
        world.nodes[self.boot_id.node.slot()].inbox.pop()
    }

    #[inline(always)]
    pub fn poll_recv(&self, context: &mut Context<'_>) -> Poll<OneWayMessage> {
        let mut world = self.shared.lock_without_time();
        if !world.is_running(self.boot_id) {
            return waits_for(Blockage::Outside, || "a message".into());
        }
        let node = &mut world.nodes[self.boot_id.node.slot()];
        if let Some(taken) = node.inbox.pop() {
            return Poll::Ready(taken);
        }
        node.inbox.wait(context);
        if std::mem::take(&mut node.report_when_idle) {
            world.report_idle(self.boot_id.node);
        }
        Poll::Pending
    }

    #[inline(always)]
    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<Request> {
        let mut world = self.shared.lock_without_time();
        if !world.is_running(self.boot_id) {
            return waits_for(Blockage::Outside, || "a request".into());
        }
        let node = &mut world.nodes[self.boot_id.node.slot()];
        match node.requests.pop() {
            Some(request) => Poll::Ready(request),
            None => {
                node.requests.wait(context);
                Poll::Pending
            }
        }
    }

    #[track_caller]
    pub fn call(
        &self,
        to: NodeId,
        kind: Kind,
        body: Bytes,
        deadline: Time,
    ) -> Option<OpenCall<'_>> {
        let mut world = self.shared.lock();
        if !world.before_effect(self.boot_id, Effect::Call, kind.name()) {
            return None;
        }
        let call = world.nodes[self.boot_id.node.slot()].calls.open(self.boot_id.boot);
        world.source.get_or_insert(Location::caller());
        world.transmit(self.boot_id.node, to, kind, Direction::Request, call, body);
        world.after_effect(self.boot_id, Effect::Call, kind.name());
        Some(OpenCall { env: self, call, to, deadline, slot: None })
    }

    pub fn sleep_until(self: &Arc<Self>, until: Time) -> SimSleep {
        SimSleep { env: self.clone(), until, slot: None }
    }

    #[track_caller]
    pub fn emit(&self, event: &Event) {
        self.emit_all(std::slice::from_ref(event), &[], Some(Location::caller()));
    }

    /// `otherwise` is the source of the events for which `sources` has none.
    #[inline]
    pub fn emit_all(
        &self,
        events: &[Event],
        sources: &[SourceLine],
        otherwise: Option<SourceLine>,
    ) {
        if !events.is_empty() {
            self.emit_each(events, sources, otherwise);
        }
    }

    fn emit_each(&self, events: &[Event], sources: &[SourceLine], otherwise: Option<SourceLine>) {
        let mut world = self.shared.lock();
        for (at, event) in events.iter().enumerate() {
            if world.before_effect(self.boot_id, Effect::Emit, event.name()) {
                world.source = sources.get(at).copied().or(otherwise);
                world.record_inline(&Observed::Emitted { node: self.boot_id.node, event });
                world.after_effect(self.boot_id, Effect::Emit, event.name());
            }
        }
    }

    pub fn halt(&self, why: &str) {
        self.emit(&Event::Halted { why: why.to_string() });
        let mut world = self.shared.lock();
        if world.is_running(self.boot_id) {
            world.crash(self.boot_id.node, false);
            world.run_commands();
        }
    }

    pub async fn disk(&self, op: DiskOp<'_>) -> Result<(), DiskError> {
        let issued = self.shared.lock().disk_issue(self.boot_id, op);
        match issued {
            Issued::Done(outcome) => outcome,
            Issued::Never => endless_disk_wait().await,
            Issued::Waiting(nth) => {
                poll_fn(|context| {
                    self.shared.lock_without_time().disk_poll(self.boot_id, nth, context)
                })
                .await
            }
        }
    }

    /// Reads the current version of the disk. Never returns if the boot is over.
    pub async fn read<T>(&self, read: impl FnOnce(super::disk::DiskView<'_>) -> T) -> T {
        let outcome = {
            let world = self.shared.lock();
            let disk = &world.nodes[world.disk_slot(self.boot_id.node)].disk;
            world
                .is_running(self.boot_id)
                .then(|| read(disk.view(super::disk::DiskVersion::Current)))
        };
        match outcome {
            Some(outcome) => outcome,
            None => endless_disk_wait().await,
        }
    }
}

impl World {
    #[cold]
    fn report_idle(&mut self, node: NodeId) {
        self.now = self.timer.now();
        self.record(&Observed::NodeIdle { node });
        self.run_commands();
    }
}

/// A call that waits for its reply. Dropping the call cancels the wait.
pub(crate) struct OpenCall<'a> {
    env: &'a SimEnv,
    call: u64,
    to: NodeId,
    pub deadline: Time,
    slot: Option<usize>,
}

impl OpenCall<'_> {
    pub fn loss(&self) -> Option<super::DropReason> {
        let mut world = self.env.shared.lock_without_time();
        *world.nodes[self.env.boot_id.node.slot()].calls.loss(self.call)?
    }
}

impl Future for OpenCall<'_> {
    type Output = Result<Bytes, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<Bytes, CallError>> {
        let boot_id = self.env.boot_id;
        let mut world = self.env.shared.lock();
        if !world.is_running(boot_id) {
            return waits_for(Blockage::Reply, || format!("a reply from {}", self.to));
        }
        let now = world.now;
        let node = &mut world.nodes[boot_id.node.slot()];
        if let Some(answer) = node.calls.take(self.call, context) {
            return Poll::Ready(Ok(answer));
        }
        if node.clock.local(now) >= self.deadline {
            return Poll::Ready(Err(CallError::Deadline));
        }
        let slot = node.sleeps.wait(self.slot, self.deadline, context);
        world.schedule_wakeup(boot_id.node, self.deadline);
        drop(world);
        self.slot = Some(slot);
        Poll::Pending
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let mut world = self.env.shared.lock_without_time();
        if world.is_running(self.env.boot_id) {
            let node = &mut world.nodes[self.env.boot_id.node.slot()];
            node.calls.close(self.call);
            self.slot.into_iter().for_each(|slot| node.sleeps.forget(slot));
        }
    }
}

/// Waits until the node's clock shows a given time.
pub(crate) struct SimSleep {
    env: Arc<SimEnv>,
    until: Time,
    slot: Option<usize>,
}

impl SimSleep {
    pub fn reset(&mut self, until: Time) {
        self.until = until;
    }

    pub fn deadline(&self) -> Time {
        self.until
    }
}

impl Future for SimSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let sleep = &mut *self;
        let mut world = sleep.env.shared.lock();
        let boot_id = sleep.env.boot_id;
        if !world.is_running(boot_id) {
            return match sleep.until {
                Time::NEVER => Poll::Pending,
                _ => waits_for(Blockage::Outside, || "a timer".into()),
            };
        }
        let now = world.now;
        let node = &mut world.nodes[boot_id.node.slot()];
        if node.clock.local(now) >= sleep.until {
            sleep.slot.take().into_iter().for_each(|slot| node.sleeps.forget(slot));
            return Poll::Ready(());
        }
        if sleep.until != Time::NEVER {
            sleep.slot = Some(node.sleeps.wait(sleep.slot, sleep.until, context));
            world.schedule_wakeup(boot_id.node, sleep.until);
        }
        Poll::Pending
    }
}

impl Drop for SimSleep {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            let mut world = self.env.shared.lock_without_time();
            if world.is_running(self.env.boot_id) {
                world.nodes[self.env.boot_id.node.slot()].sleeps.forget(slot);
            }
        }
    }
}
