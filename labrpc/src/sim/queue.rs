//! The queue of scheduled events, ordered by time. Events with equal times keep the order in which
//! they were queued.
//!
//! Times have nanosecond resolution. Rounding them to a tick would hide races within a tick and
//! deliver several events to a node at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The number of events that are kept sorted.
const SOON: usize = 64;

/// A queue of events of type `T`. An event stays in its slot, and only the slot's number moves.
pub(crate) struct EventQueue<T> {
    /// The times and slots of the first events, the next one last. Most new events are due before
    /// most others, so they move only a few entries.
    soon: Vec<(u64, u32)>,
    /// The times, numbers and slots of the events after these.
    later: BinaryHeap<Reverse<(u64, u64, u32)>>,
    slots: Vec<QueueEntry<T>>,
    free: Vec<u32>,
    queued: u64,
}

struct QueueEntry<T> {
    item: Option<T>,
    has_timer: bool,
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
        let (soon, later, slots, free) = Default::default();
        EventQueue { soon, later, slots, free, queued: 0 }
    }

    #[inline(always)]
    pub fn push(&mut self, at: u64, item: T, has_timer: bool) -> Ticket {
        let slot = self.reserve(at);
        let entry = &mut self.slots[slot as usize];
        (entry.has_timer, entry.number) = (has_timer, self.queued);
        // The old value is `None`, which an assignment would test.
        std::mem::forget(entry.item.replace(item));
        Ticket { at, number: self.queued, slot }
    }

    /// Gives a free slot its place in the order.
    fn reserve(&mut self, at: u64) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| self.add_slot());
        self.queued += 1;
        if self.later.peek().is_some_and(|Reverse((first, ..))| *first <= at) {
            self.push_later(at, self.queued, slot);
            return slot;
        }
        self.soon.push((at, slot));
        let soon = &mut self.soon[..];
        let mut place = soon.len() - 1;
        while place > 0 && soon[place - 1].0 <= at {
            soon[place] = soon[place - 1];
            place -= 1;
        }
        soon[place] = (at, slot);
        if soon.len() > SOON {
            self.slots[slot as usize].number = self.queued;
            let (at, last) = self.soon.remove(0);
            self.push_later(at, self.slots[last as usize].number, last);
        }
        slot
    }

    #[cold]
    fn add_slot(&mut self) -> u32 {
        self.slots.push(QueueEntry { item: None, has_timer: false, number: 0 });
        u32::try_from(self.slots.len() - 1).expect("the event limit is far below 2^32")
    }

    #[inline(never)]
    fn push_later(&mut self, at: u64, number: u64, slot: u32) {
        self.later.push(Reverse((at, number, slot)));
    }

    #[inline(never)]
    fn pop_later(&mut self) -> Option<u32> {
        self.later.pop().map(|Reverse((.., slot))| slot)
    }

    /// Records that a timer is set for an event.
    pub fn mark_has_timer(&mut self, ticket: Ticket) {
        let entry = &mut self.slots[ticket.slot as usize];
        entry.has_timer |= entry.number == ticket.number;
    }

    /// Whether the event is still queued.
    pub fn is_queued(&self, ticket: Ticket) -> bool {
        let entry = &self.slots[ticket.slot as usize];
        entry.number == ticket.number && entry.item.is_some()
    }

    /// The time of the next event.
    pub fn next_at(&self) -> Option<u64> {
        self.soon.last().map(|(at, _)| *at).or_else(|| Some(self.later.peek()?.0.0))
    }

    /// Removes the next event if it is due at `now`. Returns its slot, for [`Self::take`].
    #[inline(always)]
    pub fn pop_due(&mut self, now: u64) -> Option<u32> {
        if self.next_at()? > now {
            return None;
        }
        self.soon.pop().map(|(_, slot)| slot).or_else(|| self.pop_later())
    }

    pub fn has_timer(&self, slot: u32) -> bool {
        self.slots[slot as usize].has_timer
    }

    /// Frees the slot of a due event.
    pub fn take(&mut self, slot: u32) -> T {
        self.free.push(slot);
        self.slots[slot as usize].item.take().expect("an event is taken once")
    }

    pub fn clear(&mut self) {
        *self = EventQueue::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pop<T>(queue: &mut EventQueue<T>, now: u64) -> Option<(T, bool)> {
        let slot = queue.pop_due(now)?;
        let has_timer = queue.has_timer(slot);
        Some((queue.take(slot), has_timer))
    }

    #[test]
    fn the_order_holds_while_the_queue_grows_and_shrinks() {
        let (mut queue, mut sorted) = (EventQueue::new(), std::collections::BTreeSet::new());
        let mut rng = crate::Rng::new(1, "queue");
        for number in 0..20_000 {
            if rng.chance(if number / 1_000 % 2 == 0 { 700_000 } else { 300_000 }) {
                let at = rng.below(20);
                queue.push(at, (at, number), false);
                sorted.insert((at, number));
            } else {
                assert_eq!(pop(&mut queue, 20).map(|(event, _)| event), sorted.pop_first());
            }
        }
    }

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut queue = EventQueue::new();
        for (at, name) in [(5, "c"), (1, "a"), (5, "d"), (3, "b")] {
            queue.push(at, name, false);
        }
        assert!(pop(&mut queue, 0).is_none());
        let drained: Vec<_> =
            std::iter::from_fn(|| pop(&mut queue, 5)).map(|(name, _)| name).collect();
        assert_eq!(drained, ["a", "b", "c", "d"]);
        assert_eq!(queue.next_at(), None);
    }

    #[test]
    fn a_ticket_does_not_refer_to_a_later_event_in_the_same_slot() {
        let mut queue = EventQueue::new();
        let first = queue.push(1, "a", false);
        queue.mark_has_timer(first);
        assert_eq!(pop(&mut queue, 1), Some(("a", true)));
        queue.push(2, "b", false);
        queue.mark_has_timer(first);
        assert!(!queue.is_queued(first));
        assert_eq!(pop(&mut queue, 2), Some(("b", false)));
    }
}
