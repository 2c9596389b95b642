//! A view: the rows of all tables at one moment.

use super::types::{Batch, EngineError, TableId};
use bytes::Bytes;
use std::fmt;
use std::ops::{Bound, Range};
// tidy: allow(imports): `Health` is for the driver, and no state machine reads it.
use std::sync::{Arc, OnceLock, atomic::AtomicU64, atomic::Ordering::Relaxed};

/// The approximate memory of a row in a write buffer without its key and value, in bytes.
const ROW_OVERHEAD: u64 = 224;

/// Keys with their values, in order.
pub type Rows<'a> = Box<dyn Iterator<Item = (Bytes, Bytes)> + 'a>;

/// Keys in order.
pub type RowKeys<'a> = Box<dyn Iterator<Item = Bytes> + 'a>;

/// The rows behind a view. After a failure, a source reports it to its [`Health`] and omits rows.
pub trait RowSource: Send + Sync {
    fn get(&self, table: TableId, key: &[u8]) -> Option<Bytes>;
    fn range(&self, table: TableId, from: Bound<Bytes>) -> Rows<'_>;
    /// The keys of [`RowSource::range`]. A source on a disk reads no values for them.
    fn keys(&self, table: TableId, from: Bound<Bytes>) -> RowKeys<'_> {
        Box::new(self.range(table, from).map(|(key, _)| key))
    }

    /// All rows of a table that no damage hides. Damage is no failure here.
    fn readable(&self, table: TableId) -> Rows<'_> {
        self.range(table, Bound::Unbounded)
    }

    /// A part of the head that was committed with these rows, if the source has it.
    fn head_part(&self, _: Range<usize>) -> Option<Bytes> {
        None
    }

    /// The tables, in order. Some may be empty.
    fn tables(&self) -> Vec<TableId>;
}

/// What all views of one engine share.
#[derive(Debug, Default)]
pub struct Health {
    failure: OnceLock<EngineError>,
    bytes_read: AtomicU64,
}

impl Health {
    /// # Errors
    /// The first failure.
    pub fn check(&self) -> Result<(), EngineError> {
        self.failure.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Records a failure. Returns the first one, which is the cause of the others.
    pub fn fail(&self, error: EngineError) -> EngineError {
        self.failure.get_or_init(|| error).clone()
    }
}

/// The rows of all tables at one moment. They never change, and the engine keeps them until the
/// last clone of the view is dropped.
///
/// A read can fail, but a state machine could not handle that: all servers must compute the same
/// result. So a failed read finds nothing, and the view remembers the failure. **Call
/// [`ReadView::check`] before using anything that was computed from a view.**
#[derive(Clone, Default)]
pub struct ReadView {
    /// `None`: there are no rows.
    source: Option<Arc<dyn RowSource>>,
    health: Arc<Health>,
}

impl ReadView {
    /// A view of these rows. The source must report its failures to `health`.
    pub fn new(source: impl RowSource + 'static, health: Arc<Health>) -> ReadView {
        ReadView { source: Some(Arc::new(source)), health }
    }

    /// The rows as they will be when this batch is committed.
    pub fn with(&self, batch: Arc<Batch>) -> ReadView {
        ReadView::new(Uncommitted { batch, base: self.clone() }, self.health.clone())
    }

    /// Whether all reads so far were correct.
    ///
    /// # Errors
    /// The first failure of this view, or of another view of the same engine.
    pub fn check(&self) -> Result<(), EngineError> {
        self.health.check()
    }

    pub(super) fn fail(&self, error: EngineError) {
        self.health.fail(error);
    }

    /// The approximate memory of all rows that [`ReadView::get`] was asked for, in bytes. A row is
    /// read before it is changed, so this bounds the growth of the write buffers.
    pub fn bytes_read(&self) -> u64 {
        self.health.bytes_read.load(Relaxed)
    }

    pub fn get(&self, table: TableId, key: &[u8]) -> Option<Bytes> {
        let value = self.source.as_ref()?.get(table, key);
        let size = ROW_OVERHEAD + value.as_ref().map_or(0, Bytes::len) as u64;
        self.health.bytes_read.fetch_add(size, Relaxed);
        value
    }

    /// The keys and values of a table, in order.
    pub fn range(&self, table: TableId, from: Bound<Bytes>) -> Rows<'_> {
        match &self.source {
            Some(source) => source.range(table, from),
            None => Box::new(std::iter::empty()),
        }
    }

    /// See [`RowSource::keys`].
    pub(crate) fn keys(&self, table: TableId, from: Bound<Bytes>) -> impl Iterator<Item = Bytes> {
        self.source.as_ref().map(|source| source.keys(table, from)).into_iter().flatten()
    }

    /// See [`RowSource::head_part`].
    pub(crate) fn head_part(&self, range: Range<usize>) -> Option<Bytes> {
        self.source.as_ref()?.head_part(range)
    }

    /// See [`RowSource::readable`].
    pub(crate) fn readable(&self, table: TableId) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.source.iter().flat_map(move |source| source.readable(table))
    }

    /// The tables, in order. Some may be empty.
    pub fn tables(&self) -> Vec<TableId> {
        self.source.as_ref().map_or_else(Vec::new, |source| source.tables())
    }

    /// The rows of all tables in order, from this key of this table.
    pub fn rows(
        &self,
        first: TableId,
        key: Bytes,
    ) -> impl Iterator<Item = (TableId, Bytes, Bytes)> {
        let tables = self.tables().into_iter().filter(move |table| *table >= first);
        tables.flat_map(move |table| {
            let from = if table == first { Bound::Included(key.clone()) } else { Bound::Unbounded };
            self.range(table, from).map(move |(key, value)| (table, key, value))
        })
    }
}

impl fmt::Debug for ReadView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadView").finish_non_exhaustive()
    }
}

/// A batch on top of the view that it changes.
struct Uncommitted {
    batch: Arc<Batch>,
    base: ReadView,
}

impl Uncommitted {
    /// The base, unless the batch drops this table.
    fn base(&self, table: TableId) -> Option<&dyn RowSource> {
        self.base.source.as_deref().filter(|_| !self.batch.dropped.contains(&table))
    }
}

impl RowSource for Uncommitted {
    fn get(&self, table: TableId, key: &[u8]) -> Option<Bytes> {
        let changed = self.batch.rows.get(&table).and_then(|changes| changes.get(key));
        changed.unwrap_or_else(|| self.base(table)?.get(table, key))
    }

    fn range(&self, table: TableId, from: Bound<Bytes>) -> Rows<'_> {
        let changes = self.batch.rows.get(&table).map(|changes| changes.range(from.clone()));
        let base = self.base(table).map(|base| base.range(table, from));
        Box::new(merge(changes.into_iter().flatten(), base.into_iter().flatten()))
    }

    fn keys(&self, table: TableId, from: Bound<Bytes>) -> RowKeys<'_> {
        let changes = self.batch.rows.get(&table).map(|changes| changes.range(from.clone()));
        let base = self.base(table).map(|base| base.keys(table, from));
        Box::new(merge_keys(changes.into_iter().flatten(), base.into_iter().flatten()))
    }

    fn tables(&self) -> Vec<TableId> {
        let mut tables = self.base.tables();
        tables.retain(|table| !self.batch.dropped.contains(table));
        tables.extend(self.batch.rows.keys());
        tables.sort_unstable();
        tables.dedup();
        tables
    }
}

/// Like [`merge`], for the keys of the rows.
pub(super) fn merge_keys<V>(
    changes: impl Iterator<Item = (Bytes, Option<V>)>,
    keys: impl Iterator<Item = Bytes>,
) -> impl Iterator<Item = Bytes> {
    let changes = changes.map(|(key, value)| (key, value.map(drop)));
    merge(changes, keys.map(|key| (key, ()))).map(|(key, ())| key)
}

/// Applies changes to rows. Both are sorted by key, and the change `None` removes a row.
pub(super) fn merge<V>(
    changes: impl Iterator<Item = (Bytes, Option<V>)>,
    rows: impl Iterator<Item = (Bytes, V)>,
) -> impl Iterator<Item = (Bytes, V)> {
    let mut changes = changes.peekable();
    let mut rows = rows.peekable();
    std::iter::from_fn(move || {
        loop {
            let Some((changed, _)) = changes.peek() else { return rows.next() };
            if let Some(row) = rows.next_if(|(key, _)| key < changed) {
                return Some(row);
            }
            rows.next_if(|(key, _)| key == changed);
            if let (key, Some(value)) = changes.next()? {
                return Some((key, value));
            }
        }
    })
}
