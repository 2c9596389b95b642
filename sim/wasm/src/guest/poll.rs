//! Where a guest waits for its channel and its timers, and so lets the simulation continue.

use super::GuestHost;
use super::memory::{Errno, GuestMemory, MAX_LIST, WasiResult};
use labrpc::Time;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// The sizes of `subscription` and `event` in WASI.
const SUBSCRIPTION: usize = 48;
const EVENT: u32 = 32;
/// Types of events.
const CLOCK: u8 = 0;
const READABLE: u8 = 1;

struct Subscription {
    id: u64,
    kind: u8,
    /// `None`: when the channel has input.
    due: Option<Time>,
}

impl GuestHost {
    /// Waits until the deadline, or with `for_input` until the channel has input.
    pub async fn wait(&mut self, deadline: Time, for_input: bool) {
        if deadline <= self.clock.now || (for_input && self.streams.input.backlog() > 0) {
            return;
        }
        self.streams.flush_log();
        let (mut timer, input) = (pin!(self.env.sleep_until(deadline)), &self.streams.input);
        poll_fn(|context| match for_input && input.is_ready(context) {
            true => Poll::Ready(()),
            false => timer.as_mut().poll(context),
        })
        .await;
        self.clock.resume(self.env.now());
    }

    /// `poll_oneoff`. Returns the number of events.
    pub async fn poll(
        &mut self,
        memory: &mut GuestMemory<'_>,
        (list, count): (u32, u32),
        events: u32,
    ) -> WasiResult<usize> {
        if !(1..=MAX_LIST).contains(&count) {
            return Err(Errno::Invalid);
        }
        let (list, _) = memory.slice(list, count * SUBSCRIPTION as u32)?.as_chunks();
        let mut all = Vec::from_iter(list.iter().map(|it| self.subscription(it)));
        let deadline = all.iter().filter_map(|it| it.due).min().unwrap_or(Time::NEVER);
        self.wait(deadline, all.iter().any(|it| it.due.is_none())).await;
        let unread = self.streams.input.backlog() as u64;
        all.retain(|it| it.due.map_or(unread > 0, |due| due <= self.clock.now));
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
            _ => Some(self.clock.now),
        };
        Subscription { id: word(0), kind, due }
    }
}
