//! Changes the index. A commit appends a new copy of each node that it changes, once.

use super::index::{IndexReader, offset_of};
use super::node::{IndexNode, KeyTarget};
use super::space::Appender;
use crate::bugs::bug;
use crate::engine::EngineError;
use labrpc::settings;
use labrpc::{Tuning, lock};
use std::ops::Range;
use std::sync::Arc;

/// The size of a full node, in bytes. A changed key costs a leaf, so nodes are far smaller than a
/// block of the disk.
const NODE_BYTES: usize = 1 << 10;
/// The change that removes a key.
pub const REMOVED: KeyTarget<'static> = KeyTarget::Place(&[]);

/// Some of the changes to a table. They have the form of a leaf of any size.
type ChangeRange<'a> = (&'a IndexNode, Range<usize>);

pub struct IndexWriter<'a> {
    pub reader: &'a IndexReader,
    pub out: Appender<'a>,
    /// The offsets of the nodes that this commit replaces.
    pub replaced: Vec<u64>,
    node_bytes: usize,
    tuning: Tuning,
}

impl<'a> IndexWriter<'a> {
    pub fn new(reader: &'a IndexReader, out: Appender<'a>, tuning: Tuning) -> IndexWriter<'a> {
        let node_bytes = settings::ENGINE_NODE_BYTES.limit(&tuning, NODE_BYTES);
        IndexWriter { reader, out, replaced: Vec::new(), node_bytes, tuning }
    }

    /// Writes a value unless it is small, and adds it to the changes of its table.
    pub fn add_value(
        &mut self,
        changes: &mut IndexNode,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), EngineError> {
        if value.len() <= self.node_bytes / 16 {
            changes.push(key, KeyTarget::Inline(value));
        } else {
            changes.push(key, KeyTarget::Place(&self.out.append(value)?));
        }
        Ok(())
    }

    /// Applies changes to a table, and returns its new root. An empty table has an empty place.
    pub fn update(&mut self, root: &[u8], changes: &IndexNode) -> Result<Vec<u8>, EngineError> {
        let old = if root.is_empty() { Arc::new(IndexNode::new(0)) } else { self.take(root)? };
        let mut top = IndexNode::new(old.height());
        self.merge(&old, (changes, 0..changes.count()), &mut top)?;
        while top.height() == 0 || top.count() > 1 {
            let mut parent = IndexNode::new(top.height().checked_add(1).expect("nodes branch"));
            self.write(&mut top, &mut parent)?;
            top = parent;
        }
        Ok(if top.count() == 0 { Vec::new() } else { top.entry(0).1.place().into() })
    }

    /// Reads a node in order to replace it.
    fn take(&mut self, place: &[u8]) -> Result<Arc<IndexNode>, EngineError> {
        self.out.usage.release(place);
        self.replaced.push(offset_of(place));
        self.reader.node(place, false)
    }

    /// Appends the entries that `old` has after the changes to `new`.
    fn merge(
        &mut self,
        old: &IndexNode,
        (changes, mut rest): ChangeRange<'_>,
        new: &mut IndexNode,
    ) -> Result<(), EngineError> {
        if old.height() == 0 {
            self.merge_leaf(old, (changes, rest), new);
            return Ok(());
        }
        // Entries that are too few for a node stay here, and join the next child.
        let mut children = IndexNode::new(old.height() - 1);
        let mut done = 0;
        while done < old.count() && (children.count() > 0 || !rest.is_empty()) {
            let at = if children.count() > 0 {
                done
            } else {
                old.child_for(changes.entry(rest.start).0)
            };
            new.extend(old, done..at);
            done = at + 1;
            let next = (done < old.count()).then(|| old.entry(done).0);
            let end = next.and_then(|next| rest.clone().find(|it| changes.entry(*it).0 >= next));
            let own = rest.start..end.unwrap_or(rest.end);
            rest.start = own.end;
            let child = self.take(old.entry(at).1.place())?;
            self.merge(&child, (changes, own), &mut children)?;
            if children.bytes().len() >= self.node_bytes / 3 && children.count() > 1 {
                self.write(&mut children, new)?;
            }
        }
        self.write(&mut children, new)?;
        new.extend(old, done..old.count());
        Ok(())
    }

    fn merge_leaf(
        &mut self,
        old: &IndexNode,
        (changes, range): ChangeRange<'_>,
        new: &mut IndexNode,
    ) {
        let mut done = 0;
        for (key, target) in range.map(|at| changes.entry(at)) {
            if done < old.count() {
                let found @ (Ok(at) | Err(at)) = old.search(key);
                new.extend(old, done..at);
                done = at + usize::from(found.is_ok());
                if found.is_ok()
                    && old.entry(at).1 != target
                    && !(target == REMOVED && bug!(in self.tuning, DeletedValueStaysLive))
                {
                    self.out.usage.release(old.entry(at).1.place());
                }
            }
            if target != REMOVED {
                new.push(key, target);
            }
        }
        new.extend(old, done..old.count());
    }

    /// Moves entries into new nodes, and adds these to their parent.
    fn write(
        &mut self,
        entries: &mut IndexNode,
        parent: &mut IndexNode,
    ) -> Result<(), EngineError> {
        for node in entries.split(self.node_bytes) {
            let place = self.out.append(node.bytes())?;
            parent.push(node.entry(0).0, KeyTarget::Place(&place));
            // This also evicts a node from an earlier use of the segment.
            lock(&self.reader.cache).insert(offset_of(&place), Arc::new(node));
        }
        Ok(())
    }
}
