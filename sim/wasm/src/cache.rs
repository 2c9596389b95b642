//! Built and compiled modules in the user's cache. Knows nothing about their content.
//!
//! The host executes these files, so each has a checksum beside it, and only its owner may write
//! to the directory.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use xxhash_rust::xxh3::Xxh3;

/// Each edit of a Go program adds a file of about 20 MB.
const KEPT_FILES: usize = 16;
const EXTENSION: &str = "cwasm";

/// The file of an entry. No process removes it while this value exists.
pub struct CacheEntry {
    pub path: PathBuf,
    _lock: File,
}

pub fn path_of(directory: &str, name: &str) -> Result<PathBuf, String> {
    Ok(userio::path::cache()?.join(directory).join(name).with_extension(EXTENSION))
}

/// Returns the entry at `path`. Calls `compile` if it is absent or damaged.
pub fn entry(
    path: PathBuf,
    compile: impl FnOnce() -> Result<Vec<u8>, String>,
) -> Result<CacheEntry, String> {
    let directory = path.parent().expect("an entry is in a directory");
    let failed = |why: io::Error| {
        let (place, advice) = (directory.display(), "set `XDG_CACHE_HOME` to a writable directory");
        format!("cannot write to the cache directory `{place}`: {why} ({advice})")
    };
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed)?;
    if directory.metadata().map_err(failed)?.permissions().mode() & 0o022 != 0 {
        let advice = "remove it, or set `XDG_CACHE_HOME` to a directory of your own";
        return Err(format!(
            "other users can write to the cache `{}`; {advice}",
            directory.display()
        ));
    }
    // A second process waits for the first, instead of compiling the same module.
    let turn = File::create(path.with_extension("lock")).map_err(failed)?;
    if turn.try_lock().is_err() && !path.exists() && io::stderr().is_terminal() {
        userio::errln!("Waiting for another command that compiles the same module.");
    }
    turn.lock().map_err(failed)?;
    let sum = path.with_extension("sum");
    let actual = File::open(&path).and_then(checksum);
    if !actual.is_ok_and(|actual| fs::read(&sum).is_ok_and(|it| it == actual)) {
        let code = compile()?;
        // A process that has mapped the old file keeps it.
        let mut file = tempfile::NamedTempFile::new_in(directory).map_err(failed)?;
        file.write_all(&code).map_err(failed)?;
        checksum(&*code).and_then(|it| fs::write(sum, it)).map_err(failed)?;
        file.persist(&path).map_err(|it| failed(it.error))?;
    }
    let lock = File::open(&path).map_err(failed)?;
    lock.lock_shared().and_then(|()| lock.set_modified(SystemTime::now())).map_err(failed)?;
    remove_oldest(directory).map_err(failed)?;
    Ok(CacheEntry { path, _lock: lock })
}

/// Reads in pieces, because the code of a large server has a hundred megabytes.
fn checksum(code: impl Read) -> io::Result<[u8; 8]> {
    let mut reader = BufReader::with_capacity(256 << 10, code);
    let mut hasher = Xxh3::new();
    while let piece @ [_, ..] = reader.fill_buf()? {
        hasher.update(piece);
        let len = piece.len();
        reader.consume(len);
    }
    Ok(hasher.digest().to_le_bytes())
}

fn remove_oldest(directory: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == EXTENSION) {
            // Another process may have removed it just now.
            files.extend(path.metadata().and_then(|it| it.modified()).map(|time| (time, path)));
        }
    }
    files.sort();
    for (_, path) in files.iter().rev().skip(KEPT_FILES) {
        let turn = File::create(path.with_extension("lock"))?;
        if turn.try_lock().is_ok() && File::open(path).is_ok_and(|it| it.try_lock().is_ok()) {
            for extension in [EXTENSION, "sum", "lock"] {
                _ = fs::remove_file(path.with_extension(extension));
            }
        }
    }
    Ok(())
}

#[test]
fn an_entry_stays_while_it_is_intact_and_recent_or_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let path = |nth: usize| directory.path().join(format!("modules/{nth:02}.{EXTENSION}"));
    let add = |nth, code: u8| entry(path(nth), || Ok(vec![code])).unwrap();
    add(0, 1);
    assert_eq!(fs::read(add(0, 2).path).unwrap(), [1]);
    fs::write(path(0), [9]).unwrap();
    let in_use = add(0, 3);
    (1..=KEPT_FILES + 1).for_each(|nth| drop(add(nth, 0)));
    assert_eq!(fs::read(&in_use.path).unwrap(), [3]);
    assert_eq!([path(1).exists(), path(2).exists()], [false, true]);
}

#[test]
fn a_compilation_holds_up_no_other_entry_and_a_shared_directory_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join("modules").join(name).with_extension(EXTENSION);
    let outer = entry(path("outer"), || entry(path("inner"), || Ok(vec![1])).map(|_| vec![2]));
    assert_eq!(fs::read(outer.unwrap().path).unwrap(), [2]);
    let shared = fs::Permissions::from_mode(0o777);
    fs::set_permissions(directory.path().join("modules"), shared).unwrap();
    let refusal = entry(path("outer"), || Ok(vec![3])).err().unwrap();
    assert!(refusal.starts_with("other users can write"), "{refusal}");
}
