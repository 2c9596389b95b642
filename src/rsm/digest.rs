//! Digests of replicated state: equal states have equal digests, on every server and in every run.
//!
//! Digests detect replicas that diverge because of a bug, and are cheap to update when the state
//! changes. They are not cryptographic: an attacker can construct collisions.

use std::hash::{Hash, Hasher};

const ODD: u64 = 0x9e37_79b9_7f4a_7c15;

/// Combines both halves of the 128-bit product, so that high bits of the input also affect low bits
/// of the result.
fn fold(left: u64, right: u64) -> u64 {
    let product = u128::from(left) * u128::from(right);
    product as u64 ^ (product >> 64) as u64
}

/// Combines two digests. The order matters.
pub fn mix(left: u64, right: u64) -> u64 {
    fold(left ^ 0xa076_1d64_78bd_642f, right.wrapping_add(ODD) | 1) ^ fold(right ^ ODD, left | 1)
}

/// The digest of a value, computed from its `Hash` implementation.
pub fn of(value: &impl Hash) -> u64 {
    let mut hasher = Digester(ODD);
    value.hash(&mut hasher);
    hasher.finish()
}

/// A hasher without a random key. It extends `usize` and `isize` to 64 bits, so digests do not
/// depend on the word size of the machine.
struct Digester(u64);

impl Hasher for Digester {
    fn finish(&self) -> u64 {
        mix(self.0, ODD)
    }

    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        words.iter().for_each(|word| self.write_u64(u64::from_le_bytes(*word)));
        if !rest.is_empty() {
            self.write_u64(rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
        self.write_u64(bytes.len() as u64);
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(value.into());
    }

    fn write_u32(&mut self, value: u32) {
        self.write_u64(value.into());
    }

    fn write_u64(&mut self, value: u64) {
        self.0 = mix(self.0, value);
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_isize(&mut self, value: isize) {
        self.write_u64(value as u64);
    }
}

/// The digest of a byte string. The time to update it is proportional to the number of appended
/// bytes.
///
/// The digest is a polynomial hash: the bytes are the coefficients of a polynomial modulo a prime.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AppendableDigest(u64);

impl AppendableDigest {
    const PRIME: u64 = (1 << 61) - 1;
    const BASE: u64 = 0x0c3a_5c85_c97c_b127;
    /// The number of bytes in a step. Their products are independent of each other, so the
    /// processor computes them in parallel. With one byte in a step, digests accounted for a tenth
    /// of the time of a write.
    const STEP: usize = 8;
    /// The powers of the base that a step needs, highest first, down to `BASE^0`.
    const POWERS: [u64; AppendableDigest::STEP + 1] = {
        let mut powers = [1; AppendableDigest::STEP + 1];
        let mut at = AppendableDigest::STEP;
        while at > 0 {
            at -= 1;
            powers[at] =
                AppendableDigest::reduce(powers[at + 1] as u128 * AppendableDigest::BASE as u128);
        }
        powers
    };

    /// Longer strings take steps of this size, with vector instructions.
    const BLOCK: usize = 128;

    /// The powers for a block, each as four signed digits of 16 bits; and `BASE^BLOCK`.
    const DIGITS: ([[i16; AppendableDigest::BLOCK]; 4], u64) = {
        let mut digits = [[0; Self::BLOCK]; 4];
        let mut power = 1;
        let mut done = 0;
        while done < Self::BLOCK {
            let mut rest = power as i64;
            let mut digit = 0;
            while digit < 4 {
                digits[digit][Self::BLOCK - 1 - done] = rest as i16;
                rest = (rest - rest as i16 as i64) >> 16;
                digit += 1;
            }
            power = Self::reduce(power as u128 * Self::BASE as u128);
            done += 1;
        }
        (digits, power)
    };

    pub fn of(bytes: &[u8]) -> AppendableDigest {
        let mut digest = AppendableDigest::default();
        digest.append(bytes);
        digest
    }

    pub fn append(&mut self, bytes: &[u8]) {
        let (blocks, bytes) = bytes.as_chunks::<{ AppendableDigest::BLOCK }>();
        for block in blocks {
            let (digits, highest) = &AppendableDigest::DIGITS;
            let sums = dot_products(block, digits);
            let sum = sums.iter().rfold(0, |sum, digit| (sum << 16) + i128::from(*digit));
            self.0 = Self::reduce(u128::from(self.0) * u128::from(*highest) + sum as u128);
        }
        let (steps, rest) = bytes.as_chunks::<{ AppendableDigest::STEP }>();
        for step in steps {
            let [highest, powers @ ..] = AppendableDigest::POWERS;
            let mut sum = u128::from(self.0) * u128::from(highest);
            for (byte, power) in step.iter().zip(powers) {
                // Add 1 to each byte, so that zero bytes change the digest.
                sum += (u128::from(*byte) + 1) * u128::from(power);
            }
            self.0 = AppendableDigest::reduce(sum);
        }
        for byte in rest {
            self.0 = AppendableDigest::reduce(
                u128::from(self.0) * u128::from(AppendableDigest::BASE) + u128::from(*byte) + 1,
            );
        }
    }

    /// `number` modulo the prime, for numbers below 2^124. Since the prime is 2^61 - 1, the bits
    /// above the lowest 61 can be added to these.
    const fn reduce(number: u128) -> u64 {
        let sum = (number as u64 & AppendableDigest::PRIME) + (number >> 61) as u64;
        let sum = (sum & AppendableDigest::PRIME) + (sum >> 61);
        if sum >= AppendableDigest::PRIME { sum - AppendableDigest::PRIME } else { sum }
    }

    pub fn value(self) -> u64 {
        self.0
    }
}

/// Multiplies the bytes of a block, each plus 1, with four lists of digits. Inlined, this loop
/// would be unrolled instead of vectorized.
#[inline(never)]
fn dot_products(block: &[u8], digits: &[[i16; AppendableDigest::BLOCK]; 4]) -> [i32; 4] {
    let [mut a, mut b, mut c, mut d] = [0; 4];
    for at in 0..block.len().min(AppendableDigest::BLOCK) {
        let term = |digit: usize| (i32::from(block[at]) + 1) * i32::from(digits[digit][at]);
        a += term(0);
        b += term(1);
        c += term(2);
        d += term(3);
    }
    [a, b, c, d]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_does_not_depend_on_how_a_string_was_appended() {
        let mut appended = AppendableDigest::of(b"ab");
        appended.append(b"");
        appended.append(b"\0cd");
        assert_eq!(appended, AppendableDigest::of(b"ab\0cd"));
        assert_ne!(AppendableDigest::of(b"\0"), AppendableDigest::of(b""));
        assert_ne!(AppendableDigest::of(b"ab"), AppendableDigest::of(b"ba"));
    }

    #[test]
    fn steps_and_single_bytes_give_the_same_digest() {
        let bytes: Vec<u8> = (0..=255).chain([255; 64]).chain([0; 64]).collect();
        for end in (0..bytes.len()).step_by(7) {
            let mut appended = AppendableDigest::default();
            bytes[..end].iter().for_each(|byte| appended.append(&[*byte]));
            assert_eq!(AppendableDigest::of(&bytes[..end]), appended, "{end} bytes");
        }
        // Snapshots of `shardkv` contain digests, so the value must not change.
        assert_eq!(AppendableDigest::of(&bytes).value(), 0x1c94_0a67_7d68_ded0);
    }

    #[test]
    fn a_digest_depends_on_values_of_every_type() {
        assert_ne!(of(&1u8), of(&2u8));
        assert_ne!(of(&1u32), of(&2u32));
        assert_ne!(of(&1u64), of(&2u64));
        assert_ne!(of(&1usize), of(&2usize));
        assert_ne!(of(&1isize), of(&2isize));
        assert_ne!(of(&"a"), of(&"b"));
    }

    #[test]
    fn a_digest_depends_on_order_and_boundaries() {
        assert_ne!(mix(1, 2), mix(2, 1));
        assert_ne!(of(&("ab", "c")), of(&("a", "bc")));
        assert_eq!(of(&(1u64, "x")), of(&(1u64, "x")));
    }
}
