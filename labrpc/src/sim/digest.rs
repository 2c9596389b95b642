//! One digest for a whole run.
//!
//! Every event updates one rolling 64-bit hash. Equal runs have equal digests, regardless of
//! process, thread and machine. Runs that differ in one event have different digests, except with
//! negligible probability.

use std::hash::{Hash, Hasher};

/// A rolling hash of all observed events.
#[derive(Clone, Copy, Debug)]
pub struct Digest(u64);

impl Digest {
    pub(crate) fn new() -> Digest {
        Digest(0x243f_6a88_85a3_08d3)
    }

    /// The digest of one value.
    pub fn of(item: &impl Hash) -> u64 {
        let mut digest = Digest::new();
        digest.add(item);
        digest.value()
    }

    #[inline(always)]
    pub(crate) fn add(&mut self, item: &impl Hash) {
        item.hash(self);
    }

    pub(crate) fn value(self) -> u64 {
        self.0 ^ (self.0 >> 29)
    }
}

/// One multiply-rotate step for each word: fast, and sensitive to the order of words. It detects
/// accidental differences, not forgeries.
impl Hasher for Digest {
    fn finish(&self) -> u64 {
        self.value()
    }
    fn write(&mut self, bytes: &[u8]) {
        self.write_u64(xxhash_rust::xxh3::xxh3_64(bytes));
    }
    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    fn write_u8(&mut self, word: u8) {
        self.write_u64(word.into());
    }
    fn write_u16(&mut self, word: u16) {
        self.write_u64(word.into());
    }
    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
    fn write_isize(&mut self, word: isize) {
        self.write_u64(word as u64);
    }
}
