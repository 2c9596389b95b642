//! A checkpoint that is durable, and its stream.

use crate::engine::stream::{self, Encoder};
use crate::engine::{Batch, Checkpoint, Engine, EngineError, Label, ReadView};
use crate::raft::EntryId;
use bytes::Bytes;
use labrpc::{Time, Tuning, lock};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The log is in memory, so it exceeds the size of a snapshot by at most this many bytes.
const EXTRA_LOG: u64 = 48 << 20;
/// The shortest and the longest pause of a [`Retry`].
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LAST_RETRY: Duration = Duration::from_secs(10);

/// A durable checkpoint, with its engine. The engine keeps the rows while this value exists.
pub(crate) struct Stored {
    pub label: Label,
    pub view: ReadView,
    /// `None` after [`Stored::release_head`].
    head: Mutex<Option<Bytes>>,
    head_len: usize,
    pub engine: Arc<dyn Engine>,
    /// The file of the engine; `None` for the memory engine.
    pub file: Option<String>,
    /// The bytes that the next checkpoint encodes even if nothing has changed.
    pub(super) fixed_cost: u64,
    encoder: Mutex<Encoder>,
    /// False for a checkpoint that would not fit on the disk. It serves for backups, but the log
    /// must keep its entries.
    pub is_saved: bool,
    pub(super) unsaved: Option<UnsavedChanges>,
}

/// What the file of the disk engine lacks of a checkpoint. The next commit includes it, so that
/// deletes can make it smaller.
pub(super) struct UnsavedChanges {
    /// The rows in the file.
    pub base: ReadView,
    pub batch: Arc<Batch>,
    pub bytes: u64,
    /// Another attempt is due when the disk has more than this room.
    pub room: u64,
    pub retry: Retry,
}

/// When a commit is tried again although the disk shows no more room. A sweep makes room that the
/// disk does not show, and another program may have taken the room only for a moment.
#[derive(Clone, Copy)]
pub(super) struct Retry {
    pub at: Time,
    pause: Duration,
}

impl Retry {
    pub const NEVER: Retry = Retry { at: Time::NEVER, pause: Duration::ZERO };

    /// For an attempt that begins now. Each one writes much, so the pause grows while nothing but
    /// the time causes them.
    pub fn after(last: Option<Retry>, now: Time) -> Retry {
        let last = last.filter(|it| now >= it.at);
        let pause = last.map_or(FIRST_RETRY, |it| (2 * it.pause).min(LAST_RETRY));
        Retry { at: now + pause, pause }
    }
}

impl Stored {
    pub fn new(checkpoint: Checkpoint, engine: Arc<dyn Engine>, file: Option<String>) -> Stored {
        let fixed_cost =
            if file.is_some() { checkpoint.head.len() as u64 } else { stream::size(&checkpoint) };
        let Checkpoint { label, head, view } = checkpoint;
        let head_len = head.len();
        let head = Mutex::new(Some(head));
        let encoder = Mutex::new(Encoder::without_head(head_len as u64));
        let is_saved = true;
        let unsaved = None;
        Stored { label, view, head, head_len, engine, file, fixed_cost, encoder, is_saved, unsaved }
    }

    /// The next checkpoint of the disk engine, with these changes only in memory.
    pub(super) fn with_unsaved(&self, changes: UnsavedChanges) -> Stored {
        let UnsavedChanges { base, batch, .. } = &changes;
        let head = batch.head.clone().unwrap_or_else(|| self.checkpoint().head);
        let checkpoint = Checkpoint { label: batch.label, head, view: base.with(batch.clone()) };
        let stored = Stored::new(checkpoint, self.engine.clone(), self.file.clone());
        Stored { is_saved: false, unsaved: Some(changes), ..stored }
    }

    /// Whether this checkpoint is not saved, and another one might be with this room.
    pub fn is_worth_retrying(&self, room: impl FnOnce() -> u64, now: Time) -> bool {
        match &self.unsaved {
            Some(it) => now >= it.retry.at || room() > it.room,
            None => !self.is_saved && self.snapshot_bytes() <= room(),
        }
    }

    pub fn checkpoint(&self) -> Checkpoint {
        let head = self.head_part(0..self.head_len);
        Checkpoint { label: self.label, head, view: self.view.clone() }
    }

    /// Hands over the memory of a large head that the file also has. A transfer can keep an old
    /// checkpoint for hours.
    pub fn release_head(&self, tuning: &Tuning) -> Option<Bytes> {
        let is_in_file = self.is_saved && self.file.is_some();
        lock(&self.head).take_if(|head| is_in_file && head.len() > stream::copy_chunk_size(tuning))
    }

    /// Empty after a failure, which the view reports.
    fn head_part(&self, range: Range<usize>) -> Bytes {
        let in_memory = lock(&self.head).as_ref().map(|head| head.slice(range.clone()));
        in_memory.or_else(|| self.view.head_part(range)).unwrap_or_default()
    }

    /// The latest checkpoint of an engine.
    pub fn latest(
        engine: impl Engine + 'static,
        file: Option<String>,
    ) -> Result<Self, EngineError> {
        Ok(Stored::new(engine.checkpoint()?, Arc::new(engine), file))
    }

    /// The bytes of log that justify the next checkpoint. A whole snapshot of more than a megabyte
    /// waits for up to four times its size (thesis 5.1.2), as far as [`EXTRA_LOG`] allows.
    pub fn worthwhile_log(&self) -> u64 {
        self.fixed_cost + (3 * self.excess_in_memory()).min(EXTRA_LOG)
    }

    /// The size of the snapshot file of the memory engine, with its frames, in bytes.
    pub fn snapshot_bytes(&self) -> u64 {
        self.fixed_cost + self.fixed_cost / 64 + 256
    }

    /// The bytes by which a state of the memory engine exceeds a megabyte.
    pub fn excess_in_memory(&self) -> u64 {
        if self.file.is_some() { 0 } else { self.fixed_cost.saturating_sub(1 << 20) }
    }

    /// The last entry that the checkpoint covers.
    pub fn last(&self) -> EntryId {
        EntryId::new(self.label.term, self.label.index)
    }

    /// A part of the stream of the checkpoint, and whether the stream ends with it.
    pub fn read(
        &self,
        offset: u64,
        length: u64,
        tuning: &Tuning,
    ) -> Result<(Bytes, bool), EngineError> {
        let chunk = self.encode(offset, length, tuning);
        self.view.check().map(|()| chunk)
    }

    /// A table seems to end at a damaged page. Only the view knows the difference.
    pub(super) fn encode(&self, offset: u64, length: u64, tuning: &Tuning) -> (Bytes, bool) {
        let head = |range| self.head_part(range);
        let rows = |table, key| self.view.rows(table, key);
        lock(&self.encoder).tune(tuning).read_with_head((offset, length), head, rows)
    }
}

#[test]
fn retries_slow_down_until_something_else_causes_an_attempt() {
    let next = |last: &Retry| Some(Retry::after(Some(*last), last.at));
    let retries = std::iter::successors(Some(Retry::after(None, Time::ZERO)), next);
    let retries = Vec::from_iter(retries.take(6));
    assert_eq!(Vec::from_iter(retries.iter().map(|it| it.pause.as_secs())), [1, 2, 4, 8, 10, 10]);
    assert_eq!(Retry::after(Some(retries[5]), retries[4].at).pause, FIRST_RETRY);
}
