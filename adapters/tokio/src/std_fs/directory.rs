//! The operations that read or change names.

use super::errors::{io_error, os_error, path_error, unsupported};
use super::names::{at_path, check_path, name_of, on_disk, paths};
use super::{FileType, Metadata, Permissions};
use crate::machine::BootMachine;
use labrpc::sim::paths::is_directory;
use labrpc::{BlockingDisk, lock};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Whether a file or a directory has this path.
pub fn exists<P: AsRef<Path>>(path: P) -> io::Result<bool> {
    match metadata(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// Describes a file or a directory. Fails if there is none.
pub fn metadata<P: AsRef<Path>>(path: P) -> io::Result<Metadata> {
    on_disk(|disk| Metadata::of(disk, &at_path(disk, path)?))
}

/// The absolute path of a file or a directory. Fails if there is none.
pub fn canonicalize<P: AsRef<Path>>(path: P) -> io::Result<PathBuf> {
    on_disk(|disk| Ok(Path::new("/").join(at_path(disk, path)?.trim_end_matches('/'))))
}

/// Has no effect, because the disk has no permissions. Fails if nothing is at the path.
pub fn set_permissions<P: AsRef<Path>>(path: P, _: Permissions) -> io::Result<()> {
    metadata(path).map(drop)
}

/// Fails, because the disk has no links.
pub fn hard_link<P: AsRef<Path>, Q: AsRef<Path>>(_: P, _: Q) -> io::Result<()> {
    Err(unsupported("has no links"))
}

/// Fails, as it does on Linux for anything but a symbolic link.
pub fn read_link<P: AsRef<Path>>(path: P) -> io::Result<PathBuf> {
    metadata(path).and(Err(os_error(ErrorKind::InvalidInput)))
}

/// Creates a directory. Fails if it exists, or if its parent does not.
pub fn create_dir<P: AsRef<Path>>(path: P) -> io::Result<()> {
    let name = name_of(&path)?;
    on_disk(|disk| {
        check_path(disk, path.as_ref().components().as_path())?;
        if paths(disk).find(&name).map_err(path_error)?.is_some() {
            return Err(os_error(ErrorKind::AlreadyExists));
        }
        paths(disk).check_place(&name).map_err(path_error)?;
        disk.create(&format!("{name}/")).map(drop).map_err(io_error)
    })
}

/// Creates a directory and its parents, unless they exist. Fails if one of them is a file.
pub fn create_dir_all<P: AsRef<Path>>(path: P) -> io::Result<()> {
    let name = name_of(path)? + "/";
    on_disk(|disk| {
        name.match_indices('/').try_for_each(|(end, _)| {
            match paths(disk).find(&name[..end]).map_err(path_error)? {
                None => disk.create(&name[..=end]).map(drop).map_err(io_error),
                Some(found) if is_directory(&found) => Ok(()),
                Some(_) if end + 1 == name.len() => Err(os_error(ErrorKind::AlreadyExists)),
                Some(_) => Err(os_error(ErrorKind::NotADirectory)),
            }
        })
    })
}

/// How to create a directory.
#[derive(Debug, Default)]
pub struct DirBuilder {
    is_recursive: bool,
}

impl DirBuilder {
    /// A builder that creates no parents.
    pub fn new() -> DirBuilder {
        DirBuilder::default()
    }

    /// Chooses between [`create_dir`] and [`create_dir_all`].
    pub fn recursive(&mut self, is_recursive: bool) -> &mut DirBuilder {
        self.is_recursive = is_recursive;
        self
    }

    /// Creates the directory, or fails as the chosen function does.
    pub fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        if self.is_recursive { create_dir_all(path) } else { create_dir(path) }
    }
}

impl DirBuilderExt for DirBuilder {
    fn mode(&mut self, _: u32) -> &mut DirBuilder {
        self
    }
}

fn unlink(disk: &BlockingDisk, name: &str) -> io::Result<()> {
    let remove = || disk.remove(name).map_err(io_error);
    lock(&BootMachine::current().open_files).unlink(disk, name, remove)
}

/// Removes a file. Fails if there is none.
pub fn remove_file<P: AsRef<Path>>(path: P) -> io::Result<()> {
    let name = name_of(&path)?;
    on_disk(|disk| {
        check_path(disk, path)?;
        paths(disk).check_place(&name).map_err(path_error)?;
        unlink(disk, &name)
    })
}

/// Removes a directory. Fails unless it is empty.
pub fn remove_dir<P: AsRef<Path>>(path: P) -> io::Result<()> {
    on_disk(|disk| {
        let name = at_path(disk, path)?;
        paths(disk).check_removal(&name, true).map_err(path_error)?;
        unlink(disk, &name)
    })
}

/// Removes a directory and all below it, one name at a time. Fails if there is none.
pub fn remove_dir_all<P: AsRef<Path>>(path: P) -> io::Result<()> {
    on_disk(|disk| {
        let name = at_path(disk, &path)?;
        if !is_directory(&name) {
            return Ok(());
        }
        let below = paths(disk).below(&name).map_err(path_error)?;
        below.iter().rev().try_for_each(|it| unlink(disk, it))
    })?;
    remove_dir(path)
}

/// Renames a file or a directory. It atomically replaces a file, or an empty directory, at `to`.
pub fn rename<P: AsRef<Path>, Q: AsRef<Path>>(from: P, to: Q) -> io::Result<()> {
    let target = name_of(&to)?;
    on_disk(|disk| {
        let old = at_path(disk, from)?;
        if is_directory(&old) {
            check_path(disk, to.as_ref().components().as_path())?;
        } else {
            check_path(disk, to)?;
        }
        if let Some(new) = paths(disk).check_rename(&old, &target).map_err(path_error)? {
            let machine = BootMachine::current();
            let open = &mut *lock(&machine.open_files);
            let rename = || disk.rename(&old, &new).map_err(io_error);
            open.unlink(disk, &new, rename)?;
            open.rename(&old, &new);
        }
        Ok(())
    })
}

/// Lists a directory, in the order of the names. Fails if there is none.
pub fn read_dir<P: AsRef<Path>>(path: P) -> io::Result<ReadDir> {
    let path = path.as_ref();
    on_disk(|disk| {
        check_path(disk, path)?;
        let prefix = paths(disk).directory(&name_of(path)?).map_err(path_error)?;
        let mut entries = BTreeMap::new();
        for name in paths(disk).below(&prefix).map_err(path_error)? {
            let own = name[prefix.len()..].split_inclusive('/').next().unwrap_or_default();
            let kind = Metadata::of(disk, &format!("{prefix}{own}"))?.file_type();
            entries.insert(path.join(own.trim_end_matches('/')), kind);
        }
        Ok(ReadDir(entries))
    })
}

/// The entries that a directory had when [`read_dir`] returned.
#[derive(Debug)]
pub struct ReadDir(BTreeMap<PathBuf, FileType>);

impl Iterator for ReadDir {
    type Item = io::Result<DirEntry>;

    fn next(&mut self) -> Option<io::Result<DirEntry>> {
        self.0.pop_first().map(|(path, kind)| Ok(DirEntry { path, kind }))
    }
}

/// A file or a directory in a directory.
#[derive(Debug)]
pub struct DirEntry {
    path: PathBuf,
    kind: FileType,
}

impl DirEntry {
    /// The argument of [`read_dir`], followed by the name.
    pub fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// The name within the directory.
    pub fn file_name(&self) -> OsString {
        self.path.file_name().unwrap_or_default().into()
    }

    /// Describes the entry. Fails if it is gone.
    pub fn metadata(&self) -> io::Result<Metadata> {
        metadata(&self.path)
    }

    /// The kind of the entry. Never fails.
    pub fn file_type(&self) -> io::Result<FileType> {
        Ok(self.kind)
    }
}
