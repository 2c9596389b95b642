//! Paths on a disk that has only names.
//!
//! As for a guest of WASI, the name of a file is its path without the first `/`. A directory is an
//! empty file whose name ends with `/`, and the root has the empty name.

use super::errors::{follows_linux, io_error, os_error};
use crate::machine::BootMachine;
use labrpc::{BlockingDisk, DiskError};
use std::io::{self, ErrorKind};
use std::path::{Component, Path};

/// The longest name within a directory, in bytes.
const NAME_MAX: usize = 255;
/// The size of a small directory on ext4.
const BLOCK_BYTES: u64 = 4096;

/// Runs an operation that takes no time. Other tasks can run first, as with tokio's files.
pub(super) async fn on_disk<T>(work: impl FnOnce(&BlockingDisk) -> io::Result<T>) -> io::Result<T> {
    tokio::task::yield_now().await;
    let machine = BootMachine::current();
    machine.run(async { work(&machine.env.blocking_disk()) }).await
}

/// The name that a file at this path has.
pub(super) fn name_of(path: impl AsRef<Path>) -> io::Result<String> {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.as_ref().components() {
        match part {
            Component::Normal(part) => parts.push(part.to_str().ok_or(ErrorKind::InvalidFilename)?),
            Component::ParentDir => _ = parts.pop(),
            _ => {}
        }
    }
    if parts.iter().any(|it| it.contains('\0')) && follows_linux() {
        let why = "file name contained an unexpected NUL byte";
        return Err(io::Error::new(ErrorKind::InvalidInput, why));
    }
    if parts.iter().any(|it| it.len() > NAME_MAX) && follows_linux() {
        return Err(os_error(ErrorKind::InvalidFilename));
    }
    Ok(parts.join("/"))
}

/// Checks that the path is not empty, and that each `/` in it follows a directory.
pub(super) fn check_path(disk: &BlockingDisk, path: impl AsRef<Path>) -> io::Result<()> {
    if !follows_linux() {
        return Ok(());
    }
    let path = path.as_ref().to_string_lossy();
    if path.is_empty() {
        return Err(os_error(ErrorKind::NotFound));
    }
    for (end, _) in path.match_indices('/') {
        existing_directory(disk, &name_of(&path[..end])?)?;
    }
    Ok(())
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
    let found = existing(disk, name)?;
    if is_directory(&found) { Ok(found) } else { Err(os_error(ErrorKind::NotADirectory)) }
}

/// Checks that a file can have this name.
pub(super) fn check_place(disk: &BlockingDisk, name: &str) -> io::Result<()> {
    if find(disk, name)?.is_some_and(|it| is_directory(&it)) {
        return Err(os_error(ErrorKind::IsADirectory));
    }
    existing_directory(disk, name.rsplit_once('/').unwrap_or_default().0).map(drop)
}

/// The kind and the size of a file or a directory.
#[derive(Clone, Debug)]
pub struct Metadata {
    len: u64,
    is_dir: bool,
}

impl Metadata {
    pub(super) fn of(disk: &BlockingDisk, name: &str) -> io::Result<Metadata> {
        let is_dir = is_directory(name);
        let len = match is_dir {
            true if follows_linux() => BLOCK_BYTES,
            true => 0,
            false => disk.open(name).and_then(|it| it.size()).map_err(io_error)?,
        };
        Ok(Metadata { len, is_dir })
    }

    /// The size in bytes. A directory takes one block.
    #[allow(clippy::len_without_is_empty, reason = "as in the standard library")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether this is a directory.
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether this is a file.
    pub fn is_file(&self) -> bool {
        !self.is_dir
    }
}
