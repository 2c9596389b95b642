//! Where a guest waits for its channel, sockets and timers, and so lets the simulation continue.

use super::GuestHost;
use labrpc::Time;
use sim_posix::{CallResult, Errno, GuestMemory, SOCKETS};
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};

/// The sizes of `subscription` and `event` in WASI.
const SUBSCRIPTION: usize = 48;
const EVENT: u32 = 32;
/// A guest may wait for both directions of each descriptor.
const MAX_SUBSCRIPTIONS: u32 = 2 * SOCKETS.end;
/// Types of events.
const CLOCK: u8 = 0;
const READABLE: u8 = 1;

struct Subscription {
    id: u64,
    kind: u8,
    source: u32,
    /// `None`: when the channel or the socket is ready.
    due: Option<Time>,
}

impl GuestHost {
    /// Waits until the deadline, or until `is_ready`, which must arrange for a wake-up.
    pub async fn wait(
        &mut self,
        deadline: Time,
        is_ready: impl Fn(&mut Self, &mut Context<'_>) -> bool + Sync,
    ) {
        let is_over = deadline <= self.clock.now || self.inspection.is_dumping();
        if is_over || poll_fn(|it| Poll::Ready(is_ready(self, it))).await {
            return;
        }
        self.streams.flush_log();
        let mut timer = pin!(self.env.sleep_until(deadline));
        poll_fn(|context| {
            match is_ready(self, context) || self.asks_for_state() && is_ready(self, context) {
                true => Poll::Ready(()),
                false => timer.as_mut().poll(context),
            }
        })
        .await;
        self.clock.resume(self.env.now());
    }

    fn is_ready(&mut self, it: &Subscription, context: &mut Context<'_>) -> bool {
        match it.due {
            Some(due) => due <= self.clock.now,
            None if self.streams.is_input(it.source) => self.streams.input.backlog() > 0,
            None => self.sockets.poll(it.source, it.kind == READABLE, context).is_ready(),
        }
    }

    /// `poll_oneoff`. Returns the number of events.
    pub async fn poll(
        &mut self,
        memory: &mut GuestMemory<'_>,
        (list, count): (u32, u32),
        events: u32,
    ) -> CallResult<usize> {
        if !(1..=MAX_SUBSCRIPTIONS).contains(&count) {
            return Err(Errno::Invalid);
        }
        let (list, _) = memory.slice(list, count * SUBSCRIPTION as u32)?.as_chunks();
        let mut all = Vec::from_iter(list.iter().map(|it| self.subscription(it)));
        let deadline = all.iter().filter_map(|it| it.due).min().unwrap_or(Time::NEVER);
        let for_input = all.iter().any(|it| it.due.is_none() && self.streams.is_input(it.source));
        self.wait(deadline, |host, context| {
            (for_input && host.streams.input.is_ready(context))
                || all.iter().any(|it| host.is_ready(it, context))
        })
        .await;
        poll_fn(|context| {
            all.retain(|it| self.is_ready(it, context));
            Poll::Ready(())
        })
        .await;
        let unread = self.streams.input.backlog() as u64;
        for (ready, nth) in all.iter().zip(0..) {
            let event = [ready.id, u64::from(ready.kind) << 16, unread.max(1), 0];
            memory.put_words(events + nth * EVENT, event)?;
        }
        Ok(all.len())
    }

    fn subscription(&self, bytes: &[u8; SUBSCRIPTION]) -> Subscription {
        let word = |nth: usize| u64::from_le_bytes(bytes.as_chunks().0[nth]);
        let (kind, source) = (word(1) as u8, word(2) as u32);
        let due = match kind {
            CLOCK => Some(self.clock.deadline(source, word(3), word(5) & 1 == 1)),
            READABLE if self.streams.is_input(source) => None,
            _ if self.sockets.has(source) => None,
            _ => Some(self.clock.now),
        };
        Subscription { id: word(0), kind, source, due }
    }
}
