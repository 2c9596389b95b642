//! A node's clock: nanoseconds since its host started, measured by the monotonic clock of the
//! operating system.

use super::env::NetEnv;
use crate::time::Time;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The clock of one boot.
pub(crate) struct Clock {
    start: Instant,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { start: Instant::now() }
    }

    pub fn now(&self) -> Time {
        Time::ZERO + self.start.elapsed()
    }

    /// The instant at which the clock shows `at`. If this instant is out of range, returns the
    /// instant one day from now, and the caller checks again then.
    fn instant(&self, at: Time) -> Instant {
        let span = at.since(Time::ZERO);
        self.start.checked_add(span).unwrap_or_else(|| Instant::now() + Duration::from_secs(86_400))
    }
}

/// Waits until the node's clock shows a given time, and never returns early. The runtime's timers
/// have a resolution of one millisecond and round up.
pub(crate) struct NetSleep {
    env: Arc<NetEnv>,
    until: Time,
    /// Created on first use. Postponing the deadline resets this timer instead of creating a new
    /// one.
    timer: Option<Pin<Box<tokio::time::Sleep>>>,
    armed: Time,
}

impl NetSleep {
    pub fn new(env: Arc<NetEnv>, until: Time) -> NetSleep {
        NetSleep { env, until, timer: None, armed: Time::NEVER }
    }

    pub fn reset(&mut self, until: Time) {
        self.until = until;
    }

    pub fn deadline(&self) -> Time {
        self.until
    }

    /// The timer, set to `until`.
    fn arm(&mut self) -> Pin<&mut tokio::time::Sleep> {
        let at = tokio::time::Instant::from_std(self.env.clock.instant(self.until));
        let is_new = self.timer.is_none();
        let timer = self.timer.get_or_insert_with(|| {
            // Register the timer with the host's runtime, even if another runtime polls this
            // future.
            let _inside = self.env.runtime.enter();
            Box::pin(tokio::time::sleep_until(at))
        });
        if !is_new && self.armed != self.until {
            timer.as_mut().reset(at);
        }
        self.armed = self.until;
        timer.as_mut()
    }
}

impl Future for NetSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let sleep = &mut *self;
        if !sleep.env.is_running() {
            return Poll::Pending;
        }
        if sleep.env.now() >= sleep.until {
            return Poll::Ready(());
        }
        if sleep.until == Time::NEVER {
            return Poll::Pending;
        }
        while sleep.arm().poll(context).is_ready() {
            if sleep.env.now() >= sleep.until {
                return Poll::Ready(());
            }
            // The timer fired early: set a new one.
            sleep.timer = None;
        }
        Poll::Pending
    }
}
