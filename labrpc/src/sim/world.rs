//! The world of one run: all nodes, links, disks and clocks, and the queue of scheduled events.
//!
//! One lock protects the whole world, and only one thread ever takes it. Operations of nodes enter
//! through [`super::env`], and due events through [`super::madsim_timer`] and [`super::deferred`].
//! The world adds each event to the digest and shows it to the observer. It executes the observer's
//! commands before the operation that caused the event returns.

use super::digest::Digest;
use super::disk::{FileLoss, Image};
use super::fork::ForkState;
use super::hash_rng::HashRng;
use super::identity::{HostFiles, SecondProcess};
use super::inspection;
use super::limits::{Counters, Ending, RunLimits};
use super::madsim_timer::Timer;
use super::net::Network;
use super::node::{Node, NodeState};
use super::observe::{CrashPoint, EventTime, Observed, Observer, Packet, SimCommand};
use super::probe::RunProbe;
use super::queue::{EventQueue, Ticket};
use super::view::View;
use crate::disk_op::DiskError;
use crate::event::SourceLine;
use crate::id::NodeId;
use crate::settings::FileSystem;
use crate::time::Time;
use crate::tuning::Tuning;
use madsim::runtime::NodeHandle;
use spin::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};

/// The world, shared by all tasks of the run. No thread waits for the lock, so a spin lock is
/// the cheapest.
pub(crate) struct SharedWorld {
    world: Mutex<World>,
    pub probe: Arc<RunProbe>,
    /// Whether one of our tasks is being polled. No time passes during a poll.
    is_polling: AtomicBool,
}

impl SharedWorld {
    pub fn new(world: World, probe: Arc<RunProbe>) -> Arc<SharedWorld> {
        let is_polling = AtomicBool::new(false);
        let shared = Arc::new(SharedWorld { world: Mutex::new(world), probe, is_polling });
        _ = shared.probe.world.set(Arc::downgrade(&shared));
        let timer_waker = Waker::from(Arc::new(TimerWaker(Arc::downgrade(&shared))));
        shared.lock().timer.set_timer_waker(timer_waker);
        shared
    }

    pub fn is_locked(&self) -> bool {
        self.world.is_locked()
    }

    /// Locks the world and updates its time.
    #[inline(always)]
    pub fn lock(&self) -> MutexGuard<'_, World> {
        let mut world = self.lock_without_time();
        if !self.is_polling.load(Relaxed) {
            world.now = world.timer.now();
        }
        world
    }

    /// Runs one poll of a task. madsim's clock has a lock too, so it is read only once.
    #[inline(always)]
    pub fn during_poll<T>(&self, poll: impl FnOnce() -> T) -> T {
        self.probe.begin_poll(self.lock().counters.events);
        self.is_polling.store(true, Relaxed);
        let outcome = poll();
        self.is_polling.store(false, Relaxed);
        outcome
    }

    /// Locks the world for work that needs no time and records no event.
    #[inline(always)]
    pub fn lock_without_time(&self) -> MutexGuard<'_, World> {
        self.world.try_lock().expect("an observer or a view must not call the simulation")
    }

    /// A timer has fired. Runs the events up to that of the timer, unless that event has run
    /// already. See [`super::madsim_timer`] for the restrictions on this callback.
    fn on_timer(&self) {
        let mut world = self.lock();
        while world.stale_timers == 0 {
            let Some(due) = world.queue.next_at() else { return };
            world.now = world.now.max(due);
            world.run_due();
        }
        world.stale_timers -= 1;
    }
}

/// The waker that madsim's timers call.
struct TimerWaker(Weak<SharedWorld>);

impl Wake for TimerWaker {
    fn wake(self: Arc<TimerWaker>) {
        if let Some(shared) = self.0.upgrade() {
            shared.on_timer();
        }
    }
}

/// One boot of one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BootId {
    pub node: NodeId,
    pub boot: u32,
}

/// A scheduled event.
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub(crate) enum Scheduled {
    Arrival(Packet),
    Delivery(Packet),
    Wakeup {
        node: NodeId,
        at: u64,
    },
    DiskDone(BootId, u64),
    /// Starts a node after the crash point that ended this boot, unless it has started since.
    Restart(BootId),
    /// Commands are large and rare, and the queue copies every event several times.
    Command(Box<SimCommand>),
    TimeLimit,
}

/// Work that must be done outside the lock, because it runs the nodes' code.
pub(crate) enum Deferred {
    Start(NodeId),
    Kill(NodeHandle),
    Pause(NodeHandle),
    Resume(NodeHandle),
}

/// The state of the simulated world.
pub(crate) struct World {
    /// Seeds the clocks and the nodes' randomness.
    pub seed: u64,
    /// Seeds the outcomes of messages and disk operations. A fork changes it.
    pub outcome_seed: u64,
    pub fork: ForkState,
    pub tuning: Tuning,
    /// `None` if each disk is one directory.
    pub file_system: Option<FileSystem>,
    /// The line of code that causes the next event. It is not part of the digest.
    pub source: Option<SourceLine>,
    /// See [`View::disk_failure`] and [`View::losses`]. Neither is part of the digest.
    pub disk_failure: Option<(&'static str, DiskError)>,
    pub losses: Vec<FileLoss>,
    /// Virtual time in nanoseconds since the start, updated when the world is locked.
    pub now: u64,
    pub timer: Timer,
    pub nodes: Vec<Node>,
    pub machines: Vec<Option<NodeHandle>>,
    /// Runs the tasks that no pause or crash stops.
    pub driver: Option<NodeHandle>,
    pub net: Network,
    pub counters: Counters,
    pub deferred: Vec<Deferred>,
    pub ended: Option<Ending>,
    pub end_waiter: Option<Waker>,
    /// Copies of disks, by node and name.
    pub images: BTreeMap<(NodeId, String), (Image, HostFiles)>,
    pub second_process: Option<SecondProcess>,
    /// Whether a second process has ever started.
    pub has_shared_ids: bool,
    queue: EventQueue<Scheduled>,
    /// No timers can be set while due events run. The events in `without_timer` still need a timer.
    is_running_due: bool,
    without_timer: Vec<Ticket>,
    /// The number of pending timers whose events have already run.
    stale_timers: u64,
    digest: Digest,
    hook: Option<Box<dyn Observer>>,
    commands: VecDeque<SimCommand>,
    pub crash_points: Vec<(CrashPoint, u32)>,
    limits: RunLimits,
    /// The limit of events, plus the printed lines.
    last_event: u64,
    /// The end of the current millisecond, and the number of events in it.
    current_ms: (u64, u64),
}

impl World {
    pub fn new(
        seed: u64,
        timer: Timer,
        net: Network,
        limits: RunLimits,
        hook: Box<dyn Observer>,
    ) -> World {
        World {
            seed,
            outcome_seed: seed,
            fork: ForkState::default(),
            tuning: Tuning::default(),
            file_system: None,
            source: None,
            disk_failure: None,
            losses: Vec::new(),
            now: 0,
            timer,
            nodes: Vec::new(),
            machines: Vec::new(),
            driver: None,
            net,
            counters: Counters::default(),
            deferred: Vec::new(),
            ended: None,
            end_waiter: None,
            images: BTreeMap::new(),
            second_process: None,
            has_shared_ids: false,
            queue: EventQueue::new(),
            is_running_due: false,
            without_timer: Vec::new(),
            stale_timers: 0,
            digest: Digest::new(),
            hook: Some(hook),
            commands: VecDeque::new(),
            crash_points: Vec::new(),
            limits,
            last_event: limits.events,
            current_ms: (0, 0),
        }
    }

    /// Creates nodes up to and including this one.
    pub fn grow(&mut self, node: NodeId) {
        while self.nodes.len() <= node.slot() {
            // Clocks start anywhere within a day, so that comparing the clocks of two nodes fails
            // visibly.
            let slot = self.nodes.len() as u64;
            let offset = HashRng::new(self.seed, [slot, 0, 0xc10c]).below(86_400_000_000_000);
            let mut added = Node::new(offset);
            if let Some(model) = self.file_system {
                added.disk.use_file_system(model);
            }
            self.nodes.push(added);
            self.machines.push(None);
        }
        self.net.grow(self.nodes.len());
    }

    /// Whether this boot is still running and the run has not ended.
    #[inline]
    pub fn is_running(&self, boot_id: BootId) -> bool {
        let node = &self.nodes[boot_id.node.slot()];
        node.boot == boot_id.boot && node.state != NodeState::Down && self.ended.is_none()
    }

    /// Adds an event to the digest and shows it to the observer.
    #[inline(never)]
    pub fn record(&mut self, seen: &Observed<'_>) {
        self.record_inline(seen);
    }

    /// [`World::record`] for frequent events: the copy has no branches for other kinds.
    #[inline(always)]
    pub fn record_inline(&mut self, seen: &Observed<'_>) {
        if self.ended.is_some() {
            return;
        }
        self.counters.events += 1;
        self.digest.add(&self.now);
        self.digest.add(seen);
        if let Some(mut hook) = self.hook.take() {
            let stamp = EventTime { at: Time::from_nanos(self.now), nth: self.counters.events };
            let mut commands = Vec::new();
            hook.observe(stamp, seen, &View(self), &mut commands);
            // The old value is `None`, which an assignment would test.
            std::mem::forget(self.hook.replace(hook));
            if commands.capacity() == 0 {
                // Nearly always. Dropping it would be a call for each event.
                std::mem::forget(commands);
            } else {
                self.commands.extend(commands);
            }
        }
        self.source = None;
        self.fork_if_due();
        // After a restart a server applies its whole log at one instant. Events for individual log
        // entries are therefore no sign of an endless loop.
        let of_entries = matches!(
            seen,
            Observed::Reported { .. }
                | Observed::Emitted { event: crate::Event::Applied { .. }, .. }
        );
        let counts = !of_entries;
        self.check_limits(u64::from(counts));
    }

    /// Shows the observer a printed line: see [`super::output`].
    pub fn record_output(&mut self, node: NodeId, line: &str, source: SourceLine) {
        self.record_aside(&mut |hook, stamp| hook.printed(stamp, node, line, source));
    }

    /// Numbers an event that is no part of the digest, and counts towards no limit.
    pub(super) fn record_aside(&mut self, show: &mut dyn FnMut(&mut dyn Observer, EventTime)) {
        if let (None, Some(hook)) = (&self.ended, &mut self.hook) {
            self.counters.events += 1;
            self.last_event = self.last_event.saturating_add(1);
            let stamp = EventTime { at: Time::from_nanos(self.now), nth: self.counters.events };
            show(&mut **hook, stamp);
            self.fork_if_due();
        }
    }

    #[inline(always)]
    fn check_limits(&mut self, events: u64) {
        if self.now >= self.current_ms.0 {
            self.current_ms = ((self.now / 1_000_000 + 1).saturating_mul(1_000_000), 0);
        }
        self.current_ms.1 += events;
        if self.current_ms.1 > self.limits.events_per_ms
            || self.counters.events > self.last_event
            || self.counters.bytes_sent > self.limits.bytes
        {
            self.end_at_limit();
        }
    }

    #[cold]
    fn end_at_limit(&mut self) {
        let spent = if self.current_ms.1 > self.limits.events_per_ms {
            format!("more than {} events within one millisecond", self.limits.events_per_ms)
        } else if self.counters.events > self.last_event {
            format!("more than {} events", self.limits.events)
        } else {
            format!("more than {} bytes sent", self.limits.bytes)
        };
        self.end(Ending::Budget(spent));
    }

    /// Executes the observer's commands, and the commands with which the observer responds to the
    /// resulting events.
    #[inline]
    pub fn run_commands(&mut self) {
        if !self.commands.is_empty() {
            self.execute_queued();
        }
    }

    #[cold]
    fn execute_queued(&mut self) {
        while let Some(command) = self.commands.pop_front() {
            self.execute(command);
        }
    }

    /// Schedules an event for the virtual time `at`.
    #[inline(always)]
    pub fn schedule(&mut self, at: u64, event: Scheduled) {
        let has_timer = !self.is_running_due && self.timer.set(at);
        let ticket = self.queue.push(at, event, has_timer);
        if !has_timer {
            self.without_timer.push(ticket);
            self.timer.wake_pump();
        }
    }

    pub fn schedule_command(&mut self, after: u64, command: SimCommand) {
        let at = self.now.saturating_add(after);
        self.schedule(at, Scheduled::Command(Box::new(command)));
    }

    /// Queues work that must be done outside the lock.
    pub fn defer(&mut self, what: Deferred) {
        self.deferred.push(what);
        self.timer.wake_pump();
    }

    /// Runs all due events.
    fn run_due(&mut self) {
        while let Some(slot) = self.queue.pop_due(self.now) {
            self.run(slot);
        }
    }

    fn run(&mut self, slot: u32) {
        self.is_running_due = true;
        self.stale_timers += u64::from(self.queue.has_timer(slot));
        let event = self.queue.take(slot);
        if self.ended.is_none() {
            self.handle(event);
            self.run_commands();
        }
        self.is_running_due = false;
    }

    /// Runs all due events, and sets the missing timers of the others.
    pub fn pump(&mut self) {
        self.run_due();
        while let Some(ticket) = self.without_timer.pop() {
            // An event that is still queued is in the future, so its timer can be set.
            if self.queue.is_queued(ticket) && self.timer.set(ticket.at) {
                self.queue.mark_has_timer(ticket);
            }
        }
    }

    fn handle(&mut self, event: Scheduled) {
        match event {
            Scheduled::Arrival(packet) => self.arrive(packet),
            Scheduled::Delivery(packet) => self.deliver(packet),
            Scheduled::DiskDone(boot_id, nth) => self.disk_done(boot_id, nth),
            Scheduled::Restart(BootId { node, boot }) => {
                if self.nodes[node.slot()].boot == boot {
                    self.execute(SimCommand::Boot { node });
                }
            }
            Scheduled::Command(command) => self.execute(*command),
            Scheduled::TimeLimit => {
                self.end(Ending::Budget(format!("more than {} of virtual time", self.limits.time)))
            }
            Scheduled::Wakeup { node, at } => {
                self.nodes[node.slot()].sleeps.remove_fired(at);
                self.wake_sleepers(node);
            }
        }
    }

    /// Wakes the node's sleepers whose deadline has passed on its clock, and schedules the next
    /// wake-up.
    pub fn wake_sleepers(&mut self, id: NodeId) {
        let node = &mut self.nodes[id.slot()];
        let (woken, next) = node.sleeps.wake(node.clock.local(self.now));
        // The driver's own timers are not events of the run.
        if woken && id.0 != 0 {
            self.record_inline(&Observed::Timer { node: id });
        }
        if next != Time::NEVER {
            self.schedule_wakeup(id, next);
        }
    }

    /// Schedules a wake-up for the moment when the node's clock shows `until`.
    #[inline(always)]
    pub fn schedule_wakeup(&mut self, id: NodeId, until: Time) {
        let node = &mut self.nodes[id.slot()];
        let at = node.clock.virtual_time_of(until, self.now);
        if node.sleeps.arm(at) {
            self.schedule(at, Scheduled::Wakeup { node: id, at });
        }
    }

    /// Crashes a node, which loses its memory immediately. If the node is down, cancels its queued
    /// start.
    pub fn crash(&mut self, id: NodeId, power: bool) {
        if self.second_process.as_ref().is_some_and(|second| second.slot == id) {
            self.second_process = None;
        }
        let boot_id = BootId { node: id, boot: self.nodes[id.slot()].boot };
        let node = &mut self.nodes[id.slot()];
        if node.state == NodeState::Down {
            let pending = node.disk.has_unsynced_changes();
            self.deferred
                .retain(|deferred| !matches!(deferred, Deferred::Start(other) if *other == id));
            if power {
                self.fail_power(boot_id);
                self.record(&Observed::Crashed { node: id, power, pending });
            }
            return;
        }
        node.state = NodeState::Down;
        let pending = node.disk.has_unsynced_changes() || !node.disk_in_flight.is_empty();
        let flights = node.discard_memory();
        self.disk_abandon(boot_id, flights.into_iter());
        if power {
            self.fail_power(boot_id);
        }
        if let Some(machine) = self.machines[id.slot()].take() {
            self.defer(Deferred::Kill(machine));
        }
        self.record(&Observed::Crashed { node: id, power, pending });
    }

    /// Records that a node starts on this madsim node.
    pub fn boot(&mut self, id: NodeId, machine: NodeHandle) -> BootId {
        let node = &mut self.nodes[id.slot()];
        node.state = NodeState::Up;
        node.boot += 1;
        let boot = node.boot;
        // No other boot of any process in this run has the same token.
        node.host.boots.add(u64::from(id.0) << 32 | u64::from(boot));
        self.net.forget_handshakes(id);
        self.machines[id.slot()] = Some(machine);
        self.record(&Observed::Booting { node: id, boot });
        self.introduce(id);
        self.run_commands();
        BootId { node: id, boot }
    }

    /// Ends the run.
    pub fn end(&mut self, ending: Ending) {
        if self.ended.is_none() {
            let threads = self.hook.as_mut().and_then(|hook| hook.wants_inspection(&ending));
            self.ended = Some(ending);
            threads.into_iter().for_each(|it| inspection::begin(self, it));
            if let Some(waiter) = self.end_waiter.take() {
                waiter.wake();
            }
        }
    }

    /// Stops all activity after the end. Returns the values that must be dropped outside the lock.
    pub fn shut_down(&mut self) -> (Vec<NodeHandle>, Vec<Node>) {
        self.queue.clear();
        self.without_timer.clear();
        self.commands.clear();
        self.deferred.clear();
        self.driver = None;
        let machines = self.machines.iter_mut().filter_map(Option::take).collect();
        let nodes = self.nodes.len();
        let gone = std::mem::replace(&mut self.nodes, (0..nodes).map(|_| Node::new(0)).collect());
        (machines, gone)
    }

    pub fn digest(&self) -> u64 {
        self.digest.value()
    }

    pub fn hook_mut(&mut self) -> &mut dyn Observer {
        self.hook.as_deref_mut().expect("the observer is absent only while it handles an event")
    }

    pub fn take_hook(&mut self) -> Box<dyn Observer> {
        self.hook.take().unwrap_or_else(|| Box::new(super::observe::NoObserver))
    }
}
