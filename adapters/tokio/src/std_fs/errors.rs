//! The errors of files, as Linux reports them.

use crate::machine::{BootMachine, MACHINE};
use labrpc::DiskError;
use labrpc::sim::paths::PathError;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

const EIO: i32 = 5;
pub(super) const EBADF: i32 = 9;
pub(super) const EINVAL: i32 = 22;

/// The error with this number. Other hosts would misread the number, so they get the fallback.
pub(super) fn numbered(errno: i32, fallback: io::Error) -> io::Error {
    if cfg!(target_os = "linux") { io::Error::from_raw_os_error(errno) } else { fallback }
}

/// Linux's error of the same kind.
pub(super) fn os_error(error: impl Into<io::Error>) -> io::Error {
    let error: io::Error = error.into();
    let errno = match error.kind() {
        ErrorKind::NotFound => 2,
        ErrorKind::ResourceBusy => 16,
        ErrorKind::AlreadyExists => 17,
        ErrorKind::NotADirectory => 20,
        ErrorKind::IsADirectory => 21,
        ErrorKind::InvalidInput => EINVAL,
        ErrorKind::FileTooLarge => 27,
        ErrorKind::StorageFull => 28,
        ErrorKind::Deadlock => 35,
        ErrorKind::InvalidFilename => 36,
        ErrorKind::DirectoryNotEmpty => 39,
        _ => EIO,
    };
    numbered(errno, error)
}

/// A crash can strike within a synchronous call, which then fails. A job of `spawn_blocking` ends
/// there, as it would in a real crash. A task gets the error, because tokio can abort at a panic.
fn stop_if_crashed() {
    let is_dead =
        |machine: &Arc<BootMachine>| machine.is_in_job.load(Relaxed) && machine.has_crashed();
    // tidy: allow(pure): this asks only whether the current code is unwinding.
    if MACHINE.try_with(is_dead).unwrap_or(false) && !std::thread::panicking() {
        std::panic::resume_unwind(Box::new("the node has crashed"));
    }
}

pub(super) fn io_error(error: DiskError) -> io::Error {
    stop_if_crashed();
    let kind = match error {
        DiskError::NotFound(_) => ErrorKind::NotFound,
        DiskError::Full(_) => ErrorKind::StorageFull,
        _ => ErrorKind::Other,
    };
    os_error(io::Error::new(kind, error))
}

pub(super) fn path_error(error: PathError) -> io::Error {
    os_error(match error {
        PathError::Disk(why) => return io_error(why),
        PathError::NotDirectory => ErrorKind::NotADirectory,
        PathError::IsDirectory => ErrorKind::IsADirectory,
        PathError::NotEmpty => ErrorKind::DirectoryNotEmpty,
        PathError::BuiltIn => ErrorKind::ResourceBusy,
        PathError::Immovable => ErrorKind::InvalidInput,
    })
}

pub(super) fn unsupported(what: &str) -> io::Error {
    io::Error::new(ErrorKind::Unsupported, format!("the simulated disk {what}"))
}
