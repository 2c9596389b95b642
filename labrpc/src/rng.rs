//! Reproducible randomness: the same seed gives the same numbers in every run.
//!
//! Each purpose on each boot of each node has its own stream, so an additional draw in one place
//! does not shift the draws in another.

use crate::id::NodeId;
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A stream of random numbers.
#[derive(Clone, Debug)]
pub struct Rng {
    stream: ChaCha8Rng,
    /// `None` unless the run is a fork, and after the stream has changed its seed.
    reseed: Option<Reseed>,
}

/// Tells the random streams of a simulated run that the run has forked.
#[derive(Clone, Debug, Default)]
pub struct Reseed(Arc<AtomicU64>);

impl Reseed {
    #[cfg(feature = "sim")]
    pub(crate) fn set(&self, salt: u64) {
        self.0.store(salt, Ordering::Relaxed);
    }

    /// The value that changes the seeds. `None` before the fork, and if it keeps the seeds.
    pub fn salt(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|salt| *salt != 0)
    }
}

impl Rng {
    /// The stream for `purpose` under `seed`.
    pub fn new(seed: u64, purpose: &str) -> Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(xxhash_rust::xxh3::xxh3_64(purpose.as_bytes()));
        Rng { stream: rng, reseed: None }
    }

    /// The same stream until the run forks, and a different one from then on.
    pub fn following(self, reseed: Option<Reseed>) -> Rng {
        Rng { reseed, ..self }
    }

    #[inline]
    fn stream(&mut self) -> &mut ChaCha8Rng {
        if let Some(salt) = self.reseed.as_ref().and_then(Reseed::salt) {
            self.stream = ChaCha8Rng::seed_from_u64(self.stream.next_u64() ^ salt);
            self.reseed = None;
        }
        &mut self.stream
    }

    /// The stream for `purpose` on boot `boot` of `node`, under `seed`.
    pub fn of_node(seed: u64, node: NodeId, boot: u32, purpose: &str) -> Rng {
        let own = (u64::from(node.0) << 32 | u64::from(boot)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Rng::new(seed ^ own, purpose)
    }

    /// A uniformly distributed number below `n`.
    ///
    /// # Panics
    /// If `n` is zero.
    #[inline]
    pub fn below(&mut self, n: u64) -> u64 {
        assert!(n > 0, "`n` must be positive");
        // Lemire's method: take the high half of the product, and reject the few products that
        // would cause a bias.
        loop {
            let product = u128::from(self.stream().next_u64()) * u128::from(n);
            if product as u64 >= n || product as u64 >= n.wrapping_neg() % n {
                return (product >> 64) as u64;
            }
        }
    }

    /// A uniformly distributed number in the inclusive range.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn in_range(&mut self, range: RangeInclusive<u64>) -> u64 {
        assert!(!range.is_empty(), "the range must not be empty");
        match (range.end() - range.start()).checked_add(1) {
            Some(width) => range.start() + self.below(width),
            None => self.stream().next_u64(),
        }
    }

    /// A uniformly distributed duration between `min` and `max`, both included.
    ///
    /// # Panics
    /// If `max` is less than `min`.
    pub fn duration_between(&mut self, min: Duration, max: Duration) -> Duration {
        Duration::from_nanos(self.in_range(crate::time::nanos(min)..=crate::time::nanos(max)))
    }

    /// True with a probability of `ppm` in a million.
    pub fn chance(&mut self, ppm: u32) -> bool {
        self.below(1_000_000) < u64::from(ppm)
    }

    /// Returns one of the items, chosen uniformly.
    ///
    /// # Panics
    /// If `items` is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    /// Shuffles the items.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last as u64 + 1) as usize);
        }
    }
}

impl RngCore for Rng {
    fn next_u32(&mut self) -> u32 {
        self.stream().next_u32()
    }
    fn next_u64(&mut self) -> u64 {
        self.stream().next_u64()
    }
    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.stream().fill_bytes(bytes);
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand::Error> {
        self.stream().try_fill_bytes(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If these draws change, stored plans and printed seeds denote different runs: increment the
    /// plan format.
    #[test]
    fn the_first_draws_are_pinned() {
        let mut rng = Rng::of_node(7, NodeId(2), 1, "election");
        let mut letters = *b"abcdef";
        rng.shuffle(&mut letters);
        let draws = (
            rng.next_u64(),
            rng.below(1_000),
            rng.in_range(5..=9),
            rng.duration_between(Duration::from_millis(150), Duration::from_millis(300)),
            (0..20).map(|_| u8::from(rng.chance(500_000))).collect::<Vec<_>>(),
            String::from_utf8(letters.to_vec()).unwrap(),
        );
        insta::assert_debug_snapshot!(draws);
    }

    #[test]
    fn streams_of_nodes_boots_and_purposes_differ() {
        let first = |node, boot, purpose| Rng::of_node(1, NodeId(node), boot, purpose).next_u64();
        let mut draws =
            vec![first(1, 1, "a"), first(2, 1, "a"), first(1, 2, "a"), first(1, 1, "b")];
        draws.sort_unstable();
        draws.dedup();
        assert_eq!(draws.len(), 4);
    }

    #[test]
    fn small_ranges_are_drawn_evenly() {
        let mut rng = Rng::new(3, "even");
        let mut counts = [0u32; 3];
        for _ in 0..30_000 {
            counts[rng.below(3) as usize] += 1;
        }
        assert!(counts.iter().all(|&n| (9_500..10_500).contains(&n)), "{counts:?}");
    }
}
