//! Tests the properties of `tests/fuzz/src/parsers.rs` with random series of the fuzzer's tokens.

#[path = "../../../../tests/fuzz/src/parsers.rs"]
mod properties;

use testkit::gauge;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Passes 3,000 inputs to `holds`.
fn check(dictionary: &str, holds: fn(&[u8])) {
    let quoted = dictionary.lines().filter_map(|line| line.strip_prefix('"')?.strip_suffix('"'));
    let unescape = |token: &str| {
        token.replace(r"\x0d\x0a", "\r\n").replace(r#"\""#, "\"").replace(r"\\", r"\")
    };
    let tokens: Vec<String> = quoted.map(unescape).collect();
    for seed in 0..3_000 {
        let random = |position: u64| xxh3_64_with_seed(&position.to_le_bytes(), seed) as usize;
        let mut input = vec![random(0) as u8];
        (1..seed % 20).for_each(|nth| input.extend(tokens[random(nth) % tokens.len()].bytes()));
        holds(&input);
    }
}

#[test]
fn redis_requests_do_not_depend_on_where_the_input_is_split() {
    check(include_str!("../../../../tests/fuzz/dictionaries/redis.dict"), properties::redis_holds);
}

#[test]
fn memcached_commands_do_not_depend_on_where_the_input_is_split() {
    check(
        include_str!("../../../../tests/fuzz/dictionaries/memcached.dict"),
        properties::memcached_holds,
    );
}
