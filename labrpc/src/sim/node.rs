//! The state of one node in the world: run state, message queues and timers.

use super::clock::{NodeClock, TRUE_RATE};
use super::conditions::DiskConditions;
use super::disk::SimDisk;
use super::disk_ops::InFlight;
use super::identity::HostFiles;
use crate::env::Env;
use crate::id::NodeId;
use crate::message::{Kind, OneWayMessage, Request};
use crate::time::Time;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Waker};

/// The entry point of a node, called at each start. The node keeps running after the entry point
/// has returned.
pub type BootFn = Arc<dyn Fn(Env) -> BoxFuture<'static, ()> + Send + Sync>;

/// One node.
pub(crate) struct Node {
    pub boot_fn: Option<BootFn>,
    pub state: NodeState,
    /// The number of boots so far. Operations of an older boot have no effect.
    pub boot: u32,
    pub clock: NodeClock,
    /// The sum of the steps that have moved only the wall clock, in nanoseconds.
    pub wall_clock_offset: i64,
    pub inbox: Inbox<OneWayMessage>,
    pub requests: Inbox<Request>,
    pub calls: Calls,
    pub sleeps: Sleeps,
    /// Report the node as idle once it has handled all the messages that it received.
    pub report_when_idle: bool,
    pub disk: SimDisk,
    /// The node whose files this process uses; `None` if it uses its own disk.
    pub disk_owner: Option<NodeId>,
    pub disk_conditions: DiskConditions,
    /// The number of disk operations so far. This number identifies the random stream of each
    /// operation.
    pub disk_ops: u64,
    pub disk_in_flight: Vec<InFlight>,
    pub disk_stalled_until: u64,
    pub service_time: ServiceTime,
    /// The node is busy handling messages until this time.
    pub busy_until: u64,
    pub host: HostFiles,
    /// Whether the node refuses peers with outdated disks. This depends on its program, so a crash
    /// does not change it.
    pub verifies_peers: bool,
    /// Whether the node accepts each peer with a higher boot number than it knows: a planted bug.
    pub trusts_boot_numbers: bool,
    /// The node whose id this process uses; `None` if it uses its own id.
    pub runs_as: Option<NodeId>,
}

/// The time that a node needs to handle a message.
#[derive(Default)]
pub(crate) struct ServiceTime {
    /// Nanoseconds for each message.
    pub each: u64,
    /// The affected kinds of messages. If empty, all kinds.
    pub kinds: Vec<String>,
}

impl ServiceTime {
    /// The service time of a message of this kind.
    pub fn of(&self, kind: Kind) -> u64 {
        let serves = self.kinds.is_empty() || self.kinds.iter().any(|one| one == kind.name());
        if serves { self.each } else { 0 }
    }
}

/// Whether a node is running.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NodeState {
    Down,
    Up,
    Paused,
}

impl Node {
    pub fn new(clock_offset: u64) -> Node {
        Node {
            boot_fn: None,
            state: NodeState::Down,
            boot: 0,
            clock: NodeClock::new(clock_offset, TRUE_RATE),
            wall_clock_offset: 0,
            inbox: Inbox::default(),
            requests: Inbox::default(),
            calls: Calls::default(),
            sleeps: Sleeps::default(),
            report_when_idle: false,
            disk: SimDisk::default(),
            disk_owner: None,
            disk_conditions: DiskConditions::default(),
            disk_ops: 0,
            disk_in_flight: Vec::new(),
            disk_stalled_until: 0,
            service_time: ServiceTime::default(),
            busy_until: 0,
            host: HostFiles::default(),
            verifies_peers: false,
            trusts_boot_numbers: false,
            runs_as: None,
        }
    }

    /// Discards the node's memory. Returns its disk operations in flight, which may still take
    /// effect.
    pub fn discard_memory(&mut self) -> Vec<InFlight> {
        self.inbox = Inbox::default();
        self.requests = Inbox::default();
        self.calls = Calls::default();
        self.sleeps = Sleeps::default();
        self.report_when_idle = false;
        self.busy_until = 0;
        let mut flights = std::mem::take(&mut self.disk_in_flight);
        flights.sort_unstable_by_key(InFlight::nth);
        flights
    }
}

/// Messages for one reader.
pub(crate) struct Inbox<T> {
    items: VecDeque<T>,
    reader: Option<Waker>,
}

impl<T> Default for Inbox<T> {
    fn default() -> Inbox<T> {
        Inbox { items: VecDeque::new(), reader: None }
    }
}

impl<T> Inbox<T> {
    /// As many messages as the queue of a real node holds by default.
    const CAPACITY: usize = 16_384;

    pub fn is_full(&self) -> bool {
        self.items.len() >= Inbox::<T>::CAPACITY
    }

    /// Appends an item and wakes the reader.
    pub fn push(&mut self, item: T) {
        self.items.push_back(item);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    pub fn pop(&mut self) -> Option<T> {
        self.items.pop_front()
    }

    #[inline(always)]
    pub fn wait(&mut self, context: &Context<'_>) {
        store_waker(&mut self.reader, context);
    }
}

/// Stores the waker of the current task, unless it is already stored.
#[inline(always)]
pub(crate) fn store_waker(slot: &mut Option<Waker>, context: &Context<'_>) {
    match slot {
        Some(waker) if waker.will_wake(context.waker()) => {}
        _ => *slot = Some(context.waker().clone()),
    }
}

/// Calls that wait for their replies.
#[derive(Default)]
pub(crate) struct Calls {
    last: u64,
    /// In the order of their numbers.
    waiting: VecDeque<(u64, Option<Bytes>, Option<Waker>, CallLoss)>,
}

/// Why the network has dropped the request or the reply of a call, if it has.
type CallLoss = Option<super::DropReason>;

impl Calls {
    /// A new call number, unique among all boots of the node.
    pub fn open(&mut self, boot: u32) -> u64 {
        self.last = self.last.max(u64::from(boot) << 32) + 1;
        self.waiting.push_back((self.last, None, None, None));
        self.last
    }

    /// Whether the caller still waits for the reply.
    pub fn is_awaited(&self, call: u64) -> bool {
        self.find(call).is_some()
    }

    /// Most nodes have one call at a time.
    #[inline(always)]
    fn find(&self, call: u64) -> Option<usize> {
        if self.waiting.front()?.0 == call {
            return Some(0);
        }
        self.waiting.binary_search_by_key(&call, |(number, ..)| *number).ok()
    }

    /// Stores the reply and wakes the caller.
    pub fn answer(&mut self, call: u64, body: Bytes) {
        let Some(at) = self.find(call) else { return };
        let (_, answer, waker, _) = &mut self.waiting[at];
        // A duplicate reply has no effect.
        answer.get_or_insert(body);
        if let Some(waker) = waker.take() {
            waker.wake();
        }
    }

    pub fn take(&mut self, call: u64, context: &Context<'_>) -> Option<Bytes> {
        let at = self.find(call)?;
        let (_, answer, waker, _) = &mut self.waiting[at];
        let taken = answer.take();
        if taken.is_none() {
            store_waker(waker, context);
        }
        taken
    }

    /// `None` if the caller no longer waits.
    pub fn loss(&mut self, call: u64) -> Option<&mut CallLoss> {
        self.find(call).map(|at| &mut self.waiting[at].3)
    }

    pub fn close(&mut self, call: u64) {
        match self.find(call) {
            Some(0) => drop(self.waiting.pop_front()),
            Some(at) => drop(self.waiting.remove(at)),
            None => {}
        }
    }
}

/// The timers of one node. The world schedules an event only if a deadline is earlier than all
/// scheduled events of the node. madsim's timers cannot be cancelled, so each postponed deadline
/// would otherwise leave a stale timer.
#[derive(Default)]
pub(crate) struct Sleeps {
    slots: Vec<Option<(Time, Waker)>>,
    free: Vec<usize>,
    /// The virtual times for which an event is scheduled, the earliest last.
    armed: Vec<u64>,
}

impl Sleeps {
    /// Registers a sleeper until the node's clock shows `until`. `slot` is the return value of the
    /// previous call for the same sleeper.
    #[inline(always)]
    pub fn wait(&mut self, slot: Option<usize>, until: Time, context: &Context<'_>) -> usize {
        let slot = slot.or_else(|| self.free.pop()).unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        match &mut self.slots[slot] {
            Some((deadline, waker)) if waker.will_wake(context.waker()) => *deadline = until,
            empty => *empty = Some((until, context.waker().clone())),
        }
        slot
    }

    pub fn forget(&mut self, slot: usize) {
        self.slots[slot] = None;
        self.free.push(slot);
    }

    /// Wakes all sleepers whose deadline has passed. Returns whether there was one, and the next
    /// deadline. A sleeper keeps its slot until it is polled.
    pub fn wake(&mut self, now: Time) -> (bool, Time) {
        let (mut woken, mut next) = (false, Time::NEVER);
        for slot in &self.slots {
            let Some((deadline, waker)) = slot else { continue };
            if *deadline <= now {
                waker.wake_by_ref();
                woken = true;
            } else {
                next = next.min(*deadline);
            }
        }
        (woken, next)
    }

    /// Whether a new event is needed for the virtual time `at`. If so, the caller must schedule it.
    pub fn arm(&mut self, at: u64) -> bool {
        let needed = self.armed.last().is_none_or(|&armed| at < armed);
        if needed {
            self.armed.push(at);
        }
        needed
    }

    /// Removes the scheduled times up to `at`, whose events have occurred.
    pub fn remove_fired(&mut self, at: u64) {
        while self.armed.pop_if(|armed| *armed <= at).is_some() {}
    }
}
