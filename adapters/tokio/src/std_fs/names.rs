//! Turns the paths of a service into [names](labrpc::sim::paths) on the simulated disk.

use super::errors::{os_error, path_error};
use crate::machine::BootMachine;
use labrpc::BlockingDisk;
use labrpc::sim::paths::DiskPaths;
use std::io::{self, ErrorKind};
use std::path::{Component, Path};

/// The longest name within a directory, in bytes.
const NAME_MAX: usize = 255;

/// Runs an operation on the disk of the current node.
#[track_caller]
pub(super) fn on_disk<T>(work: impl FnOnce(&BlockingDisk) -> io::Result<T>) -> io::Result<T> {
    work(&BootMachine::current().env.blocking_disk())
}

/// A service has no directory but the root until it creates one.
pub(super) fn paths(disk: &BlockingDisk) -> DiskPaths<'_> {
    DiskPaths::new(disk, &[])
}

/// Whether the simulated disk has a file or a directory other than the root at this path.
#[cfg(simulated_os)]
pub(crate) fn has_file(machine: &BootMachine, path: &Path) -> bool {
    let name = name_of(path).ok().filter(|it| !it.is_empty());
    name.is_some_and(|it| paths(&machine.env.blocking_disk()).existing(&it).is_ok())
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
        paths(disk).directory(&name_of(&path[..end])?).map_err(path_error)?;
    }
    Ok(())
}

/// The name of what is at this path. Fails if there is nothing.
pub(super) fn at_path(disk: &BlockingDisk, path: impl AsRef<Path>) -> io::Result<String> {
    let name = name_of(&path)?;
    check_path(disk, path)?;
    paths(disk).existing(&name).map_err(path_error)
}
