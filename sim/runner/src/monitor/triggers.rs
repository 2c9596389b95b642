//! Recognizes the events of triggers. The runner executes the responses.

use crate::reports::ClientReport;
use labrpc::settings;
use labrpc::sim::{EventTime, NodeSet, Observed, Packet};
use labrpc::{EntryPayload, Event, Kind, NodeId, Reseed, Rng, Role, ShardChange};
use sim_model::plan::Plan;
use sim_model::plan::TriggerEvent;
use sim_model::system::{MessageClass, System};
use std::collections::VecDeque;
use std::task::Waker;

/// An event that set off a trigger, and whose response has not started yet.
#[derive(Clone, Copy, Debug)]
pub struct Fired {
    /// The trigger, by its position in the plan.
    pub trigger: usize,
    /// How many times the trigger had fired before.
    pub nth: u32,
    pub parties: Parties,
}

/// The server that an event is about, and the other server if it involves two.
#[derive(Clone, Copy, Debug)]
pub struct Parties {
    pub it: NodeId,
    pub other: Option<NodeId>,
}

/// A trigger, and how many times its event has occurred.
struct Armed {
    event: TriggerEvent,
    /// For an event about messages, their kinds.
    kinds: Vec<Kind>,
    skip: u32,
    take: u32,
    /// In parts per million.
    chance: u32,
    /// How long the trigger ignores events after it has fired, in nanoseconds.
    rest: u64,
    rng: Rng,
    seen: u32,
    fired: u32,
    rests_until: u64,
}

/// All triggers of a plan.
pub struct Triggers {
    armed: Vec<Armed>,
    /// The kinds whose sending, and those whose delivery, some trigger is about. Messages are half
    /// of all events.
    sent: Vec<Kind>,
    delivered: Vec<Kind>,
    /// Servers whose last role event said that they lead.
    leaders: NodeSet,
    fired: VecDeque<Fired>,
    /// Set while the runner waits for the next event.
    waker: Option<Waker>,
}

impl Triggers {
    pub fn new(plan: &Plan, system: &System) -> Triggers {
        let from_millis = settings::TRIGGERS_FROM_MILLIS.get(&plan.tuning(&[])).unwrap_or(0);
        let armed = plan.triggers.iter().zip(0u32..).map(|(trigger, number)| Armed {
            event: trigger.on,
            kinds: match trigger.on {
                TriggerEvent::Sent(class) | TriggerEvent::Delivered(class) => {
                    system.kinds(class).to_vec()
                }
                TriggerEvent::Answered => system.kinds(MessageClass::ClientReply).to_vec(),
                _ => Vec::new(),
            },
            skip: trigger.skip,
            take: trigger.take.unwrap_or(u32::MAX),
            chance: trigger.chance.unwrap_or(1_000_000),
            rest: trigger.cooldown.nanos(),
            rng: Rng::new(plan.seed, &format!("trigger {number}")),
            seen: 0,
            fired: 0,
            rests_until: from_millis.saturating_mul(1_000_000),
        });
        let armed: Vec<Armed> = armed.collect();
        let (mut sent, mut delivered) = (Vec::new(), Vec::new());
        for trigger in &armed {
            let is_delivery = matches!(trigger.event, TriggerEvent::Delivered(_));
            if is_delivery { &mut delivered } else { &mut sent }.extend(&trigger.kinds);
        }
        Triggers {
            sent,
            delivered,
            armed,
            leaders: NodeSet::NONE,
            fired: VecDeque::new(),
            waker: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.armed.is_empty()
    }

    /// Removes all triggers and pending responses. Returns the events of the triggers that never
    /// fired.
    pub fn disarm(&mut self) -> Vec<TriggerEvent> {
        self.fired.clear();
        let armed = std::mem::take(&mut self.armed);
        armed
            .into_iter()
            .filter(|trigger| trigger.fired == 0)
            .map(|trigger| trigger.event)
            .collect()
    }

    #[inline(always)]
    pub fn observe(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        let may_match = match seen {
            Observed::Sent { packet, .. } => self.sent.contains(&packet.kind),
            Observed::Delivered { packet } => self.delivered.contains(&packet.kind),
            Observed::Emitted { event: Event::Applied { .. } | Event::Progress { .. }, .. } => {
                false
            }
            Observed::Emitted { node, event: Event::Appended { .. } | Event::Committed { .. } } => {
                self.leaders.contains(*node)
            }
            Observed::Note { .. } | Observed::Executed { .. } | Observed::NodeIdle { .. } => false,
            Observed::Timer { .. } | Observed::Disk { .. } | Observed::Lost { .. } => false,
            Observed::Reported { node, .. } => node.is_none(),
            _ => true,
        };
        if may_match {
            self.fire_matching(stamp, seen);
        }
    }

    #[inline(never)]
    fn fire_matching(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        let before = self.fired.len();
        for (trigger, armed) in self.armed.iter_mut().enumerate() {
            let Some(parties) = armed.matches(seen, self.leaders) else { continue };
            if let Some(nth) = armed.fire(stamp.at.nanos()) {
                self.fired.push_back(Fired { trigger, nth, parties });
            }
        }
        match *seen {
            Observed::Emitted { node, event: Event::Role { role: Role::Leader, .. } } => {
                self.leaders.insert(node)
            }
            Observed::Emitted { node, event: Event::Role { .. } } => self.leaders.remove(node),
            Observed::Crashed { node, .. } => self.leaders.remove(node),
            _ => {}
        }
        if self.fired.len() > before
            && let Some(waker) = self.waker.take()
        {
            waker.wake();
        }
    }

    /// Lets the triggers choose again after a fork that redraws the plan.
    pub fn follow(&mut self, redraw: &Option<Reseed>) {
        for trigger in &mut self.armed {
            trigger.rng = trigger.rng.clone().following(redraw.clone());
        }
    }

    pub fn next(&mut self, waker: &Waker) -> Option<Fired> {
        let next = self.fired.pop_front();
        if next.is_none() {
            self.waker = Some(waker.clone());
        }
        next
    }
}

impl Armed {
    /// Decides whether a matching event sets off the trigger. If it does, returns how many times
    /// the trigger had fired before.
    fn fire(&mut self, now: u64) -> Option<u32> {
        self.seen += 1;
        if self.seen <= self.skip || self.fired >= self.take || now < self.rests_until {
            return None;
        }
        // Each eligible event takes exactly one draw, so a decision depends only on the seed and on
        // the number of eligible events before it.
        if !self.rng.chance(self.chance) {
            return None;
        }
        self.rests_until = now.saturating_add(self.rest);
        self.fired += 1;
        Some(self.fired - 1)
    }

    fn matches(&self, seen: &Observed<'_>, leaders: NodeSet) -> Option<Parties> {
        let alone = |node: NodeId| Parties { it: node, other: None };
        match *seen {
            Observed::Emitted { node, event } => self.matches_event(node, event, leaders),
            Observed::Sent { packet, .. } => {
                let is_match = matches!(self.event, TriggerEvent::Answered | TriggerEvent::Sent(_))
                    && self.matches_message(packet);
                is_match.then_some(Parties { it: packet.from, other: Some(packet.to) })
            }
            Observed::Delivered { packet } => {
                let is_match = matches!(self.event, TriggerEvent::Delivered(_))
                    && self.matches_message(packet);
                is_match.then_some(Parties { it: packet.to, other: Some(packet.from) })
            }
            Observed::Crashed { node, .. } => {
                (self.event == TriggerEvent::Crashed).then_some(alone(node))
            }
            Observed::Booting { node, .. } => {
                (self.event == TriggerEvent::Started).then_some(alone(node))
            }
            // Without a service there is no reply message. The leader is the server that answers.
            _ if self.event == TriggerEvent::Answered => match ClientReport::of(seen) {
                Some(ClientReport::Acknowledged { .. }) => leaders.iter().next().map(alone),
                _ => None,
            },
            _ => None,
        }
    }

    fn matches_message(&self, packet: &Packet) -> bool {
        let class = match self.event {
            TriggerEvent::Sent(class) | TriggerEvent::Delivered(class) => class,
            _ => MessageClass::ClientReply,
        };
        class.directions().contains(&packet.direction) && self.kinds.contains(&packet.kind)
    }

    fn matches_event(&self, node: NodeId, event: &Event, leaders: NodeSet) -> Option<Parties> {
        let is_match = match (self.event, event) {
            (TriggerEvent::Voted, Event::Term { vote: Some(candidate), .. })
                if *candidate != node =>
            {
                return Some(Parties { it: node, other: Some(*candidate) });
            }
            (TriggerEvent::SnapshotSent, Event::SnapshotSent { to, .. }) => {
                return Some(Parties { it: node, other: Some(*to) });
            }
            (TriggerEvent::Elected, Event::Role { role: Role::Leader, .. }) => true,
            (TriggerEvent::Candidate, Event::Role { role: Role::Candidate, .. }) => true,
            (TriggerEvent::Deposed, Event::Role { role, .. }) => {
                *role != Role::Leader && leaders.contains(node)
            }
            (TriggerEvent::Appended, Event::Appended { content, .. }) => {
                leaders.contains(node) && matches!(content, EntryPayload::Command(_))
            }
            (TriggerEvent::Truncated, Event::Truncated { .. }) => true,
            (TriggerEvent::Committed, Event::Committed { .. }) => leaders.contains(node),
            (TriggerEvent::Compacted, Event::Compacted { .. }) => true,
            (TriggerEvent::SnapshotInstalled, Event::Installed { .. }) => true,
            (TriggerEvent::ConfigAdopted, Event::ConfigAdopted { .. }) => true,
            (
                TriggerEvent::ShardFrozen,
                Event::Shard { change: ShardChange::Frozen { .. }, .. },
            ) => true,
            (
                TriggerEvent::ShardInstalled,
                Event::Shard { change: ShardChange::Installed { .. }, .. },
            ) => true,
            (TriggerEvent::ShardDeleted, Event::Shard { change: ShardChange::Deleted, .. }) => true,
            _ => false,
        };
        is_match.then_some(Parties { it: node, other: None })
    }
}
