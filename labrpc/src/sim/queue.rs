//! The queue of scheduled events, ordered by time. Events with equal times keep the order in which
//! they were queued.
//!
//! Times have nanosecond resolution. Rounding them to a tick would hide races within a tick and
//! deliver several events to a node at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A queue of events of type `T`.
pub(crate) struct EventQueue<T> {
    /// (time, number, slot). The payload stays in its slot, so the heap moves only three words.
    order: BinaryHeap<Reverse<(u64, u64, u32)>>,
    slots: Vec<Option<QueueEntry<T>>>,
    free: Vec<u32>,
    queued: u64,
}

struct QueueEntry<T> {
    item: T,
    /// Whether a timer is set for this event.
    timed: bool,
    number: u64,
}

/// Identifies a queued event.
#[derive(Clone, Copy)]
pub(crate) struct Ticket {
    pub at: u64,
    number: u64,
    slot: u32,
}

impl<T> EventQueue<T> {
    pub fn new() -> EventQueue<T> {
        EventQueue { order: BinaryHeap::new(), slots: Vec::new(), free: Vec::new(), queued: 0 }
    }

    pub fn push(&mut self, at: u64, item: T) -> Ticket {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("the event limit is far below 2^32")
        });
        self.queued += 1;
        let number = self.queued;
        self.slots[slot as usize] = Some(QueueEntry { item, timed: false, number });
        self.order.push(Reverse((at, number, slot)));
        Ticket { at, number, slot }
    }

    /// Records that a timer is set for an event.
    pub fn mark_has_timer(&mut self, ticket: Ticket) {
        if let Some(entry) = &mut self.slots[ticket.slot as usize]
            && entry.number == ticket.number
        {
            entry.timed = true;
        }
    }

    /// Whether the event is still queued.
    pub fn is_queued(&self, ticket: Ticket) -> bool {
        self.slots[ticket.slot as usize].as_ref().is_some_and(|entry| entry.number == ticket.number)
    }

    /// The time of the next event.
    pub fn next_at(&self) -> Option<u64> {
        self.order.peek().map(|Reverse((at, _, _))| *at)
    }

    /// Removes the next event if it is due at `now`. Also returns whether a timer is set for it.
    pub fn pop_due(&mut self, now: u64) -> Option<(T, bool)> {
        if self.next_at()? > now {
            return None;
        }
        let Reverse((_, _, slot)) = self.order.pop()?;
        self.free.push(slot);
        let entry = self.slots[slot as usize].take()?;
        Some((entry.item, entry.timed))
    }

    pub fn clear(&mut self) {
        *self = EventQueue::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut queue = EventQueue::new();
        for (at, name) in [(5, "c"), (1, "a"), (5, "d"), (3, "b")] {
            queue.push(at, name);
        }
        assert!(queue.pop_due(0).is_none());
        let drained: Vec<_> =
            std::iter::from_fn(|| queue.pop_due(5)).map(|(name, _)| name).collect();
        assert_eq!(drained, ["a", "b", "c", "d"]);
        assert_eq!(queue.next_at(), None);
    }

    #[test]
    fn a_ticket_does_not_refer_to_a_later_event_in_the_same_slot() {
        let mut queue = EventQueue::new();
        let first = queue.push(1, "a");
        queue.mark_has_timer(first);
        assert_eq!(queue.pop_due(1), Some(("a", true)));
        queue.push(2, "b");
        queue.mark_has_timer(first);
        assert!(!queue.is_queued(first));
        assert_eq!(queue.pop_due(2), Some(("b", false)));
    }
}
