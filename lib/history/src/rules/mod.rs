//! The rules of the stores, as the checks compute them.
//!
//! A check that calls a function of the store repeats the mistakes of that function. So this module
//! implements the specification in the comments of `kvapi` a second time, by other methods. It uses
//! only the data types of `kvapi`, and no store uses this module. `tests/tidy` checks both.

mod decimal;
mod operations;
mod slots;

pub use decimal::add_decimals;
pub use operations::{
    ClearedStore, charged_bytes, cleared_store, keys_of, only_reads, plain_op, written_bytes,
};
pub use slots::shard_of_key;

use std::time::Duration;

/// The size of the largest key, in bytes.
pub const MAX_KEY: usize = 1_024;
/// The size of the largest value, in bytes.
pub const MAX_VALUE: usize = 1_048_576;
/// The limit of [`charged_bytes`], and of the values in a reply.
pub const MAX_BATCH_BYTES: usize = 4_194_304;
/// A longer time to live counts as this one: 365,000 days.
pub const MAX_TTL_MILLIS: u64 = 31_536_000_000_000;
/// The most that one tick adds to the clock of a store.
pub const MAX_TICK: Duration = Duration::from_micros(250_000);
