//! Paths on a disk that has only names.
//!
//! As for a guest of WASI, the name of a file is its path without the first `/`. A directory is an
//! empty file whose name ends with `/`, and the root has the empty name.

use crate::machine::BootMachine;
use labrpc::{BlockingDisk, DiskError};
use std::io::{self, ErrorKind};
use std::path::{Component, Path};

pub(super) fn io_error(error: DiskError) -> io::Error {
    let kind = match error {
        DiskError::NotFound(_) => ErrorKind::NotFound,
        DiskError::Full(_) => ErrorKind::StorageFull,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, error)
}

/// Runs an operation that takes no time. Other tasks can run first, as with tokio's files.
pub(super) async fn on_disk<T>(work: impl FnOnce(&BlockingDisk) -> io::Result<T>) -> io::Result<T> {
    tokio::task::yield_now().await;
    let machine = BootMachine::current();
    machine.run(async { work(&machine.env.blocking_disk()) }).await
}

/// The name that a file at this path has.
pub(super) fn name_of(path: impl AsRef<Path>) -> io::Result<String> {
    let mut parts = Vec::new();
    for part in path.as_ref().components() {
        match part {
            Component::Normal(part) => parts.push(part.to_str().ok_or(ErrorKind::InvalidFilename)?),
            Component::ParentDir => _ = parts.pop(),
            _ => {}
        }
    }
    Ok(parts.join("/"))
}

pub(super) fn is_directory(name: &str) -> bool {
    name.is_empty() || name.ends_with('/')
}

/// The name of the file or the directory, if there is one.
pub(super) fn find(disk: &BlockingDisk, name: &str) -> io::Result<Option<String>> {
    let all = disk.list().map_err(io_error)?;
    let directory = format!("{name}/");
    if name.is_empty() || all.iter().any(|it| it == name) {
        return Ok(Some(name.into()));
    }
    // On a flat disk, a power failure can keep a file, and lose the name of its directory.
    Ok(all.iter().any(|it| it.starts_with(&directory)).then_some(directory))
}

pub(super) fn existing(disk: &BlockingDisk, name: &str) -> io::Result<String> {
    find(disk, name)?.ok_or_else(|| io_error(DiskError::NotFound(name.into())))
}

pub(super) fn existing_directory(disk: &BlockingDisk, name: &str) -> io::Result<String> {
    Some(existing(disk, name)?).filter(|it| is_directory(it)).ok_or(ErrorKind::NotADirectory.into())
}

/// Checks that a file can have this name.
pub(super) fn check_place(disk: &BlockingDisk, name: &str) -> io::Result<()> {
    if find(disk, name)?.is_some_and(|it| is_directory(&it)) {
        return Err(ErrorKind::IsADirectory.into());
    }
    existing_directory(disk, name.rsplit_once('/').unwrap_or_default().0).map(drop)
}

/// The kind and the size of a file or a directory.
#[derive(Clone, Debug)]
pub struct Metadata {
    file_size: Option<u64>,
}

impl Metadata {
    pub(super) fn of(disk: &BlockingDisk, name: &str) -> io::Result<Metadata> {
        let size = (!is_directory(name)).then(|| disk.open(name)?.size());
        Ok(Metadata { file_size: size.transpose().map_err(io_error)? })
    }

    /// The size in bytes; 0 for a directory.
    #[allow(clippy::len_without_is_empty, reason = "as in the standard library")]
    pub fn len(&self) -> u64 {
        self.file_size.unwrap_or(0)
    }

    /// Whether this is a directory.
    pub fn is_dir(&self) -> bool {
        self.file_size.is_none()
    }

    /// Whether this is a file.
    pub fn is_file(&self) -> bool {
        self.file_size.is_some()
    }
}
