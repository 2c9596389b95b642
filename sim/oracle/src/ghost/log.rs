//! A log as the oracle stores it: terms and hashes instead of contents.
//!
//! Each entry has a hash of the whole log up to it. So a single comparison tells whether two logs
//! agree up to an index.

use labrpc::{EntryPayload, Index, Members, Term};
use std::collections::VecDeque;

/// The digest of one entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EntryDigest {
    /// The term.
    pub term: Term,
    /// The hash of the content.
    pub hash: u64,
    /// The hash of the log up to and including this entry; `None` if an earlier part is unknown.
    pub chain: Option<u64>,
}

/// A log, or the part of it after a snapshot.
#[derive(Clone, Debug, Default)]
pub struct LogView {
    /// The last entry that the snapshot covers; 0 without a snapshot.
    pub base: Index,
    /// The term of the entry at `base`.
    pub base_term: Term,
    /// The hash of the log up to `base`, if known.
    pub base_chain: Option<u64>,
    entries: VecDeque<EntryDigest>,
    /// The configurations among the entries.
    configurations: Vec<(Index, Members)>,
}

/// The hash of an entry's content.
pub fn hash_of_payload(content: &EntryPayload) -> u64 {
    match content {
        EntryPayload::Noop => 1,
        EntryPayload::Command(command) => hash_of_command(command),
        EntryPayload::Membership(members) => hash_of_members(members),
    }
}

#[cold]
fn hash_of_members(members: &Members) -> u64 {
    hash_of_command(members.to_string().as_bytes()) ^ 2
}

/// The hash that identifies a command.
pub fn hash_of_command(command: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(command)
}

/// The hash of a log that is extended by one entry.
pub fn extend_chain(chain: u64, term: Term, hash: u64) -> u64 {
    let mixed =
        (chain.rotate_left(25) ^ term.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)).wrapping_add(hash);
    (mixed ^ (mixed >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

/// The hash of the empty log.
pub const EMPTY_CHAIN: u64 = 0x51ed_270b;

impl LogView {
    /// The empty log.
    pub fn new() -> LogView {
        LogView { base_chain: Some(EMPTY_CHAIN), ..LogView::default() }
    }

    /// The index of the last entry, or the base if there is none.
    pub fn last(&self) -> Index {
        Index(self.base.0 + self.entries.len() as u64)
    }

    /// The term of the last entry, or of the base if there is none.
    pub fn last_term(&self) -> Term {
        self.entries.back().map_or(self.base_term, |entry| entry.term)
    }

    /// The entry at `index`, unless a snapshot covers it.
    pub fn get(&self, index: Index) -> Option<EntryDigest> {
        let slot = index.0.checked_sub(self.base.0 + 1)?;
        self.entries.get(slot as usize).copied()
    }

    /// Whether the log contains this entry, or a snapshot covers its index.
    pub fn contains(&self, index: Index, term: Term, hash: u64) -> bool {
        self.get(index).map_or(index <= self.base, |entry| entry.term == term && entry.hash == hash)
    }

    /// The term of the entry at `index`, which may be the base. `None` if the log does not contain
    /// the entry.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base {
            Some(self.base_term)
        } else {
            self.get(index).map(|entry| entry.term)
        }
    }

    /// The hash of the log up to `index`, if known.
    pub fn chain_at(&self, index: Index) -> Option<u64> {
        if index == self.base { self.base_chain } else { self.get(index)?.chain }
    }

    /// Appends an entry.
    pub fn push(&mut self, term: Term, hash: u64) {
        let chain = self.chain_at(self.last()).map(|chain| extend_chain(chain, term, hash));
        self.entries.push_back(EntryDigest { term, hash, chain });
    }

    /// Appends an entry with this content.
    pub fn push_content(&mut self, term: Term, content: &EntryPayload) {
        self.push(term, hash_of_payload(content));
        if let EntryPayload::Membership(members) = content {
            self.configurations.push((self.last(), (**members).clone()));
        }
    }

    /// The configurations among the entries, with their indexes.
    pub fn configurations(&self) -> &[(Index, Members)] {
        &self.configurations
    }

    /// The configuration in the entry at `index`, if it has one.
    pub fn configuration_entry(&self, index: Index) -> Option<&Members> {
        self.configurations.iter().find(|(at, _)| *at == index).map(|(_, members)| members)
    }

    /// Removes the entry at `from` and all entries after it.
    pub fn truncate_from(&mut self, from: Index) {
        self.configurations.retain(|(index, _)| *index < from);
        self.entries.truncate(from.0.saturating_sub(self.base.0 + 1) as usize);
    }

    /// Replaces the log up to `index` with a snapshot. If the log does not contain that entry, the
    /// snapshot replaces the whole log. `chain` is the hash of the log up to `index`, if known.
    pub fn install_snapshot(&mut self, index: Index, term: Term, chain: Option<u64>) {
        let contains = self.term_at(index) == Some(term);
        let own = if contains { self.chain_at(index) } else { None };
        if contains {
            self.entries.drain(..(index.0 - self.base.0) as usize);
            self.configurations.retain(|(at, _)| *at > index);
        } else {
            self.entries.clear();
            self.configurations.clear();
        }
        (self.base, self.base_term, self.base_chain) = (index, term, own.or(chain));
    }

    /// The entries after the snapshot, with their indexes.
    pub fn iter(&self) -> impl Iterator<Item = (Index, EntryDigest)> + '_ {
        self.entries.iter().zip(self.base.0 + 1..).map(|(entry, index)| (Index(index), *entry))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[u64]) -> LogView {
        let mut log = LogView::new();
        terms.iter().for_each(|&term| log.push(Term(term), term * 7));
        log
    }

    #[test]
    fn equal_prefixes_have_equal_chains_and_different_ones_do_not() {
        let (one, two) = (log(&[1, 1, 2]), log(&[1, 1, 3]));
        assert_eq!(one.chain_at(Index(2)), two.chain_at(Index(2)));
        assert_ne!(one.chain_at(Index(3)), two.chain_at(Index(3)));
        let (one, two) = (log(&[1, 2, 3]), log(&[2, 2, 3]));
        assert_ne!(
            one.chain_at(Index(3)),
            two.chain_at(Index(3)),
            "an early difference changes all later chains"
        );
    }

    #[test]
    fn a_snapshot_preserves_the_chain() {
        let (mut short, long) = (log(&[1, 2, 3]), log(&[1, 2, 3]));
        short.install_snapshot(Index(2), Term(2), None);
        assert_eq!((short.base, short.chain_at(Index(3))), (Index(2), long.chain_at(Index(3))));
        let mut other = log(&[9]);
        other.install_snapshot(Index(2), Term(2), long.chain_at(Index(2)));
        other.push(Term(3), 21);
        assert_eq!(other.chain_at(Index(3)), long.chain_at(Index(3)));
    }

    #[test]
    fn a_snapshot_of_a_different_log_discards_all_entries() {
        let mut log = log(&[1, 2, 3]);
        log.install_snapshot(Index(2), Term(9), None);
        assert_eq!((log.last(), log.chain_at(Index(2))), (Index(2), None));
    }
}
