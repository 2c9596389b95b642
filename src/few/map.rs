//! An ordered map without a tree.

use std::collections::{VecDeque, vec_deque};

/// A map in a sorted queue, with the methods of `BTreeMap`. A change moves the entries up to the
/// nearer end. So it suits few entries, or keys that come and go roughly in order.
#[derive(Clone, Debug)]
pub struct QueueMap<K, V>(VecDeque<(K, V)>);

impl<K: Ord, V> QueueMap<K, V> {
    pub fn new() -> Self {
        QueueMap(VecDeque::new())
    }

    fn find(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.find(key).is_ok()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        Some(&self.0[self.find(key).ok()?].1)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let at = self.find(key).ok()?;
        Some(&mut self.0[at].1)
    }

    pub fn get_or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        let at = self.find(&key).unwrap_or_else(|at| {
            self.0.insert(at, (key, value()));
            at
        });
        &mut self.0[at].1
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        if self.0.back().is_none_or(|(last, _)| *last < key) {
            self.0.push_back((key, value));
            return None;
        }
        match self.find(&key) {
            Ok(at) => return Some(std::mem::replace(&mut self.0[at].1, value)),
            Err(at) => self.0.insert(at, (key, value)),
        }
        None
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        if self.0.front()?.0 == *key {
            return Some(self.0.pop_front()?.1);
        }
        Some(self.0.remove(self.find(key).ok()?)?.1)
    }

    pub fn pop_first_if(&mut self, is_due: impl FnOnce(&K) -> bool) -> Option<(K, V)> {
        if is_due(&self.0.front()?.0) { self.0.pop_front() } else { None }
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keeps(key, value));
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + Clone {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.0.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.0.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.0.into_iter().map(|(_, value)| value)
    }
}

impl<K: Ord, V> Default for QueueMap<K, V> {
    fn default() -> Self {
        QueueMap::new()
    }
}

impl<K: Ord, V> Extend<(K, V)> for QueueMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        entries.into_iter().for_each(|(key, value)| _ = self.insert(key, value));
    }
}

impl<K, V> IntoIterator for QueueMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec_deque::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_queue_map_answers_as_a_btree_map() {
        let (mut queue, mut tree) = (super::QueueMap::new(), std::collections::BTreeMap::new());
        let mut rng = labrpc::Rng::new(1, "maps");
        for value in 0..2_000 {
            let key = rng.below(20);
            match rng.below(4) {
                0 => assert_eq!(queue.insert(key, value), tree.insert(key, value)),
                1 => assert_eq!(queue.remove(&key), tree.remove(&key)),
                2 => assert_eq!(queue.get(&key), tree.get(&key)),
                _ => {
                    let found = queue.get_or_insert_with(key, || value);
                    assert_eq!(found, tree.entry(key).or_insert(value));
                }
            }
            assert!(queue.iter().eq(&tree));
        }
    }
}
