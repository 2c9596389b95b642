//! Reads the file of a disk engine, which may be too large for memory and may be in use.

use super::DiskProblem;
use crate::migrate::redb_engine::checkpoint_of_any_format;
use labrpc::DiskError;
use shardlab::engine::{Checkpoint, DiskOptions, EngineError, HEADERS_END, ReadOnly};
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;

const CACHE_BYTES: u64 = 16 << 20;

/// The latest checkpoint in the file `name` of a disk. Its reads fail once a running node has
/// committed another checkpoint, because the node can then reuse or cut off its records.
pub(super) fn open(disk: &Path, name: &str, owner: &str) -> Result<Checkpoint, EngineError> {
    let failed = DiskError::Failed(name.into());
    let file = File::open(disk.join(name)).map_err(|_| failed.clone())?;
    let commit = |file: &File| {
        let mut start = [0; HEADERS_END];
        // The engine reports a file that is too short.
        _ = file.read_exact_at(&mut start, 0);
        start
    };
    let opened_at = commit(&file);
    let read = move |offset: u64, buffer: &mut [u8]| match file.read_exact_at(buffer, offset) {
        _ if commit(&file) != opened_at => Err(DiskError::Locked),
        Ok(()) => Ok(true),
        Err(why) if why.kind() == ErrorKind::UnexpectedEof => Ok(false),
        _ => Err(failed.clone()),
    };
    let options = DiskOptions { name, owner, cache_bytes: CACHE_BYTES };
    checkpoint_of_any_format(Box::new(ReadOnly(read)), options)
}

pub(super) fn problem(name: &str, error: &EngineError) -> DiskProblem {
    let message = match error {
        EngineError::Disk(DiskError::Locked) => {
            format!("`{name}` changes too fast to be read: stop the node, or let it `scrub`")
        }
        EngineError::Malformed(_) => format!("`{name}` is {error}"),
        _ => error.to_string(),
    };
    let is_repairable = !matches!(error, EngineError::WrongOwner { .. });
    DiskProblem { file: name.into(), offset: None, message, is_repairable }
}
