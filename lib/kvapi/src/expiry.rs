//! Time to live. The log decides when a key expires: no replica reads a clock to apply an entry.
//!
//! While a key has a time to live, the leader measures the passing time and proposes it as a
//! [`ClockTick`]. The sharded store also adds the time in which a shard had no leader, as far as
//! the wall clocks of a majority confirm it.
//!
//! **The bound on early expiry.** Let the clocks of the servers run at most `r` times as fast as
//! true time. Then a key with time to live `t` lives at least `t / r` from the start of the
//! operation that set it. Each forward jump of a leader's clock shortens `t` by at most
//! [`MAX_TICK`], however far the clock jumps. One wrong wall clock in a group does not matter.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A leader proposes a tick this often while a key has a time to live.
pub const TICK_INTERVAL: Duration = Duration::from_millis(200);
/// A leader ticks sooner if a key is due or has a new time to live, but not more often than this.
pub const MIN_TICK: Duration = Duration::from_millis(10);
/// The leader's clock alone makes a tick advance the store's clock by at most this much.
pub const MAX_TICK: Duration = Duration::from_millis(250);
/// A longer time to live counts as this one: about a thousand years.
pub const MAX_TTL_MILLIS: u64 = 1_000 * 365 * 86_400 * 1_000;

/// The time to live that an operation gives to a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum Ttl {
    /// The key keeps its time to live, or has none.
    Keep,
    /// The key never expires.
    Never,
    /// The key expires this long after the *next* tick. The last tick may be old, and the time
    /// before the operation must not count.
    Millis(u64),
}

/// Advances the clock of a store. Times are in microseconds.
///
/// A store ignores the tick unless its clock shows `from` and `to` is later. So no interval counts
/// twice. Otherwise the store does the following:
///
/// 1. It sets its clock to `to`.
/// 2. It removes the keys whose deadline is `to` or earlier, ordered by deadline and then by key.
/// 3. It gives each new time to live its deadline, counted from `to`. This is no change of the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct ClockTick {
    pub from: u64,
    pub to: u64,
}
