//! The operations that read or change names.

use super::errors::{io_error, os_error};
use super::names::{self, Metadata, check_path, name_of, on_disk};
use crate::machine::BootMachine;
use labrpc::lock;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Whether a file or a directory has this path.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match metadata(path).await {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// Describes a file or a directory. Fails if there is none.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    on_disk(|disk| {
        let name = name_of(&path)?;
        check_path(disk, path)?;
        Metadata::of(disk, &names::existing(disk, &name)?)
    })
    .await
}

/// Creates a directory and its parents, unless they exist. Fails if one of them is a file.
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let name = name_of(path)? + "/";
    on_disk(|disk| {
        name.match_indices('/').try_for_each(|(end, _)| match names::find(disk, &name[..end])? {
            None => disk.create(&name[..=end]).map(drop).map_err(io_error),
            Some(found) if names::is_directory(&found) => Ok(()),
            Some(_) if end + 1 == name.len() => Err(os_error(ErrorKind::AlreadyExists)),
            Some(_) => Err(os_error(ErrorKind::NotADirectory)),
        })
    })
    .await
}

/// Removes a file. Fails if there is none.
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    let name = name_of(&path)?;
    on_disk(|disk| {
        check_path(disk, path)?;
        names::check_place(disk, &name)?;
        disk.remove(&name).map_err(io_error)?;
        lock(&BootMachine::current().open_files).retain(|_, it| *it != name);
        Ok(())
    })
    .await
}

/// Renames a file, and replaces a file at `to` atomically. Fails for a directory.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let paths = [from.as_ref().to_owned(), to.as_ref().to_owned()];
    let from = name_of(from)?;
    let to = name_of(to)?;
    on_disk(|disk| {
        paths.iter().try_for_each(|path| check_path(disk, path))?;
        if names::is_directory(&names::existing(disk, &from)?) {
            let why = format!("the simulated disk cannot rename the directory `{from}`");
            return Err(io::Error::new(ErrorKind::Unsupported, why));
        } else if from == to {
            return Ok(());
        }
        names::check_place(disk, &to)?;
        disk.rename(&from, &to).map_err(io_error)?;
        let machine = BootMachine::current();
        let mut open = lock(&machine.open_files);
        open.retain(|_, it| *it != to);
        open.values_mut().filter(|it| **it == from).for_each(|it| it.clone_from(&to));
        Ok(())
    })
    .await
}

/// Lists a directory, in the order of the names. Fails if there is none.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let path = path.as_ref().to_owned();
    on_disk(|disk| {
        check_path(disk, &path)?;
        let prefix = names::existing_directory(disk, &name_of(&path)?)?;
        let all = disk.list().map_err(io_error)?;
        let names = all.iter().filter_map(|it| it.strip_prefix(&prefix)?.split('/').next());
        Ok(ReadDir(names.filter(|it| !it.is_empty()).map(|it| path.join(it)).collect()))
    })
    .await
}

/// The entries that a directory had when [`read_dir`] returned.
#[derive(Debug)]
pub struct ReadDir(BTreeSet<PathBuf>);

impl ReadDir {
    /// `None` after the last entry. Never fails.
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        Ok(self.0.pop_first().map(DirEntry))
    }
}

/// A file or a directory in a directory.
#[derive(Debug)]
pub struct DirEntry(PathBuf);

impl DirEntry {
    /// The argument of [`read_dir`], followed by the name.
    pub fn path(&self) -> PathBuf {
        self.0.clone()
    }

    /// The name within the directory.
    pub fn file_name(&self) -> OsString {
        self.0.file_name().unwrap_or_default().into()
    }
}
