//! Rate limits for log lines: a remote peer that connects in an endless loop must not fill the disk
//! with log lines.

use crate::locks::lock;
use crate::time::Time;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

/// The number of lines in a burst.
const BURST: u32 = 16;
/// After a burst, one line is allowed per interval.
const INTERVAL: Duration = Duration::from_secs(1);

/// The rate limiter for one category of log lines.
#[derive(Default)]
pub struct RateLimiter(Mutex<LimiterState>);

#[derive(Default)]
struct LimiterState {
    /// When the budget is completely refilled.
    refilled_at: Time,
    suppressed: u64,
}

/// The number of lines suppressed since the last line of this category was written. Append it to
/// the next line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Suppressed(u64);

impl fmt::Display for Suppressed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            lines => write!(f, " ({lines} similar lines were suppressed)"),
        }
    }
}

impl RateLimiter {
    /// Returns `Some` if a line may be written now.
    pub fn allow(&self, now: Time) -> Option<Suppressed> {
        let mut state = lock(&self.0);
        if state.refilled_at > now + INTERVAL * (BURST - 1) {
            state.suppressed += 1;
            return None;
        }
        state.refilled_at = state.refilled_at.max(now) + INTERVAL;
        Some(Suppressed(std::mem::take(&mut state.suppressed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_of_sixteen_lines_is_allowed_and_then_one_per_second() {
        let limiter = RateLimiter::default();
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let said = (0..1_000).filter(|_| limiter.allow(at(0)).is_some()).count();
        assert_eq!(said, 16);
        assert_eq!(limiter.allow(at(999)), None);
        assert_eq!(
            limiter.allow(at(1_000)),
            Some(Suppressed(985)),
            "984 in the burst, and one before the interval ended"
        );
        assert_eq!(limiter.allow(at(1_001)), None);
        let each_millisecond =
            (1_002..101_000).filter(|millis| limiter.allow(at(*millis)).is_some()).count();
        assert_eq!(each_millisecond, 99, "one line per second");
        // The budget refills during a quiet period, but does not exceed the burst size.
        let later = (0..1_000).filter(|_| limiter.allow(at(1_000_000)).is_some()).count();
        assert_eq!(later, 16);
    }

    #[test]
    fn the_next_line_reports_the_suppressed_lines() {
        assert_eq!(format!("no{}", Suppressed(0)), "no");
        assert_eq!(format!("no{}", Suppressed(7)), "no (7 similar lines were suppressed)");
    }
}
