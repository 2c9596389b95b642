//! Decoding untrusted bytes returns a value or an error, and uses a limited amount of memory.

use bytes::Bytes;
use labgob::{LIMIT, decode, decode_prefix, encode, frame};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use serde_wincode::wincode::config::{Config, Configuration};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::collections::BTreeMap;

/// Records the largest single allocation of this thread, to check the memory limit at the
/// allocator.
struct Gauge;

thread_local! {
    static LARGEST: Cell<usize> = const { Cell::new(0) };
}

#[allow(unsafe_code)] // a global allocator cannot be written without it
unsafe impl GlobalAlloc for Gauge {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let _ = LARGEST.try_with(|largest| largest.set(largest.get().max(layout.size())));
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        unsafe { System.dealloc(at, layout) }
    }
    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let _ = LARGEST.try_with(|largest| largest.set(largest.get().max(size)));
        unsafe { System.realloc(at, layout, size) }
    }
}

#[global_allocator]
static GAUGE: Gauge = Gauge;

/// A message with the types that are common in shardlab's messages.
#[derive(Debug, PartialEq, Clone, Serialize, Deserialize)]
enum Sample {
    Unit,
    Numbers { a: u64, b: i32, c: u8 },
    Text(String),
    Blob(Bytes),
    Many(Vec<Option<(u64, Bytes)>>),
    Table(BTreeMap<u32, String>),
    Scalars(bool, char, (i8, i16, i64), (u16, ())),
}

fn samples() -> impl Strategy<Value = Sample> {
    let blob = || proptest::collection::vec(any::<u8>(), 0..80).prop_map(Bytes::from);
    prop_oneof![
        Just(Sample::Unit),
        (any::<u64>(), any::<i32>(), any::<u8>()).prop_map(|(a, b, c)| Sample::Numbers { a, b, c }),
        ".{0,40}".prop_map(Sample::Text),
        blob().prop_map(Sample::Blob),
        proptest::collection::vec(proptest::option::of((any::<u64>(), blob())), 0..20)
            .prop_map(Sample::Many),
        proptest::collection::btree_map(any::<u32>(), ".{0,9}", 0..9).prop_map(Sample::Table),
        any::<(bool, char, (i8, i16, i64), (u16, ()))>()
            .prop_map(|(a, b, c, d)| Sample::Scalars(a, b, c, d)),
    ]
}

fn decode_with_library<C: Config>(bytes: &[u8], _: C) -> Option<Sample> {
    Sample::deserialize(serde_wincode::Deserializer::<_, C>::new(bytes)).ok()
}

fn encode_with_library<C: Config>(value: &Sample, _: C) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.serialize(serde_wincode::Serializer::<_, C>::new(&mut bytes)).unwrap();
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn an_encoded_value_is_decoded(value in samples()) {
        let bytes = encode(&value).unwrap();
        prop_assert_eq!(decode::<Sample>(&bytes).unwrap(), value);
    }

    /// Release 6f36aba7 wrote and read with that library.
    #[test]
    fn serde_wincode_writes_and_accepts_the_same_bytes(
        value in samples(),
        at in any::<prop::sample::Index>(),
        damage in prop_oneof![0..3u8, 249..=255u8],
    ) {
        let format = || Configuration::default().with_varint_encoding();
        let mut bytes = encode(&value).unwrap();
        prop_assert_eq!(&bytes, &encode_with_library(&value, format()));
        *at.get_mut(&mut bytes) = damage;
        prop_assert_eq!(decode_prefix(&bytes).ok(), decode_with_library(&bytes, format()));
    }

    #[test]
    fn truncated_and_trailing_bytes_are_errors(value in samples(), cut in any::<prop::sample::Index>()) {
        let mut bytes = encode(&value).unwrap();
        prop_assert!(decode::<Sample>(&bytes[..cut.index(bytes.len())]).is_err());
        bytes.push(0);
        prop_assert!(decode::<Sample>(&bytes).is_err());
        prop_assert_eq!(decode_prefix::<Sample>(&bytes).unwrap(), value);
    }

    #[test]
    fn random_bytes_cause_no_panic_and_no_large_allocation(
        bytes in proptest::collection::vec(any::<u8>(), 0..300),
        lead in 0u8..8,
    ) {
        let mut bytes = bytes;
        bytes.insert(0, lead); // usually a valid variant, so that its fields are decoded too
        LARGEST.set(0);
        let _ = decode::<Sample>(&bytes);
        let _ = frame::parse(&bytes, LIMIT as usize);
        // serde reserves up to a megabyte for a claimed length.
        prop_assert!(LARGEST.get() <= 2 << 20, "allocated {} bytes for {} random bytes", LARGEST.get(), bytes.len());
    }

    #[test]
    fn a_false_length_causes_no_large_allocation(claim in any::<u64>(), zeros in 0u32..64) {
        // Claims of all magnitudes, because most 64-bit numbers are above the limit.
        let claim = (claim >> zeros).max(1);
        // Variant `Blob`, then a 64-bit length, then nothing.
        let mut bytes = vec![3, 253];
        bytes.extend_from_slice(&claim.to_le_bytes());
        LARGEST.set(0);
        prop_assert!(decode::<Sample>(&bytes).is_err());
        prop_assert!(LARGEST.get() <= 2 << 20);
    }
}

#[test]
fn a_value_above_the_limit_is_neither_encoded_nor_decoded() {
    let large = vec![7u8; LIMIT as usize + 1];
    assert!(matches!(encode(&large), Err(labgob::Error::TooLarge)));
    assert!(matches!(decode::<Vec<u8>>(&large), Err(labgob::Error::TooLarge)));
    assert!(matches!(encode(&Bytes::from(large.clone())), Err(labgob::Error::TooLarge)));
    let mut bytes = b"kept".to_vec();
    assert!(labgob::encode_into(&mut bytes, &large).is_err());
    assert_eq!(bytes, b"kept", "a failed encoding changes nothing");
}

#[test]
fn a_blob_of_any_size_within_the_limit_is_decoded() {
    for size in [1 << 10, (1 << 20) - 5, (1 << 20) - 4, 1 << 20, 5 << 20, LIMIT as usize - 5] {
        let blob = Bytes::from(vec![7; size]);
        let bytes = encode(&blob).unwrap();
        assert!(decode::<Bytes>(&bytes).unwrap() == blob, "a blob of {size} bytes changed");
    }
}
