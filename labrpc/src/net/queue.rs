//! A queue with one reader, bounded in messages and in bytes. Writers never wait.

use super::config::QueueLimit;
use crate::locks::lock;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

/// Items for one reader. If an item does not fit, it is dropped.
pub(crate) struct Queue<T> {
    limit: QueueLimit,
    state: Mutex<QueueState<T>>,
}

struct QueueState<T> {
    items: VecDeque<(T, usize)>,
    bytes: usize,
    reader: Option<Waker>,
    is_closed: bool,
}

impl<T> Queue<T> {
    pub fn new(limit: QueueLimit) -> Queue<T> {
        let state = QueueState { items: VecDeque::new(), bytes: 0, reader: None, is_closed: false };
        Queue { limit, state: Mutex::new(state) }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState<T>> {
        lock(&self.state)
    }

    /// Appends an item and wakes the reader. Returns `false` if the queue is full or closed, and
    /// drops the item. An empty queue accepts an item of any size, so that a message above the byte
    /// limit can be sent.
    pub fn push(&self, item: T, bytes: usize) -> bool {
        let mut state = self.lock();
        let is_full = state.items.len() >= self.limit.messages
            || state.bytes.saturating_add(bytes) > self.limit.bytes;
        if state.is_closed || (is_full && !state.items.is_empty()) {
            return false;
        }
        state.bytes += bytes;
        state.items.push_back((item, bytes));
        let reader = state.reader.take();
        drop(state);
        if let Some(reader) = reader {
            reader.wake();
        }
        true
    }

    pub fn try_pop(&self) -> Option<T> {
        let mut state = self.lock();
        let (item, bytes) = state.items.pop_front()?;
        state.bytes -= bytes;
        Some(item)
    }

    /// Removes the next item. If the queue is empty, the current task is woken when an item
    /// arrives.
    pub fn poll_pop(&self, context: &Context<'_>) -> Poll<T> {
        let mut state = self.lock();
        match state.items.pop_front() {
            Some((item, bytes)) => {
                state.bytes -= bytes;
                Poll::Ready(item)
            }
            None => state.wait(context),
        }
    }

    /// Waits until the queue is not empty. Removes nothing.
    pub fn poll_filled(&self, context: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.items.is_empty() { state.wait(context) } else { Poll::Ready(()) }
    }

    /// The number of items.
    pub fn length(&self) -> u64 {
        self.lock().items.len() as u64
    }

    /// Drops all items. Returns their number.
    pub fn clear(&self) -> usize {
        let items = {
            let mut state = self.lock();
            state.bytes = 0;
            std::mem::take(&mut state.items)
        };
        items.len()
    }

    /// Drops all items, and all future ones.
    pub fn close(&self) {
        self.lock().is_closed = true;
        self.clear();
    }
}

impl<T> QueueState<T> {
    /// Stores the waker of the current task, unless it is already stored.
    fn wait<R>(&mut self, context: &Context<'_>) -> Poll<R> {
        match &self.reader {
            Some(waker) if waker.will_wake(context.waker()) => {}
            _ => self.reader = Some(context.waker().clone()),
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_new_items() {
        let queue = Queue::new(QueueLimit { messages: 3, bytes: 100 });
        assert!(queue.push('a', 60));
        assert!(!queue.push('b', 41), "only 40 bytes are free");
        assert!(queue.push('c', 40) && queue.push('d', 0));
        assert!(!queue.push('e', 0), "the limit is three items");
        assert_eq!(queue.length(), 3);
        assert_eq!(std::iter::from_fn(|| queue.try_pop()).collect::<String>(), "acd");
        assert!(queue.push('f', 1_000), "an empty queue accepts an item of any size");
        assert!(!queue.push('g', 0), "no further item fits");
        assert_eq!(queue.clear(), 1);
        assert!(queue.push('h', 100), "cleared items do not count");
        queue.close();
        assert!(queue.try_pop().is_none() && !queue.push('i', 1));
    }
}
