//! Paths on a disk that has only names.
//!
//! As for a guest of WASI, the name of a file is its path without the first `/`. A directory is an
//! empty file whose name ends with `/`, and the root has the empty name.

use super::errors::{io_error, os_error};
use crate::machine::BootMachine;
use labrpc::{BlockingDisk, DiskError};
use std::io::{self, ErrorKind};
use std::path::{Component, Path};

/// The longest name within a directory, in bytes.
const NAME_MAX: usize = 255;

/// Runs an operation on the disk of the current node.
#[track_caller]
pub(super) fn on_disk<T>(work: impl FnOnce(&BlockingDisk) -> io::Result<T>) -> io::Result<T> {
    work(&BootMachine::current().env.blocking_disk())
}

/// Whether the simulated disk has a file or a directory other than the root at this path.
#[cfg(simulated_os)]
pub(crate) fn has_file(machine: &BootMachine, path: &Path) -> bool {
    let name = name_of(path).ok().filter(|it| !it.is_empty());
    name.is_some_and(|it| existing(&machine.env.blocking_disk(), &it).is_ok())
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
    if parts.iter().any(|it| it.contains('\0')) {
        let why = "file name contained an unexpected NUL byte";
        return Err(io::Error::new(ErrorKind::InvalidInput, why));
    }
    if parts.iter().any(|it| it.len() > NAME_MAX) {
        return Err(os_error(ErrorKind::InvalidFilename));
    }
    Ok(parts.join("/"))
}

/// Checks that the path is not empty, and that each `/` in it follows a directory.
pub(super) fn check_path(disk: &BlockingDisk, path: impl AsRef<Path>) -> io::Result<()> {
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

/// The name of what is at this path. Fails if there is nothing.
pub(super) fn at_path(disk: &BlockingDisk, path: impl AsRef<Path>) -> io::Result<String> {
    let name = name_of(&path)?;
    check_path(disk, path)?;
    existing(disk, &name)
}

/// The names below a directory, each after that of its own directory.
pub(super) fn below(disk: &BlockingDisk, directory: &str) -> io::Result<Vec<String>> {
    let mut all = disk.list().map_err(io_error)?;
    all.retain(|it| it.starts_with(directory) && it != directory);
    all.sort();
    Ok(all)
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
