//! The state of [`super::MemoryEngine`], which keeps all rows in memory.
//!
//! Its maps are persistent data structures: a checkpoint shares all unchanged rows with the
//! previous one. So a server can write or send a checkpoint slowly, without a copy of its state.

use super::stream::{Loader, copy_chunk_size};
use super::types::{Batch, Checkpoint, Label, Malformed, TableId};
use super::view::{Health, ReadView, RowSource, Rows};
use bytes::Bytes;
use labrpc::Tuning;
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

#[derive(Clone, Default)]
struct Tables(BTreeMap<TableId, RedBlackTreeMapSync<Bytes, Bytes>>);

/// The latest checkpoint, and its rows in a form that can change.
#[derive(Default)]
pub(super) struct MemoryState {
    tables: Tables,
    pub latest: Checkpoint,
    health: Arc<Health>,
}

/// The checkpoint in a [stream](super::stream).
pub(crate) fn decode(label: Label, stream: &[u8]) -> Result<Checkpoint, Malformed> {
    MemoryState::load(label, stream, &Tuning::default()).map(|state| state.latest)
}

impl MemoryState {
    pub fn load(label: Label, stream: &[u8], tuning: &Tuning) -> Result<MemoryState, Malformed> {
        let mut state = MemoryState::default();
        let mut loader = Loader::default();
        for chunk in stream.chunks(copy_chunk_size(tuning)) {
            loader.push(chunk)?;
            state.apply(&loader.take_batch(label));
        }
        loader.check_end().map(|()| state)
    }

    pub fn apply(&mut self, batch: &Batch) {
        let MemoryState { tables, latest, health } = self;
        batch.dropped.iter().for_each(|table| drop(tables.0.remove(table)));
        for (table, changes) in &batch.rows {
            let rows = tables.0.entry(*table).or_default();
            for (key, value) in changes.range(Bound::Unbounded) {
                match value {
                    Some(value) => rows.insert_mut(key, value),
                    None => _ = rows.remove_mut(&key),
                }
            }
        }
        let head = batch.head.as_ref().unwrap_or(&latest.head).clone();
        let view = ReadView::new(tables.clone(), health.clone());
        *latest = Checkpoint { label: batch.label, head, view };
    }
}

impl RowSource for Tables {
    fn get(&self, table: TableId, key: &[u8]) -> Option<Bytes> {
        self.0.get(&table)?.get(key).cloned()
    }

    fn range(&self, table: TableId, from: Bound<Bytes>) -> Rows<'_> {
        let rows = self.0.get(&table).map(|rows| rows.range((from, Bound::<Bytes>::Unbounded)));
        Box::new(rows.into_iter().flatten().map(|(key, value)| (key.clone(), value.clone())))
    }

    fn tables(&self) -> Vec<TableId> {
        self.0.keys().copied().collect()
    }
}
