//! State engines: where a service keeps the part of its state that can grow without limit.
//!
//! The state of a service has two parts. Its [`Table`]s hold ordered rows, such as the keys of a
//! store. Its *head* is everything else, such as sessions and configurations; it is bounded, and
//! always in memory.
//!
//! A state machine changes rows only in the write buffers of its tables. From time to time, the
//! server moves these changes into a [`Batch`], together with the head and the index of the last
//! applied entry. An [`Engine`] commits the batch atomically, while the state machine continues.
//! The result is a [`Checkpoint`]: the whole state at one log entry. It is Raft's snapshot.
//!
//! ```text
//! a read tries:   write buffer  ->  batch that is being committed  ->  checkpoint
//! ```
//!
//! Read the files in this order:
//!
//! * `types`: [`Batch`] and [`Checkpoint`];
//! * `table`: [`Table`], what a state machine uses, and its `write_buffer`;
//! * `view`: [`ReadView`], the rows at one moment;
//! * `memory`: [`MemoryEngine`], the default, and the model for the other engine;
//! * `disk`: [`DiskEngine`], records in a file, for a state that is larger than memory;
//! * [`stream`]: a checkpoint as a sequence of bytes, for followers and backups.

pub(crate) mod disk;
pub(crate) mod memory;
pub mod stream;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod types;
pub(crate) mod view;
mod write_buffer;

pub use disk::header::HEADERS_END;
#[cfg(feature = "sim")]
pub(crate) use disk::header::have_same_commit;
pub use disk::{DiskEngine, DiskOptions, ReadOnly};
pub use table::{AnyTable, Changes, RowValue, Table};
pub use types::{Batch, CacheStats, Checkpoint, EngineError, Label, Malformed, TableId};
pub use view::{Health, ReadView, RowSource, Rows};

use labrpc::{Tuning, lock};
use memory::MemoryState;
use std::sync::Mutex;

/// Stores checkpoints. Methods that can fail may block.
pub trait Engine: Send + Sync {
    /// The state after the latest commit. Later commits do not change it.
    ///
    /// # Errors
    /// [`EngineError`].
    fn checkpoint(&self) -> Result<Checkpoint, EngineError>;

    /// Applies a batch completely or not at all, and returns the new state. If the engine has a
    /// file, the batch is durable on return.
    ///
    /// # Errors
    /// [`EngineError`]. The engine must not be used again.
    fn commit(&self, batch: &Batch) -> Result<Checkpoint, EngineError>;

    /// Like [`Engine::commit`], but returns `None` and changes nothing if the file would have to
    /// grow by more than `room` bytes.
    fn commit_within(&self, batch: &Batch, _room: u64) -> Result<Option<Checkpoint>, EngineError> {
        self.commit(batch).map(Some)
    }

    /// Like [`Engine::commit`], but returns `None` and changes nothing if the disk is full.
    fn commit_unless_full(&self, batch: &Batch) -> Result<Option<Checkpoint>, EngineError> {
        self.commit(batch).map(Some)
    }

    /// Like [`Engine::reclaim_space`], but the file grows by at most `room` bytes. If room is
    /// scarce, less of the file stays unused.
    fn reclaim_within(&self, _room: u64, _is_scarce: bool) -> Result<bool, EngineError> {
        self.reclaim_space()
    }

    /// What the cache has counted. All zeros if the engine has no cache.
    fn cache_stats(&self) -> CacheStats {
        CacheStats::default()
    }

    /// Does a bounded step towards a smaller file, and returns whether another should follow soon.
    /// Commits take such steps too, so this does nothing if there was one since the last call.
    ///
    /// # Errors
    /// As for [`Engine::commit`].
    fn reclaim_space(&self) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// The bytes of the file that the latest commit needs; 0 if the engine does not count them.
    fn live_bytes(&self) -> u64 {
        0
    }

    /// Reads the whole index, and compares it with what the engine counts as live.
    ///
    /// # Errors
    /// [`EngineError::Damaged`], if they differ.
    fn verify_space(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// While the result exists, the latest commit stays where it is in the file. A checkpoint keeps
    /// only its content, which is not enough for a second reader of the file.
    fn pin(&self) -> Box<dyn Send> {
        Box::new(self.checkpoint())
    }
}

/// An engine without a file. A server makes its checkpoints durable as snapshot files.
#[derive(Default)]
pub struct MemoryEngine(Mutex<MemoryState>);

impl MemoryEngine {
    /// An engine with the checkpoint in this [`stream`].
    ///
    /// # Errors
    /// [`EngineError::Malformed`].
    pub fn load(label: Label, stream: &[u8]) -> Result<MemoryEngine, EngineError> {
        MemoryEngine::load_tuned(label, stream, &Tuning::default())
    }

    pub(crate) fn load_tuned(
        label: Label,
        stream: &[u8],
        tuning: &Tuning,
    ) -> Result<MemoryEngine, EngineError> {
        Ok(MemoryEngine(Mutex::new(MemoryState::load(label, stream, tuning)?)))
    }
}

impl Engine for MemoryEngine {
    fn checkpoint(&self) -> Result<Checkpoint, EngineError> {
        Ok(lock(&self.0).latest.clone())
    }

    fn commit(&self, batch: &Batch) -> Result<Checkpoint, EngineError> {
        lock(&self.0).apply(batch);
        self.checkpoint()
    }
}
