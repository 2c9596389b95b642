//! The queues between a service and the driver of its Raft server, and the replies to calls.

use super::ready::ProposeError;
use futures::channel::oneshot;
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The reply to a call, as a future. If the server has stopped, the reply is
/// [`ProposeError::NotLeader`].
pub struct ReplyFuture<T>(pub(super) oneshot::Receiver<Result<T, ProposeError>>);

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
    pub items: VecDeque<T>,
    reader: Option<Waker>,
}

impl<T> Mailbox<T> {
    pub fn new() -> Mutex<Mailbox<T>> {
        Mutex::new(Mailbox { items: VecDeque::new(), reader: None })
    }

    pub fn push(&mut self, item: T) {
        self.items.push_back(item);
        self.wake();
    }

    /// Wakes the reader, if it is waiting.
    pub fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    pub fn poll(&mut self, context: &Context<'_>) -> Poll<T> {
        match self.items.pop_front() {
            Some(item) => Poll::Ready(item),
            None => {
                // A clone and a drop of a waker each cost an atomic operation.
                if !self.reader.as_ref().is_some_and(|reader| reader.will_wake(context.waker())) {
                    self.reader = Some(context.waker().clone());
                }
                Poll::Pending
            }
        }
    }
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
