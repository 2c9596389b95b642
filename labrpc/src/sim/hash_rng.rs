//! Randomness from hashes: random values that do not depend on the order in which they are drawn.
//!
//! The random numbers for the nth message of a kind on a link depend only on (seed, link, kind, n),
//! and those for the nth operation of a disk only on (seed, node, n). Removing one fault from a
//! plan therefore does not shift the random numbers of other messages and operations, which makes
//! it possible to shrink a failing plan.

use super::duration::DurationRange;

/// A short stream of random numbers for one decision.
pub(crate) struct HashRng(u64);

impl HashRng {
    /// The stream for the decision that `words` identify, under `seed`.
    pub fn new(seed: u64, words: [u64; 3]) -> HashRng {
        let mut state = mix(seed ^ 0x5a17_1ab5_1ab5_5a17);
        for word in words {
            state = mix(state ^ word);
        }
        HashRng(state)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// True with a probability of `ppm` in a million.
    pub fn chance(&mut self, ppm: u32) -> bool {
        ppm > 0 && self.below(1_000_000) < u64::from(ppm)
    }

    /// A number below `n`. It has a small bias, which does not matter for fault injection.
    pub fn below(&mut self, n: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(n)) >> 64) as u64
    }

    /// Advances the stream as [`HashRng::duration_in`] does.
    pub fn skip_duration_in(&mut self, spread: DurationRange) {
        if spread.max.0 > spread.min.0 {
            self.next();
        }
    }

    /// A duration in the range, in nanoseconds.
    pub fn duration_in(&mut self, spread: DurationRange) -> u64 {
        let (min, max) = (spread.min.nanos(), spread.max.nanos());
        if max <= min { min } else { min + self.below(max - min + 1) }
    }
}

/// The finalizer of SplitMix64: every input bit affects every output bit.
fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_words_give_the_same_values_and_other_words_give_others() {
        let draw = |words| HashRng::new(1, words).below(u64::MAX);
        assert_eq!(draw([1, 2, 3]), draw([1, 2, 3]));
        assert_ne!(draw([1, 2, 3]), draw([1, 3, 2]));
        assert_ne!(
            HashRng::new(1, [1, 2, 3]).below(u64::MAX),
            HashRng::new(2, [1, 2, 3]).below(u64::MAX)
        );
    }

    #[test]
    fn a_chance_has_the_stated_probability() {
        let hits = (0..100_000).filter(|&n| HashRng::new(9, [0, 0, n]).chance(100_000)).count();
        assert!((9_500..10_500).contains(&hits), "{hits} of 100,000 at 10 %");
    }
}
