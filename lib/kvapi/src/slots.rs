//! The shard of a key, by the rules of Redis Cluster, so that its clients can route requests.
//!
//! A key belongs to one of 16,384 hash slots, and a shard is a range of slots. These formulas must
//! not change, or clients would look for existing keys in the wrong groups.

use crc::{CRC_16_XMODEM, Crc, Table};
use std::ops::Range;

/// The number of hash slots.
pub const SLOTS: u32 = 1 << 14;

/// The bytes between the first `{` of a key and the next `}`; `None` if there are none.
pub fn hash_tag(key: &[u8]) -> Option<&[u8]> {
    let rest = &key[key.iter().position(|byte| *byte == b'{')? + 1..];
    let tag = &rest[..rest.iter().position(|byte| *byte == b'}')?];
    (!tag.is_empty()).then_some(tag)
}

/// The slot of a key: the CRC-16 (XMODEM) of its hash tag, or of the whole key if it has no tag.
pub fn slot_of(key: &[u8]) -> u32 {
    // The large table takes 16 bytes in each step.
    static XMODEM: Crc<u16, Table<16>> = Crc::<u16, Table<16>>::new(&CRC_16_XMODEM);
    u32::from(XMODEM.checksum(hash_tag(key).unwrap_or(key))) % SLOTS
}

/// The shard of a slot, if there are `shards` shards.
pub fn shard_of_slot(slot: u32, shards: u32) -> u32 {
    (u64::from(slot) * u64::from(shards) / u64::from(SLOTS)) as u32
}

/// The slots of a shard, if there are `shards` shards.
///
/// # Panics
/// If `shards` is 0.
pub fn slots_of_shard(shard: u32, shards: u32) -> Range<u32> {
    let first = |shard: u64| (shard * u64::from(SLOTS)).div_ceil(shards.into()) as u32;
    first(shard.into())..first(u64::from(shard) + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected slots are the replies of Redis to `CLUSTER KEYSLOT`.
    #[test]
    fn keys_have_the_same_slots_as_in_redis() {
        let slot = |key: &str| slot_of(key.as_bytes());
        assert_eq!(["", "a", "foo", "123456789"].map(slot), [0, 15_495, 12_182, 12_739]);
        assert_eq!(["{a}.x", "x{a}{b}"].map(slot), [slot("a"); 2]);
        assert_eq!(slot("x{{a}}"), slot("{a"));
        assert_eq!(["x{}{a}", "{a", "}a{"].map(|key| hash_tag(key.as_bytes())), [None; 3]);
    }

    #[test]
    fn the_ranges_of_the_shards_cover_each_slot_once() {
        for shards in [1, 3, 10, 16, 1_000, SLOTS] {
            let owners = (0..shards)
                .flat_map(|shard| slots_of_shard(shard, shards).map(move |slot| (slot, shard)));
            assert!(owners.eq((0..SLOTS).map(|slot| (slot, shard_of_slot(slot, shards)))));
        }
    }
}
