//! The queues between a service and the driver of its Raft server, and the replies to calls.

use crate::raft::ready::ProposeError;
use futures::channel::oneshot;
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The reply to a call, as a future. If the server has stopped, the reply is
/// [`ProposeError::NotLeader`].
pub struct ReplyFuture<T>(pub(crate) oneshot::Receiver<Result<T, ProposeError>>);

impl<T> Future for ReplyFuture<T> {
    type Output = Result<T, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        // The driver answers every call. If the driver is gone, this server has stopped and does
        // not lead.
        let reply = Pin::new(&mut self.0).poll(context);
        reply.map(|reply| reply.unwrap_or(Err(ProposeError::NotLeader(None))))
    }
}

/// A queue with one reader.
pub struct Mailbox<T> {
    queue: Mutex<(VecDeque<T>, Option<Waker>)>,
    /// Whether the queue is empty and has the reader's waker. Changes only under the lock.
    is_idle: AtomicBool,
}

impl<T> Mailbox<T> {
    pub fn new() -> Mailbox<T> {
        Mailbox { queue: Mutex::default(), is_idle: AtomicBool::new(false) }
    }

    /// Changes the items, and wakes the reader if it is waiting.
    pub fn change(&self, change: impl FnOnce(&mut VecDeque<T>)) {
        let (items, reader) = &mut *lock(&self.queue);
        change(items);
        self.is_idle.store(false, Ordering::Release);
        if let Some(reader) = reader.take() {
            reader.wake();
        }
    }

    pub fn wake(&self) {
        self.change(|_| {});
    }

    /// Whether the task that polled last need not poll again, because the next item will wake it.
    pub fn is_idle(&self) -> bool {
        self.is_idle.load(Ordering::Acquire)
    }

    pub fn poll(&self, context: &Context<'_>) -> Poll<T> {
        let (items, reader) = &mut *lock(&self.queue);
        if let Some(item) = items.pop_front() {
            return Poll::Ready(item);
        }
        // A clone and a drop of a waker each cost an atomic operation.
        if !reader.as_ref().is_some_and(|reader| reader.will_wake(context.waker())) {
            *reader = Some(context.waker().clone());
        }
        self.is_idle.store(true, Ordering::Release);
        Poll::Pending
    }
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
