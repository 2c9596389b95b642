//! The changes to one table since the last checkpoint.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hint::black_box;
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_64;

/// An ordered map that finds most keys without a search: each comparison in a tree follows a
/// pointer, and usually misses the processor's cache.
#[derive(Clone, Debug)]
pub(super) struct WriteBuffer<V> {
    rows: Vec<(Bytes, V)>,
    /// The position of each key in `rows`.
    order: BTreeMap<Bytes, usize>,
    /// By the hash of a key: its probable position plus one, or 0 if no key has this hash. Keys
    /// that collide cost only the search.
    hints: Vec<u32>,
}

impl<V> Default for WriteBuffer<V> {
    fn default() -> Self {
        WriteBuffer { rows: Vec::new(), order: BTreeMap::new(), hints: Vec::new() }
    }
}

impl<V> WriteBuffer<V> {
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn slot(&self, key: &[u8]) -> usize {
        xxh3_64(key) as usize & self.hints.len().wrapping_sub(1)
    }

    /// `None` if the key is absent; `Some(None)` if only a search can tell.
    fn guess(&self, key: &[u8]) -> Option<Option<usize>> {
        let at = self.hints.get(self.slot(key))?.checked_sub(1)? as usize;
        Some(self.rows.get(at).filter(|row| row.0 == key).map(|_| at))
    }

    fn position(&self, key: &[u8]) -> Option<usize> {
        self.guess(key)?.or_else(|| self.order.get(key).copied())
    }

    /// Loads the rows of these keys into the processor's cache. The loads of each loop are
    /// independent, so their misses overlap. `touch` reads a value.
    pub fn preload<'a>(&self, keys: impl Iterator<Item = &'a Bytes>, touch: impl Fn(&V) -> u8) {
        let mut places = Vec::from_iter(keys.take(256).map(|key| self.slot(key)));
        places.iter_mut().for_each(|at| *at = self.hints.get(*at).map_or(0, |it| *it as usize));
        let rows = places.iter().filter_map(|at| self.rows.get(at.wrapping_sub(1)));
        black_box(rows.clone().fold(0, |sum, (key, _)| sum ^ key.len()));
        black_box(rows.fold(0, |sum, (key, value)| sum ^ key.first().unwrap_or(&0) ^ touch(value)));
    }

    pub fn get(&self, key: &[u8]) -> Option<&V> {
        self.position(key).map(|at| &self.rows[at].1)
    }

    pub fn get_mut(&mut self, key: &[u8]) -> Option<&mut V> {
        self.position(key).map(|at| &mut self.rows[at].1)
    }

    pub fn get_or_insert_with(&mut self, key: &Bytes, value: impl FnOnce() -> V) -> &mut V {
        if let Some(Some(at)) = self.guess(key) {
            return &mut self.rows[at].1;
        }
        let at = match self.order.entry(key.clone()) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => {
                self.rows.push((key.clone(), value()));
                *new.insert(self.rows.len() - 1)
            }
        };
        if self.hints.len() < 2 * self.rows.len() {
            self.hints = vec![0; (4 * self.rows.len()).next_power_of_two()];
            (0..self.rows.len()).for_each(|at| self.hint(at));
        }
        self.hint(at);
        &mut self.rows[at].1
    }

    fn hint(&mut self, at: usize) {
        let slot = self.slot(&self.rows[at].0);
        self.hints[slot] = u32::try_from(at + 1).unwrap_or(u32::MAX);
    }

    pub fn remove(&mut self, key: &[u8]) -> Option<V> {
        let at = self.order.remove(key)?;
        let (_, value) = self.rows.swap_remove(at);
        self.order.extend(self.rows.get(at).map(|(moved, _)| (moved.clone(), at)));
        Some(value)
    }

    pub fn starting_at(&self, from: Bound<Bytes>) -> impl Iterator<Item = &(Bytes, V)> {
        self.order.range((from, Bound::Unbounded)).map(|(_, at)| &self.rows[*at])
    }
}
