//! The link between the world's event queue and madsim's clock.
//!
//! madsim advances its clock a little after each poll, and fires the timers that are due. If no
//! task is ready, it jumps to its next timer. Each event runs as if it had such a timer. But a
//! timer is expensive, so at the end of each poll the world decides which events need one:
//!
//! | after the poll | the world |
//! |---|---|
//! | another task is ready | sets timers for the events that can be due before its poll |
//! | no task is ready, and no event is that near | jumps itself, until an event wakes a task |
//! | otherwise | sets timers for all events, because no poll may follow |
//!
//! After a jump of the world, madsim's clock catches up when the next poll begins. Neither way adds
//! a poll or a random draw, so both give the same run.
//!
//! A timer fires *inside* madsim's clock, where no timer can be added. So an event that schedules
//! another wakes the pump, which is a task. Timers cannot be cancelled either. The world counts
//! those whose events have already run, and ignores them when they fire.

use super::queue::Timing;
use super::world::{SharedWorld, World};
use madsim::time::{Instant, Sleep, TimeHandle};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

/// madsim advances its clock by less than this many nanoseconds after a poll.
const MAX_STEP: u64 = 100;
/// madsim jumps this many nanoseconds past its next timer, and fires all timers up to there.
const OVERSHOOT: u64 = 50;

/// madsim's clock, and the waker that a timer calls when an event is due.
pub(crate) struct Timer {
    clock: TimeHandle,
    start: Instant,
    alarm: Pin<Box<Sleep>>,
    timer_waker: Waker,
    pump: Waker,
    /// The time stands still during a poll, so the world reads the clock once.
    is_polling: bool,
    /// Where the latest jump has ended.
    jumped_to: u64,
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
            is_polling: false,
            jumped_to: 0,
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
    /// Without a `waker`, the timer runs the due events.
    fn set(&mut self, at: u64, waker: Option<&Waker>) -> bool {
        // `reset` keeps the nanosecond precision. A new sleep would be rounded up to a millisecond.
        self.alarm.as_mut().reset(self.start + Duration::from_nanos(at));
        self.alarm
            .as_mut()
            .poll(&mut Context::from_waker(waker.unwrap_or(&self.timer_waker)))
            .is_pending()
    }
}

impl SharedWorld {
    #[inline(always)]
    pub fn begin_poll(&self) {
        let mut world = self.lock_without_time();
        let clock = world.timer.now();
        let now = clock.max(world.timer.jumped_to);
        (world.now, world.timer.is_polling) = (now, true);
        self.probe.begin_poll(world.counters.events);
        drop(world);
        if now > clock {
            // Stale timers fire here, and take the lock.
            self.clock.advance(Duration::from_nanos(now - clock));
        }
    }

    #[inline(always)]
    pub fn end_poll(&self) {
        let world = &mut *self.lock_without_time();
        world.timer.is_polling = false;
        let (now, Some(next)) = (world.now, world.queue.next_at()) else { return };
        let is_near = next <= now + MAX_STEP;
        match self.ready.count() {
            Some(1..) if is_near => world.set_timers(now + MAX_STEP),
            Some(1..) => {}
            Some(0) if !is_near => {
                // A fork draws from madsim's random numbers, and must do so after the step.
                while !world.is_fork_near() && world.jump() && self.ready.count() == Some(0) {}
                if self.ready.stop_holding() {
                    world.timer.set(now + 1, Some(&self.ready.clone().into()));
                }
                if matches!(self.ready.count(), None | Some(0)) {
                    world.set_timers(u64::MAX);
                }
            }
            _ => world.set_timers(u64::MAX),
        }
    }

    /// Runs the events up to that of a timer. In a jump, madsim's clock has not advanced yet.
    pub fn on_timer(&self) {
        let mut world = self.lock();
        while world.stale_timers == 0 {
            let Some(due) = world.queue.next_at() else { return };
            if due > world.now.max(world.timer.jumped_to) {
                world.timer.jumped_to = due.saturating_add(OVERSHOOT);
                self.ready.reset();
            }
            world.now = world.now.max(due);
            world.run_due();
        }
        world.stale_timers -= 1;
    }
}

impl World {
    #[inline(always)]
    pub fn update_time(&mut self) {
        if !self.timer.is_polling {
            self.read_clock();
        }
    }

    #[cold]
    fn read_clock(&mut self) {
        self.now = self.timer.now();
    }

    /// Runs the events that one jump of madsim would run. Returns whether there was one.
    #[inline(always)]
    fn jump(&mut self) -> bool {
        let Some(mut due) = self.queue.next_at() else { return false };
        self.timer.jumped_to = due.saturating_add(OVERSHOOT);
        loop {
            self.now = due;
            self.run_next();
            match self.queue.next_at().filter(|next| *next <= self.timer.jumped_to) {
                Some(next) if next <= due => {}
                Some(next) if self.queue.next_timing() != Some(Timing::Pump) => due = next,
                _ => return true,
            }
        }
    }

    #[inline(never)]
    fn set_timers(&mut self, until: u64) {
        // Only an event behind one of the pump can be overdue, and the pump then runs both.
        self.queue.set_timers(until, |at| self.timer.set(at, None));
    }
}
