//! The objects of a node in the tables of a [state engine](crate::engine), and the records from
//! which the node recovers its latest changes. The head of a checkpoint has the cells.

use super::membership::{MemberTable, RingView};
use super::merkle::{ObjectSummary, RingCell, RingCells};
use super::message::encode;
use super::placement::position;
use super::version::Object;
use crate::engine::table::{AnyTable, RowValue, Table};
use crate::engine::types::{Batch, Checkpoint, EngineError, Label, Malformed, TableId};
use crate::engine::view::ReadView;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

const OBJECTS: TableId = TableId(0, 0);
const SUMMARIES: TableId = TableId(0, 1);
const TOMBSTONES: TableId = TableId(0, 2);
/// About the memory of a changed object in the write buffers, besides its size, in bytes.
const CHANGE_OVERHEAD: u64 = 900;

/// A change in the log of a node. Each record replaces the earlier ones for the same subject.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum StoreRecord {
    /// A key has this object.
    Put(Bytes, Object),
    /// The node has forgotten a key.
    Remove(Bytes),
    /// The node knows these members.
    Members(MemberTable),
}

#[derive(Clone, Serialize, Deserialize)]
pub struct StoredObject {
    pub object: Object,
    pub digest: u64,
    /// The epoch in which this node has coordinated writes of the key, perhaps in an earlier boot.
    pub epoch: Option<u64>,
}

impl StoredObject {
    fn summary(&self, key: &[u8]) -> ObjectSummary {
        let size = key.len() as u64 + self.object.size();
        ObjectSummary { digest: self.digest, size, is_tombstone: self.object.is_tombstone() }
    }
}

macro_rules! row_values {
    ($($row:ty),*) => {$(
        impl RowValue for $row {
            fn encode(&self) -> Bytes {
                encode(self).into_boxed_slice().into()
            }

            fn decode(bytes: &[u8]) -> Result<$row, Malformed> {
                labgob::decode(bytes).map_err(|_| Malformed)
            }
        }
    )*};
}
row_values!(StoredObject, ObjectSummary);

pub struct ObjectStore {
    /// In the order of the keys, for scans.
    objects: Table<StoredObject>,
    /// In the order of the circle, for anti-entropy and handoff.
    summaries: Table<ObjectSummary>,
    /// Those summaries that belong to tombstones.
    tombstones: Table<ObjectSummary>,
    pub cells: RingCells,
    rows: ReadView,
    /// About the memory of all changes since the last batch, in bytes.
    pub changed_bytes: u64,
    /// A copy of all objects for observers, which must not cause reads of a simulated disk.
    pub mirror: Option<BTreeMap<Bytes, Object>>,
}

fn on_circle(position: u64, key: &[u8]) -> Bytes {
    [&position.to_be_bytes(), key].concat().into()
}

/// The positions, keys and summaries from one position to another.
fn between(
    table: &Table<ObjectSummary>,
    (first, last): (u64, u64),
) -> impl Iterator<Item = (u64, Bytes, ObjectSummary)> {
    table.range(Bound::Included(on_circle(first, &[]))).map_while(move |(row, summary)| {
        let position = u64::from_be_bytes(*row.first_chunk()?);
        (position <= last).then(|| (position, row.slice(8..), *summary))
    })
}

/// The objects of a checkpoint that no damage hides.
pub fn readable_objects(rows: &ReadView) -> impl Iterator<Item = (Bytes, Object)> {
    let rows = rows.readable(OBJECTS);
    rows.filter_map(|(key, row)| Some((key, StoredObject::decode(&row).ok()?.object)))
}

fn cells_of(head: &[u8]) -> Result<Vec<RingCell>, Malformed> {
    if head.is_empty() { Ok(Vec::new()) } else { labgob::decode(head).map_err(|_| Malformed) }
}

impl ObjectStore {
    /// An empty store, which works without an engine.
    pub fn new(has_mirror: bool) -> ObjectStore {
        ObjectStore {
            objects: Table::new(OBJECTS),
            summaries: Table::new(SUMMARIES),
            tombstones: Table::new(TOMBSTONES),
            cells: RingCells::default(),
            rows: ReadView::default(),
            changed_bytes: 0,
            mirror: has_mirror.then(BTreeMap::new),
        }
    }

    pub fn open(from: &Checkpoint, view: &RingView, has_mirror: bool) -> Result<Self, Malformed> {
        let mirror = has_mirror.then(|| readable_objects(&from.view).collect());
        let mut store = ObjectStore { mirror, ..ObjectStore::new(false) };
        store.attach(&from.view);
        store.set_cells(cells_of(&from.head)?, view);
        Ok(store)
    }

    // --- checkpoints

    fn tables(&mut self) -> [&mut dyn AnyTable; 3] {
        [&mut self.objects, &mut self.summaries, &mut self.tombstones]
    }

    pub fn attach(&mut self, rows: &ReadView) {
        self.rows = rows.clone();
        self.tables().into_iter().for_each(|table| table.attach(rows));
    }

    pub fn take_batch(&mut self, label: Label) -> Arc<Batch> {
        let head = Some(encode(&Vec::from_iter(self.cells.iter())).into());
        let mut batch = Batch { label, head, ..Batch::default() };
        self.tables().into_iter().for_each(|table| table.move_changes(&mut batch));
        let batch = Arc::new(batch);
        self.attach(&self.rows.with(batch.clone()));
        self.changed_bytes = 0;
        batch
    }

    /// Whether all reads so far were correct. Nothing may leave the node before this check.
    pub fn check(&self) -> Result<(), EngineError> {
        self.rows.check()
    }

    // --- reads

    pub fn is_empty(&self) -> bool {
        self.cells.iter().next().is_none()
    }

    pub fn get(&self, key: &[u8]) -> Option<Cow<'_, StoredObject>> {
        self.objects.get(key)
    }

    /// A copy of the object of a key. An absent key has the object that has seen nothing.
    pub fn object(&self, key: &[u8]) -> Object {
        self.get(key).map(|stored| stored.into_owned().object).unwrap_or_default()
    }

    pub fn summary(&self, key: &[u8]) -> Option<ObjectSummary> {
        self.summaries.get(&on_circle(position(key), key)).map(|summary| *summary)
    }

    pub fn digest(&self, key: &[u8]) -> Option<u64> {
        self.summary(key).map(|summary| summary.digest)
    }

    /// The objects in the order of their keys.
    pub fn objects(&self, from: Bound<Bytes>) -> impl Iterator<Item = (Bytes, Object)> {
        self.objects.range(from).map(|(key, stored)| (key, stored.into_owned().object))
    }

    /// The positions, keys and summaries in the part of a cell between two positions.
    pub fn summaries(
        &self,
        cell: &RingCell,
        (first, last): (u64, u64),
    ) -> impl Iterator<Item = (u64, Bytes, ObjectSummary)> {
        between(&self.summaries, (first.max(cell.first), last.min(cell.last)))
    }

    pub fn tombstones(&self, cell: &RingCell) -> impl Iterator<Item = Bytes> {
        between(&self.tombstones, (cell.first, cell.last)).map(|(_, key, _)| key)
    }

    // --- changes

    /// Stores an object, and returns the one that it replaces. Without an epoch, the old one stays.
    pub fn put(&mut self, view: &RingView, key: &Bytes, new: Object, epoch: Option<u64>) -> Object {
        if let Some(mirror) = &mut self.mirror {
            mirror.insert(key.clone(), new.clone());
        }
        let row = self.objects.entry(key);
        let epoch = epoch.or(row.as_ref().and_then(|old| old.epoch));
        let new = StoredObject { digest: new.digest(key), object: new, epoch };
        let summary = new.summary(key);
        let old = row.replace(new);
        self.summarize(view, key, [old.as_ref().map(|old| old.summary(key)), Some(summary)]);
        old.map(|old| old.object).unwrap_or_default()
    }

    pub fn remove(&mut self, view: &RingView, key: &Bytes) {
        if let Some(mirror) = &mut self.mirror {
            mirror.remove(key);
        }
        self.objects.discard(key);
        self.summarize(view, key, [self.summary(key), None]);
    }

    pub fn replay(&mut self, view: &RingView, record: StoreRecord) {
        match record {
            StoreRecord::Put(key, object) => _ = self.put(view, &key, object, None),
            StoreRecord::Remove(key) => self.remove(view, &key),
            StoreRecord::Members(_) => {}
        }
    }

    fn summarize(&mut self, view: &RingView, key: &Bytes, change: [Option<ObjectSummary>; 2]) {
        let position = position(key);
        let row = on_circle(position, key);
        let of_tombstones = change.map(|it| it.filter(|summary| summary.is_tombstone));
        for (table, change) in
            [(&mut self.summaries, change), (&mut self.tombstones, of_tombstones)]
        {
            match change {
                [_, Some(new)] => table.insert(row.clone(), new),
                [Some(_), None] => table.discard(&row),
                [None, None] => {}
            }
        }
        self.cells.replace(view, position, change);
        // A replaced object counts too, because only a checkpoint returns its space.
        let size = change.iter().flatten().map(|it| it.size).max().unwrap_or(0);
        self.changed_bytes += CHANGE_OVERHEAD + key.len() as u64 + size;
    }

    pub fn adapt_to(&mut self, view: &RingView) {
        self.set_cells(self.cells.iter().cloned().collect(), view);
    }

    /// Reads only the summaries of the cells whose borders have changed.
    fn set_cells(&mut self, cells: Vec<RingCell>, view: &RingView) {
        let others;
        (self.cells, others) = RingCells::adopt(cells, view);
        for cell in others {
            for (position, _, summary) in between(&self.summaries, (cell.first, cell.last)) {
                self.cells.replace(view, position, [None, Some(summary)]);
            }
        }
    }
}
