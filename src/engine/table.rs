//! A table: an ordered map for a state machine. Its recent changes are in a write buffer, and its
//! other rows in a view.

use super::types::{Batch, Malformed, TableId};
use super::view::{ReadView, merge, merge_keys};
use super::write_buffer::WriteBuffer;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

/// The value of a row.
pub trait RowValue: Clone + Send + Sync + 'static {
    /// Equal values must have equal encodings.
    fn encode(&self) -> Bytes;

    /// # Errors
    /// [`Malformed`], if [`RowValue::encode`] did not produce these bytes.
    fn decode(bytes: &[u8]) -> Result<Self, Malformed>;
}

impl RowValue for Bytes {
    fn encode(&self) -> Bytes {
        self.clone()
    }

    fn decode(bytes: &[u8]) -> Result<Bytes, Malformed> {
        Ok(Bytes::copy_from_slice(bytes))
    }
}

/// The changes to one table in a [`Batch`]. A value of `None` removes the row.
///
/// A write buffer becomes part of a batch as it is. Its rows are encoded when the engine commits
/// them, so that the state machine does not wait for that.
pub trait Changes: Send + Sync {
    /// `None` if the row has not changed.
    fn get(&self, key: &[u8]) -> Option<Option<Bytes>>;
    /// The changes in the order of their keys.
    fn range(&self, from: Bound<Bytes>) -> Box<dyn Iterator<Item = (Bytes, Option<Bytes>)> + '_>;
}

impl<V: RowValue> Changes for BTreeMap<Bytes, Option<V>> {
    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        BTreeMap::get(self, key).map(|value| value.as_ref().map(V::encode))
    }

    fn range(&self, from: Bound<Bytes>) -> Box<dyn Iterator<Item = (Bytes, Option<Bytes>)> + '_> {
        let changes = BTreeMap::range(self, (from, Bound::Unbounded));
        Box::new(changes.map(|(key, value)| (key.clone(), value.as_ref().map(V::encode))))
    }
}

impl<V: RowValue> Changes for WriteBuffer<Option<V>> {
    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        WriteBuffer::get(self, key).map(|value| value.as_ref().map(V::encode))
    }

    fn range(&self, from: Bound<Bytes>) -> Box<dyn Iterator<Item = (Bytes, Option<Bytes>)> + '_> {
        Box::new(self.starting_at(from).map(|(key, it)| (key.clone(), it.as_ref().map(V::encode))))
    }
}

/// An ordered map from byte strings to values. A new table is empty, and works without an engine.
#[derive(Clone)]
pub struct Table<V> {
    id: TableId,
    /// The changes since the last checkpoint. `None` hides a row of the view.
    buffer: WriteBuffer<Option<V>>,
    /// `None` until the table is part of a checkpoint.
    view: Option<ReadView>,
}

/// Shows the rows, wherever they are stored.
impl<V: RowValue + fmt::Debug> fmt::Debug for Table<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.range(Bound::Unbounded)).finish()
    }
}

impl<V: RowValue> Table<V> {
    pub fn new(id: TableId) -> Table<V> {
        Table { id, buffer: WriteBuffer::default(), view: None }
    }

    pub fn get(&self, key: &[u8]) -> Option<Cow<'_, V>> {
        match self.buffer.get(key) {
            Some(value) => value.as_ref().map(Cow::Borrowed),
            None => stored(self.view.as_ref(), self.id, key).map(Cow::Owned),
        }
    }

    /// Speeds up the next accesses to these keys. `content` returns the bytes of a value.
    pub(crate) fn preload<'a>(
        &self,
        keys: impl Iterator<Item = &'a Bytes>,
        content: impl Fn(&V) -> &[u8],
    ) {
        let lines =
            |value: &V| content(value).iter().step_by(64).take(4).fold(0, |sum, it| sum ^ it);
        self.buffer.preload(keys, |value| value.as_ref().map_or(0, lines));
    }

    /// The value of a key, to change it in place; `None` if the key is absent.
    pub fn entry(&mut self, key: &Bytes) -> &mut Option<V> {
        self.buffer.get_or_insert_with(key, || stored(self.view.as_ref(), self.id, key))
    }

    pub fn insert(&mut self, key: Bytes, value: V) {
        *self.buffer.get_or_insert_with(&key, || None) = Some(value);
    }

    /// Removes a row without reading it.
    pub(crate) fn discard(&mut self, key: &Bytes) {
        match self.view {
            Some(_) => *self.buffer.get_or_insert_with(key, || None) = None,
            None => _ = self.buffer.remove(key),
        }
    }

    /// Removes a row, and returns its value.
    pub fn remove(&mut self, key: &Bytes) -> Option<V> {
        let Some(view) = &self.view else { return self.buffer.remove(key).flatten() };
        if let Some(value) = self.buffer.get_mut(key) {
            return value.take();
        }
        let value = stored(Some(view), self.id, key)?;
        self.buffer.get_or_insert_with(key, || None);
        Some(value)
    }

    /// The rows in the order of their keys.
    pub fn range(&self, from: Bound<Bytes>) -> impl Iterator<Item = (Bytes, Cow<'_, V>)> {
        let buffered = self.buffer.starting_at(from.clone());
        let buffered =
            buffered.map(|(key, value)| (key.clone(), value.as_ref().map(Cow::Borrowed)));
        let stored = self.view.as_ref().map(|view| {
            let rows = view.range(self.id, from);
            rows.map_while(|(key, value)| Some((key, Cow::Owned(decode(view, &value)?))))
        });
        merge(buffered, stored.into_iter().flatten())
    }

    /// The keys of [`Table::range`], without the cost of reading their values.
    pub fn keys(&self, from: Bound<Bytes>) -> impl Iterator<Item = Bytes> {
        let buffered = self.buffer.starting_at(from.clone());
        let buffered = buffered.map(|(key, value)| (key.clone(), value.as_ref()));
        let stored = self.view.as_ref().map(|view| view.keys(self.id, from));
        merge_keys(buffered, stored.into_iter().flatten())
    }
}

fn stored<V: RowValue>(view: Option<&ReadView>, table: TableId, key: &[u8]) -> Option<V> {
    decode(view?, &view?.get(table, key)?)
}

fn decode<V: RowValue>(view: &ReadView, bytes: &[u8]) -> Option<V> {
    V::decode(bytes).map_err(|error| view.fail(error.into())).ok()
}

/// What a server needs of a [`Table`] for checkpoints, whatever the type of its values.
pub trait AnyTable {
    fn id(&self) -> TableId;

    /// Whether the table was part of no checkpoint yet. An engine may still have the rows of an
    /// earlier table with the same id.
    fn is_new(&self) -> bool;

    /// Moves the write buffer into a batch. Attach a view with this batch before the next read.
    fn move_changes(&mut self, batch: &mut Batch);

    /// From now on, the rows that are not in the write buffer come from this view.
    fn attach(&mut self, view: &ReadView);

    /// The encoded rows in the order of their keys.
    fn encoded(&self, from: Bound<Bytes>) -> Box<dyn Iterator<Item = (Bytes, Bytes)> + '_>;
}

impl<V: RowValue> AnyTable for Table<V> {
    fn id(&self) -> TableId {
        self.id
    }

    fn is_new(&self) -> bool {
        self.view.is_none()
    }

    fn move_changes(&mut self, batch: &mut Batch) {
        if !self.buffer.is_empty() {
            batch.rows.insert(self.id, Arc::new(std::mem::take(&mut self.buffer)));
        }
    }

    fn attach(&mut self, view: &ReadView) {
        self.view = Some(view.clone());
    }

    fn encoded(&self, from: Bound<Bytes>) -> Box<dyn Iterator<Item = (Bytes, Bytes)> + '_> {
        let stored = self.view.as_ref().map(|view| view.range(self.id, from.clone()));
        Box::new(merge(Changes::range(&self.buffer, from), stored.into_iter().flatten()))
    }
}
