//! A table that maintains the digest of its rows.
//!
//! The digest of the state is needed after every log entry, and an entry changes only a few rows.
//! Therefore each change subtracts the row's old digest from the sum and adds the new one.

use std::collections::BTreeMap;
use std::fmt;

/// A row of a [`DigestTable`].
pub(crate) trait Digested<K> {
    /// A digest of the row and its key. Equal rows with equal keys have equal digests.
    fn digest(&self, key: &K) -> u64;
}

#[derive(Clone)]
pub(crate) struct DigestTable<K, V> {
    rows: BTreeMap<K, V>,
    /// The sum of the digests of all rows.
    sum: u64,
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for DigestTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows.fmt(f)
    }
}

impl<K: Ord, V: Digested<K>> DigestTable<K, V> {
    pub fn new() -> DigestTable<K, V> {
        DigestTable { rows: BTreeMap::new(), sum: 0 }
    }

    /// Read access. Use [`DigestTable::change`] to modify a row.
    pub fn rows(&self) -> &BTreeMap<K, V> {
        &self.rows
    }

    /// The rows, for changes that leave their digests alone.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.rows.values_mut()
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.remove(&key);
        self.sum = self.sum.wrapping_add(value.digest(&key));
        self.rows.insert(key, value);
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let value = self.rows.remove(key)?;
        self.sum = self.sum.wrapping_sub(value.digest(key));
        Some(value)
    }

    /// Modifies a row. Returns `None` if the row does not exist.
    pub fn change<T>(&mut self, key: &K, change: impl FnOnce(&mut V) -> T) -> Option<T> {
        let value = self.rows.get_mut(key)?;
        let before = value.digest(key);
        let result = change(value);
        self.sum = self.sum.wrapping_sub(before).wrapping_add(value.digest(key));
        Some(result)
    }

    /// Modifies the rows with these keys, which must differ and exist.
    pub fn change_all<T>(
        &mut self,
        keys: &[K],
        change: impl FnOnce(&mut BTreeMap<K, V>) -> T,
    ) -> T {
        let sum = |rows: &BTreeMap<K, V>| {
            keys.iter().fold(0, |sum: u64, key| sum.wrapping_add(rows[key].digest(key)))
        };
        let before = sum(&self.rows);
        let result = change(&mut self.rows);
        self.sum = self.sum.wrapping_sub(before).wrapping_add(sum(&self.rows));
        result
    }

    /// A digest that is equal for equal tables, whatever changes led to them.
    pub fn digest(&self) -> u64 {
        self.sum
    }

    /// [`DigestTable::digest`], recomputed from all rows.
    #[cfg(test)]
    pub fn digest_from_scratch(&self) -> u64 {
        self.rows.iter().fold(0, |sum: u64, (key, value)| sum.wrapping_add(value.digest(key)))
    }
}
