//! What transfers assume about a link that they have not measured.

use std::time::Duration;

/// From this size in bytes, silence is no reason to send a message again.
pub const LARGE_MESSAGE: u64 = 4 << 10;
/// A busy link postpones a timeout by at most this time, because it may be busy forever.
pub const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// The time that this many bytes need at 1 Mbit/s.
pub const fn longest_crossing(bytes: u64) -> Duration {
    Duration::from_micros(bytes.saturating_mul(8))
}
