//! A hash table of numbers. The caller compares what the numbers stand for, so collisions are
//! harmless. The hash is fixed, and no result depends on the order of the slots.

use xxhash_rust::xxh3::xxh3_64;

const FREE: u32 = u32::MAX;

/// Numbers by the hash of what they stand for.
#[derive(Default)]
pub struct Table {
    /// Half of a hash, and a number. The length is a power of two, and at most half of the slots
    /// are taken.
    slots: Vec<(u32, u32)>,
    taken: usize,
}

impl Table {
    /// The first number with this hash that satisfies the predicate.
    pub fn find(&self, hash: u64, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let (hash, mask) = (hash as u32, self.slots.len().wrapping_sub(1));
        let mut at = hash as usize & mask;
        while let Some((here, id)) = self.slots.get(at) {
            if *id == FREE {
                return None;
            }
            if *here == hash && is_it(*id) {
                return Some(*id);
            }
            at = (at + 1) & mask;
        }
        None
    }

    /// Inserts a number, even if the table already contains it.
    pub fn insert(&mut self, hash: u64, id: u32) {
        if self.is_full() {
            let more = (self.slots.len() * 2).max(16);
            let old = std::mem::replace(&mut self.slots, vec![(0, FREE); more]);
            old.into_iter().filter(|(_, id)| *id != FREE).for_each(|(hash, id)| self.put(hash, id));
        }
        self.put(hash as u32, id);
        self.taken += 1;
    }

    /// Whether the next insertion makes the table grow.
    fn is_full(&self) -> bool {
        self.taken * 2 >= self.slots.len()
    }

    fn put(&mut self, hash: u32, id: u32) {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at].1 != FREE {
            at = (at + 1) & mask;
        }
        self.slots[at] = (hash, id);
    }

    /// Removes all numbers. Keeps the allocation if it is small.
    pub fn clear(&mut self) {
        if self.slots.len() > 1 << 12 {
            self.slots = Vec::new();
        } else if self.taken > 0 {
            self.slots.fill((0, FREE));
        }
        self.taken = 0;
    }

    /// The memory in use during the next insertion, in bytes. While a table grows, the old slots
    /// exist next to twice as many new ones.
    pub fn bytes(&self) -> usize {
        let slots = if self.is_full() { 3 * self.slots.len() } else { self.slots.len() };
        slots * size_of::<(u32, u32)>()
    }
}

/// The hash of a byte string.
pub fn hash_bytes(bytes: &[u8]) -> u64 {
    xxh3_64(bytes)
}

/// The hash of a sequence of words.
pub fn hash_words(words: &[u64]) -> u64 {
    words.iter().fold(0x9e37_79b9_7f4a_7c15, |hash, word| mix(hash ^ word))
}

/// Mixes all bits of a word.
pub fn mix(word: u64) -> u64 {
    let folded = u128::from(word ^ 0xa076_1d64_78bd_642f) * 0xd6e8_feb8_6659_fd93;
    (folded as u64) ^ (folded >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_hashes_are_told_apart_by_comparison() {
        let names = ["one", "two", "three"];
        let mut table = Table::default();
        (0..3).for_each(|id| table.insert(7, id));
        let find = |name| table.find(7, |id| names[id as usize] == name);
        assert_eq!((find("two"), find("three"), find("four")), (Some(1), Some(2), None));
        assert_eq!(table.find(8, |_| true), None);
    }

    #[test]
    fn a_table_grows_and_can_be_cleared() {
        let mut table = Table::default();
        (0..10_000u32).for_each(|id| table.insert(mix(id.into()), id));
        assert!(
            (0..10_000u32).all(|id| table.find(mix(id.into()), |found| found == id) == Some(id))
        );
        table.clear();
        assert_eq!(table.find(mix(1), |_| true), None);
        assert_eq!(table.slots.capacity(), 0, "a large table is freed");
    }

    #[test]
    fn the_memory_of_an_insertion_is_known_before_it() {
        let mut table = Table::default();
        table.insert(mix(0), 0);
        for id in 1..5_000u32 {
            let (announced, old) = (table.bytes(), table.slots.capacity());
            table.insert(mix(id.into()), id);
            let new = table.slots.capacity();
            let slots = if new == old { old } else { old + new };
            assert_eq!(announced, slots * size_of::<(u32, u32)>(), "insertion {id}");
        }
    }
}
