//! Tells the threads and the `epoll`s that wait for an object that it has changed.

use labrpc::lock;
use libc::c_int;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Wake, Waker};

/// Those who wait for one object. The network wakes them while it is locked, so they only take
/// note.
#[derive(Default)]
pub(super) struct Watchers(Mutex<WatcherLists>);

#[derive(Default)]
struct WatcherLists {
    threads: Vec<Waker>,
    /// Each with the descriptor by which it knows the object.
    epolls: Vec<(Weak<ChangedDescriptors>, c_int)>,
}

impl Watchers {
    pub(super) fn add(&self, context: &Context<'_>) {
        let threads = &mut lock(&self.0).threads;
        if !threads.iter().any(|it| it.will_wake(context.waker())) {
            threads.push(context.waker().clone());
        }
    }

    pub(super) fn add_epoll(&self, epoll: &Arc<ChangedDescriptors>, descriptor: c_int) {
        lock(&self.0).epolls.push((Arc::downgrade(epoll), descriptor));
    }

    pub(super) fn remove_epoll(&self, epoll: &Arc<ChangedDescriptors>, descriptor: c_int) {
        lock(&self.0).epolls.retain(|it| (it.0.as_ptr(), it.1) != (Arc::as_ptr(epoll), descriptor));
    }
}

impl Wake for Watchers {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let lists = &mut *lock(&self.0);
        lists.threads.drain(..).for_each(Waker::wake);
        for (epoll, descriptor) in &lists.epolls {
            epoll.upgrade().into_iter().for_each(|it| it.note(*descriptor));
        }
    }
}

/// The descriptors of an `epoll` that may be ready.
#[derive(Default)]
pub(super) struct ChangedDescriptors {
    pub(super) queue: Mutex<VecDeque<c_int>>,
    pub(super) watchers: Arc<Watchers>,
}

impl ChangedDescriptors {
    pub(super) fn note(&self, descriptor: c_int) {
        let mut queue = lock(&self.queue);
        if !queue.contains(&descriptor) {
            queue.push_back(descriptor);
        }
        drop(queue);
        self.watchers.wake_by_ref();
    }
}
