//! Temporary files. `drop` removes one, and if its process is killed, so does the next writer of
//! the same file, because an unfinished backup can be large.

use super::OWNER_ONLY;
use super::place::directory_of;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;
use tempfile::{Builder, NamedTempFile};

const SUFFIX: &str = ".draft";
const RANDOM_CHARACTERS: usize = 16;
/// A temporary name has only this many characters of the file's name, so it is never too long.
const MAX_STEM: usize = 50;
/// An empty file that is younger may be about to get its lock.
const TIME_TO_LOCK: Duration = Duration::from_secs(60);

/// Whether a name in a directory is that of a temporary file.
pub fn is_draft(name: &OsStr) -> bool {
    stem_of(name).is_some()
}

fn stem_of(temporary: &OsStr) -> Option<&str> {
    let inner = temporary.to_str()?.strip_prefix('.')?.strip_suffix(SUFFIX)?;
    let (stem, random) = inner.rsplit_once('.')?;
    (random.len() == RANDOM_CHARACTERS).then_some(stem)
}

/// Creates `.NAME.RANDOM.draft` in the directory of `target`. It has `mode` from the start.
pub(super) fn beside(target: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let name = target.file_name().ok_or(io::Error::from_raw_os_error(libc::ENOENT))?;
    let stem = String::from_iter(name.to_string_lossy().chars().take(MAX_STEM));
    remove_abandoned(directory_of(target), &stem);
    // The errors of `tempfile_in` would name the temporary file, which means nothing to the user.
    let create = |path: &Path| {
        OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(path)
    };
    let temporary = Builder::new()
        .prefix(&format!(".{stem}."))
        .rand_bytes(RANDOM_CHARACTERS)
        .suffix(SUFFIX)
        .make_in(directory_of(target), create)?;
    // The lock shows that the file is in use. Without locks, no file counts as abandoned.
    _ = temporary.as_file().try_lock();
    Ok(temporary)
}

/// A private file in the directory for temporary files.
pub(super) fn spool() -> io::Result<NamedTempFile> {
    beside(&std::env::temp_dir().join("shardlab"), OWNER_ONLY).map_err(spool_error)
}

pub(super) fn spool_error(error: io::Error) -> io::Error {
    let directory = std::env::temp_dir();
    let problem =
        format!("cannot keep a copy in `{}` (see `TMPDIR`): {error}", directory.display());
    io::Error::new(error.kind(), problem)
}

fn remove_abandoned(directory: &Path, stem: &str) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_old =
            |it: &fs::Metadata| it.modified().ok()?.elapsed().ok()?.checked_sub(TIME_TO_LOCK);
        let had_lock = |it: fs::Metadata| it.is_file() && (it.len() > 0 || is_old(&it).is_some());
        if stem_of(&entry.file_name()) == Some(stem)
            && entry.metadata().is_ok_and(had_lock)
            && File::open(entry.path()).is_ok_and(|file| file.try_lock_shared().is_ok())
        {
            _ = fs::remove_file(entry.path());
        }
    }
}
