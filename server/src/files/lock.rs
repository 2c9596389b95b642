//! The lock on the data directory of a node of either store.
//!
//! A node is running if and only if a process holds the lock on `pid`. The process id alone proves
//! nothing: the system reuses the ids of exited processes.

use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

pub(crate) const PID: &str = "pid";
/// The directory with the files of the server.
pub(crate) const DISK: &str = "disk";

#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The directory belongs to another node, or has another format. `difference` ends with what to
    /// do.
    #[error("the data directory `{}` was created with {difference}", .path.display())]
    WrongIdentity { path: PathBuf, difference: String },
    #[error(
        "cannot read `{}`: {reason}; restore this one file, which never changes, from a backup, or \
         replace the node (see `cluster replace`)",
        .path.display()
    )]
    UnreadableIdentity { path: PathBuf, reason: String },
    #[error(
        "the data directory `{}` contains other files, but no `owner`; use another directory or, if \
         the node has run here, replace it (see `cluster replace`)",
        .path.display()
    )]
    NoIdentity { path: PathBuf },
    #[error(
        "the node has run before, but its files in `{}` are gone; a server that forgets its vote and \
         its log can lose acknowledged writes, so replace the node (see `cluster replace`)",
        .path.display()
    )]
    NoDisk { path: PathBuf },
    #[error(
        "not enough disk space to convert the state in `{}` to this release's format; free up space \
         for a second copy of the state, and start the node again",
        .path.display()
    )]
    NoSpaceToConvert { path: PathBuf },
    #[error("cannot convert the state in `{}`: {error}", .path.display())]
    NotConverted { path: PathBuf, error: shardlab::engine::EngineError },
    #[error("the node is already running: process {pid} has locked the data directory `{}`", .path.display())]
    Locked { path: PathBuf, pid: String },
    #[error("cannot use `{}`: {error}; {}", .path.display(), advice(.error))]
    Io { path: PathBuf, error: io::Error },
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free up space on its disk",
        _ => "the data directory must be writable",
    }
}

/// Returns the process id of the node that has locked a data directory, or `None` if no node has.
pub(crate) fn running_pid(path: &Path) -> io::Result<Option<i32>> {
    let file = match File::open(path.join(PID)) {
        Ok(file) => file,
        Err(missing) if missing.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    loop {
        match flock(&file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => return Ok(None),
            Err(rustix::io::Errno::WOULDBLOCK) => {
                if let Ok(pid) = fs::read_to_string(path.join(PID))?.trim().parse() {
                    return Ok(Some(pid));
                }
                // The node has the lock but has not written its process id yet.
                std::thread::yield_now();
            }
            Err(error) => return Err(error.into()),
        }
    }
}

#[derive(Debug)]
pub(crate) struct PidLock(pub(crate) File);

impl Drop for PidLock {
    /// Closing the file is not enough: a child process that is just starting has a copy of the
    /// descriptor, which keeps the lock.
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Marks the node of a data directory as running, until the lock is dropped.
pub(crate) fn lock_pid(path: &Path) -> Result<PidLock, DataDirError> {
    let file_path = path.join(PID);
    let failed = |error| DataDirError::Io { path: file_path.clone(), error };
    let file =
        OpenOptions::new().create(true).truncate(false).read(true).write(true).open(&file_path);
    let mut file = file.map_err(failed)?;
    loop {
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
            break;
        }
        // `running_pid` takes a shared lock for a moment; a running node holds an exclusive one. If
        // a shared lock succeeds here, only `running_pid` was in the way.
        match flock(&file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => std::thread::yield_now(),
            Err(rustix::io::Errno::WOULDBLOCK) => {
                let pid = fs::read_to_string(&file_path).unwrap_or_default().trim().into();
                return Err(DataDirError::Locked { path: path.into(), pid });
            }
            Err(error) => return Err(failed(error.into())),
        }
    }
    file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())).map_err(failed)?;
    Ok(PidLock(file))
}
