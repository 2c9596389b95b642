//! When faults last kept replica groups from talking to each other.

use labrpc::sim::{DropReason, Observed, Packet, SendOutcome, SimCommand};
use labrpc::{EntryPayload, Event, Kind, ShardChange, Time};
use std::time::Duration;

/// The sender of a message between groups may retry if the delivery takes longer than this.
const PROMPT: Duration = Duration::from_millis(100);

/// The time of the last disturbance. After a disturbance, a group may keep the old copy of a shard
/// for longer.
pub struct Disturbances {
    /// In the future while a disk is stalled.
    last: Time,
    /// The kinds of messages that servers of different groups exchange.
    between_groups: Vec<Kind>,
    /// Whether a run allows so few deletions at once that they wait for each other.
    queues_deletions: bool,
}

impl Disturbances {
    pub fn new(between_groups: Vec<Kind>, queues_deletions: bool) -> Disturbances {
        Disturbances { last: Time::ZERO, between_groups, queues_deletions }
    }

    pub fn last(&self) -> Time {
        self.last
    }

    /// Ignores what happened before `now`.
    pub fn restart(&mut self, now: Time) {
        self.last = now;
    }

    /// Each fault counts, and so does its end: a server may still be waiting for its next retry.
    #[inline(always)]
    pub fn observe(&mut self, now: Time, seen: &Observed<'_>) {
        let until = match seen {
            Observed::Crashed { .. } | Observed::Booting { .. } => now,
            Observed::Paused { .. } | Observed::Resumed { .. } => now,
            Observed::Executed { command: SimCommand::StallDisk { span, .. } } => now + span.0,
            Observed::Executed { command: SimCommand::ReportWhenIdle { .. } } => return,
            Observed::Executed { .. } => now,
            // A membership change can end the leadership, as a crash of the leader does.
            Observed::Emitted {
                event: Event::Appended { content: EntryPayload::Membership(_), .. },
                ..
            } => now,
            Observed::Emitted {
                event: Event::Shard { change: ShardChange::Deleted, .. }, ..
            } if self.queues_deletions => now,
            Observed::Sent { packet, sending: SendOutcome::Lost(_) }
                if self.is_between_groups(packet) =>
            {
                now
            }
            Observed::Delivered { packet } | Observed::Lost { packet, why: DropReason::Late }
                if now > packet.sent + PROMPT && self.is_between_groups(packet) =>
            {
                now
            }
            // A reply that arrives promptly, but after its call has ended, was not needed.
            Observed::Lost { packet, why }
                if self.is_between_groups(packet) && *why != DropReason::Late =>
            {
                now
            }
            _ => return,
        };
        self.last = until.max(self.last);
    }

    fn is_between_groups(&self, packet: &Packet) -> bool {
        self.between_groups.contains(&packet.kind)
    }
}
