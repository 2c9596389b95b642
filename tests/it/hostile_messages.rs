//! Tests the properties of `tests/fuzz/src/messages.rs` with random bytes.

#[path = "../fuzz/src/draw.rs"]
mod draw;
#[path = "../fuzz/src/messages.rs"]
mod messages;

use proptest::prelude::*;
use testkit::{gauge, tape};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6_000))]

    #[test]
    fn random_bytes_are_decoded_within_bounds(tape in proptest::collection::vec(any::<u8>(), 0..400)) {
        messages::holds(&tape);
    }
}

/// A megabyte of the smallest entries, which need the most memory per byte, takes more than a
/// quarter of the bound, but not more than the bound.
#[test]
fn the_smallest_entries_stay_within_the_memory_bound() {
    let entries = vec![(bytes::Bytes::new(), bytes::Bytes::new()); 1 << 19];
    let answer = shardlab::kvraft::KvAnswer::Entries { items: entries, more: false };
    let bytes = labgob::encode(&answer).unwrap();
    let (decoded, cost) =
        gauge::peak_memory_of(|| labgob::decode::<shardlab::kvraft::KvAnswer>(&bytes));
    assert_eq!(decoded.unwrap(), answer);
    assert!(cost <= messages::bound(bytes.len()), "{} bytes cost {cost}", bytes.len());
    assert!(
        cost > messages::bound(bytes.len()) / 4,
        "the bound is too loose: {cost} bytes suffice"
    );
}
