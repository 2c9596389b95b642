//! The link between the world's event queue and madsim's clock.
//!
//! The world's queue contains all scheduled events, including those for the timers of nodes. Each
//! event gets one madsim timer, which fires when the event is due. The timer fires *inside*
//! madsim's clock while the clock advances, and the world runs its due events right there
//! ([`super::world::SharedWorld::on_timer`]), without a task. This has two consequences:
//!
//! * madsim's list of timers is locked while a timer fires, so the world cannot add a timer then.
//!   The pump, which is a task, sets the missing timers before time advances.
//! * The clock has not advanced yet when a timer fires, so the world uses the time of the due event
//!   as the current time.
//!
//! madsim's timers cannot be cancelled. Two events that are due at the same nanosecond run
//! together, and the timer of the second one becomes stale. The world counts stale timers and
//! ignores them when they fire.
//!
//! Only madsim advances the time. So the tasks and timers that a node creates with madsim itself
//! keep their times.

use madsim::time::{Instant, Sleep, TimeHandle};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

/// madsim's clock, and the waker that a timer calls when an event is due.
pub(crate) struct Timer {
    clock: TimeHandle,
    start: Instant,
    alarm: Pin<Box<Sleep>>,
    timer_waker: Waker,
    pump: Waker,
}

impl Timer {
    pub fn new() -> Timer {
        let clock = TimeHandle::current();
        let start = clock.now_instant() - clock.elapsed();
        let alarm = Box::pin(clock.sleep(Duration::ZERO));
        Timer {
            clock,
            start,
            alarm,
            timer_waker: Waker::noop().clone(),
            pump: Waker::noop().clone(),
        }
    }

    /// Sets the waker that timers call.
    pub fn set_timer_waker(&mut self, timer_waker: Waker) {
        self.timer_waker = timer_waker;
    }

    /// Sets the waker of the pump, for work that is not possible under the lock.
    pub fn set_pump_waker(&mut self, pump: &Waker) {
        if !self.pump.will_wake(pump) {
            self.pump = pump.clone();
        }
    }

    pub fn wake_pump(&self) {
        self.pump.wake_by_ref();
    }

    /// The virtual time since the start of the run, in nanoseconds.
    #[inline]
    pub fn now(&self) -> u64 {
        let elapsed = self.clock.elapsed();
        elapsed.as_secs() * 1_000_000_000 + u64::from(elapsed.subsec_nanos())
    }

    /// Sets a timer for `at`. Returns `false` if `at` is not in the future; no timer is set then.
    pub fn set(&mut self, at: u64) -> bool {
        // `reset` keeps the nanosecond precision. A new sleep would be rounded up to a millisecond.
        self.alarm.as_mut().reset(self.start + Duration::from_nanos(at));
        self.alarm.as_mut().poll(&mut Context::from_waker(&self.timer_waker)).is_pending()
    }
}
