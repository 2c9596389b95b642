//! What a state machine and an engine exchange: batches, checkpoints and errors.

use super::table::Changes;
use super::view::ReadView;
use bytes::Bytes;
use labrpc::{DiskError, Index, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Names a table. A state machine chooses the numbers, equally on all servers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct TableId(pub u64, pub u64);

/// Says which state an engine holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Label {
    /// The last applied entry.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// While the state is being received: how many bytes of its stream the engine has.
    pub received: Option<u64>,
}

/// The changes from one checkpoint to the next.
#[derive(Clone, Default)]
pub struct Batch {
    pub label: Label,
    /// `None` keeps the head.
    pub head: Option<Bytes>,
    /// These tables are removed before `rows` are written.
    pub dropped: Vec<TableId>,
    pub rows: BTreeMap<TableId, Arc<dyn Changes>>,
}

impl Batch {
    /// One batch with the effect of this one and a later one.
    pub(crate) fn followed_by(&self, later: &Batch) -> Batch {
        let mut merged = later.clone();
        merged.head = later.head.clone().or_else(|| self.head.clone());
        merged.dropped.extend(self.dropped.iter().filter(|table| !later.dropped.contains(table)));
        for (table, rows) in self.rows.iter().filter(|(table, _)| !later.dropped.contains(table)) {
            let mut all = BTreeMap::from_iter(rows.range(Bound::Unbounded));
            all.extend(later.rows.get(table).into_iter().flat_map(|it| it.range(Bound::Unbounded)));
            merged.rows.insert(*table, Arc::new(all));
        }
        merged
    }

    /// The size of its keys and values.
    pub(crate) fn row_bytes(&self) -> u64 {
        let rows = self.rows.values().flat_map(|rows| rows.range(Bound::Unbounded));
        rows.map(|(key, value)| (key.len() + value.map_or(0, |it| it.len())) as u64).sum()
    }
}

/// The whole state of a service after one log entry.
#[derive(Clone, Debug, Default)]
pub struct Checkpoint {
    pub label: Label,
    pub head: Bytes,
    pub view: ReadView,
}

/// What the page cache of an engine has counted since the engine was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CacheStats {
    /// Reads of a page that was in the cache.
    pub hits: u64,
    /// Reads of a page from the file.
    pub misses: u64,
    /// The current size of the cache.
    pub bytes: u64,
}

/// Why an engine cannot continue.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EngineError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A file does not contain what the engine has written.
    #[error("`{file}` is damaged: {detail}")]
    Damaged { file: String, detail: String },
    #[error("`{file}` was written by {found}, not by {expected}: check the directory")]
    WrongOwner { file: String, found: String, expected: String },
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

/// The bytes are not a valid snapshot of this version.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a valid snapshot: it is damaged or was written by another version")]
pub struct Malformed;
