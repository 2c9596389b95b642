//! Sets the files of a node aside, so that it starts with an empty disk. One rename does that, and
//! needs no room.

use super::service::FORMAT_FILE;
use crate::files::{DISK, running_pid};
use rustix::fs::{Access, access};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The data directory of a node of a ring.
pub struct RingDataDir(pub PathBuf);

impl RingDataDir {
    /// Whether the node may have data. Files that cannot be listed count.
    pub fn has_files(&self) -> bool {
        match fs::read_dir(self.0.join(DISK)) {
            Ok(mut entries) => entries.any(|entry| !entry.is_ok_and(|it| it.path().is_dir())),
            Err(error) => error.kind() != ErrorKind::NotFound,
        }
    }

    /// What has to move: the whole directory, or only the disk in it. A directory that is a mount
    /// point or a link must stay, or the node would leave its volume.
    ///
    /// # Errors
    /// Neither can move.
    pub fn movable_part(&self) -> io::Result<Option<PathBuf>> {
        let disk = self.0.join(DISK);
        if self.0.is_symlink() && !self.0.exists() {
            Err(io::Error::other("it is a link to a directory that does not exist"))
        } else if !self.0.exists() {
            Ok(None)
        } else if check_movable(&self.0).is_ok() {
            Ok(Some(self.0.clone()))
        } else if !disk.exists() {
            Ok(access(&self.0, Access::WRITE_OK).map(|()| None)?)
        } else {
            check_movable(&disk).map(|()| Some(disk))
        }
    }

    /// Returns the new place of the files, if there are any.
    ///
    /// # Errors
    /// The node runs, or the files cannot move.
    pub fn set_aside(&self) -> io::Result<Option<PathBuf>> {
        let Some(part) = self.movable_part()? else { return Ok(None) };
        // A disk that cannot show the lock has no running node either.
        if let Ok(Some(pid)) = running_pid(&self.0) {
            return Err(io::Error::other(format!("the node has started again, as process {pid}")));
        }
        let old = rename_to_old(&part)?;
        let format = self.0.join(FORMAT_FILE);
        if format.exists() {
            rename_to_old(&format)?;
        }
        Ok(Some(old))
    }
}

fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

fn check_movable(dir: &Path) -> io::Result<()> {
    const ABSENT: &str = ".shardlab-absent";
    let parent = parent_of(dir);
    // A bind mount has the device of its source. But Linux refuses a rename between two mounts
    // before it looks for the file.
    let probe = fs::rename(dir.join(ABSENT), parent.join(ABSENT));
    if dir.is_symlink()
        || dir.metadata()?.dev() != parent.metadata()?.dev()
        || probe.is_err_and(|error| error.kind() == ErrorKind::CrossesDevices)
    {
        return Err(io::Error::other(format!("`{}` is a mount point or a link", dir.display())));
    }
    Ok(access(parent, Access::WRITE_OK)?)
}

fn rename_to_old(path: &Path) -> io::Result<PathBuf> {
    let mut names = (1..).map(|nth: u64| path.with_extension(format!("old-{nth}")));
    let old = names.find(|name| name.symlink_metadata().is_err()).expect("some name is free");
    fs::rename(path, &old)?;
    File::open(parent_of(path))?.sync_all().map(|()| old)
}
