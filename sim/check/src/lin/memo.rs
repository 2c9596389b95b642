//! The cache of configurations that the search visited.
//!
//! A configuration is the set of lifted operations and a state. Of the required operations, the
//! cache stores only the bits from the first remaining one to the last that may be lifted, which
//! determine the others. A configuration also counts as visited if the cache contains the same
//! configuration with fewer lifted optional operations (lemma 3 in [`search`](super::search)).

use super::table::{Table, hash_words};

/// The maximum number of compared configurations that differ only in optional operations.
const MAX_COMPARED: usize = 8;

/// The number of words in a chunk.
const CHUNK: usize = 1 << 17;

/// The visited configurations.
#[derive(Default)]
pub struct Memo {
    /// For each entry: the lengths of its two parts in one word, then the parts. A single vector
    /// would need up to three times the memory of its words while it grows.
    ///
    /// An entry begins at an even position and does not continue in the next chunk. An entry that
    /// is longer than a chunk has its own chunk.
    chunks: Vec<Vec<u64>>,
    /// The number of words in all chunks.
    words: usize,
    exact: Table,
    /// By the first part only.
    related: Table,
}

impl Memo {
    /// Whether this configuration, or one with fewer optional operations lifted, was inserted
    /// before. If not, it is inserted now.
    ///
    /// `main` encodes the state and the required operations. The bits of `optional` are the lifted
    /// optional operations.
    pub fn contains_or_insert(&mut self, main: &[u64], optional: &[u64]) -> bool {
        let of_main = hash_words(main);
        let of_all = optional.iter().fold(of_main, |hash, word| hash_words(&[hash, *word]));
        if self.exact.find(of_all, |at| self.entry(at) == (main, optional)).is_some() {
            return true;
        }
        let mut compared = 0;
        if !optional.is_empty() {
            let is_no_worse = |at| {
                let (there, fewer) = self.entry(at);
                if there != main {
                    return false;
                }
                compared += 1;
                compared > MAX_COMPARED
                    || fewer.iter().zip(optional).all(|(fewer, more)| fewer & !more == 0)
            };
            if self.related.find(of_main, is_no_worse).is_some() && compared <= MAX_COMPARED {
                return true;
            }
        }
        let Some(at) = self.push(main, optional) else { return false };
        self.exact.insert(of_all, at);
        if !optional.is_empty() && compared < MAX_COMPARED {
            self.related.insert(of_main, at);
        }
        false
    }

    /// Stores an entry. Returns half of its position, or `None` if that is too large.
    fn push(&mut self, main: &[u64], optional: &[u64]) -> Option<u32> {
        let len = (1 + main.len() + optional.len()).next_multiple_of(2);
        if self.chunks.last().is_none_or(|chunk| chunk.len() + len > CHUNK) {
            // The first chunk grows, because most searches are short.
            let capacity = if self.chunks.is_empty() { 0 } else { len.max(CHUNK) };
            self.chunks.push(Vec::with_capacity(capacity));
        }
        let before = (self.chunks.len() - 1) * CHUNK;
        let chunk = self.chunks.last_mut()?;
        let (start, at) = (chunk.len(), u32::try_from((before + chunk.len()) / 2).ok()?);
        chunk.push((main.len() as u64) << 32 | optional.len() as u64);
        chunk.extend_from_slice(main);
        chunk.extend_from_slice(optional);
        chunk.resize(start + len, 0);
        self.words += len;
        Some(at)
    }

    fn entry(&self, at: u32) -> (&[u64], &[u64]) {
        let at = at as usize * 2;
        let entry = &self.chunks[at / CHUNK][at % CHUNK..];
        let (main, optional) = (entry[0] >> 32, entry[0] & 0xffff_ffff);
        entry[1..1 + (main + optional) as usize].split_at(main as usize)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.chunks.truncate(1);
        self.chunks.iter_mut().for_each(Vec::clear);
        self.words = 0;
        self.exact.clear();
        self.related.clear();
    }

    /// The memory in use during the next insertion, in bytes.
    pub fn bytes(&self) -> usize {
        self.words * size_of::<u64>() + self.exact.bytes() + self.related.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_visited_if_it_or_one_with_fewer_optional_operations_was_inserted() {
        let mut memo = Memo::default();
        assert!(!memo.contains_or_insert(&[1, 2], &[0b0110]));
        assert!(memo.contains_or_insert(&[1, 2], &[0b0110]));
        assert!(
            memo.contains_or_insert(&[1, 2], &[0b1110]),
            "one more optional operation is lifted"
        );
        assert!(!memo.contains_or_insert(&[1, 2], &[0b1010]), "a different operation is lifted");
        assert!(
            !memo.contains_or_insert(&[1, 2], &[0b0100]),
            "fewer optional operations are lifted"
        );
        assert!(!memo.contains_or_insert(&[1, 3], &[0b0110]), "the state differs");
        memo.clear();
        assert!(!memo.contains_or_insert(&[1, 2], &[0b0110]));
    }

    #[test]
    fn entries_in_all_chunks_are_found() {
        let mut memo = Memo::default();
        let long = vec![7; CHUNK];
        let entries =
            |id: u64| if id.is_multiple_of(500) { vec![id; CHUNK / 3] } else { vec![id; 100] };
        for id in 0..3_000 {
            assert!(!memo.contains_or_insert(&entries(id), &[]), "entry {id}");
        }
        assert!(!memo.contains_or_insert(&long, &[1]));
        assert!(!memo.contains_or_insert(&[1], &[1]), "an entry after a long one");
        assert!((0..3_000).all(|id| memo.contains_or_insert(&entries(id), &[])));
        assert!(memo.contains_or_insert(&long, &[1]) && memo.contains_or_insert(&[1], &[1]));
        let stored: usize = memo.chunks.iter().map(Vec::len).sum();
        assert_eq!(memo.words, stored);
    }

    #[test]
    fn entries_beyond_the_comparison_limit_are_still_found() {
        let mut memo = Memo::default();
        assert!((0..32).all(|bit| !memo.contains_or_insert(&[1], &[1 << bit])));
        assert!((0..32).all(|bit| memo.contains_or_insert(&[1], &[1 << bit])));
    }
}
