//! The rules for paths on a simulated disk, which itself knows only names and contents.
//!
//! A *path* here is normalized, and has no `/` at either end. The *name* of a file is its path. A
//! directory is an empty file whose name is its path and a `/`, and the root has the empty name.

use crate::blocking::BlockingDisk;
use crate::disk_op::DiskError;

/// Whether this is the name of a directory.
pub fn is_directory(name: &str) -> bool {
    name.is_empty() || name.ends_with('/')
}

/// Splits both `a/b` and `a/b/` into `a/` and `b`.
pub fn split(name: &str) -> (&str, &str) {
    let path = name.strip_suffix('/').unwrap_or(name);
    path.split_at(path.rfind('/').map_or(0, |at| at + 1))
}

/// What `name` becomes when `from` is renamed to `to`, or `None` if that does not affect it.
pub fn renamed(name: &str, from: &str, to: &str) -> Option<String> {
    let rest = name.strip_prefix(from).filter(|rest| rest.is_empty() || is_directory(from))?;
    Some(format!("{to}{rest}"))
}

/// Why an operation on a path is refused.
#[derive(Debug, PartialEq, Eq)]
pub enum PathError {
    /// Nothing is at the path, or the disk has failed.
    Disk(DiskError),
    /// A file is where the operation needs a directory.
    NotDirectory,
    /// A directory is where the operation needs a file.
    IsDirectory,
    /// The directory would be removed or replaced, but has entries.
    NotEmpty,
    /// The directory would be removed or replaced, but always exists.
    BuiltIn,
    /// The directory always exists, or would move below itself.
    Immovable,
}

/// Looks up paths on a disk, and checks changes as Linux does. It changes nothing.
///
/// Each method fails with [`PathError::Disk`] once the node has crashed.
#[derive(Clone, Copy)]
pub struct DiskPaths<'a> {
    disk: &'a BlockingDisk,
    built_in: &'a [&'a str],
}

impl<'a> DiskPaths<'a> {
    /// The root and the directories with the names in `built_in` exist without being created.
    pub fn new(disk: &'a BlockingDisk, built_in: &'a [&'a str]) -> DiskPaths<'a> {
        DiskPaths { disk, built_in }
    }

    fn is_built_in(self, name: &str) -> bool {
        name.is_empty() || self.built_in.contains(&name)
    }

    /// Whether a file or a directory has exactly this name.
    pub fn has(self, name: &str) -> Result<bool, PathError> {
        if self.is_built_in(name) {
            return Ok(true);
        }
        match self.disk.open(name) {
            Ok(_) => Ok(true),
            Err(DiskError::NotFound(_)) => Ok(false),
            Err(why) => Err(PathError::Disk(why)),
        }
    }

    /// The name of the file or the directory at a path, if there is one.
    pub fn find(self, path: &str) -> Result<Option<String>, PathError> {
        for name in [path.into(), format!("{path}/")] {
            if self.has(&name)? {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Like [`find`](Self::find), but fails if there is nothing.
    pub fn existing(self, path: &str) -> Result<String, PathError> {
        self.find(path)?.ok_or_else(|| PathError::Disk(DiskError::NotFound(path.into())))
    }

    /// The name of the directory at a path. Fails if there is none.
    pub fn directory(self, path: &str) -> Result<String, PathError> {
        let name = self.existing(path)?;
        if is_directory(&name) { Ok(name) } else { Err(PathError::NotDirectory) }
    }

    /// The names below a directory, each after that of its own directory.
    pub fn below(self, directory: &str) -> Result<Vec<String>, PathError> {
        let built_in = self.built_in.iter().map(|name| name.to_string());
        let all = built_in.chain(self.disk.list().map_err(PathError::Disk)?);
        Ok(all.filter(|name| name.starts_with(directory) && name != directory).collect())
    }

    /// Checks that the directory of a path exists.
    pub fn check_parent(self, path: &str) -> Result<(), PathError> {
        self.directory(split(path).0.trim_end_matches('/')).map(drop)
    }

    /// Checks that a file can be at this path.
    pub fn check_place(self, path: &str) -> Result<(), PathError> {
        match self.find(path)? {
            Some(name) if is_directory(&name) => Err(PathError::IsDirectory),
            _ => self.check_parent(path),
        }
    }

    /// Checks that an existing name can be removed: by `rmdir` if `as_directory`, else by `unlink`.
    pub fn check_removal(self, name: &str, as_directory: bool) -> Result<(), PathError> {
        match (is_directory(name), as_directory) {
            (true, false) => Err(PathError::IsDirectory),
            (false, true) => Err(PathError::NotDirectory),
            (true, true) if self.is_built_in(name) => Err(PathError::BuiltIn),
            (true, true) if !self.below(name)?.is_empty() => Err(PathError::NotEmpty),
            _ => Ok(()),
        }
    }

    /// Checks that what has the name `old` can move to a path and replace what is there. Returns
    /// its new name, or `None` if it is there already.
    pub fn check_rename(self, old: &str, path: &str) -> Result<Option<String>, PathError> {
        let is_tree = is_directory(old);
        match self.find(path)? {
            Some(same) if same == old => return Ok(None),
            _ if self.is_built_in(old) || (is_tree && path.starts_with(old)) => {
                return Err(PathError::Immovable);
            }
            Some(replaced) => self.check_removal(&replaced, is_tree)?,
            None => self.check_parent(path)?,
        }
        Ok(Some(if is_tree { format!("{path}/") } else { path.into() }))
    }
}

/// The lock that an open file holds, as with `flock`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileLock {
    /// Other open files may hold shared locks too.
    Shared,
    /// No other open file may hold a lock.
    Exclusive,
}

impl FileLock {
    /// Whether an open file can get this lock while others hold those on the same file.
    pub fn is_free(self, held: impl IntoIterator<Item = FileLock>) -> bool {
        held.into_iter().all(|other| self == FileLock::Shared && other == FileLock::Shared)
    }
}

#[test]
fn a_rename_affects_a_file_or_all_that_is_below_a_directory() {
    assert_eq!(renamed("a", "a", "b").as_deref(), Some("b"));
    assert_eq!(renamed("a/x/y", "a/", "b/").as_deref(), Some("b/x/y"));
    assert_eq!(renamed("ab", "a", "b"), None);
    assert_eq!(renamed("ab/x", "a/", "b/"), None);
}
