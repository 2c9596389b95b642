//! Skewed clocks: each node's clock has its own rate and offset, and never goes backwards.

use crate::time::Time;

/// The rate of a correct clock, in parts per million.
pub const TRUE_RATE: u32 = 1_000_000;

/// The relation between a node's clock and virtual time, both in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeClock {
    /// Virtual time of the last change to the rate or the offset.
    since: u64,
    /// Local time at that moment.
    showed: u64,
    /// Local nanoseconds per million nanoseconds of virtual time.
    rate: u32,
}

impl NodeClock {
    pub fn new(offset: u64, rate: u32) -> NodeClock {
        assert!(rate > 0, "a clock rate of zero would never fire a timer");
        NodeClock { since: 0, showed: offset, rate }
    }

    /// The local time at the virtual time `now`.
    pub fn local(&self, now: u64) -> Time {
        let passed = now - self.since;
        Time::from_nanos(self.showed + scale(passed, self.rate, TRUE_RATE))
    }

    /// The first virtual time, not before `now`, at which the clock shows `local` or later.
    pub fn virtual_time_of(&self, local: Time, now: u64) -> u64 {
        let Some(ahead) = local.nanos().checked_sub(self.showed) else {
            return now;
        };
        if self.rate == TRUE_RATE {
            return self.since.saturating_add(ahead).max(now);
        }
        let (rate, per) = (u64::from(self.rate), u64::from(TRUE_RATE));
        let (whole, rest) =
            ((ahead / rate).saturating_mul(per), (ahead % rate * per).div_ceil(rate));
        self.since.saturating_add(whole).saturating_add(rest).max(now)
    }

    /// Changes the rate from `now` on.
    pub fn set_rate(&mut self, rate: u32, now: u64) {
        let showed = self.local(now).nanos();
        *self = NodeClock { since: now, ..NodeClock::new(showed, rate) };
    }

    /// Moves the clock forward at `now`.
    pub fn jump(&mut self, by: u64, now: u64) {
        let showed = self.local(now).nanos().saturating_add(by);
        *self = NodeClock { since: now, showed, rate: self.rate };
    }
}

#[inline(always)]
fn scale(n: u64, by: u32, per: u32) -> u64 {
    if by == per {
        return n;
    }
    // In two parts, because a division of 128 bits is slow.
    let (by, per) = (u64::from(by), u64::from(per));
    (n / per).wrapping_mul(by).wrapping_add(n % per * by / per)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_fires_exactly_when_the_local_clock_reaches_its_deadline() {
        for rate in [500_000, 999_999, TRUE_RATE, 1_000_001, 2_000_000] {
            let mut clock = NodeClock::new(77, rate);
            clock.set_rate(rate, 1_000);
            for ahead in [0, 1, 2, 3, 1_000_003] {
                let goal = Time::from_nanos(clock.local(1_000).nanos() + ahead);
                let at = clock.virtual_time_of(goal, 1_000);
                assert!(clock.local(at) >= goal);
                assert!(at == 1_000 || clock.local(at - 1) < goal, "rate {rate}: too late");
            }
        }
    }

    #[test]
    fn a_rate_change_never_moves_the_clock_backwards() {
        let mut clock = NodeClock::new(0, 2_000_000);
        let before = clock.local(1_000);
        clock.set_rate(500_000, 1_000);
        assert_eq!(clock.local(1_000), before);
        clock.jump(50, 1_000);
        assert_eq!(clock.local(1_000).nanos(), before.nanos() + 50);
        assert_eq!(
            clock.virtual_time_of(before, 1_000),
            1_000,
            "a deadline that the clock jumped over is due now"
        );
    }
}
