//! A node's disk, with the contract that both backends implement.

use crate::disk_op::{DiskError, DiskOp};
use crate::env::Env;
use bytes::Bytes;

/// The disk of a node: one flat directory of named files.
///
/// The contract is what POSIX guarantees, and no more:
///
/// * Written data is *pending* until [`Disk::sync`] of its file returns. A power failure keeps,
///   loses or tears each pending write independently.
/// * A created, renamed or removed *name* is pending until [`Disk::sync_dir`] returns, even if the
///   content of the file is synced.
/// * Reads return everything written, pending or not.
/// * When a process ends without a power failure, pending data stays readable and stays pending. A
///   node that recovers from a file must sync the file before it relies on the content.
/// * A failed sync can lose pending data, and the next sync can succeed without that data. The
///   first failed write or sync must therefore stop the node ([`Env::halt`]). A real disk enforces
///   this: after such a failure, every operation on files returns the same error.
/// * Reads can still return the data that a failed sync has lost, even in a later boot. So a node
///   must write its last data again when it recovers, unless
///   [`is_on_device`](crate::BlockingFile::is_on_device) confirms that data.
///
/// Operations that are awaited in sequence take effect in that order. A real disk returns
/// [`DiskError::BadName`] for a reserved or invalid name. If a real node has no data directory, all
/// operations return [`DiskError::NoDirectory`].
#[derive(Clone)]
pub struct Disk {
    pub(crate) env: Env,
}

impl Env {
    /// The node's disk.
    pub fn disk(&self) -> Disk {
        Disk { env: self.clone() }
    }
}

impl Disk {
    /// Appends to a file. Creates the file if it does not exist.
    ///
    /// # Errors
    /// [`DiskError::Failed`], [`DiskError::Full`].
    pub async fn append(&self, file: &str, bytes: impl Into<Bytes>) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::Append { file: file.into(), bytes: bytes.into() }).await
    }

    /// Writes at an offset in bytes. A gap reads as zeros. Creates the file if it does not exist.
    ///
    /// # Errors
    /// [`DiskError::Failed`], [`DiskError::Full`].
    pub async fn write_at(
        &self,
        file: &str,
        offset: u64,
        bytes: impl Into<Bytes>,
    ) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::WriteAt { file: file.into(), offset, bytes: bytes.into() }).await
    }

    /// Truncates the file to `len` bytes, or extends it with zeros to that length.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn truncate(&self, file: &str, len: u64) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::Truncate { file: file.into(), len }).await
    }

    /// Renames a file. An existing file with the new name is replaced atomically.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::Rename { from: from.into(), to: to.into() }).await
    }

    /// Removes a file.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn remove(&self, file: &str) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::Remove { file: file.into() }).await
    }

    /// Makes durable everything that was written to the file before this call.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn sync(&self, file: &str) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::Sync { file: file.into() }).await
    }

    /// [`Disk::append`] followed by [`Disk::sync`], sent to a real disk as one request.
    ///
    /// # Errors
    /// The errors of both operations. If the append fails, the sync is skipped.
    pub async fn append_and_sync(
        &self,
        file: &str,
        bytes: impl Into<Bytes>,
    ) -> Result<(), DiskError> {
        let append = DiskOp::Append { file: file.into(), bytes: bytes.into() };
        self.env.disk_ops([append, DiskOp::Sync { file: file.into() }]).await
    }

    /// Makes all created, renamed and removed names durable.
    ///
    /// # Errors
    /// [`DiskError::Failed`].
    pub async fn sync_dir(&self) -> Result<(), DiskError> {
        self.env.disk_op(DiskOp::SyncDir).await
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        self.env.disk_read(file).await
    }

    /// The length of a file in bytes.
    ///
    /// # Errors
    /// [`DiskError::NotFound`], [`DiskError::Failed`].
    pub async fn len(&self, file: &str) -> Result<u64, DiskError> {
        self.env.disk_len(file).await
    }

    /// Lists the names of all files, sorted.
    ///
    /// # Errors
    /// [`DiskError::Failed`].
    pub async fn list(&self) -> Result<Vec<String>, DiskError> {
        self.env.disk_list().await
    }

    /// Locks the directory until this boot ends. A simulated disk belongs to one node, so its lock
    /// is always free.
    ///
    /// # Errors
    /// [`DiskError::Locked`], [`DiskError::Failed`].
    pub async fn lock(&self) -> Result<(), DiskError> {
        self.env.disk_lock().await
    }
}
