//! The clocks of a guest. Computing takes no time, so they stand still between two waits.

use super::GuestSetup;
use labrpc::{Env, Time};
use sim_posix::EPOCH;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const WALL_CLOCK: u32 = 0;
/// The monotonic clock at the start. Go refuses a clock that shows 0.
const UPTIME: u64 = 1_000_000_000;
/// A guest that reads a clock this often without a wait seems to wait for the clock itself.
const FREE_READINGS: u32 = 10_000;
/// What each further reading takes.
const READING: Duration = Duration::from_micros(10);
/// No run lasts this many nanoseconds, and sums of such times do not overflow.
const FOREVER: u64 = 1 << 60;

pub struct GuestClock {
    env: Env,
    start: Time,
    /// Ahead of the node's clock if the guest has polled its own.
    pub now: Time,
    readings: u32,
    /// The wall clock at the start, with the steps of all readings.
    wall: u64,
    wall_step: u64,
    last_wall_time: Arc<AtomicU64>,
    /// The last reading of the monotonic clock, if no two may be equal.
    last_monotonic: Option<u64>,
    /// A real timer fires a little late, and a program may test `elapsed > timeout` after it.
    lateness: Duration,
}

impl GuestClock {
    pub fn new(env: &Env, setup: &GuestSetup, last_wall_time: Arc<AtomicU64>) -> GuestClock {
        let start = env.now();
        let mut rng = env.rng("guest clock");
        // Programs seed their generators with the time, so nodes must not start in one instant.
        let wall = (EPOCH + setup.wall_clock).as_nanos() as u64 + rng.below(1_000_000);
        let wall = wall.max(last_wall_time.load(Relaxed));
        let lateness = Duration::from_nanos(rng.in_range(50_000..=150_000));
        let wall_step = setup.wall_clock_step.as_nanos() as u64;
        let env = env.clone();
        GuestClock {
            env,
            start,
            now: start,
            readings: 0,
            wall,
            wall_step,
            last_wall_time,
            last_monotonic: None,
            lateness,
        }
    }

    /// On Linux, `time.Since` is never zero in practice, and servers rely on that.
    pub fn make_readings_distinct(&mut self) {
        self.last_monotonic = Some(0);
    }

    /// In nanoseconds. All clocks but the wall clock show the same time.
    pub fn read(&mut self, clock: u32) -> u64 {
        self.readings += 1;
        if self.readings > FREE_READINGS {
            self.now += READING;
        }
        if clock == WALL_CLOCK {
            self.wall += self.wall_step;
            self.last_wall_time.store(self.wall + self.elapsed(), Relaxed);
        }
        let shown = self.shown(clock);
        match &mut self.last_monotonic {
            Some(last) if clock != WALL_CLOCK => {
                *last = shown.max(*last + 1);
                *last
            }
            _ => shown,
        }
    }

    /// What the wall clock shows. This is not a reading, so it moves no clock.
    pub fn wall_time(&self) -> u64 {
        self.shown(WALL_CLOCK)
    }

    fn elapsed(&self) -> u64 {
        self.now.nanos() - self.start.nanos()
    }

    fn shown(&self, clock: u32) -> u64 {
        let at_start = match clock {
            WALL_CLOCK => self.wall.saturating_add_signed(self.env.wall_clock_offset()),
            _ => UPTIME,
        };
        at_start + self.elapsed()
    }

    /// The node's time at which a timer fires.
    pub fn deadline(&self, clock: u32, nanos: u64, is_absolute: bool) -> Time {
        match nanos.saturating_sub(if is_absolute { self.shown(clock) } else { 0 }) {
            0 => self.now,
            FOREVER.. => Time::NEVER,
            ahead => self.now + Duration::from_nanos(ahead) + self.lateness,
        }
    }

    /// The guest has waited until the node's clock showed `now`.
    pub fn resume(&mut self, now: Time) {
        (self.now, self.readings) = (self.now.max(now), 0);
    }
}
