//! What the disk knows about a file or a directory.

use super::Permissions;
use super::errors::{io_error, unsupported};
use labrpc::BlockingDisk;
use labrpc::sim::paths::is_directory;
use std::io;
use std::os::unix::fs::PermissionsExt;
// tidy: allow(pure): only the type appears, in the signatures of `std::fs`.
use std::time::SystemTime;

/// The size of a small directory on ext4.
const BLOCK_BYTES: u64 = 4096;

/// Whether something is a file or a directory.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FileType {
    is_dir: bool,
}

impl FileType {
    /// Whether this is a directory.
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether this is a file.
    pub fn is_file(&self) -> bool {
        !self.is_dir
    }

    /// Always false, because the disk has no links.
    pub fn is_symlink(&self) -> bool {
        false
    }
}

/// The kind and the size of a file or a directory.
#[derive(Clone, Debug)]
pub struct Metadata {
    len: u64,
    kind: FileType,
}

impl Metadata {
    pub(super) fn of(disk: &BlockingDisk, name: &str) -> io::Result<Metadata> {
        if !is_directory(name) {
            return disk
                .open(name)
                .and_then(|it| it.size())
                .map(Metadata::of_file)
                .map_err(io_error);
        }
        Ok(Metadata { len: BLOCK_BYTES, kind: FileType { is_dir: true } })
    }

    pub(super) fn of_file(len: u64) -> Metadata {
        Metadata { len, kind: FileType { is_dir: false } }
    }

    /// The size in bytes. A directory takes one block.
    #[allow(clippy::len_without_is_empty, reason = "as in the standard library")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// The kind of the entry.
    pub fn file_type(&self) -> FileType {
        self.kind
    }

    /// Whether this is a directory.
    pub fn is_dir(&self) -> bool {
        self.kind.is_dir()
    }

    /// Whether this is a file.
    pub fn is_file(&self) -> bool {
        self.kind.is_file()
    }

    /// Always false, because the disk has no links.
    pub fn is_symlink(&self) -> bool {
        self.kind.is_symlink()
    }

    /// Always the usual permissions of a new file or directory.
    pub fn permissions(&self) -> Permissions {
        Permissions::from_mode(if self.is_dir() { 0o040_755 } else { 0o100_644 })
    }

    /// Fails, because the disk keeps no times.
    pub fn modified(&self) -> io::Result<SystemTime> {
        Err(unsupported("keeps no times of files"))
    }

    /// Fails as [`modified`](Self::modified) does.
    pub fn accessed(&self) -> io::Result<SystemTime> {
        self.modified()
    }

    /// Fails as [`modified`](Self::modified) does.
    pub fn created(&self) -> io::Result<SystemTime> {
        self.modified()
    }
}
