//! Passes the requests of clients and of other servers to the library.

use crate::parts::ServerParts;
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use labrpc::{Index, Kind, Term, lock};
use sim::prelude::RaftPeer;
use sim_library::{CLIENT, LogId};
use std::pin::pin;
use std::sync::Arc;

/// openraft's replies do not say what they acknowledge. For the checks, each one travels with the
/// term of its request, and with the last entry that a success covers.
pub type Replied<T> = (T, Term, Option<Index>);

/// While a disk stalls, clients repeat their proposals, and the library queues them all.
const MOST_WAITING: usize = 32;

impl ServerParts {
    /// Serves each request in a task of its own. `answer` gives the reply to another server.
    pub async fn accept<F>(
        self: Arc<Self>,
        peer: Arc<dyn RaftPeer>,
        answer: impl Fn(Kind, Bytes) -> F,
    ) where
        F: Future<Output = Option<Bytes>> + Send + 'static,
    {
        loop {
            let request = self.env.accept().await;
            if request.kind == CLIENT {
                self.service.serve(peer.clone(), request);
                continue;
            }
            lock(&self.notes).open_requests += 1;
            let (parts, reply) = (self.clone(), answer(request.kind, request.body.clone()));
            self.env.spawn(async move {
                if let Some(reply) = reply.await {
                    parts.env.reply(&request, reply);
                }
                lock(&parts.notes).open_requests -= 1;
            });
        }
    }

    /// Runs `write` until the log has the command, and returns its place.
    pub async fn propose(&self, command: Bytes, write: impl Future) -> Option<LogId> {
        if self.is_overloaded() {
            return None;
        }
        let (sender, appended) = oneshot::channel();
        lock(&self.notes).proposals.push((command, sender));
        let place = match select(appended, pin!(write)).await {
            Either::Left((place, _)) => place.ok(),
            Either::Right(_) => None,
        };
        lock(&self.notes).proposals.retain(|(_, sender)| !sender.is_canceled());
        place
    }

    /// The library notices a finished snapshot only between bursts of proposals, and leaves back
    /// pressure to the application.
    fn is_overloaded(&self) -> bool {
        let ServerParts { service, store, notes, setup, .. } = self;
        let uncovered = service.applied().0.saturating_sub(store.image().covered().0.0);
        let is_overdue =
            setup.knobs.snapshot_every.is_some_and(|it| uncovered > 2 * u64::from(it) + 10);
        let waiting = lock(notes).proposals.len();
        waiting >= MOST_WAITING
            || (uncovered > 10 && service.is_snapshot_due() && (waiting > 0 || is_overdue))
    }
}
