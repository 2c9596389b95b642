//! Tests the properties of `tests/fuzz/src/redis.rs` with random bytes.

#[path = "../../../../../tests/fuzz/src/redis.rs"]
mod properties;

use crate::null_backend;
use testkit::{gauge, tape};
use xxhash_rust::xxh3::xxh3_64_with_seed;

#[test]
fn random_input_never_breaks_a_connection() {
    for seed in 0..1_000 {
        let random = |position: u64| xxh3_64_with_seed(&position.to_le_bytes(), seed).to_le_bytes();
        properties::holds(&(0..seed % 100).flat_map(random).collect::<Vec<u8>>());
    }
}
