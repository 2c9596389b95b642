//! Disk operations and their errors, as backends receive and report them.

use bytes::Bytes;
use std::borrow::Cow;

/// Why a disk operation failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DiskError {
    /// There is no such file.
    #[error("no file `{0}`")]
    NotFound(String),
    /// The device failed. Pending data may be lost.
    #[error("the disk failed on `{0}`")]
    Failed(String),
    /// The disk is full.
    #[error("the disk is full: no room for `{0}`")]
    Full(String),
    /// Another process, or another node in this process, holds the lock of the directory.
    #[error("the disk is in use by another process: stop that process, or use another directory")]
    Locked,
    /// The name is invalid or reserved.
    #[error("`{0}` is not a valid file name: it is reserved, empty, too long, or a path")]
    BadName(String),
    /// The node has no disk, because its configuration names no data directory.
    #[error("the node has no disk: start it with a data directory (`HostConfig::dir`)")]
    NoDirectory,
}

/// A change to the disk, or a request to make changes durable.
#[derive(Clone, Debug)]
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub(crate) enum DiskOp<'a> {
    Append { file: Cow<'a, str>, bytes: Bytes },
    WriteAt { file: Cow<'a, str>, offset: u64, bytes: Bytes },
    Truncate { file: Cow<'a, str>, len: u64 },
    Rename { from: Cow<'a, str>, to: Cow<'a, str> },
    Remove { file: Cow<'a, str> },
    Sync { file: Cow<'a, str> },
    SyncDir,
}

impl DiskOp<'_> {
    /// The file that the operation changes: for a rename the new name, for `SyncDir` an empty
    /// string.
    pub fn file(&self) -> &str {
        match self {
            DiskOp::Append { file, .. }
            | DiskOp::WriteAt { file, .. }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Remove { file }
            | DiskOp::Sync { file }
            | DiskOp::Rename { to: file, .. } => file,
            DiskOp::SyncDir => "",
        }
    }

    pub fn into_owned(self) -> DiskOp<'static> {
        let own = |name: Cow<'_, str>| Cow::Owned(name.into_owned());
        match self {
            DiskOp::Append { file, bytes } => DiskOp::Append { file: own(file), bytes },
            DiskOp::WriteAt { file, offset, bytes } => {
                DiskOp::WriteAt { file: own(file), offset, bytes }
            }
            DiskOp::Truncate { file, len } => DiskOp::Truncate { file: own(file), len },
            DiskOp::Rename { from, to } => DiskOp::Rename { from: own(from), to: own(to) },
            DiskOp::Remove { file } => DiskOp::Remove { file: own(file) },
            DiskOp::Sync { file } => DiskOp::Sync { file: own(file) },
            DiskOp::SyncDir => DiskOp::SyncDir,
        }
    }
}
