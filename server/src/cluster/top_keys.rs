//! The most frequent keys of a stream of requests, counted in bounded memory.
//!
//! This is the algorithm Space-Saving (Metwally, Agrawal and El Abbadi, *Efficient Computation of
//! Frequent and Top-k Elements in Data Streams*, 2005). A sketch has [`CAPACITY`] counters. A key
//! without a counter takes over the lowest one, and inherits its count as a possible error.
//!
//! # Error bound
//!
//! Always, `count - excess <= occurrences <= count` for a key with a counter, and
//! `occurrences <= floor` for any other key.
//!
//! Each request adds 1 to the sum of all counts. So after *n* requests, the lowest of *k* counters
//! is at most *n/k*, and so are `floor` and each `excess`. Therefore a key with more than *n/k*
//! requests always has a counter.
//!
//! In a merged sketch, each part without a counter for a key adds its `floor` to the key's count
//! and excess. The counters above the limit are dropped, and `floor` rises to the highest of them.
//! The sum of the *k + 1* highest counts is at most *n + (k + 1) n/k*, so `floor` is below *2n/k*.

use bytes::Bytes;
use memchr::memchr_iter;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The number of counters in a sketch.
pub const CAPACITY: usize = 128;

/// A sketch of a stream of keys.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TopKeys {
    /// Ordered by key.
    counters: Vec<KeyCount>,
    /// No key without a counter occurred more often than this.
    floor: u64,
}

/// How often a key occurred.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyCount {
    pub key: Bytes,
    /// At least the number of occurrences.
    pub count: u64,
    /// How much `count` can exceed the number of occurrences.
    pub excess: u64,
}

/// Builds a [`TopKeys`]. In an even load, most requests replace a counter, so that needs neither a
/// search for the lowest one nor an allocation.
#[derive(Debug, Default)]
pub struct KeyCounter {
    counters: Vec<ReusableCounter>,
    /// One byte of the hash of each counter's key. A processor compares many of these at once.
    hashes: Vec<u8>,
    floor: u64,
    /// The counters that were as low as `floor` when it last rose, and have not been replaced.
    lowest: Vec<usize>,
}

#[derive(Debug)]
struct ReusableCounter {
    key: Vec<u8>,
    count: u64,
    excess: u64,
}

impl KeyCounter {
    /// Counts one occurrence of a key.
    pub fn record(&mut self, key: &[u8]) {
        let hash = xxh3_64(key) as u8;
        let found = memchr_iter(hash, &self.hashes).find(|at| self.counters[*at].key == key);
        if let Some(found) = found {
            self.counters[found].count += 1;
        } else if self.counters.len() < CAPACITY {
            self.counters.push(ReusableCounter { key: key.into(), count: 1, excess: 0 });
            self.hashes.push(hash);
        } else {
            let lowest = self.take_lowest();
            let counter = &mut self.counters[lowest];
            key.clone_into(&mut counter.key);
            counter.excess = counter.count;
            counter.count += 1;
            self.hashes[lowest] = hash;
        }
    }

    /// The position of a lowest counter, whose count becomes the floor.
    fn take_lowest(&mut self) -> usize {
        loop {
            match self.lowest.pop() {
                Some(at) if self.counters[at].count == self.floor => return at,
                Some(_) => {}
                None => {
                    let counts = self.counters.iter().map(|counter| counter.count);
                    self.floor = counts.min().expect("the sketch is full");
                    let is_lowest = |at: &usize| self.counters[*at].count == self.floor;
                    self.lowest.extend((0..CAPACITY).filter(is_lowest));
                }
            }
        }
    }

    pub fn sketch(&self) -> TopKeys {
        let copy = |&ReusableCounter { ref key, count, excess }| KeyCount {
            key: Bytes::copy_from_slice(key),
            count,
            excess,
        };
        let mut counters = Vec::from_iter(self.counters.iter().map(copy));
        counters.sort_by(|one, other| one.key.cmp(&other.key));
        TopKeys { counters, floor: self.floor }
    }
}

impl TopKeys {
    /// Combines the sketches of several streams. Merge all of them at once: each merge can double
    /// the error.
    pub fn merge<'a>(parts: impl Iterator<Item = &'a TopKeys>) -> TopKeys {
        let mut floor = 0_u64;
        // For each key, how far its count is above the floor, and its excess below the floor.
        let mut keys: BTreeMap<&Bytes, (u64, u64)> = BTreeMap::new();
        for part in parts {
            floor = floor.saturating_add(part.floor);
            for KeyCount { key, count, excess } in &part.counters {
                let (above, below) = keys.entry(key).or_default();
                *above = above.saturating_add(count.saturating_sub(part.floor));
                *below = below.saturating_add(part.floor.saturating_sub(*excess));
            }
        }
        let counters = keys.into_iter().map(|(key, (above, below))| KeyCount {
            key: key.clone(),
            count: floor.saturating_add(above),
            excess: floor.saturating_sub(below),
        });
        let mut counters: Vec<KeyCount> = counters.collect();
        counters.sort_by_key(|counter| Reverse(counter.count));
        let dropped = counters.get(CAPACITY).map_or(0, |counter| counter.count);
        counters.truncate(CAPACITY);
        counters.sort_by(|one, other| one.key.cmp(&other.key));
        TopKeys { counters, floor: floor.max(dropped) }
    }

    /// Returns the most frequent keys, at most `limit`, in descending order. Omits keys whose count
    /// is mostly a possible error: in an even load, no key is hot.
    pub fn hottest(&self, limit: usize) -> Vec<&KeyCount> {
        let is_certain = |counter: &&KeyCount| counter.excess <= counter.count / 2;
        let mut hottest: Vec<&KeyCount> = self.counters.iter().filter(is_certain).collect();
        hottest.sort_by_key(|counter| Reverse(counter.count));
        hottest.truncate(limit);
        hottest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Exact = BTreeMap<Vec<u8>, u64>;

    /// A stream in which a few keys are much more frequent than the others.
    fn skewed_stream(seed: u64, length: usize) -> Vec<Vec<u8>> {
        let mut state = seed;
        let mut next = || {
            // The generator of Knuth's MMIX. Its high bits are good enough.
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            state >> 33
        };
        let keys = (0..length).map(|_| {
            let spread = next() % 11;
            format!("key-{}", next() % (1 << spread)).into_bytes()
        });
        keys.collect()
    }

    fn sketch_of(stream: &[Vec<u8>]) -> TopKeys {
        let mut counter = KeyCounter::default();
        stream.iter().for_each(|key| counter.record(key));
        counter.sketch()
    }

    fn count(stream: &[Vec<u8>]) -> Exact {
        let mut exact = Exact::new();
        stream.iter().for_each(|key| *exact.entry(key.clone()).or_default() += 1);
        exact
    }

    /// Checks the bounds in the module's comment. `floor` may reach `max_floor`.
    fn check_bounds(sketch: &TopKeys, exact: &Exact, max_floor: u64) {
        assert!(sketch.counters.len() <= CAPACITY);
        assert!(sketch.floor <= max_floor, "{} > {max_floor}", sketch.floor);
        assert!(sketch.counters.is_sorted_by(|one, other| one.key < other.key));
        for (key, &occurrences) in exact {
            match sketch.counters.iter().find(|counter| counter.key == key[..]) {
                Some(KeyCount { count, excess, .. }) => {
                    assert!(*excess <= sketch.floor, "{key:?}");
                    assert!(
                        (count - excess..=*count).contains(&occurrences),
                        "{key:?} occurred {occurrences} times, not {count} minus at most {excess}"
                    );
                }
                None => {
                    assert!(occurrences <= sketch.floor, "{key:?} occurred {occurrences} times");
                }
            }
        }
    }

    #[test]
    fn no_count_is_wrong_by_more_than_the_bound() {
        for seed in 0..20 {
            let stream = skewed_stream(seed, 20_000);
            let (sketch, exact) = (sketch_of(&stream), count(&stream));
            assert!(exact.len() > 2 * CAPACITY, "the stream must not fit into the sketch");
            check_bounds(&sketch, &exact, (stream.len() / CAPACITY) as u64);
        }
    }

    #[test]
    fn a_merged_sketch_keeps_its_bound() {
        for seed in 0..20 {
            let stream = skewed_stream(seed, 20_000);
            // Parts of different lengths, and one without requests.
            let parts = [&stream[..12_000], &stream[12_000..12_100], &stream[12_100..], &[]];
            let sketches = parts.map(sketch_of);
            let merged = TopKeys::merge(sketches.iter());
            check_bounds(&merged, &count(&stream), (2 * stream.len() / CAPACITY) as u64);
        }
    }

    #[test]
    fn the_hottest_keys_come_first_and_an_even_load_has_none() {
        let mut stream = skewed_stream(1, 5_000);
        stream.extend(std::iter::repeat_n(b"hot".to_vec(), 3_000));
        stream.extend(std::iter::repeat_n(b"warm".to_vec(), 2_000));
        let sketch = sketch_of(&stream);
        let hottest = sketch.hottest(2).into_iter();
        let hottest: Vec<&[u8]> = hottest.map(|counter| &counter.key[..]).collect();
        assert_eq!(hottest, [&b"hot"[..], b"warm"]);
        let even: Vec<Vec<u8>> =
            (0..20_000).map(|nth| format!("key-{}", nth % 1_000).into_bytes()).collect();
        assert!(sketch_of(&even).hottest(10).is_empty());
    }
}
