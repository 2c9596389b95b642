//! Tests the properties of `tests/fuzz/src/memcached.rs` with random bytes.

#[path = "../../../../../tests/fuzz/src/memcached.rs"]
mod properties;

use super::scripts::ScriptAuthor;
use crate::null_backend;
use testkit::{gauge, tape};

#[test]
fn random_bytes_are_served_within_bounds() {
    let mut author = ScriptAuthor::new(0);
    for _ in 0..2_000 {
        let tape: Vec<u8> = (0..author.below(400)).map(|_| author.below(256) as u8).collect();
        properties::holds(&tape);
    }
}
