//! Reads the index: a B-tree for each table, from keys to the places of their values.

use super::cache::NodeCache;
use super::node::{IndexNode, KeyTarget};
use super::records::{RecordFile, extents, size_at};
use crate::engine::EngineError;
use bytes::Bytes;
use labrpc::lock;
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::{Arc, Mutex};

/// A scan reads at most about this many bytes of values at once.
const SCAN_BYTES: usize = 64 << 10;

/// The key of a node in the cache.
pub fn offset_of(place: &[u8]) -> u64 {
    extents(place).next().map_or(u64::MAX, |first| first.offset)
}

/// What the commits and the views of an engine share.
pub struct IndexReader {
    pub records: RecordFile,
    pub cache: Mutex<NodeCache>,
}

impl IndexReader {
    /// A scan passes false for `caches_leaf`, so that it displaces nothing.
    pub fn node(&self, place: &[u8], caches_leaf: bool) -> Result<Arc<IndexNode>, EngineError> {
        if let Some(node) = lock(&self.cache).get(offset_of(place)) {
            return Ok(node);
        }
        let node = IndexNode::decode(self.records.read(place)?);
        let node = Arc::new(node.ok_or_else(|| self.records.damaged("its index is malformed"))?);
        if caches_leaf || node.height() > 0 {
            lock(&self.cache).insert(offset_of(place), node.clone());
        }
        Ok(node)
    }

    pub fn get(&self, root: &[u8], key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let mut node = self.node(root, true)?;
        while node.height() > 0 {
            node = self.node(node.entry(node.child_for(key)).1.place(), true)?;
        }
        Ok(match node.search(key).map(|at| node.entry(at).1) {
            Ok(KeyTarget::Inline(value)) => Some(Bytes::copy_from_slice(value)),
            Ok(KeyTarget::Place(place)) => Some(self.records.read(place)?.into()),
            Err(_) => None,
        })
    }

    /// The leaf for a key. `next` becomes the first key after that leaf, or after the damaged node
    /// on the way to it.
    fn leaf(
        &self,
        root: &[u8],
        key: &[u8],
        next: &mut Option<Bound<Bytes>>,
    ) -> Result<Arc<IndexNode>, EngineError> {
        let mut node = self.node(root, true)?;
        while node.height() > 0 {
            let at = node.child_for(key);
            if at + 1 < node.count() {
                *next = Some(Bound::Included(Bytes::copy_from_slice(node.entry(at + 1).0)));
            }
            node = self.node(node.entry(at).1.place(), false)?;
        }
        Ok(node)
    }

    /// Visits the nodes for the keys from `from` on, each with its place and before its children.
    /// Stops and returns false when `visit` does.
    pub fn walk(
        &self,
        (place, from): (&[u8], &[u8]),
        visit: &mut impl FnMut(&[u8], &IndexNode) -> Result<bool, EngineError>,
    ) -> Result<bool, EngineError> {
        let node = self.node(place, false)?;
        let mut goes_on = visit(place, &node)?;
        let mut at = node.child_for(from);
        while goes_on && node.height() > 0 && at < node.count() {
            goes_on = self.walk((node.entry(at).1.place(), from), visit)?;
            at += 1;
        }
        Ok(goes_on)
    }

    /// Visits the places of all nodes and values of a table.
    pub fn places(&self, root: &[u8], mut visit: impl FnMut(&[u8])) -> Result<(), EngineError> {
        let mut of_node = |place: &[u8], node: &IndexNode| {
            visit(place);
            if node.height() == 0 {
                (0..node.count()).for_each(|at| visit(node.entry(at).1.place()));
            }
            Ok(true)
        };
        self.walk((root, &[]), &mut of_node).map(drop)
    }
}

/// A position in the rows of a table.
pub struct Cursor {
    /// The rows after those in `ready`; `None` at the end.
    rest: Option<Bound<Bytes>>,
    ready: VecDeque<(Bytes, Bytes)>,
    /// The most rows for the next read. It grows, because many scans want only their first rows.
    step: usize,
    /// If false, the cursor reads only the index, and each value is empty.
    has_values: bool,
}

impl Cursor {
    pub fn new(from: Bound<Bytes>) -> Cursor {
        Cursor { rest: Some(from), ready: VecDeque::new(), step: 2, has_values: true }
    }

    pub fn without_values(from: Bound<Bytes>) -> Cursor {
        Cursor { has_values: false, ..Cursor::new(from) }
    }

    pub fn next(
        &mut self,
        index: &IndexReader,
        root: &[u8],
    ) -> Result<Option<(Bytes, Bytes)>, EngineError> {
        while self.ready.is_empty()
            && let Some(from) = self.rest.take()
        {
            self.read(index, root, &from).inspect_err(|_| self.rest = None)?;
        }
        Ok(self.ready.pop_front())
    }

    /// Like [`Cursor::next`], but passes over damaged values and nodes.
    pub fn next_readable(
        &mut self,
        index: &IndexReader,
        root: &[u8],
    ) -> Result<Option<(Bytes, Bytes)>, EngineError> {
        while self.ready.is_empty()
            && let Some(from) = self.rest.take()
        {
            match self.read(index, root, &from) {
                Err(EngineError::Damaged { .. }) if self.step > 1 => {
                    self.rest = Some(from);
                    self.step = 1;
                }
                Err(EngineError::Damaged { .. }) => {}
                other => other?,
            }
        }
        Ok(self.ready.pop_front())
    }

    fn read(
        &mut self,
        index: &IndexReader,
        root: &[u8],
        from: &Bound<Bytes>,
    ) -> Result<(), EngineError> {
        let (key, skipped) = match from {
            Bound::Included(key) => (&key[..], 0),
            Bound::Excluded(key) => (&key[..], 1),
            Bound::Unbounded => (&[][..], 0),
        };
        let leaf = index.leaf(root, key, &mut self.rest)?;
        let first = leaf.search(key).map_or_else(|at| at, |at| at + skipped);
        let mut end = first;
        let mut places = Vec::new();
        let mut size = 0;
        while end < leaf.count().min(first + self.step) && size < SCAN_BYTES {
            let place = if self.has_values { leaf.entry(end).1.place() } else { &[] };
            places.extend_from_slice(place);
            end += 1;
            size += size_at(place);
        }
        if end < leaf.count() {
            self.rest = Some(Bound::Included(Bytes::copy_from_slice(leaf.entry(end).0)));
        }
        let mut values = Bytes::from(index.records.read_scattered(&places)?);
        for (key, target) in (first..end).map(|at| leaf.entry(at)) {
            let value = match target {
                _ if !self.has_values => Bytes::new(),
                KeyTarget::Inline(value) => Bytes::copy_from_slice(value),
                KeyTarget::Place(place) => values.split_to(size_at(place)),
            };
            self.ready.push_back((Bytes::copy_from_slice(key), value));
        }
        self.step = (4 * self.step).min(512);
        Ok(())
    }
}
