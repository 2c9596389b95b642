//! Directories in the user's cache, each named after a hash of its files.
//!
//! A process fills a directory under another name while it holds a lock, and then renames it. So a
//! directory is complete or absent, also beside another process and after an interruption.

use crate::output::{FileTree, write_tree};
use sha2::{Digest, Sha256};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// This file has the hash of the others, as they were when the directory was complete.
const SEAL: &str = ".shardlab-cache";

/// Returns the directory with these files, and creates it if it is absent or damaged. `finish` may
/// change the files of a new directory.
pub fn directory(
    kind: &str,
    files: &FileTree,
    finish: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<PathBuf, String> {
    directory_in(&userio::path::cache()?, kind, files, finish)
}

/// Whether [`directory`] has created this directory.
pub fn contains(dir: &Path) -> bool {
    dir.join(SEAL).is_file()
}

/// The files of such a directory, without what Cargo has built in it.
pub fn files_of(dir: &Path) -> io::Result<FileTree> {
    let mut files = FileTree::new();
    let is_source = |entry: &walkdir::DirEntry| {
        entry.depth() != 1 || !["target", SEAL].iter().any(|name| entry.file_name() == *name)
    };
    for entry in walkdir::WalkDir::new(dir).into_iter().filter_entry(is_source) {
        let entry = entry?;
        if let (true, Ok(name)) = (entry.file_type().is_file(), entry.path().strip_prefix(dir)) {
            files.insert(name.into(), fs::read(entry.path())?);
        }
    }
    Ok(files)
}

fn directory_in(
    root: &Path,
    kind: &str,
    files: &FileTree,
    finish: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<PathBuf, String> {
    let dir = root.join(format!("{kind}-{}", hash(files)));
    if is_intact(&dir) {
        return Ok(dir);
    }
    let advice = "(set `XDG_CACHE_HOME` to a writable directory)";
    let failed = |why: io::Error| {
        format!("cannot write to the cache directory `{}`: {why} {advice}", root.display())
    };
    // Other users of the machine must not read the reference solution.
    DirBuilder::new().recursive(true).mode(0o700).create(root).map_err(failed)?;
    let lock = File::create(dir.with_extension("lock")).map_err(failed)?;
    lock.lock().map_err(failed)?;
    if is_intact(&dir) {
        return Ok(dir);
    }
    let partial = dir.with_extension("partial");
    for stale in [&partial, &dir].into_iter().filter(|it| it.exists()) {
        fs::remove_dir_all(stale).map_err(failed)?;
    }
    DirBuilder::new().mode(0o700).create(&partial).map_err(failed)?;
    write_tree(&partial, files).map_err(|why| format!("{why} {advice}"))?;
    finish(&partial)?;
    files_of(&partial)
        .and_then(|finished| fs::write(partial.join(SEAL), hash(&finished)))
        .and_then(|()| fs::rename(&partial, &dir))
        .map_err(failed)?;
    Ok(dir)
}

/// A power failure or a tool that cleans caches can damage a complete directory.
fn is_intact(dir: &Path) -> bool {
    let seal = fs::read_to_string(dir.join(SEAL));
    seal.is_ok_and(|seal| files_of(dir).is_ok_and(|files| hash(&files) == seal))
}

fn hash(files: &FileTree) -> String {
    let mut hasher = Sha256::new();
    for (name, content) in files {
        for bytes in [name.as_os_str().as_encoded_bytes(), content] {
            hasher.update((bytes.len() as u64).to_le_bytes());
            hasher.update(bytes);
        }
    }
    hasher.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    fn tree(content: &str) -> FileTree {
        FileTree::from([("src/lib.rs".into(), content.into()), ("other".into(), vec![1])])
    }

    fn fill(root: &Path, content: &str) -> PathBuf {
        directory_in(root, "kit", &tree(content), |_| Ok(())).unwrap()
    }

    #[test]
    fn other_content_gets_another_directory_that_only_its_owner_reads() {
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (fill(root.path(), "old"), fill(root.path(), "new"));
        assert_eq!((files_of(&old).unwrap(), files_of(&new).unwrap()), (tree("old"), tree("new")));
        assert_eq!(fs::metadata(new).unwrap().permissions().mode() & 0o077, 0);
    }

    #[test]
    fn a_directory_keeps_what_was_finished_and_built_in_it() {
        let root = tempfile::tempdir().unwrap();
        let finish = |dir: &Path| write_tree(dir, &tree("finished"));
        let dir = directory_in(root.path(), "kit", &tree("text"), finish).unwrap();
        write_tree(&dir.join("target"), &tree("built")).unwrap();
        assert_eq!(files_of(&fill(root.path(), "text")).unwrap(), tree("finished"));
        assert!(dir.join("target/other").exists());
    }

    #[test]
    fn an_interrupted_attempt_leaves_nothing_in_the_next_one() {
        let root = tempfile::tempdir().unwrap();
        let stop = |dir: &Path| write_tree(&dir.join("litter"), &tree("")).and(Err("stop".into()));
        directory_in(root.path(), "kit", &tree("text"), stop).unwrap_err();
        assert_eq!(files_of(&fill(root.path(), "text")).unwrap(), tree("text"));
    }

    #[test]
    fn a_changed_or_missing_file_is_restored() {
        let root = tempfile::tempdir().unwrap();
        let file = fill(root.path(), "text").join("src/lib.rs");
        for damage in [|file| fs::write(file, ""), fs::remove_file] {
            damage(&file).unwrap();
            assert_eq!(files_of(&fill(root.path(), "text")).unwrap(), tree("text"));
        }
    }

    #[test]
    fn of_several_users_at_once_only_one_fills_the_directory() {
        let (root, start) = (tempfile::tempdir().unwrap(), Barrier::new(8));
        let files = FileTree::from_iter((0..200).map(|nth| (nth.to_string().into(), vec![nth])));
        let fills = AtomicUsize::new(0);
        let count = |_: &Path| {
            fills.fetch_add(1, Ordering::Relaxed);
            Ok(())
        };
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    start.wait();
                    let dir = directory_in(root.path(), "kit", &files, count).unwrap();
                    assert!(files_of(&dir).unwrap() == files);
                });
            }
        });
        assert_eq!(fills.into_inner(), 1);
    }
}
